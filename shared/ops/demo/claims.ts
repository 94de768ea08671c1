/**
 * Checks a demo's claims against the members' trace events. Each check depends only on the events, so tests can show
 * that it fails when one event differs. Members are named as in the charts: `p1`, `a3`, `l2`.
 */
import { memberShort } from '#shared/client/trace.ts';
import type { Ballot } from '#shared/client/index.ts';
import type { Traced, TraceKind, TraceMessage } from '#shared/client/trace.ts';
import { compareBallots, sameBallot } from '#shared/paxos/ballot.ts';
import { Leading } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { Member } from '../gather.ts';
import { shortBallot, slotsText } from '../trace/words.ts';
import { textOf } from '../values.ts';

/** Whether a claim holds, and the evidence for or against it. */
export interface Verdict {
  readonly holds: boolean;
  readonly because: string;
}

export type Events = readonly Traced[];

export function verdict(holds: boolean, because: string): Verdict {
  return { holds, because };
}

// ── looking at events ──────────────────────────────────────────────────────────────────────────────────────────────────

/** A filter for events. `by` is the member that reported the event. */
export interface Where {
  readonly by?: string;
  readonly slot?: number;
  readonly ballot?: Ballot | undefined;
  readonly message?: TraceMessage;
}

/** Returns the events of one kind that match the filter. */
export function findEvents<K extends TraceKind>(events: Events, kind: K, where: Where = {}) {
  const { by, slot, ballot, message } = where;
  return events.filter(
    (each): each is Traced & { readonly kind: K } =>
      each.kind === kind &&
      (by === undefined || memberShort(each.member) === by) &&
      (slot === undefined || covers(each, slot)) &&
      (ballot === undefined || isSame(each.ballot, ballot)) &&
      (message === undefined || each.message === message),
  );
}

export function covers({ first, count }: Pick<Traced, 'first' | 'count'>, slot: number): boolean {
  return first !== undefined && first <= slot && slot < first + count;
}

export function isSame(a: Ballot | undefined, b: Ballot | undefined): boolean {
  return a !== undefined && b !== undefined && sameBallot(a, b);
}

/** Returns the members that reported these events. */
export function membersOf(events: Events): Set<string> {
  return new Set(events.map(({ member }) => memberShort(member)));
}

export function promisers(events: Events, ballot: Ballot): Set<string> {
  return membersOf(findEvents(events, 'promised', { ballot }));
}

export function voters(events: Events, slot: number, ballot: Ballot): Set<string> {
  return membersOf(findEvents(events, 'voted', { slot, ballot }));
}

/** Lists members in English: `a1`, `a1, a2 and a3`, or `nobody`. */
export function listNames(members: Iterable<string>): string {
  const all = [...members].sort();
  const last = all.pop() ?? 'nobody';
  return all.length === 0 ? last : `${all.join(', ')} and ${last}`;
}

export function valueText(value: Uint8Array | undefined): string {
  return value === undefined ? '?' : (textOf(value) ?? '?');
}

/**
 * Whether the trace has caught up with a member: the events cover all the progress that its status reports for the log.
 */
export function hasTraceCaughtUp(events: Events, { id, response }: Pick<Member, 'id' | 'response'>): boolean {
  if (typeof response === 'string') return true;
  const by = memberShort({ role: response.role, id });
  const has = (kind: TraceKind, slot: number): boolean => slot < 0 || findEvents(events, kind, { by, slot }).length > 0;
  switch (response.role) {
    case 'acceptor':
      return response.logs.every(({ highest = -1 }) => has('voted', highest));
    case 'learner':
      return response.logs.every(({ applied }) => has('applied', applied - 1));
    case 'proposer':
      return response.logs.every(
        ({ leading, watermark }) => leading !== Leading.LEADING_LEADS || has('chosen', watermark - 1),
      );
  }
}

// ── statements ─────────────────────────────────────────────────────────────────────────────────────────────────────────

/** Checks that at least `quorum` acceptors promised the ballot. */
export function isPromised(events: Events, ballot: Ballot, quorum: number): Verdict {
  const who = promisers(events, ballot);
  return verdict(who.size >= quorum, `${listNames(who)} promised ${shortBallot(ballot)}`);
}

/** Checks that this acceptor, and no other, voted in the slot at the ballot. */
export function votedAlone(events: Events, slot: number, ballot: Ballot, acceptor: string): Verdict {
  const who = voters(events, slot, ballot);
  return verdict(who.size === 1 && who.has(acceptor), votersText(who, slot, ballot));
}

/** Checks that at least `quorum` acceptors voted in the slot at the ballot, and that none in `away` did. */
export function isChosen(
  events: Events,
  slot: number,
  ballot: Ballot,
  quorum: number,
  away: readonly string[] = [],
): Verdict {
  const who = voters(events, slot, ballot);
  return verdict(who.size >= quorum && !away.some((each) => who.has(each)), votersText(who, slot, ballot));
}

function votersText(who: Iterable<string>, slot: number, ballot: Ballot): string {
  return `${listNames(who)} voted in slot ${slot} at ${shortBallot(ballot)}`;
}

