/** Without TLS, only a caller that knows the cluster's secret may change the acceptors. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { START } from '../../client/local-ports.ts';
import type { Endpoints, Surroundings } from '../endpoints.ts';
import type { Reach } from '../reach.ts';
import { UsageError } from '../usage.ts';

export interface SecretOptions {
  readonly secret?: string;
  readonly data?: string;
}

/** The data folder of `npm start`. */
const DATA = 'data';

export interface Secret {
  readonly text: string;
  /** The addresses that may be sent it. */
  readonly to: readonly string[];
}

/** From the flags, the environment, or the folder of the local cluster; undefined if there is none. */
export function secretOf(
  options: SecretOptions,
  { io, endpoints, tls }: Pick<Reach, 'endpoints' | 'tls'> & { readonly io: Pick<Surroundings, 'env'> },
): Secret | undefined {
  if (tls !== undefined) return undefined;
  const folder = options.secret === undefined ? options.data : undefined;
  const given = folder === undefined ? (options.secret ?? io.env['SYNOD_SECRET']) : secretIn(folder);
  if (given === undefined || given === '')
    return runsIn(DATA, endpoints.portBase) ? { text: secretIn(DATA), to: trusted(endpoints, DATA) } : undefined;
  if (/^[!-~]+$/.test(given)) return { text: given, to: trusted(endpoints, folder) };
  throw new UsageError('the secret has a space, or a character that is not ASCII');
}

/** The data folder of `npm start` where that is the usual one; undefined if another cluster is meant, or the folder cannot be read. */
export function usualDataOf({ portBase }: Endpoints): string | undefined {
  try {
    return runsIn(DATA, portBase) ? DATA : undefined;
  } catch {
    return undefined;
  }
}

/** Any local process can listen on a free port of the local cluster, and say that it is a member. The folder knows better. */
function trusted(endpoints: Endpoints, data: string | undefined): string[] {
  const isOwn = (id: number): boolean =>
    data === undefined || endpoints.portBase === undefined || existsSync(join(data, `acceptor-${String(id)}`));
  return endpoints.of('acceptor').flatMap(({ id, address }) => (isOwn(id) ? [address] : []));
}

function secretIn(data: string): string {
  try {
    return readFileSync(join(data, 'secret'), 'utf8').trim();
  } catch (error) {
    throw new UsageError(`--data must be the data folder of ${START}, with its file secret: ${messageOf(error)}`);
  }
}

/** The secret of one cluster must not go to another. The supervisor's lock names its port base (`deploy/local/folder.ts`). */
function runsIn(data: string, portBase: number | undefined): boolean {
  const lock = join(data, 'supervisor.lock');
  if (portBase === undefined || !existsSync(lock)) return false;
  return readFileSync(lock, 'utf8').trim().split(' ')[2] === String(portBase);
}
