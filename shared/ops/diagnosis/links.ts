/**
 * Works out which members receive messages from which, and which member is the likely cause of a partition or delay.
 */
import { ROLES } from '../endpoints.ts';
import { answering, isHeard, isSame, isUnreachable, linkOf, linksTo, ofRole, whoOf } from '../member.ts';
import type { Member, Who } from '../member.ts';
import { finding } from './findings.ts';
import type { Finding } from './findings.ts';

/** A link is slow if a round trip takes this long. */
const SLOW_MS = 100;

/** The state of one direction of the link between two members. */
export interface LinkState {
  readonly from: Who;
  readonly to: Who;
  /** Whether `to` receives messages from `from`. `unknown`: `to` has not reported it. */
  readonly state: 'heard' | 'slow' | 'unheard' | 'unknown';
  readonly roundTripMs?: number | undefined;
  /** For an `unheard` link, the time since the last message arrived. */
  readonly forMs?: number | undefined;
}

/**
 * Whether two members exchange messages regularly. Acceptors contact each other only at a start or during a
 * configuration change.
 */
export function exchangeMessages(from: Who, to: Who): boolean {
  return !isSame(from, to) && (from.role !== 'acceptor' || to.role !== 'acceptor');
}

export function findLinkStates(members: readonly Member[]): LinkState[] {
  return members.flatMap((from) =>
    members.flatMap((to) => (exchangeMessages(whoOf(from), whoOf(to)) ? hearingOf(from, to) : [])),
  );
}

function linkAt({ response }: Member, { place, id }: Member) {
  if (typeof response === 'string') return undefined;
  const link = linkOf(response, place.role, id);
  return link && { ...link, isHeard: isHeard(response, link) };
}

function hearingOf(speaker: Member, hearer: Member): LinkState {
  const pair = { from: whoOf(speaker), to: whoOf(hearer) };
  if (typeof hearer.response === 'string') return { ...pair, state: 'unknown' };
  const back = linkAt(speaker, hearer);
  // Learners do not track proposers, so use the reverse direction: if the proposer gets responses, its requests arrive.
  const isAsked = pair.from.role === 'proposer' && pair.to.role === 'learner';
  const link = isAsked ? back : linkAt(hearer, speaker);
  // An acceptor lists only members with an open stream to it, so a missing entry means that messages do not arrive. The
  // exception is an acceptor that is heard to respond: one implemented in another language may list nobody.
  const lacksStream = pair.to.role === 'acceptor' && back?.isHeard !== true && speaker.isPending !== true;
  if (link === undefined) return { ...pair, state: lacksStream ? 'unheard' : 'unknown' };
  if (!link.isHeard)
    return isAsked ? { ...pair, state: 'unknown' } : { ...pair, state: 'unheard', forMs: link.heardMsAgo };
  const us = link.roundTripUs ?? back?.roundTripUs;
  // Omit the round-trip time if the reverse direction has failed, because the measurement is then stale.
  if (us === undefined || back?.isHeard === false) return { ...pair, state: 'heard' };
  return { ...pair, state: us >= SLOW_MS * 1_000 ? 'slow' : 'heard', roundTripMs: us / 1_000 };
}

/**
 * Finds partitions and slow links. Links of the members in `away` are ignored, because those are silent for another
 * reason.
 */
export function linkFindings(all: readonly LinkState[], away: readonly Who[]): Finding[] {
  const between = all.filter((hearing) => !away.some((member) => involves(hearing, member)));
  const partitions = blame(between.filter(({ state }) => state === 'unheard')).map(({ member, peers, hearings }) => {
    const inward = hearings.filter(({ to }) => isSame(to, member)).length;
    const direction = inward === hearings.length ? 'in' : inward === 0 ? 'out' : 'both';
    const isOneWay = hearings.every(({ from, to }) =>
      all.some((back) => isSame(back.from, to) && isSame(back.to, from) && ['heard', 'slow'].includes(back.state)),
    );
    return finding({ code: 'partition', peers, direction, isOneWay }, member, lastHeard(hearings));
  });
  const delays = blame(between.filter(({ state }) => state === 'slow')).map(({ member, peers, hearings }) => {
    const roundTripMs = Math.max(...hearings.map((each) => each.roundTripMs ?? 0));
    return finding({ code: 'slow-link', peers, roundTripMs }, member);
  });
  return [...partitions, ...delays];
}

