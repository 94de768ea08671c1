/** Where the cluster is: named with --endpoints, by addresses or names that DNS knows, or a local one found by its port base. */
import { ClientError } from '../client/index.ts';
import { isAddress, locate, parsePortBase, splitEndpoint } from '../client/locate.ts';
import type { Env, LocationFlags } from '../client/locate.ts';
import type { storeUrlAt } from '../client/addresses.ts';
import { SynodError } from '../base/errors.ts';
import { ACCEPTORS_MIN } from '../paxos/quorum/quorum.ts';
import { dnsNameText, parseDnsName, parseIpPort, memberNumber } from '../process/config/values.ts';
import type { DnsName, HostPort } from '../process/config/values.ts';
import { NoAnswer } from '../host/discovery/directory.ts';
import type { MemberLookup } from '../host/discovery/directory.ts';
import { DnsLookup } from '../host/discovery/dns-lookup.ts';
import { UsageError } from './usage.ts';
import { FIRST_PORT, HOST, LOOKED_AT, ROLES, START, USUAL } from '../client/local-ports.ts';
import type { RoleName } from '../client/local-ports.ts';

export { LOOKED_AT, ROLES } from '../client/local-ports.ts';
export type { RoleName } from '../client/local-ports.ts';

export interface Place {
  readonly role: RoleName;
  /** Its place among those of its role; its id, where ids are counted from 1. */
  readonly id: number;
  readonly address: string;
  /** `host:port` by name, of a member that DNS lists. It outlasts `address`, which is that of a pod. */
  readonly lasting?: string;
  /** False: known to be down. */
  readonly listening: boolean;
  /** A port that not every local cluster uses, so another program may have it. */
  readonly isGuessed?: boolean;
}

export interface EndpointOptions {
  readonly endpoints?: string;
  readonly portBase?: string;
}

/** What a cluster is found by, besides flags. */
export interface Surroundings {
  readonly env: Env;
  /** Whether something listens on an address. */
  readonly listens: (address: string) => Promise<boolean>;
  /** Asks a learner where it serves the default store. Default: whoever listens on that port is believed. */
  readonly storeUrlAt?: typeof storeUrlAt;
  /** Asks DNS for members. Default: the servers of this machine, or SYNOD_DISCOVERY_SERVER. */
  readonly lookup?: MemberLookup;
}

export class Endpoints {
  readonly places: readonly Place[];
  /** For messages: where these addresses come from. */
  readonly source: string;
  /** Why no member of a role was found by its name. */
  readonly notFound: ReadonlyMap<RoleName, ClientError>;
  /** Of a local cluster; undefined where the members were named. */
  readonly portBase: number | undefined;

  constructor(
    places: readonly Place[],
    source: string,
    notFound: ReadonlyMap<RoleName, ClientError> = new Map(),
    portBase?: number,
  ) {
    this.portBase = portBase;
    this.places = places;
    this.source = source;
    this.notFound = notFound;
  }

  /** The roles that were asked for, whether members of them were found or not. */
  get roles(): readonly RoleName[] {
    return ROLES.filter((role) => this.notFound.has(role) || this.of(role).length > 0);
  }

  of(role: RoleName): readonly Place[] {
    return this.places.filter((place) => place.role === role);
  }

  /**
   * The addresses of a role that may answer. Throws UNAVAILABLE, with what to start, when there is none, and UsageError where the
   * command line names none at all.
   */
  reachable(role: RoleName): string[] {
    const all = this.of(role);
    const found = all.filter((place) => place.listening).map((place) => place.address);
    if (found.length > 0) return found;
    const notFound = this.notFound.get(role);
    if (notFound !== undefined) throw notFound;
    if (all.length === 0) throw new UsageError(`no ${role} is named in ${this.source}: add ${role}=HOST:PORT`);
    const where = all.map((place) => place.address).join(', ');
    throw new ClientError(
      'UNAVAILABLE',
      `no ${role} answers at ${where} (${this.source}): start a cluster with ${START}, or name another with --port-base or --endpoints`,
      'none',
      { unreachable: true },
    );
  }
}

export function guessedAmong(places: readonly Place[]): string[] {
  return places.flatMap(({ address, isGuessed }) => (isGuessed === true ? address : []));
}

/**
 * Finds the members that the flags or the environment name. `patienceMs` is how long to keep asking a DNS server that
 * does not answer. Throws UsageError for an invalid setting.
 */
export async function findEndpoints(flags: LocationFlags, io: Surroundings, patienceMs = 0): Promise<Endpoints> {
  const { members } = locate(flags, io.env);
  if (members.kind === 'portBase') return probeLocal(parsePortBase(members), io);
  return findNamed(members.value, members.name, io, patienceMs);
}

