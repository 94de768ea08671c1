/**
 * Where a cluster is when nobody names it: in the environment, or on this machine. Programs and synodctl look in the
 * same places.
 */
import { DEFAULT_TIMING } from '../base/timing.ts';
import { parseDnsName, parseHostPort } from '../process/config/values.ts';
import { connect } from '../rpc/connection.ts';
import { listens } from '../rpc/listens.ts';
import { writeHeader } from '../wire/codec/header.ts';
import { LearnerServiceService } from '../wire/gen/synod/v1/learner_service.ts';
import { ClientError } from './errors.ts';
import {
  DEFAULT_PORT_BASE,
  ETCD_PORT,
  FIRST_PORT,
  HOST,
  ROLES,
  START,
  USUAL,
  USUAL_ETCD_PORTS,
} from './local-ports.ts';
import type { RoleName } from './local-ports.ts';
import { securedBy } from './tls.ts';
import type { TlsFiles } from './tls.ts';

type Env = Readonly<Record<string, string | undefined>>;

/** One item of a list of endpoints. `store` is the address at which a learner serves the API of etcd. */
export interface Endpoint {
  /** Undefined if it is no role. */
  readonly role: RoleName | 'store' | undefined;
  readonly address: string;
}

export interface Addresses {
  readonly proposers: readonly string[];
  readonly learners: readonly string[];
  readonly stores: readonly string[];
  /** Looks for the store, where `stores` cannot be known beforehand. */
  readonly findStores?: () => Promise<readonly string[]>;
  readonly tls: TlsFiles | undefined;
}

/** Ports where the default store may be served. Those after them belong to other stores. */
const STORE_PORTS = 10;

/** What `connect()` uses without addresses. Throws INVALID_ARGUMENT with the name of a variable that is wrong. */
export function defaultAddresses(env: Env): Addresses {
  const { SYNOD_ENDPOINTS: endpoints = '', SYNOD_ENDPOINT: store = '', SYNOD_PORT_BASE: portBase = '' } = env;
  const named = store === '' ? undefined : readStore(store);
  if (store !== '' && named === undefined) throw wrong('SYNOD_ENDPOINT', 'HOST:PORT, or a list of such', store);
  const tls = readTls(env);
  if (tls === 'half')
    throw new ClientError(
      'INVALID_ARGUMENT',
      'a certificate and its key belong together: set both SYNOD_TLS_CERT and SYNOD_TLS_KEY, or neither',
      'none',
    );
  const members = endpoints === '' ? localMembers(portBase, tls) : namedMembers(endpoints);
  if (named === undefined) return { ...members, tls };
  const { proposers, learners } = members;
  return { proposers, learners, stores: named.addresses, tls: tls ?? (named.isHttps ? {} : undefined) };
}

function namedMembers(given: string): Omit<Addresses, 'tls'> {
  const all = given.split(',').map((part) => {
    const { role, address } = readEndpoint(part);
    // A program is content with one member of a role, and the name leads to one.
    const name = parseDnsName(address);
    const plain = name === undefined ? address : `${name.host}:${String(name.port)}`;
    if (role !== undefined && isAddress(plain)) return { role, address: plain };
    throw wrong('SYNOD_ENDPOINTS', 'a list of ROLE=HOST:PORT, where a role is proposer, learner or store', part);
  });
  const of = (role: Endpoint['role']): string[] => all.flatMap((each) => (each.role === role ? [each.address] : []));
  return { proposers: of('proposer'), learners: of('learner'), stores: of('store') };
}

function localMembers(given: string, tls: TlsFiles | undefined): Omit<Addresses, 'tls'> {
  const base = given === '' ? DEFAULT_PORT_BASE : readPortBase(given);
  if (base === undefined) throw wrong('SYNOD_PORT_BASE', PORT_BASES, given);
  const of = (role: RoleName): string[] =>
    Array.from({ length: USUAL[role] }, (_, at) => `${HOST}:${base + FIRST_PORT[role] + at}`);
  const findStores = (): Promise<string[]> =>
    localStores(base, listens, (learner) => storeUrlAt(learner, tls), 'SYNOD_ENDPOINTS or the option stores');
  return { proposers: of('proposer'), learners: of('learner'), stores: [], findStores };
}

function wrong(name: string, must: string, given: string): ClientError {
  return new ClientError('INVALID_ARGUMENT', `${name} must be ${must}, not ${JSON.stringify(given)}`, 'none');
}

export function isAddress(address: string): boolean {
  return (parseHostPort(address)?.port ?? 0) > 0;
}

/** `ROLE=ADDRESS`. The address is not checked. */
export function readEndpoint(part: string): Endpoint {
  const [text = '', address = ''] = part.trim().split('=', 2);
  return { role: [...ROLES, 'store' as const].find((each) => each === text || `${each}s` === text), address };
}

/** `HOST:PORT[,…]`, or the URLs by which clients of etcd know a store; undefined if it is neither. */
export function readStore(given: string): { readonly addresses: string[]; readonly isHttps: boolean } | undefined {
  const urls = given.split(',').map((each) => /^(?:(https?):\/\/)?(.*?)\/?$/.exec(each.trim()) ?? []);
  const addresses = urls.map(([, , address = '']) => address);
  return addresses.every(isAddress) ? { addresses, isHttps: urls.some(([, scheme]) => scheme === 'https') } : undefined;
}

export const PORT_BASES = 'a whole number from 1024 to 63900';

/** Undefined if it is none of `PORT_BASES`. */
export function readPortBase(given: string): number | undefined {
  const base = /^\d{1,5}$/.test(given) ? Number(given) : NaN;
  return base >= 1024 && base <= 63_900 ? base : undefined;
}

/**
 * The files that are given, or else those of the variables that the roles have, too. `half`: a certificate or a key
 * without the other.
 */
export function readTls(
  env: Env,
  given: { readonly [File in keyof TlsFiles]?: string | undefined } = {},
): TlsFiles | 'half' | undefined {
  const { ca = env['SYNOD_TLS_CA'], cert = env['SYNOD_TLS_CERT'], key = env['SYNOD_TLS_KEY'] } = given;
  if (cert !== undefined && key !== undefined) return { ...(ca === undefined ? {} : { ca }), cert, key };
  if (cert !== undefined || key !== undefined) return 'half';
  return ca === undefined ? undefined : { ca };
}

/**
 * The learners of a local cluster that serve clients of etcd. Rejects with UNAVAILABLE, which names `settings`, if
 * there is none. `urlAt`: see `storeUrlAt`.
 */
export async function localStores(
  base: number,
  isListening: typeof listens,
  urlAt: (learner: string) => Promise<string | undefined>,
  settings: string,
): Promise<string[]> {
  // A port may be that of an etcd, or of a further store of another cluster. Only its learner knows.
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
    // A learner that hangs has used up much of the caller's time already.
    return ['served', 'silent'].flatMap((state) => addresses.filter((_, at) => states[at] === state));
  };
  // A learner is there only where another program, perhaps an etcd, had its usual port.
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
 * The URL of the default store at a learner; empty if it serves none. Undefined if it does not answer, or does not tell
 * this caller.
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
