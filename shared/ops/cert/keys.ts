/**
 * The interface to the storage of a cluster's authority and certificates (a directory or Kubernetes Secrets), and
 * certificate revocation.
 */
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { leadsToRoot } from '#shared/rpc/tls/chain.ts';
import { revokedIn, serialLine } from '#shared/rpc/tls/revoked.ts';

/** File contents by file name. */
export type Files = Readonly<Record<string, string>>;

/** The name under which the authority's `ca.crt` and `ca.key` are stored. */
export const AUTHORITY = 'authority';

/**
 * A member or program that has its own `ca.crt`, `tls.crt` and `tls.key`, stored separately from those of other
 * holders.
 */
export interface Holder {
  /** The name of its directory or Secret: `acceptor-1`, `console`. */
  readonly name: string;
  /** The path of its SPIFFE id, such as `acceptor/1` or `reader/console`. */
  readonly id: string;
  readonly hosts: readonly string[];
}

/**
 * Storage for keys and certificates: a directory, or the Secrets of a Kubernetes namespace. In all methods, `name` is a
 * holder's name or `AUTHORITY`.
 */
export interface Keys {
  /** Returns the location of these files for use in messages: a path, or the name of a Secret. */
  where(name: string): string;
  /** The names of all holders that may have a certificate. */
  names(): readonly string[];
  /** Returns the files stored under a name, or an empty object if there are none. */
  read(name: string): Files | Promise<Files>;
  /** Adds these files, or replaces them. */
  write(name: string, files: Files): void | Promise<void>;
  /** Appends to the authority's `ca.crt`, without losing what another process appends at the same time. */
  append(text: string): void | Promise<void>;
}

const USUAL_NAMES: Readonly<Record<string, string>> = {
  'operator/admin': 'operator',
  'client/app': 'client',
  'reader/prometheus': 'prometheus',
};

/** Returns the holder for an id, with the name of its subdirectory: `acceptor/3` is stored in `acceptor-3`. */
export function holderFor(id: string, hosts: readonly string[] = []): Holder {
  return { name: USUAL_NAMES[id] ?? id.replace('/', '-'), id, hosts };
}

/** The holders other than members that every cluster directory has: the operator, one client, and Prometheus. */
export const PEOPLE: readonly Holder[] = Object.keys(USUAL_NAMES).map((id) => holderFor(id));

/**
 * Parses a holder's certificate. Returns undefined if the certificate or key is missing or damaged, or if they do not
 * match, as after a crash between writing the two files.
 */
export function parsePair({ 'tls.crt': text = '', 'tls.key': key = '' }: Files): X509Certificate | undefined {
  try {
    const certificate = new X509Certificate(text);
    return certificate.checkPrivateKey(createPrivateKey(key)) ? certificate : undefined;
  } catch {
    return undefined;
  }
}

/** Whether a holder's certificate chains to one of the authorities in the PEM text `ca`. */
export function isTrusted({ 'tls.crt': certificate = '' }: Files, ca = ''): boolean {
  return leadsToRoot(Buffer.from(certificate), Buffer.from(ca));
}

/** Returns the `Revoked:` lines in the authority's `ca.crt`. Rejects with FAILED_PRECONDITION if one is malformed. */
export async function revokedLines(keys: Keys): Promise<Set<string>> {
  const { 'ca.crt': ca = '' } = await keys.read(AUTHORITY);
  return new Set(revokedIn(ca, `ca.crt in ${keys.where(AUTHORITY)}`));
}

/**
 * Appends these `Revoked:` lines to the authority's `ca.crt`, skipping those already there, and copies the file to all
 * holders.
 */
export async function revoke(keys: Keys, lines: readonly string[]): Promise<void> {
  const known = await revokedLines(keys);
  const added = [...new Set(lines)].filter((line) => !known.has(line));
  const { 'ca.crt': ca = '' } = await keys.read(AUTHORITY);
  if (added.length > 0) await keys.append(`${ca.endsWith('\n') ? '' : '\n'}${added.join('\n')}\n`);
  await distributeAuthority(keys);
}

/**
 * Revokes a holder's current certificate by its serial number, unless a different authority signed it. The holder's id
 * can still get a new certificate.
 */
export async function revokeCurrent(keys: Keys, name: string): Promise<void> {
  const files = await keys.read(name);
  if (isTrusted(files, (await keys.read(AUTHORITY))['ca.crt']))
    await revoke(keys, [serialLine(new X509Certificate(files['tls.crt'] ?? '').serialNumber)]);
}

/** Copies the authority's `ca.crt`, which lists what is revoked, to every holder whose certificate it has signed. */
export async function distributeAuthority(keys: Keys): Promise<void> {
  const { 'ca.crt': ca } = await keys.read(AUTHORITY);
  if (ca === undefined) return;
  for (const name of keys.names()) {
    const files = await keys.read(name);
    if (files['ca.crt'] !== ca && isTrusted(files, ca)) await keys.write(name, { 'ca.crt': ca });
  }
}
