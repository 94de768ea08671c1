/**
 * The proposals that wait for an answer here: how they are admitted, told of their progress, answered and forgotten.
 */
import type { Answer, Forward, Forwarded, ForwardedProgress, Progress, Refused } from '../peers.ts';
import { CODE_OF, REASON_OF, type Cause } from './causes.ts';
import { note, type Context, type Proposal } from './context.ts';

/** Proposals whose progress is reported at the same time; nothing is reported for more of them (R14). */
export const WATCHED_MAX = 1_000;

/** By the reason that acceptors give. */
export const CAUSE_OF = { logs: 'too-many-logs', space: 'no-space' } as const;

/** What a client or a peer asks for. */
export interface Demand extends Pick<Forward, 'log' | 'entries' | 'retry' | 'timeoutMs' | 'awaitedBy'> {
  readonly protocol?: Proposal['protocol'];
  readonly decree?: boolean;
  readonly progress?: boolean;
  readonly relayed?: boolean;
  readonly fast?: boolean | undefined;
}

export function admit(ctx: Context, token: number, demand: Demand, via: Proposal['via']): Proposal {
  const isWatched = demand.progress === true && ctx.watched < WATCHED_MAX;
  const proposal: Proposal = {
    token,
    log: demand.log,
    entries: demand.entries,
    retry: demand.retry,
    sent: false,
    done: false,
    due: undefined,
    since: ctx.now,
    deadline: ctx.now + demand.timeoutMs,
    via,
    relayed: demand.relayed === true,
    fast: demand.protocol === 'fast' || demand.fast === true,
    isDecree: demand.protocol === 'basic' || (demand.protocol === 'fast' && demand.decree === true),
    progress: isWatched,
    awaitedBy: demand.awaitedBy,
    protocol: demand.protocol ?? 'multi',
    cameAsRetry: demand.retry,
    lastSlot: -1,
    earlierSlot: -1,
    rounds: 0,
  };
  ctx.pending.add(token, proposal);
  if (isWatched) ctx.watched++;
  else if (demand.progress === true) sendProgress(ctx, proposal, { kind: 'untold' });
  return proposal;
}

function forget(ctx: Context, proposal: Proposal): void {
  proposal.done = true;
  if (!ctx.pending.delete(proposal.token)) return;
  if (proposal.progress) ctx.watched--;
}

export function entriesIn(proposals: Iterable<Proposal>): number {
  let count = 0;
  for (const { entries } of proposals) count += entries.count;
  return count;
}

/** R14: answered proposals count against no limit, so they must not stay in a list of those that wait. */
export function dropDone<Key>(lists: Map<Key, Proposal[]>): void {
  for (const [key, proposals] of lists) {
    const left = proposals.filter(({ done }) => !done);
    if (left.length > 0) lists.set(key, left);
    else lists.delete(key);
  }
}

/** The proposal may be chosen, and goes on under its id. The next session table judges it anew (R12). */
export function markRetry(proposal: Proposal): void {
  proposal.retry = true;
  proposal.sent = true;
}

/** Gives a proposal its answer, once: to the client, or to the peer that forwarded it. */
export function answer(ctx: Context, proposal: Proposal, given: Answer): void {
  if (proposal.done) return;
  forget(ctx, proposal);
  const response = withPath(ctx, proposal, given);
  if (response.kind === 'chosen' && ctx.stopped.size > 0) ctx.stopped.delete(proposal.log);
  if (proposal.via === undefined) ctx.out.push({ kind: 'answer', token: proposal.token, answer: response });
  else {
    const { peer, id, incarnation } = proposal.via;
    const message: Forwarded = { kind: 'forwarded', id, incarnation, answer: response };
    ctx.out.push({ kind: 'to-peer', to: peer, message });
  }
  ctx.out.push({ kind: 'ended', proposal, answer: response });
}

export function refusal(ctx: Context, log: string, cause: Cause, leader?: number): Refused {
  const message = ctx.options.explain(log, cause);
  return {
    kind: 'refused',
    code: CODE_OF[cause.kind],
    message,
    outcome: 'none',
    reason: REASON_OF[cause.kind],
    leader,
  };
}

/** `leader`: the proposer to try instead. */
export function refuse(ctx: Context, proposal: Proposal, cause: Cause, leader?: number): void {
  answer(ctx, proposal, judged(proposal, refusal(ctx, proposal.log, cause, leader)));
}

/**
 * The outcome of a proposal that was sent, here or earlier, is unknown when it is refused (R15). ALREADY_EXISTS is the
 * exception: it says that the number belongs to another value, which holds for every sending.
 */
export function judged(proposal: Proposal, given: Answer): Answer {
  if (!proposal.sent && !proposal.retry) return given;
  const first: Answer =
    given.kind === 'refused' && given.code !== 'ALREADY_EXISTS' ? { ...given, outcome: 'unknown' } : given;
  return given.rest === undefined ? first : { ...first, rest: given.rest.map((each) => judged(proposal, each)) };
}

/** A FAST proposal that went to a leader, here or elsewhere, is told so with its slot. */
function withPath(ctx: Context, { log, path, rounds, since }: Proposal, given: Answer): Answer {
  if (given.kind !== 'chosen' || path === undefined || given.path !== undefined) return given;
  const outcome = path === 'recovered' ? 'recovered' : 'fallback';
  note(ctx, { kind: 'fast', log, outcome, ms: ctx.now - since });
  return { ...given, path, rounds: Math.max(1, rounds) };
}

/** Reports progress to a caller that asked for it. */
export function reportProgress(ctx: Context, proposal: Proposal, progress: Progress): void {
  if (proposal.progress && !proposal.done) sendProgress(ctx, proposal, progress);
}

function sendProgress(ctx: Context, proposal: Proposal, progress: Progress): void {
  if (proposal.via === undefined) {
    ctx.out.push({ kind: 'progress', token: proposal.token, progress });
    return;
  }
  const { peer, id, incarnation } = proposal.via;
  const message: ForwardedProgress = { kind: 'progress', id, incarnation, progress };
  ctx.out.push({ kind: 'to-peer', to: peer, message });
}
