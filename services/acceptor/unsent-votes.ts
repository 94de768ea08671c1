/**
 * The durable votes that have not been sent to one learner yet. Waking the learner with a message costs more than all
 * other work for a vote, so votes are batched unless a client is waiting for them at that learner.
 */
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { isFast, sameBallot } from '#shared/paxos/ballot.ts';
import type { Awaited, Votes } from '#shared/paxos/messages.ts';

/** A batch is sent once its values reach this size, because further batching gains nothing. */
const GATHERED_BYTES_MAX = 256 * 1024;
/**
 * Consecutive votes are merged, which copies their values, up to this many bytes. A batch this small that has votes of
 * a store always includes its values. If it left without them, the next read or command might have to wait for the one
 * acceptor that sends values, which may be late.
 */
const FEW_BYTES = 16 * 1024;
/**
 * An awaited vote up to this size is sent with its values, and those of the whole batch, by every acceptor. The learner
 * can then proceed with any quorum, which matters because a leader may delay such a small Accept to the acceptor that
 * normally sends the values.
 */
const SMALL_BYTES = 4 * 1024;

export class UnsentVotes {
  /** The logs for which the learner has asked to get every vote without delay. */
  readonly #awaitedLogs = new Set<string>();
  /**
   * For each log, the slot after the last command that this learner proposed. Votes for lower slots are urgent too,
   * even if they arrive later, because the command cannot be applied before them.
   */
  readonly #ownEnds = new Map<string, number>();
  #votes: Votes[] = [];
  #bytes = 0;
  #isAwaited = false;

  get isEmpty(): boolean {
    return this.#votes.length === 0;
  }

  get isDue(): boolean {
    return this.#isAwaited || this.#bytes >= GATHERED_BYTES_MAX;
  }

  /**
   * Turns immediate delivery of a log's votes on or off. The request may arrive after the votes that the learner is
   * waiting for, so votes already batched become due as well.
   */
  onAwaited({ log, isAll }: Awaited): void {
    if (isAll) this.#awaitedLogs.add(log);
    else this.#awaitedLogs.delete(log);
    this.#isAwaited ||= isAll && this.#votes.some((votes) => votes.log === log);
  }

  /** Adds votes to the batch. `hasOwnCommand` is true if this learner proposed one of the values. */
  add(votes: Votes, hasOwnCommand = false): void {
    const { log, first, count, batch } = votes;
    const ownEnd = this.#ownEnds.get(log) ?? 0;
    if (hasOwnCommand) this.#ownEnds.set(log, Math.max(ownEnd, first + count));
    this.#votes.push(votes);
    this.#bytes += batch?.bytes.length ?? 0;
    this.#isAwaited ||= hasOwnCommand || first < ownEnd || this.#awaitedLogs.has(log);
  }

  /**
   * Empties the batch and returns its votes. `wantsValues` is true if the learner has selected this acceptor to send it
   * the values.
   */
  take(wantsValues: boolean): Votes[] {
    const isSmall = (this.#votes.at(-1)?.batch?.bytes.length ?? 0) <= SMALL_BYTES;
    const isFewOfStore = this.#bytes <= FEW_BYTES && this.#votes.some(({ log }) => isStoreLog(log));
    const votes = mergeVotes(this.#votes, wantsValues || (this.#isAwaited && isSmall) || isFewOfStore);
    this.#votes = [];
    this.#bytes = 0;
    this.#isAwaited = false;
    return votes;
  }
}

/** Merges votes for consecutive slots into ranges, which a learner counts and applies as a unit. */
function mergeVotes(all: readonly Votes[], withValues: boolean): Votes[] {
  const out: Votes[] = [];
  let batches: Batch[] = [];
  let count = 0;
  let bytes = 0;
  for (let at = 0; at < all.length; at++) {
    const votes = all[at] as Votes;
    const next = all[at + 1];
    count += votes.count;
    if (withValues && votes.batch !== undefined) {
      batches.push(votes.batch);
      bytes += votes.batch.bytes.length;
    }
    if (next !== undefined && continues(votes, next)) {
      const isFew = bytes + (next.batch?.bytes.length ?? 0) <= FEW_BYTES && count + next.count <= LIMITS.batchValuesMax;
      if (isFew || !withValues) continue;
    }
    const batch = batches.length === 0 ? undefined : Batch.concat(batches);
    out.push({ ...votes, first: votes.first + votes.count - count, count, batch });
    batches = [];
    count = bytes = 0;
  }
  return out;
}

/**
 * Whether `next` can be merged into the preceding votes. Votes at a fast ballot are never merged, because each must
 * identify its value (R9).
 */
function continues({ log, first, count, ballot }: Votes, next: Votes): boolean {
  return log === next.log && first + count === next.first && sameBallot(ballot, next.ballot) && !isFast(ballot);
}
