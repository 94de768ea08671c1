/**
 * The certificates of a local cluster that runs with `--tls`. They are stored in `tls/` in its data directory, and are
 * created or renewed at each start.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { HOST } from '#shared/client/local-ports.ts';
import { KeyDirectory } from '#shared/ops/cert/key-directory.ts';
import { PEOPLE, holderFor, parsePair } from '#shared/ops/cert/keys.ts';
import type { Holder } from '#shared/ops/cert/keys.ts';
import { idFormOf, provideCertificates } from '#shared/ops/cert/provide.ts';
import { OPERATOR } from '#shared/ops/directory/site.ts';
import type { Member } from './layout.ts';

/** The ids of the cluster's users, each of which has different permissions. */
export type Person = 'operator/admin' | 'client/app' | 'reader/prometheus';

/**
 * Creates or renews the certificates of these members and of the users. Resolves with the value that the setting
 * `tls.id` needs, or undefined if its default works.
 */
export async function certify(
  directory: string,
  cluster: string,
  members: readonly Pick<Member, 'role' | 'id'>[],
  say: (line: string) => void = () => undefined,
): Promise<string | undefined> {
  const keys = new KeyDirectory(join(directory, 'tls'));
  const holders = [...members.map(holderOf), ...PEOPLE];
  // On the first start, all certificates are new, so do not print a line for each.
  await provideCertificates(
    keys,
    { cluster, holders, replacesForeign: true },
    keys.names().length === 0 ? () => undefined : say,
  );
  const lacking = holders.find(({ name }) => parsePair(keys.read(name)) === undefined);
  if (lacking === undefined) return idFormOf(keys.read(OPERATOR), cluster);
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${lacking.id} cannot get a certificate: there is no ${join(keys.dir, 'ca.key')}. Repair that, or move ${keys.dir} away while the cluster is stopped: the next start then makes a new authority, and all certificates`,
  );
}

/** Returns the paths of the TLS files of a member or user. */
export function filesFor(directory: string, who: Pick<Member, 'role' | 'id'> | Person): Required<TlsFiles> {
  const dir = resolve(directory, 'tls', (typeof who === 'string' ? holderFor(who) : holderOf(who)).name);
  return { ca: join(dir, 'ca.crt'), cert: join(dir, 'tls.crt'), key: join(dir, 'tls.key') };
}

/** Returns a warning for a start without `--tls`, if the cluster has certificates from an earlier start. */
export function withoutTlsLines(directory: string): string[] {
  if (!existsSync(join(directory, 'tls'))) return [];
  return ['  TLS IS OFF, although this cluster has certificates: no caller needs one. Give --tls at every start.', ''];
}

/** Returns TLS files as the environment variables that the roles and `synodctl` read. */
export function tlsVariables({ ca, cert, key }: Required<TlsFiles>): Readonly<Record<string, string>> {
  return { SYNOD_TLS_CA: ca, SYNOD_TLS_CERT: cert, SYNOD_TLS_KEY: key };
}

/** Returns the lines that tell the user how to export the TLS files for `synodctl` and `etcdctl`. */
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

/** Unsets the TLS variables for a child process. The user's shell may still export those of another cluster. */
export const NO_TLS = { SYNOD_TLS_CA: undefined, SYNOD_TLS_CERT: undefined, SYNOD_TLS_KEY: undefined } as const;

function holderOf({ role, id }: Pick<Member, 'role' | 'id'>): Holder {
  return holderFor(`${role}/${id}`, [HOST, 'localhost']);
}
