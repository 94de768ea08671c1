/** Polls the status and the logs of all members in parallel. Unreachable members are included in the result. */
import { clientHeader } from '#shared/client/client.ts';
import { ClientError } from '#shared/client/index.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { isStoreLog, STORE_LOG_PREFIX } from '#shared/machine/stores.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { openTo } from './reach.ts';
import type { Reach } from './reach.ts';
import { Endpoints } from './endpoints.ts';
import type { Place } from './endpoints.ts';
import { withConfigured } from './configured.ts';
import { findList } from './diagnosis/zones.ts';
import { findLatestConfiguration, markStandby } from './latest-configuration.ts';
import type { Member, MemberResponse } from './member.ts';
import { deduplicateProcesses } from './member.ts';

export type { Member, MemberResponse } from './member.ts';

export interface GatherOptions {
  /** Fetch only this log. By default, all logs are fetched page by page, up to `logsMax`. */
  readonly log?: string;
  readonly all: boolean;
  readonly logsMax: number;
  /** If the list is truncated, also fetch up to `logsMax` logs of stores. Requires `all`. */
  readonly stores?: boolean;
}

/** The short timeout for optional requests, which a command can do without. */
const BRIEF_MS = 2 * DEFAULT_TIMING.tickMs;
/** The number of logs in a full page of a member's response. */
const PAGE_LOGS = 1_000;

/**
 * Polls every endpoint, and adds the members that only the others' configurations name. Never rejects. `ask` polls one
 * member.
 */
export async function gather(reach: Reach, wanted: GatherOptions, ask = pollMember): Promise<Member[]> {
  const { endpoints } = reach;
  const asked = await Promise.all(endpoints.places.map((place) => ask(place, wanted, reach)));
  const later = findLatestConfiguration(asked);
  const unasked = (endpoints.roles.includes('acceptor') ? (later?.members ?? []) : []).filter(
    ({ acceptor, address }) =>
      !asked.some((each) => each.place.address === address || isMember(markStandby(each, later), acceptor)),
  );
  const brief = { ...reach, timeoutMs: Math.min(reach.timeoutMs, BRIEF_MS) };
  // A list of endpoints that predates a host's addition lacks that host's members, so poll those too.
  const added = (findList(asked)?.members ?? []).filter(
    ({ role, id, address, isPinned }) =>
      isPinned &&
      endpoints.roles.includes(role) &&
      !asked.some(
        ({ place, response, id: own }) =>
          place.address === address || (place.role === role && own === id && typeof response !== 'string'),
      ),
  );
  const found = await Promise.all(
    [...unasked.map(({ acceptor: id, address }) => ({ role: 'acceptor', id, address }) as const), ...added].map(
      ({ role, id, address }) => ask({ role, id, address, listening: true }, wanted, brief),
    ),
  );
  const answered = found.filter(({ response }) => typeof response !== 'string');
  // One acceptor can have two addresses, such as a name and an IP address. Keep the address from the configuration.
  const disks = new Set(answered.flatMap((member) => diskOf(member) ?? []));
  const all = [...asked.filter((member) => !disks.has(diskOf(member) ?? '')), ...answered];
  // The second round of responses may name a newer configuration, and `withConfigured` will use that one.
  const latest = findLatestConfiguration(all) ?? later;
  return withConfigured(
    all.map((member) => markStandby(member, latest)),
    endpoints,
  );
}

/**
 * R17: returns `reach` with the acceptors of the current configuration, under their own ids: added ones are included,
 * and removed ones dropped. With `standbys`, running acceptors that are not members are included too.
 */
export async function withPresentAcceptors<R extends Reach>(reach: R, { standbys }: { standbys: boolean }): Promise<R> {
  const { places, source, notFound, portBase } = reach.endpoints;
  const endpoints = new Endpoints(reach.endpoints.of('acceptor'), source);
  const timeoutMs = Math.min(reach.timeoutMs, BRIEF_MS);
  const members = await gather({ ...reach, endpoints, timeoutMs }, { all: false, logsMax: 0 });
  if (findLatestConfiguration(members) === undefined && members.every(({ standby }) => standby === undefined))
    return reach;
  const acceptors = members
    .filter(({ standby, response }) => standby !== 'unlisted' || (standbys && typeof response !== 'string'))
    .map(({ place, id, standby }) => ({
      ...place,
      id,
      listening: place.listening && (standbys || standby === undefined),
    }));
  const all = [...acceptors, ...places.filter(({ role }) => role !== 'acceptor')];
  return { ...reach, endpoints: new Endpoints(all, source, notFound, portBase) };
}

/**
 * Returns `reach` with one address per responding process of these roles, and with the ids that they report instead of
 * their positions in the list. An unreachable address is kept, with the id that other members have for it, or else a
 * guess.
 */
