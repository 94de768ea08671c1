/**
 * Finds the members of a cluster: from the addresses or DNS names in `--endpoints`, or by probing the ports of a local
 * cluster.
 */
import { ClientError } from '#shared/client/index.ts';
import { isAddress, locate, parsePortBase, splitEndpoint } from '#shared/client/locate.ts';
import type { Env, LocationFlags } from '#shared/client/locate.ts';
import type { storeUrlAt } from '#shared/client/addresses.ts';
import { SynodError } from '#shared/base/errors.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { dnsNameText, parseDnsName, parseIpPort, memberNumber } from '#shared/process/config/values.ts';
import type { DnsName, HostPort } from '#shared/process/config/values.ts';
import { NoAnswer } from '#shared/host/discovery/directory.ts';
import type { MemberLookup } from '#shared/host/discovery/directory.ts';
import { DnsLookup } from '#shared/host/discovery/dns-lookup.ts';
import { UsageError } from '#shared/base/usage.ts';
import { FIRST_PORT, HOST, LOOKED_AT, ROLES, START, USUAL } from '#shared/client/local-ports.ts';
import type { RoleName } from '#shared/client/local-ports.ts';

export { LOOKED_AT, ROLES } from '#shared/client/local-ports.ts';
export type { RoleName } from '#shared/client/local-ports.ts';

export interface Place {
  readonly role: RoleName;
  /**
   * The member's position among those of its role, counted from 1. It equals the member's id if the ids are numbered
   * that way.
   */
  readonly id: number;
  readonly address: string;
  /**
   * The stable `host:port` name of a member found through DNS. `address` is the IP address of its pod, which changes.
   */
  readonly lasting?: string;
  /** False if the member is known to be down. */
  readonly listening: boolean;
  /** True for a probed port that not every local cluster uses, so the listener there may be an unrelated program. */
  readonly isGuessed?: boolean;
}

export interface EndpointOptions {
  readonly endpoints?: string;
  readonly portBase?: string;
}

/** The environment variables and network probes that are used to find a cluster. Tests replace them. */
export interface Surroundings {
  readonly env: Env;
  /** Whether something listens on an address. */
  readonly listens: (address: string) => Promise<boolean>;
  /**
   * Asks a learner where it serves the default store. Default: any listener on a store port is assumed to be the store.
   */
  readonly storeUrlAt?: typeof storeUrlAt;
  /** Looks members up in DNS. Default: it asks SYNOD_DISCOVERY_SERVER, or else this machine's DNS servers. */
  readonly lookup?: MemberLookup;
}

export class Endpoints {
  readonly places: readonly Place[];
  /** Describes where these addresses come from, for messages. */
  readonly source: string;
  /** The error for each role whose DNS name gave no members. */
  readonly notFound: ReadonlyMap<RoleName, ClientError>;
  /** The port base of a local cluster; undefined if the members were listed explicitly. */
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
   * Returns the addresses of a role that are not known to be down. If there are none, it throws UNAVAILABLE with a hint
   * to start a cluster, or UsageError if the endpoints do not list the role at all.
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

/**
 * Parses a list such as `proposer=host:7201,learner=host:7301,acceptor=host:7101`. Members of one role come in the
 * order of their ids.
 */
export function parseEndpoints(given: string, name: string): Endpoints {
  const places: Place[] = [];
  for (const part of given.split(',')) {
    const { role, address } = splitEndpoint(part);
    if (role === undefined || !isAddress(address))
      throw new UsageError(
        `${name} must be a list such as proposer=127.0.0.1:7201,learner=127.0.0.1:7301, or of names that DNS knows, such as ` +
          `proposer=dns:synod-proposer:7201; ${JSON.stringify(part)} is neither ROLE=HOST:PORT nor ROLE=dns:HOST:PORT`,
      );
    // A store is not a member. `findStore` reads these items.
    if (role === 'store') continue;
    places.push({ role, id: places.filter((each) => each.role === role).length + 1, address, listening: true });
  }
  return new Endpoints(places, name);
}

/**
 * Like `parseEndpoints`, but a role may be given as a DNS name, such as `learner=dns:synod-learner:7301`, which is
 * resolved once, now.
 */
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
        // Only record the error: the other roles may resolve, and some commands need only those.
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
    // Report this as "no answer": the lookup does not distinguish a name without an address from one for which DNS did
    // not respond.
    throw new NoAnswer('UNAVAILABLE', `of ${found.length} names that DNS gives none has a number and an address`);
  } catch (error) {
    if (!(error instanceof SynodError)) throw error;
    throw new ClientError('UNAVAILABLE', `no ${role} is found by ${dnsNameText(service)}: ${error.message}`, 'none', {
      unreachable: true,
      cause: error,
    });
  }
}

/**
 * Strips the search domain that DNS has appended, which gives the name that the settings and the scaler use for a
 * member.
 */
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

/**
 * Up to this many consecutive closed ports below an open one count as members that are down. After a longer gap, the
 * open port may belong to another program.
 */
const GAP_MAX = 3;
/**
 * The minimum number of members of each role in any local cluster. The first acceptors keep running even after they are
 * removed from the configuration.
 */
const FEWEST: Readonly<Record<RoleName, number>> = { acceptor: ACCEPTORS_MIN, proposer: 1, learner: 1 };

/**
 * Probes the ports of a local cluster. The result has every port that is open, and the closed ports where a member is
 * expected.
 */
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
