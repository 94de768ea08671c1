/**
 * The model checker's safety checks. They use only the messages actually sent and count quorums independently, without
 * trusting any node. The network never forgets a message, so it serves as the record and no extra state is needed.
 */
import { createHash } from 'node:crypto';
import { compareBallots, FAST, formatBallot, sameBallot, type Ballot } from '#shared/paxos/ballot.ts';
import type { Accept, Promised, Votes } from '#shared/paxos/messages.ts';
import { bitCount } from '#shared/paxos/quorum/quorum.ts';
import type { Body, Claim } from './actions.ts';
import { NO_OP, textOf, valuesOf } from './nodes.ts';

/**
 * A message in the network, or an entry that is only recorded. `from` and `to` are node indexes; `to` is −1 for a
 * recorded entry.
 */
export interface Packet {
  readonly id: number;
  readonly from: number;
  readonly to: number;
  readonly body: Body;
  /** The values of an Accept or a vote, in slot order. */
  readonly values: readonly string[];
  /** The votes that a promise reports, by slot. */
  readonly reported: readonly (readonly ChosenAt[] | undefined)[];
}

export function valuesIn(body: Body): readonly string[] {
  if (body.kind === 'accept') return valuesOf(body.batch);
  return body.kind === 'votes' && body.batch !== undefined ? valuesOf(body.batch) : [];
}

export function reportedIn(body: Body): Packet['reported'] {
  const reported: ChosenAt[][] = [];
  for (const { ballot, first, batch } of body.kind === 'promised' ? body.votes : []) {
    if (ballot.round < 0) continue; // an inherited value is no vote
    for (const [i, value] of valuesOf(batch).entries()) (reported[first + i] ??= []).push({ ballot, value });
  }
  return reported;
}

/**
 * The number of votes that choose a value at a classic and at a fast ballot, given independently of the production
 * quorum code.
 */
export interface Needed {
  readonly phase2: number;
  readonly fast: number;
  /**
   * Set after a reconfiguration: the values chosen in earlier configurations, by slot, and all values that clients may
   * have proposed.
   */
  readonly earlier?: { readonly chosen: readonly (string | undefined)[]; readonly asked: readonly string[] };
}

interface ChosenAt {
  readonly ballot: Ballot;
  readonly value: string;
}

/**
 * Returns the votes for a slot that a packet reveals, whether it is a vote for learners, a reply to an Accept, or a
 * promise.
 */
function votesOf(sent: readonly Packet[], { body, values, reported }: Packet, slot: number): readonly ChosenAt[] {
  switch (body.kind) {
    case 'votes':
      return isIn(body, slot) ? [{ ballot: body.ballot, value: values[slot - body.first] ?? '' }] : [];
    case 'accepted':
      // The reply does not contain the value, so look it up in the Accepts. A classic ballot has only one (R2); at a
      // fast ballot the identity selects it.
      return isIn(body, slot)
        ? sentAt(sent, body.ballot, slot)
            .filter((value) => body.ballot.kind !== FAST || body.identity === identityBySight(value))
            .map((value) => ({ ballot: body.ballot, value }))
        : [];
    case 'rejected':
      return body.voted !== undefined && body.first === slot
        ? [{ ballot: body.ballot, value: textOf(body.voted) }]
        : [];
    case 'promised':
      return reported[slot] ?? [];
    default:
      return [];
  }
}

function isIn(range: { readonly first: number; readonly count: number }, slot: number): boolean {
  return range.first <= slot && slot < range.first + range.count;
}

/** Compares ballots field by field, so that a bug in the production comparison cannot affect the vote count. */
function isSameBySight(a: Ballot, b: Ballot): boolean {
  return a.round === b.round && a.proposer === b.proposer && a.incarnation === b.incarnation && a.kind === b.kind;
}

function identityBySight(value: string): string {
  return createHash('sha256').update(value, 'latin1').digest('hex').slice(0, 32);
}

/** The values that Accepts at this ballot have for the slot. */
function sentAt(sent: readonly Packet[], ballot: Ballot, slot: number): string[] {
  const found: string[] = [];
  for (const { body, values } of sent) {
    if (body.kind !== 'accept' || !sameBallot(body.ballot, ballot)) continue;
    const value = values[slot - body.first];
    if (value !== undefined && !found.includes(value)) found.push(value);
  }
  return found;
}

