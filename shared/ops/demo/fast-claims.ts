/** Checks the claims of the Fast Paxos demo against trace events, in the same way as `claims.ts`. */
import { memberShort } from '#shared/client/trace.ts';
import type { Ballot } from '#shared/client/index.ts';
import type { Traced } from '#shared/client/trace.ts';
import { compareBallots } from '#shared/paxos/ballot.ts';
import type { Member } from '../gather.ts';
import { shortBallot } from '../trace/words.ts';
import {
  covers,
  isSame,
  membersOf,
  listNames,
  findEvents,
  valueText,
  verdict,
  voters,
  withoutPrepare,
} from './claims.ts';
import type { Events, Verdict } from './claims.ts';

/** The number of acceptors, and the size of a fast quorum. */
export interface Sizes {
  readonly acceptors: number;
  readonly fast: number;
}

/** A slot at a fast ballot. */
export interface Place {
  readonly slot: number;
  readonly ballot: Ballot;
}

/** Maps each value to the acceptors that voted for it. */
type Votes = Map<string, Set<string>>;

function addVote(votes: Votes, value: string, acceptor: string): void {
  votes.getOrInsert(value, new Set()).add(acceptor);
}

function votesAt(events: Events, place: Place): Votes {
  const votes: Votes = new Map();
  for (const { value, member } of findEvents(events, 'voted', place))
    addVote(votes, valueText(value), memberShort(member));
  return votes;
}

function votesText(votes: Votes): string {
  return [...votes].map(([value, who]) => `${value}: ${listNames(who)}`).join('; ') || 'nobody voted';
}

/** Checks that each of the values got votes at the fast ballot, and that none can still reach a fast quorum. */
export function isCollision(events: Events, place: Place, values: readonly string[], sizes: Sizes): Verdict {
  const votes = votesAt(events, place);
  const left = sizes.acceptors - voters(events, place.slot, place.ballot).size;
  const isSplit = [...votes.values()].every((who) => who.size + left < sizes.fast);
  return verdict(isSplit && values.every((value) => votes.has(value)), votesText(votes));
}

/** Checks that at least one proposer detected the collision. */
export function sawCollision(events: Events, place: Place): Verdict {
  const who = membersOf(findEvents(events, 'collision', place));
  return verdict(who.size > 0, `seen by ${listNames(who)}`);
}

/** Checks that a fast quorum voted for the value, and that no proposer sent a Prepare. */
export function isChosenFast(events: Events, place: Place, value: string, fast: number): Verdict {
  const votes = votesAt(events, place);
  const direct = withoutPrepare(events);
  const hasQuorum = (votes.get(value)?.size ?? 0) >= fast;
  return verdict(hasQuorum && direct.holds, `${votesText(votes)}; ${direct.because}`);
}

/** Checks that fewer acceptors than a fast quorum voted at the fast ballot. */
export function tooFew(events: Events, { slot, ballot }: Place, fast: number): Verdict {
  const who = voters(events, slot, ballot);
  return verdict(who.size < fast, `${listNames(who)} voted at ${shortBallot(ballot)}; it takes ${fast}`);
}

export type SendingOf = (received: Traced) => Traced | undefined;

/**
 * Returns the causal chain of messages from the slot's Accept to an event, each sent in response to the previous one.
 * Undefined if there is no such chain, for example because a timer triggered a step.
 */
export function wayFrom(place: Place, events: Events, end: Traced, sendingOf: SendingOf): Traced[] | undefined {
  const way: Traced[] = [];
  for (let at: Traced | undefined = end; at !== undefined;) {
    if (at.kind === 'received') {
      at = sendingOf(at);
      if (at === undefined) return undefined;
      way.unshift(at);
      if (at.message === 'accept' && covers(at, place.slot) && isSame(at.ballot, place.ballot)) return way;
    }
    const { member, cause }: Traced = at;
    const by = memberShort(member);
    at = cause === 0 ? undefined : events.find((each) => each.sequence === cause && memberShort(each.member) === by);
  }
  return undefined;
}

/** Checks that the event came after exactly `wanted` message delays. */
export function inDelays(way: readonly Traced[], end: Traced, wanted: number): Verdict {
  const hops = way.map(({ member, message = '' }) => `${memberShort(member)} ─${message.toUpperCase()}─▶ `);
  return verdict(way.length === wanted, `${hops.join('')}${memberShort(end.member)}`);
}

/**
 * R8: checks that the proposer's value at `ballot` is one that the fast votes in its promises allow. That is the value
 * with at least |Q| + f − n votes (Q: the promising acceptors, f: the size of a fast quorum, n: all acceptors) or, if
 * there is none, any value that got a vote. If the slot was recovered before, the vote at the highest classic ballot
 * decides.
 */
