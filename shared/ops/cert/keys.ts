/** The authority and the certificates of a cluster, wherever they are stored, and the revocation of certificates. */
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { leadsToRoot } from '../../rpc/tls/chain.ts';
import { revokedIn, serialLine } from '../../rpc/tls/revoked.ts';

/** Texts by the names of their files. */
export type Files = Readonly<Record<string, string>>;

/** The name under which the authority's `ca.crt` and `ca.key` are stored. */
export const AUTHORITY = 'authority';

/** A member or a program that gets `ca.crt`, `tls.crt` and `tls.key`, and is given nobody else's files. */
export interface Holder {
  /** The name of its directory or Secret: `acceptor-1`, `console`. */
  readonly name: string;
  /** The path of its id: `acceptor/1`, `reader/console`. */
  readonly id: string;
  readonly hosts: readonly string[];
}

/** A directory, or the Secrets of a namespace. `name` is that of a holder, or `AUTHORITY`. */
export interface Keys {
  /** Describes the place for a message: a path, or the name of a Secret. */
  where(name: string): string;
  /** The names of all holders that may have a certificate. */
  names(): readonly string[];
  /** The result is empty if nothing is stored under that name. */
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

/** The holder of an id in a directory: `acceptor/3` is stored in `acceptor-3`. */
export function holderFor(id: string, hosts: readonly string[] = []): Holder {
  return { name: USUAL_NAMES[id] ?? id.replace('/', '-'), id, hosts };
}

/** The operator, the first client and Prometheus, which every cluster directory has. */
export const PEOPLE: readonly Holder[] = Object.keys(USUAL_NAMES).map((id) => holderFor(id));

/** Returns undefined if a file is missing or damaged, or if the key does not fit, as after a crash between the two files. */
export function parsePair({ 'tls.crt': text = '', 'tls.key': key = '' }: Files): X509Certificate | undefined {
  try {
    const certificate = new X509Certificate(text);
    return certificate.checkPrivateKey(createPrivateKey(key)) ? certificate : undefined;
  } catch {
    return undefined;
  }
}

/** Whether one of the authorities in the text `ca` has signed a holder's certificate. */
export function isTrusted({ 'tls.crt': certificate = '' }: Files, ca = ''): boolean {
  return leadsToRoot(Buffer.from(certificate), Buffer.from(ca));
}

/** The `Revoked:` lines of the authority. Rejects with FAILED_PRECONDITION if one is malformed. */
export async function revokedLines(keys: Keys): Promise<Set<string>> {
  const { 'ca.crt': ca = '' } = await keys.read(AUTHORITY);
  return new Set(revokedIn(ca, `ca.crt in ${keys.where(AUTHORITY)}`));
}

/** Adds those of these `Revoked:` lines that are new to the authority's `ca.crt`, and gives that file to all holders. */
export async function revoke(keys: Keys, lines: readonly string[]): Promise<void> {
  const known = await revokedLines(keys);
  const added = [...new Set(lines)].filter((line) => !known.has(line));
  const { 'ca.crt': ca = '' } = await keys.read(AUTHORITY);
  if (added.length > 0) await keys.append(`${ca.endsWith('\n') ? '' : '\n'}${added.join('\n')}\n`);
  await distributeAuthority(keys);
}

/** Revokes the certificate that a holder has now, unless another authority has signed it. Its id can get a new one. */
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
