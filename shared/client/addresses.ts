/** The addresses that `connect()` uses when it is given none, and the search for the store of a local cluster. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { UsageError } from '#shared/base/usage.ts';
import { parseDnsName } from '#shared/process/config/values.ts';
import { connect } from '#shared/rpc/connection.ts';
import { listens } from '#shared/rpc/listens.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ClientError } from './errors.ts';
import { DEFAULT_PORT_BASE, ETCD_PORT, FIRST_PORT, HOST, START, USUAL, USUAL_ETCD_PORTS } from './local-ports.ts';
import type { RoleName } from './local-ports.ts';
import { findTlsFiles, isAddress, locate, parsePortBase, parseStore, splitEndpoint } from './locate.ts';
import type { Endpoint, Env, Setting } from './locate.ts';
import { securedBy } from './tls.ts';
import type { TlsFiles } from './tls.ts';

export interface Addresses {
  readonly proposers: readonly string[];
  readonly learners: readonly string[];
  readonly stores: readonly string[];
  /** Discovers the store's addresses, if they cannot be known in advance. */
  readonly findStores?: () => Promise<readonly string[]>;
  readonly tls: TlsFiles | undefined;
}

/** The number of ports, one per learner, where the default store may be served. Higher ports belong to other stores. */
const STORE_PORTS = 10;

/** Returns the addresses that the environment names. Throws INVALID_ARGUMENT with the name of an invalid variable. */
export function defaultAddresses(env: Env): Addresses {
  try {
    const { members, store } = locate({}, env);
    const tls = findTlsFiles({}, env);
    const found = members.kind === 'portBase' ? localMembers(parsePortBase(members), tls) : namedMembers(members);
    if (store.kind !== 'endpoint') return { ...found, tls };
    const named = parseStore(store.value, store.name, tls);
    return { proposers: found.proposers, learners: found.learners, stores: named.addresses, tls: named.tls };
  } catch (error) {
    throw error instanceof UsageError ? new ClientError('INVALID_ARGUMENT', error.message, 'none') : error;
  }
}

function namedMembers({ name, value }: Setting): Omit<Addresses, 'tls'> {
  const all = value.split(',').map((item) => {
    const { role, address } = splitEndpoint(item);
    // The client needs only one member of a role, so it connects to a `dns:` name directly instead of listing its members.
    const service = parseDnsName(address);
    const plain = service === undefined ? address : `${service.host}:${String(service.port)}`;
    if (role !== undefined && isAddress(plain)) return { role, address: plain };
    throw new UsageError(
      `${name} must be a list of ROLE=HOST:PORT, where a role is proposer, learner or store, not ${JSON.stringify(item)}`,
    );
  });
  const of = (role: Endpoint['role']): string[] => all.flatMap((each) => (each.role === role ? [each.address] : []));
  return { proposers: of('proposer'), learners: of('learner'), stores: of('store') };
}

function localMembers(base: number, tls: TlsFiles | undefined): Omit<Addresses, 'tls'> {
  const of = (role: RoleName): string[] =>
    Array.from({ length: USUAL[role] }, (_, at) => `${HOST}:${base + FIRST_PORT[role] + at}`);
  const findStores = (): Promise<string[]> =>
    localStores(base, listens, (learner) => storeUrlAt(learner, tls), 'SYNOD_ENDPOINTS or the option stores');
  return { proposers: of('proposer'), learners: of('learner'), stores: [], findStores };
}

/**
 * Returns the addresses at which the learners of a local cluster serve the default store. If there are none, it rejects
 * with UNAVAILABLE, and the message suggests `settings`. For `urlAt`, see `storeUrlAt`.
 */
export async function localStores(
  base: number,
  isListening: typeof listens,
  urlAt: (learner: string) => Promise<string | undefined>,
  settings: string,
): Promise<string[]> {
  // An open port may belong to a real etcd, or to another cluster's additional store. So ask the matching learner
  // whether it serves that port.
  const listening = async (ports: readonly number[]): Promise<string[]> => {
    const addresses = ports.map((port) => `${HOST}:${port}`);
    const stateOf = async (address: string, at: number): Promise<'served' | 'silent' | 'none'> => {
      const learner = `${HOST}:${base + FIRST_PORT.learner + at}`;
      if (!(await isListening(address)) || !(await isListening(learner))) return 'none';
      const url = await urlAt(learner);
      if (url === undefined) return 'silent';
      return url.endsWith(`:${String(ports[at])}`) ? 'served' : 'none';
    };
    const states = await Promise.all(addresses.map(stateOf));
    // Put learners that did not answer last: asking them has already used much of the caller's time.
    return ['served', 'silent'].flatMap((state) => addresses.filter((_, at) => states[at] === state));
  };
  // Try the ports above the port base first. On the default port base, a learner uses one only if another program,
  // perhaps an etcd, had taken its usual port.
  const own = await listening(Array.from({ length: STORE_PORTS }, (_, at) => base + ETCD_PORT + at));
  const found = own.length > 0 || base !== DEFAULT_PORT_BASE ? own : await listening(USUAL_ETCD_PORTS);
  if (found.length > 0) return found;
  const port = base === DEFAULT_PORT_BASE ? USUAL_ETCD_PORTS[0] : base + ETCD_PORT;
  throw new ClientError(
    'UNAVAILABLE',
    `no learner serves a store at ${HOST}:${String(port)} (the local cluster on port base ${base}): start a cluster with ` +
      `${START}, or name another store with ${settings}`,
    'none',
    { unreachable: true },
  );
}

/**
 * Asks a learner for the URL of its default store, which is empty if it serves none. Returns undefined if the learner
 * does not answer or refuses this caller.
 */
export async function storeUrlAt(learner: string, tls: TlsFiles | undefined): Promise<string | undefined> {
  const header = writeHeader({ cluster: '', configuration: '', role: 'client', id: 0, incarnation: undefined });
  const connection = connect(learner, { secured: securedBy(tls, 'learner') });
  try {
    return (await connection.unary(LearnerServiceService.status, { header }, { timeoutMs: 2 * DEFAULT_TIMING.tickMs }))
      .etcdUrl;
  } catch {
    return undefined;
  } finally {
    connection.close();
  }
}