/** Returns each ballot at which a quorum voted for one value in the slot, with that value. */
export function chosenAt(sent: readonly Packet[], slot: number, needed: Needed): ChosenAt[] {
  const tallies: (ChosenAt & { mask: number })[] = [];
  for (const packet of sent) {
    for (const { ballot, value } of votesOf(sent, packet, slot)) {
      const tally = tallies.find((each) => each.value === value && isSameBySight(each.ballot, ballot));
      if (tally === undefined) tallies.push({ ballot, value, mask: 1 << packet.from });
      else tally.mask |= 1 << packet.from;
    }
  }
  return tallies.filter(({ mask, ballot }) => bitCount(mask) >= (ballot.kind === FAST ? needed.fast : needed.phase2));
}

export interface Verdict {
  readonly complaint: string | undefined;
  readonly marks: readonly string[];
}

const FINE: Verdict = { complaint: undefined, marks: [] };

/** Checks an outgoing packet against everything sent before it. */
export function judge(sent: readonly Packet[], out: Packet, needed: Needed): Verdict {
  const { body } = out;
  switch (body.kind) {
    case 'promised':
      return judgeChoice(sent, out, needed, promiseFault(sent, out, body));
    case 'accepted':
      return judgeChoice(sent, out, needed, belowPromise(sent, out.from, body.ballot));
    case 'accept':
      return judgeAccept(sent, out, body, needed);
    case 'votes':
      return judgeChoice(sent, out, needed, voteFaults(sent, out, body));
    case 'rejected':
      return body.voted === undefined ? FINE : judgeChoice(sent, out, needed, undefined);
    default:
      return FINE;
  }
}

function wrong(complaint: string | undefined): Verdict {
  return complaint === undefined ? FINE : { complaint, marks: [] };
}

/**
 * R1: an acceptor's promises never go down, even across restarts. R10: a promise reports all of the acceptor's votes in
 * the slots that it covers.
 */
function promiseFault(sent: readonly Packet[], out: Packet, promised: Promised): string | undefined {
  for (const { from, body } of sent) {
    if (from !== out.from) continue;
    if (body.kind === 'promised' && compareBallots(body.ballot, promised.ballot) > 0)
      return `R1: a promise of ${formatBallot(promised.ballot)} after one of ${formatBallot(body.ballot)}`;
    if (body.kind !== 'accepted') continue;
    for (let slot = body.first; slot < body.first + body.count; slot++) {
      if (slot < promised.from || slot >= (promised.until ?? Infinity)) continue;
      const isReported = promised.votes.some(
        (v) => v.first <= slot && slot < v.first + v.batch.count && compareBallots(v.ballot, body.ballot) >= 0,
      );
      if (!isReported) return `R10: a promise leaves out the vote at ${formatBallot(body.ballot)} in slot ${slot}`;
    }
  }
  return undefined;
}

/** R2: checks that an acceptor does not vote below a ballot that it has promised. */
function belowPromise(sent: readonly Packet[], acceptor: number, ballot: Ballot): string | undefined {
  for (const { from, body } of sent)
    if (from === acceptor && body.kind === 'promised' && compareBallots(ballot, body.ballot) < 0)
      return `R2: a vote at ${formatBallot(ballot)} below the promise of ${formatBallot(body.ballot)}`;
  return undefined;
}

/**
 * Checks an Accept. R2: there is only ever one value per slot and classic ballot. Validity: each value was proposed by
 * a client or is a no-op.
 */
function judgeAccept(sent: readonly Packet[], out: Packet, accept: Accept, { earlier }: Needed): Verdict {
  const asked = new Set(earlier?.asked);
  const own = new Set<string>();
  for (const { from, body, values } of sent) {
    if (body.kind === 'asked') asked.add(body.value);
    if (body.kind === 'asked' && from === out.from) own.add(body.value);
    if (body.kind !== 'accept' || !sameBallot(body.ballot, accept.ballot) || accept.ballot.kind === FAST) continue;
    for (const [i, value] of out.values.entries()) {
      const other = values[accept.first + i - body.first];
      if (other !== undefined && other !== value)
        return wrong(`R2: ${value} and ${other} at ${formatBallot(accept.ballot)} in slot ${accept.first + i}`);
    }
  }
  const stranger = out.values.find((value) => value !== NO_OP && !asked.has(value));
  if (stranger !== undefined) return wrong(`validity: ${stranger} is sent, and nobody asked for it`);
  const isAnothers = out.values.some((value) => value !== NO_OP && !own.has(value));
  return isAnothers ? { complaint: undefined, marks: ['the value of another is proposed again'] } : FINE;
}