/** Returns how long ago the last message arrived on any of these links, if that is reported. */
export function lastHeard(hearings: readonly LinkState[]): number | undefined {
  const times = hearings.flatMap(({ forMs }) => forMs ?? []);
  return times.length === 0 ? undefined : Math.min(...times);
}

function involves({ from, to }: LinkState, member: Who): boolean {
  return isSame(from, member) || isSame(to, member);
}

function distinct(all: readonly Who[]): Who[] {
  return [...new Map(all.map((each) => [`${each.role} ${each.id}`, each])).values()];
}

/**
 * Picks a few members that explain all these bad links, by repeatedly taking the member involved in the most. A tie
 * goes to the receiving side.
 */
function blame(all: readonly LinkState[]): { member: Who; peers: Who[]; hearings: LinkState[] }[] {
  const [most] = distinct([...all.map(({ to }) => to), ...all.map(({ from }) => from)])
    .map((member) => ({ member, hearings: all.filter((each) => involves(each, member)) }))
    .sort((a, b) => b.hearings.length - a.hearings.length);
  if (most === undefined) return [];
  const peers = distinct(most.hearings.map(({ from, to }) => (isSame(from, most.member) ? to : from)));
  return [{ ...most, peers }, ...blame(all.filter((each) => !involves(each, most.member)))];
}

/**
 * Finds failed links that `findLinkStates` does not cover: those between acceptors, and those to members that were not
 * polled.
 */
export function otherLinkFindings(members: readonly Member[]): Finding[] {
  return members.flatMap((member) => {
    const { response } = member;
    if (typeof response === 'string') return [];
    const isCovered = (peer: Who): boolean =>
      members.some(
        (other) =>
          isSame(whoOf(other), peer) &&
          (typeof other.response === 'string' ? isUnreachable(other) : exchangeMessages(peer, whoOf(member))),
      );
    const peers = ROLES.flatMap((role) =>
      linksTo(role, response).flatMap((link) => (isHeard(response, link) ? [] : { role, id: link.id })),
    ).filter((peer) => !isCovered(peer));
    return peers.length === 0 ? [] : finding({ code: 'peers-unheard', peers }, whoOf(member));
  });
}

/**
 * Whether `hearer` gets no messages from `other`, a member of the same role. If two processes have the id `hearer`, it
 * is enough that one of them does.
 */
function misses(role: Who['role'], members: readonly Member[], hearer: number, other: number): boolean {
  const heard = answering(role, members).flatMap(({ id, response }) => {
    const link = id === hearer ? linkOf(response, role, other) : undefined;
    return link === undefined ? [] : isHeard(response, link);
  });
  return heard.length > 0 && !heard.includes(true);
}

export function areProposersPartitioned(members: readonly Member[]): boolean {
  const ids = answering('proposer', members).map(({ id }) => id);
  return ids.some((hearer) => ids.some((other) => misses('proposer', members, hearer, other)));
}

/**
 * Whether too few learners can exchange messages for the acceptors to trim, or no two can. Learners compare their logs
 * only if messages flow both ways.
 */
export function areLearnersPartitioned(members: readonly Member[]): boolean {
  const learners = answering('learner', members);
  const fails = (a: number, b: number): boolean => misses('learner', members, a, b);
  const count = (some: readonly Member[]): number => new Set(some.map(({ id }) => id)).size;
  const alone = count(
    learners.filter(({ id, response }) =>
      linksTo('learner', response).every((link) => fails(id, link.id) || fails(link.id, id)),
    ),
  );
  const down = ofRole('learner', members).filter(
    (each) => isUnreachable(each) && learners.every(({ id }) => fails(id, each.id)),
  );
  const running = learners.map(({ response }) => 1 + linksTo('learner', response).length - down.length);
  const holders = answering('acceptor', members).map(({ response }) => response.status.journal?.holders ?? 0);
  return count(learners) > 1 && alone > 0 && Math.max(count(learners), ...running) - alone < Math.max(2, ...holders);
}
