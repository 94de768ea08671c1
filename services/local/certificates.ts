/**
 * The certificates of a local cluster with TLS. They are in its data directory, `tls`, and are made and renewed when it
 * starts.
 */
import { createPrivateKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { AUTHORITY, authorityIn, fileOf, replace, revokedBy, writeNew } from '../../shared/ops/cert/folder.ts';
import { certificatesIn, factsOf, pemIn, DAY_MS } from '../../shared/ops/cert/read.ts';
import type { Pair } from '../../shared/ops/cert/authority.ts';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import type { TlsFiles } from '../../shared/client/index.ts';
import { HOST } from '../../shared/client/local-ports.ts';
import { serialLine } from '../../shared/rpc/tls/revoked.ts';
import type { Member } from './layout.ts';

/** The people and programs that use the cluster, each with other rights. */
const PEOPLE = ['operator/admin', 'client/app', 'reader/prometheus'] as const;
export type Person = (typeof PEOPLE)[number];

/** Certificates that expire sooner are renewed. Milliseconds. */
const LEFT_MS_MIN = 60 * DAY_MS;

/**
 * Makes what is missing, damaged, or expires soon, for these members and for people. Only that needs the authority's
 * key.
 */
export async function certify(
  folder: string,
  cluster: string,
  members: readonly Pick<Member, 'role' | 'id'>[],
  say: (line: string) => void = () => undefined,
): Promise<void> {
  // Loaded here, because it takes long, and most clusters have no TLS.
  const { issue, makeAuthority } = await import('../../shared/ops/cert/authority.ts');
  const dir = join(folder, 'tls');
  const names = [...members.map(nameOf), ...PEOPLE];
  if (!existsSync(fileOf(dir, AUTHORITY, 'crt')))
    writeNew(dir, new Map([[AUTHORITY, await makeAuthority({ cluster })]]));
  const pairs = new Map<string, Pair>();
  const revoked = revokedBy(dir);
  for (const name of names.filter((each) => !isGood(dir, each, revoked))) {
    const hosts = (PEOPLE as readonly string[]).includes(name) ? [] : [HOST, 'localhost'];
    pairs.set(name, await issue(authorityFor(dir, name), { cluster, name, hosts }));
  }
  const renewed = [...pairs.keys()].filter((name) => existsSync(fileOf(dir, name, 'crt')));
  replace(dir, pairs);
  if (renewed.length > 0)
    say(
      `New certificates for ${renewed.join(', ')}: the old ones expire soon, are revoked, or did not fit their keys or the authority.`,
    );
}

/**
 * An authority that is only damaged is not replaced: that would shut out the certificates that people have issued with
 * it.
 */
function authorityFor(dir: string, name: string): Pair {
  try {
    return authorityIn(dir).authority;
  } catch (error) {
    const isMissing = error instanceof SynodError && error.code === 'NOT_FOUND';
    const cause = isMissing ? `there is no ${fileOf(dir, AUTHORITY, 'key')}` : messageOf(error);
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${name} cannot get a certificate: ${cause}. Repair that, or move ${dir} away while the cluster is stopped: the next start then makes a new authority, and all certificates`,
    );
  }
}

/** Whether a certificate can be read, fits its key and the authority, is not revoked by its number, and lasts. */
function isGood(dir: string, name: string, revoked: ReadonlySet<string>): boolean {
  try {
    const chain = certificatesIn(fileOf(dir, name, 'crt'));
    const authorities = certificatesIn(fileOf(dir, AUTHORITY, 'crt'));
    return (
      chain[0].checkPrivateKey(createPrivateKey(pemIn(fileOf(dir, name, 'key')) ?? '')) &&
      chain.some((each) => authorities.some(({ publicKey }) => each.verify(publicKey))) &&
      !revoked.has(serialLine(chain[0].serialNumber)) &&
      factsOf(chain[0]).until.getTime() - Date.now() > LEFT_MS_MIN
    );
  } catch {
    return false;
  }
}

/** The files with which a member or a person connects. */
export function filesFor(folder: string, who: Pick<Member, 'role' | 'id'> | Person): Required<TlsFiles> {
  const dir = join(resolve(folder), 'tls');
  const name = typeof who === 'string' ? who : nameOf(who);
  return { ca: fileOf(dir, AUTHORITY, 'crt'), cert: fileOf(dir, name, 'crt'), key: fileOf(dir, name, 'key') };
}

/** What to print if a cluster that has had TLS runs without it. */
export function withoutTlsLines(folder: string): string[] {
  if (!existsSync(join(folder, 'tls'))) return [];
  return ['  TLS IS OFF, although this cluster has certificates: no caller needs one. Give --tls at every start.', ''];
}

/** The same as variables, which roles and `synodctl` read. */
export function tlsVariables({ ca, cert, key }: Required<TlsFiles>): Readonly<Record<string, string>> {
  return { SYNOD_TLS_CA: ca, SYNOD_TLS_CERT: cert, SYNOD_TLS_KEY: key };
}

/** What a shell needs for `synodctl` and `etcdctl`. */
export function exportLine(files: TlsFiles | undefined): string[] {
  if (files === undefined) return [];
  const { ca, cert, key } = files as Required<TlsFiles>;
  const variables = Object.entries({
    ...tlsVariables({ ca, cert, key }),
    ...{ ETCDCTL_CACERT: ca, ETCDCTL_CERT: cert, ETCDCTL_KEY: key },
  });
  const line = `export ${variables.map(([name, file]) => `${name}='${file}'`).join(' ')}`;
  return ["  Give your shell the operator's certificate first:", `  ${line}`, ''];
}

/** A shell may still have the variables of another cluster. */
export const NO_TLS = { SYNOD_TLS_CA: undefined, SYNOD_TLS_CERT: undefined, SYNOD_TLS_KEY: undefined } as const;

function nameOf({ role, id }: Pick<Member, 'role' | 'id'>): string {
  return `${role}/${id}`;
}