export function pickedByPromises(events: Events, by: string, ballot: Ballot, place: Place, sizes: Sizes): Verdict {
  const [sent] = findEvents(events, 'sent', { by, ballot, slot: place.slot, message: 'accept' });
  if (sent === undefined) return verdict(false, `${by} sent no Accept(${shortBallot(ballot)})`);
  const value = valueText(sent.value);
  const before = events.slice(0, events.indexOf(sent));
  const promises = findEvents(before, 'received', { by, ballot, message: 'promise' });
  const reported = promises.flatMap(({ peer, votes }) =>
    votes.flatMap((vote) => (covers(vote, place.slot) ? [{ ...vote, by: memberShort(peer) }] : [])),
  );
  const [latest] = reported.sort((a, b) => compareBallots(b.ballot, a.ballot));
  if (latest !== undefined && compareBallots(latest.ballot, place.ballot) > 0) {
    const found = valueText(latest.value);
    const where = `${latest.by} reported a vote at ${shortBallot(latest.ballot)}`;
    return verdict(value === found, `${where} for ${found}; ${by} sent ${value}`);
  }
  const votes: Votes = new Map();
  for (const vote of reported) if (isSame(vote.ballot, place.ballot)) addVote(votes, valueText(vote.value), vote.by);
  return picked(votes, new Set(promises.map(({ peer }) => memberShort(peer))).size, value, sizes);
}

/**
 * Like `pickedByPromises`, for coordinated recovery: checks that the proposer that opened the fast ballot picked its
 * value from the votes that it had received, and sent it without a Prepare. `own` is the value that it sent at the fast
 * ballot, which acceptors do not echo back.
 */
export function pickedByVotes(events: Events, by: string, place: Place, own: string, sizes: Sizes): Verdict {
  const [start] = findEvents(events, 'recovering', { by, slot: place.slot });
  if (start === undefined) return verdict(false, `${by} recovered nothing`);
  const at = events.indexOf(start);
  const sent = findEvents(events.slice(at), 'sent', { by }).find(
    (each) => each.message === 'prepare' || (each.message === 'accept' && covers(each, place.slot)),
  );
  if (sent?.message !== 'accept') return verdict(false, `${by} sent ${sent === undefined ? 'no Accept' : 'a Prepare'}`);
  const votes: Votes = new Map();
  for (const { message, peer, value } of findEvents(events.slice(0, at), 'received', { by, ...place }))
    if (message === 'accepted' || (message === 'reject' && value !== undefined))
      addVote(votes, value === undefined ? own : valueText(value), memberShort(peer));
  const heard = new Set([...votes.values()].flatMap((who) => [...who]));
  return picked(votes, heard.size, valueText(sent.value), sizes);
}

function picked(votes: Votes, quorum: number, sent: string, { acceptors, fast }: Sizes): Verdict {
  const bound = quorum + fast - acceptors;
  const must = [...votes].flatMap(([value, who]) => (who.size >= bound ? [value] : []));
  const holds = must.length === 0 ? votes.has(sent) : must.length === 1 && must[0] === sent;
  const why = must.length === 0 ? 'no value has that many' : `that is ${must.join(' and ')}`;
  return verdict(holds, `${votesText(votes)}; ${quorum} + ${fast} − ${acceptors} = ${bound}: ${why}; sent: ${sent}`);
}

/** Checks that the proposer forwarded a proposal to the leader and received its response. */
export function wentToLeader(events: Events, by: string, leader: string): Verdict {
  const both = [
    ...findEvents(events, 'sent', { by, message: 'forward' }),
    ...findEvents(events, 'received', { by, message: 'forwarded' }),
  ].filter(({ peer }) => memberShort(peer) === leader);
  const found = new Set(both.map(({ message }) => (message === 'forward' ? 'proposal' : 'answer')));
  return verdict(found.size === 2, `between ${by} and ${leader}: ${[...found].join(' and ') || 'nothing'}`);
}

/** Returns how much the proposers' counters grew between two polls, by name (`way.fast`, `collisions` and so on). */
export function countedSince(before: readonly Member[], now: readonly Member[]): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  const add = (members: readonly Member[], sign: 1 | -1): void => {
    for (const { response } of members) {
      if (typeof response === 'string' || response.role !== 'proposer') continue;
      const { tallies = [], times = [] } = response.status.activity ?? {};
      const counts = times.map(({ name, counts: all }) => ({ name, count: all.reduce((sum, each) => sum + each, 0) }));
      for (const { name, count } of [...tallies, ...counts]) sums.set(name, (sums.get(name) ?? 0) + sign * count);
    }
  };
  add(now, 1);
  add(before, -1);
  return sums;
}

/** Checks that each named counter grew by at least the given amount. */
export function isCounted(sums: ReadonlyMap<string, number>, least: Readonly<Record<string, number>>): Verdict {
  const found = Object.keys(least).map((name) => `${name.replace('way.', '')} ${sums.get(name) ?? 0}`);
  const holds = Object.entries(least).every(([name, count]) => (sums.get(name) ?? 0) >= count);
  return verdict(holds, found.join(', '));
}
