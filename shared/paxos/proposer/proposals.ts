/** The life cycle of a pending proposal: admitting it, reporting its progress, answering it, and forgetting it. */
import type { Answer, Forward, Forwarded, ForwardedProgress, Progress, Refused } from '../peers.ts';
import { CODE_OF, REASON_OF, type Cause } from './causes.ts';
import { note, type Context, type Proposal } from './context.ts';

/** R14: maximum number of pending proposals with progress reports. Further proposals get none. */
export const WATCHED_MAX = 1_000;

/** Maps an acceptor's reason for a rejection to the cause of the refusal. */
export const CAUSE_OF = { logs: 'too-many-logs', space: 'no-space' } as const;

/** A proposal as a client or a peer submits it. */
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

/** Removes answered proposals from each list. R14: no memory limit counts them, so they must not stay referenced. */
export function dropDone<Key>(lists: Map<Key, Proposal[]>): void {
  for (const [key, proposals] of lists) {
    const left = proposals.filter(({ done }) => !done);
    if (left.length > 0) lists.set(key, left);
    else lists.delete(key);
  }
}

/**
 * Marks a proposal that may still be chosen as a retry. The next leader's session table checks it again by its id
 * (R12).
 */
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

/** Refuses a proposal. `leader` is the proposer that the caller should try instead. */
export function refuse(ctx: Context, proposal: Proposal, cause: Cause, leader?: number): void {
  answer(ctx, proposal, judged(proposal, refusal(ctx, proposal.log, cause, leader)));
}

/**
 * R15: sets the outcome of a refusal to `unknown` if the proposal was ever sent, by this proposer or in an earlier
 * attempt. ALREADY_EXISTS is exempt: it means that the sequence number belongs to another value, so no attempt can take
 * effect.
 */
export function judged(proposal: Proposal, given: Answer): Answer {
  if (!proposal.sent && !proposal.retry) return given;
  const first: Answer =
    given.kind === 'refused' && given.code !== 'ALREADY_EXISTS' ? { ...given, outcome: 'unknown' } : given;
  return given.rest === undefined ? first : { ...first, rest: given.rest.map((each) => judged(proposal, each)) };
}

/** Adds the path (`recovered` or `classic`) to the answer of a FAST proposal that was chosen through a leader. */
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