/** `proposer=host:7201,learner=host:7301,acceptor=host:7101`; several of a role in the order of their ids. */
export function parseEndpoints(given: string, name: string): Endpoints {
  const places: Place[] = [];
  for (const part of given.split(',')) {
    const { role, address } = splitEndpoint(part);
    if (role === undefined || !isAddress(address))
      throw new UsageError(
        `${name} must be a list such as proposer=127.0.0.1:7201,learner=127.0.0.1:7301, or of names that DNS knows, such as ` +
          `proposer=dns:synod-proposer:7201; ${JSON.stringify(part)} is neither ROLE=HOST:PORT nor ROLE=dns:HOST:PORT`,
      );
    // The commands of a store read these themselves.
    if (role === 'store') continue;
    places.push({ role, id: places.filter((each) => each.role === role).length + 1, address, listening: true });
  }
  return new Endpoints(places, name);
}

/** The same, where some roles are found by DNS: `learner=dns:synod-learner:7301`. DNS is asked now, once. */
async function findNamed(
  given: string,
  name: string,
  io: Pick<Surroundings, 'env' | 'lookup'>,
  patienceMs: number,
): Promise<Endpoints> {
  const [fixed, services]: [string[], { readonly role: RoleName; readonly name: DnsName }[]] = [[], []];
  for (const part of given.split(',')) {
    const { role, address } = splitEndpoint(part);
    const service = parseDnsName(address);
    if (role === undefined || role === 'store' || service === undefined) fixed.push(part);
    else services.push({ role, name: service });
  }
  if (services.length === 0) return parseEndpoints(given, name);
  const lookup = io.lookup ?? new DnsLookup({ server: parseDnsServer(io.env), patienceMs });
  const places = fixed.length === 0 ? [] : [...parseEndpoints(fixed.join(','), name).places];
  const twice = services.find(
    ({ role }, at) =>
      places.some((place) => place.role === role) || services.findIndex((each) => each.role === role) !== at,
  );
  if (twice !== undefined)
    throw new UsageError(`${name} names ${twice.role}s twice: give all addresses, or one dns: name`);
  const notFound = new Map<RoleName, ClientError>();
  await Promise.all(
    services.map(async ({ role, name: service }) => {
      try {
        places.push(...(await lookUpMembers(role, service, lookup)));
      } catch (error) {
        // The other roles may be there, and are all that some commands need.
        if (!(error instanceof ClientError)) throw error;
        notFound.set(role, error);
      }
    }),
  );
  return new Endpoints(places, name, notFound);
}

async function lookUpMembers(role: RoleName, service: DnsName, lookup: MemberLookup): Promise<Place[]> {
  try {
    const found = await lookup.find(service);
    const places = found.flatMap(({ target, addresses: [address] }) => {
      const id = memberNumber(target);
      if (id === undefined || address === undefined) return [];
      const lasting = nameWithin(service, target) + address.slice(address.lastIndexOf(':'));
      return [{ role, id, address, lasting, listening: true }];
    });
    if (places.length > 0) return places.sort((a, b) => a.id - b.id);
    // The lookup does not tell a name without an address from one for which DNS was silent.
    throw new NoAnswer('UNAVAILABLE', `of ${found.length} names that DNS gives none has a number and an address`);
  } catch (error) {
    if (!(error instanceof SynodError)) throw error;
    throw new ClientError('UNAVAILABLE', `no ${role} is found by ${dnsNameText(service)}: ${error.message}`, 'none', {
      unreachable: true,
      cause: error,
    });
  }
}

/** Without the search domain that DNS has added, as the settings and the scaler name a member. */
function nameWithin({ host }: DnsName, target: string): string {
  const short = `${target.split('.')[0] ?? ''}.${host}`;
  return target.startsWith(`${short}.`) ? short : target;
}

function parseDnsServer(env: Surroundings['env']): HostPort | undefined {
  const given = env['SYNOD_DISCOVERY_SERVER'];
  if (given === undefined || given === '') return undefined;
  const server = parseIpPort(given);
  if (server === undefined)
    throw new UsageError(`SYNOD_DISCOVERY_SERVER must be IP:PORT of a DNS server, not ${JSON.stringify(given)}`);
  return server;
}

/** More closed ports in a row are not taken for members that are down: the open port above them may be another program's. */
const GAP_MAX = 3;
/** So many run in every local cluster. The first acceptors also run after they were removed. */
const FEWEST: Readonly<Record<RoleName, number>> = { acceptor: ACCEPTORS_MIN, proposer: 1, learner: 1 };

/** A local cluster: whoever listens, and whoever should. */
async function probeLocal(base: number, io: Pick<Surroundings, 'listens'>): Promise<Endpoints> {
  const looked = await Promise.all(
    ROLES.flatMap((role) =>
      Array.from({ length: LOOKED_AT }, async (_, at) => {
        const address = `${HOST}:${base + FIRST_PORT[role] + at}`;
        return { role, id: at + 1, address, listening: await io.listens(address), isGuessed: at >= FEWEST[role] };
      }),
    ),
  );
  const last = { ...USUAL };
  for (const { role, id, listening } of looked)
    if (listening && id > last[role] && id - last[role] - 1 <= GAP_MAX) last[role] = id;
  const places = looked.filter(({ role, id, listening }) => listening || id <= last[role]);
  return new Endpoints(places, `the local cluster on port base ${base}`, new Map(), base);
}