export async function withOwnIds<R extends Reach>(reach: R, roles: readonly Place['role'][]): Promise<R> {
  const { places, source, notFound, portBase } = reach.endpoints;
  const endpoints = new Endpoints(
    places.filter(({ role }) => roles.includes(role)),
    source,
  );
  const timeoutMs = Math.min(reach.timeoutMs, BRIEF_MS);
  const members = await gather({ ...reach, endpoints, timeoutMs }, { all: false, logsMax: 0 });
  const kept = deduplicateProcesses(members);
  const own = places.flatMap((place) => {
    const member = members.find((each) => each.place === place);
    if (member === undefined) return place;
    return kept.includes(member) ? { ...place, id: member.id } : [];
  });
  return { ...reach, endpoints: new Endpoints(own, source, notFound, portBase) };
}

function diskOf({ response }: Member): string | undefined {
  const disk =
    typeof response !== 'string' && response.role === 'acceptor' ? response.status.introduction?.disk : undefined;
  return disk === undefined || disk.length === 0 ? undefined : Buffer.from(disk).toString('hex');
}

function isMember({ place, id, response, standby }: Member, acceptor: number): boolean {
  return place.role === 'acceptor' && id === acceptor && typeof response !== 'string' && standby === undefined;
}

/** Polls one member. Never rejects: a failure is returned as the member's error message. */
export async function pollMember(place: Place, wanted: GatherOptions, reach: Reach): Promise<Member> {
  const { role, id, address, listening } = place;
  if (!listening) return { place, id, response: 'down: nothing listens there' };
  let connection: Connection | undefined;
  try {
    connection = await openTo(reach, role, address, reach.timeoutMs);
    const response = await askMember(connection, place, wanted, reach.timeoutMs);
    return { place, id: idOf(response) ?? id, response };
  } catch (error) {
    const isOther = isUnimplemented(error);
    const deniesCaller = error instanceof ClientError && error.code === 'PERMISSION_DENIED';
    const isMissing = error instanceof ClientError && error.reason === 'name-not-found';
    return { place, id, response: messageOf(error), isOther, deniesCaller, ...(isMissing && { absent: 'missing' }) };
  } finally {
    connection?.close();
  }
}

function isUnimplemented(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'UNIMPLEMENTED';
}

async function askMember(
  connection: Connection,
  place: Place,
  wanted: GatherOptions,
  timeoutMs: number,
): Promise<MemberResponse> {
  const header = clientHeader();
  const call = { timeoutMs };
  const page = (after: string): { header: typeof header; log: string; after: string; limit: number; all: boolean } => ({
    header,
    log: wanted.log ?? '',
    after,
    limit: Math.min(PAGE_LOGS, wanted.logsMax),
    all: wanted.all,
  });
  switch (place.role) {
    case 'acceptor': {
      const status = await connection.unary(AcceptorServiceService.status, { header }, call);
      // An acceptor that may not vote yet reports only the reason, and no logs.
      const logs = status.speaks
        ? await listLogs(wanted, (after) => connection.unary(AcceptorServiceService.logs, page(after), call))
        : [];
      return { role: 'acceptor', status, logs };
    }
    case 'proposer': {
      const status = await connection.unary(ProposerServiceService.status, { header }, call);
      const logs = await listLogs(wanted, (after) =>
        connection.unary(ProposerServiceService.logs, { ...page(after), led: false }, call),
      );
      return { role: 'proposer', status, logs };
    }
    case 'learner': {
      const status = await connection.unary(LearnerServiceService.status, { header }, call);
      const logs = await listLogs(wanted, (after) => connection.unary(LearnerServiceService.logs, page(after), call));
      return { role: 'learner', status, logs };
    }
  }
}

type AskPage<L> = (after: string) => Promise<{ readonly logs: readonly L[]; readonly more: boolean }>;

async function listLogs<L extends { readonly log: string }>(wanted: GatherOptions, ask: AskPage<L>): Promise<L[]> {
  const first = await pages(wanted, ask, '');
  const last = first[wanted.logsMax - 1]?.log;
  if (wanted.stores !== true || last === undefined) return first;
  const further = await pages(wanted, ask, last > STORE_LOG_PREFIX ? last : STORE_LOG_PREFIX);
  return [...first, ...further.filter(({ log }) => isStoreLog(log))];
}

async function pages<L extends { readonly log: string }>(
  wanted: GatherOptions,
  ask: AskPage<L>,
  from: string,
): Promise<L[]> {
  const found: L[] = [];
  for (let after = from; found.length < wanted.logsMax;) {
    const { logs, more } = await ask(after).catch((error: unknown) => {
      // A member implemented in another language may support Status but not Logs.
      if (isUnimplemented(error)) return { logs: [], more: false };
      throw error;
    });
    if (logs.length > PAGE_LOGS || logs.some(({ log }) => log.length > LIMITS.logNameBytesMax))
      throw new SynodError('INTERNAL', 'its list of logs is not one that a member makes');
    found.push(...logs);
    // Continue only after a full page. Otherwise an arbitrary program at a guessed address could force one request per
    // log.
    const last = logs[PAGE_LOGS - 1];
    if (!more || last === undefined) break;
    after = last.log;
  }
  return found.slice(0, wanted.logsMax);
}

function idOf(response: MemberResponse): number | undefined {
  const id = response.role === 'acceptor' ? response.status.introduction?.acceptor : response.status.header?.id;
  return id === 0 ? undefined : id;
}