/** Checks agreement: all ballots that choose a value in a slot choose the same one. */
function judgeChoice(sent: readonly Packet[], out: Packet, needed: Needed, fault: string | undefined): Verdict {
  if (fault !== undefined) return wrong(fault);
  // A repeated packet adds no new vote.
  if (sent.includes(out)) return FINE;
  const marks: string[] = [];
  for (const slot of slotsOf(out)) {
    const after = chosenAt([...sent, out], slot, needed);
    if (after.length === 0) continue;
    const rival = after.find((chosen) => chosen.value !== after[0]?.value);
    if (rival !== undefined)
      return wrong(`agreement: ${String(after[0]?.value)} and ${rival.value} are both chosen in slot ${slot}`);
    const earlier = needed.earlier?.chosen[slot];
    if (earlier !== undefined && after.some(({ value }) => value !== earlier))
      return wrong(
        `agreement: ${String(after[0]?.value)} is chosen in slot ${slot}, and ${earlier} was before the change`,
      );
    if (earlier !== undefined) marks.push('a value is chosen in two configurations');
    if (after.length > chosenAt(sent, slot, needed).length) marks.push(...marksOf(after, slot));
  }
  return marks.length === 0 ? FINE : { complaint: undefined, marks };
}

/** Returns the slots for which a packet reports votes. */
function slotsOf({ body }: Packet): number[] {
  const range = (first: number, count: number): number[] => Array.from({ length: count }, (_, i) => first + i);
  if (body.kind === 'votes' || body.kind === 'accepted') return range(body.first, body.count);
  if (body.kind === 'rejected') return body.voted === undefined ? [] : [body.first ?? 0];
  return body.kind === 'promised' ? body.votes.flatMap((vote) => range(vote.first, vote.batch.count)) : [];
}

function voteFaults(sent: readonly Packet[], out: Packet, vote: Votes): string | undefined {
  const below = belowPromise(sent, out.from, vote.ballot);
  if (below !== undefined) return below;
  for (const [i, value] of out.values.entries()) {
    const fault = voteFault(sent, out, vote, vote.first + i, value);
    if (fault !== undefined) return fault;
  }
  return undefined;
}

function marksOf(chosen: readonly ChosenAt[], slot: number): string[] {
  const marks = [`a value is chosen in slot ${slot}`];
  if (chosen[0]?.value === NO_OP) marks.push('a no-op is chosen');
  if (chosen.length > 1) marks.push('a value is chosen at two ballots');
  if (chosen.some(({ ballot }) => ballot.kind === FAST)) marks.push('a value is chosen at a fast ballot');
  return marks;
}

/**
 * R2: checks that an acceptor votes for only one value per slot and ballot, and that a proposer sent that value at that
 * ballot.
 */
function voteFault(sent: readonly Packet[], out: Packet, vote: Votes, slot: number, value: string): string | undefined {
  for (const packet of sent)
    if (packet.from === out.from)
      for (const other of votesOf(sent, packet, slot))
        if (sameBallot(other.ballot, vote.ballot) && other.value !== value)
          return `R2: two votes of one acceptor at ${formatBallot(vote.ballot)} in slot ${slot}`;
  if (sentAt(sent, vote.ballot, slot).includes(value)) return undefined;
  return `R2: a vote for ${value}, which nobody sent at ${formatBallot(vote.ballot)}`;
}

/** R9: checks that a value reported as chosen really is chosen. */
export function judgeClaim(sent: readonly Packet[], claim: Claim, needed: Needed): string | undefined {
  const chosen = chosenAt(sent, claim.slot, needed)[0]?.value;
  if (chosen === claim.value) return undefined;
  const is = chosen === undefined ? 'nothing is chosen' : `${chosen} is chosen`;
  return `R9: ${claim.who} says that ${claim.value} is chosen in slot ${claim.slot}, where ${is}`;
}