/**
 * Checks that, before the proposer sent an Accept for the slot at `ballot`, a promise reported a vote for `value` at
 * the ballot `earlier`.
 */
export function foundVote(
  events: Events,
  by: string,
  ballot: Ballot,
  { slot, earlier, value }: { readonly slot: number; readonly earlier: Ballot; readonly value: string },
): Verdict {
  const [sent] = findEvents(events, 'sent', { by, slot, ballot, message: 'accept' });
  const before = sent === undefined ? events : events.slice(0, events.indexOf(sent));
  for (const { peer, votes } of findEvents(before, 'received', { by, ballot, message: 'promise' })) {
    const vote = votes.find((one) => covers(one, slot) && isSame(one.ballot, earlier));
    if (vote === undefined) continue;
    // For a range of votes, the trace has only the first value.
    const found = vote.first === slot && vote.value !== undefined ? valueText(vote.value) : undefined;
    const text = `${memberShort(peer)} reported its vote at ${shortBallot(earlier)}`;
    return verdict(found === undefined || found === value, found === undefined ? text : `${text} for ${found}`);
  }
  return verdict(false, `no promise of ${shortBallot(ballot)} reported a vote at ${shortBallot(earlier)} in time`);
}

/**
 * Checks that the proposer sent Accepts for this value in the slot, and for no other value. With `ballot`, only that
 * ballot is considered.
 */
export function sentOnly(events: Events, by: string, slot: number, value: string, ballot?: Ballot): Verdict {
  const sent = findEvents(events, 'sent', { by, slot, ballot, message: 'accept' });
  // For a batch of values, the trace has only the first one.
  const told = sent.flatMap((each) => (each.first === slot && each.value !== undefined ? valueText(each.value) : []));
  const what = sent.length === 0 ? 'no Accept' : [...new Set(told)].join(', ') || 'several values';
  return verdict(sent.length > 0 && told.every((text) => text === value), `${by} sent ${what}`);
}

export function isHigher(ballot: Ballot, than: Ballot): Verdict {
  const holds = compareBallots(ballot, than) > 0;
  return verdict(holds, `${shortBallot(ballot)} is ${holds ? '' : 'not '}higher than ${shortBallot(than)}`);
}

/** Checks that no proposer sent a Prepare. */
export function withoutPrepare(events: Events): Verdict {
  const [prepare] = findEvents(events, 'sent', { message: 'prepare' });
  return prepare === undefined
    ? verdict(true, 'no Prepare was sent')
    : verdict(false, `${memberShort(prepare.member)} sent Prepare(${shortBallot(prepare.ballot)})`);
}

/** Checks that no proposer or learner saw a value chosen, and that no ballot has a quorum of votes in any slot. */
export function nothingChosen(events: Events, quorum: number): Verdict {
  const seen = events.find(({ kind }) => kind === 'chosen' || kind === 'learned');
  if (seen !== undefined)
    return verdict(false, `${memberShort(seen.member)} saw ${slotsText(seen.first, seen.count)} chosen`);
  const most = Math.max(
    0,
    ...findEvents(events, 'voted').map(({ first, ballot }) => voters(events, first, ballot).size),
  );
  return verdict(most < quorum, `at most ${most} of the ${quorum} votes that it takes`);
}

/** Checks that the learner had received votes from `quorum` acceptors at one ballot before it learned the slot. */
export function counted(events: Events, by: string, slot: number, quorum: number): Verdict {
  const [learned] = findEvents(events, 'learned', { by, slot });
  if (learned === undefined) return verdict(false, `${by} did not learn slot ${slot}`);
  const before = events.slice(0, events.indexOf(learned));
  const votes = findEvents(before, 'received', { by, slot, ballot: learned.ballot, message: 'votes' });
  const who = new Set(votes.map(({ peer }) => memberShort(peer)));
  return verdict(who.size >= quorum, `${by} had the votes of ${listNames(who)} when it learned slot ${slot}`);
}

/** Checks that the learner learned and applied nothing. */
export function stoodStill(events: Events, by: string): Verdict {
  const [moved] = [...findEvents(events, 'learned', { by }), ...findEvents(events, 'applied', { by })];
  return moved === undefined
    ? verdict(true, `${by} learned and applied nothing`)
    : verdict(false, `${by} ${moved.kind} ${slotsText(moved.first, moved.count)}`);
}

/** Checks that the learner applied the slots [0, end) in order, each once. */
export function appliedInOrder(events: Events, by: string, end: number): Verdict {
  let next = 0;
  for (const { first, count } of findEvents(events, 'applied', { by })) {
    if (first !== next) return verdict(false, `${by} applied slot ${first} after ${next - 1}`);
    next += count;
  }
  return verdict(next >= end, `${by} applied ${slotsText(0, next)}, one after the other`);
}

/** Checks that two lists of values are equal. */
export function isEqual(found: readonly string[], wanted: readonly string[]): Verdict {
  const holds = found.length === wanted.length && found.every((value, at) => value === wanted[at]);
  return verdict(holds, holds ? found.join(', ') : `${found.join(', ')}; and not ${wanted.join(', ')}`);
}
