/**
 * The durable votes that one learner has not been sent yet. A message wakes the learner, and that costs more than all
 * the rest of a vote. So votes gather, unless somebody waits for them at the learner.
 */
import { Batch } from '../../shared/base/batch.ts';
import { LIMITS } from '../../shared/base/limits.ts';
import { isStoreLog } from '../../shared/machine/stores.ts';
import { isFast, sameBallot } from '../../shared/paxos/ballot.ts';
import type { Awaited, Votes } from '../../shared/paxos/messages.ts';

/** More bytes of values gain nothing by waiting. */
const GATHERED_BYTES_MAX = 256 * 1024;
/**
 * Values are copied to join neighbours up to so many bytes. So few bytes of a store come from every acceptor even if
 * nobody waits yet: once the votes have left without them, the next read or command may wait for a late acceptor.
 */
const FEW_BYTES = 16 * 1024;
/**
 * An awaited vote up to this size brings its values, and those gathered before it, from every acceptor. So any quorum
 * will do: a leader may send such a small Accept late to the acceptor that the learner has chosen for values.
 */
const SMALL_BYTES = 4 * 1024;

export class UnsentVotes {
  /** The logs in which the learner waits for all votes. */
  readonly #awaitedLogs = new Set<string>();
  /** For each log, the end of the learner's last command. A command is applied only after all slots below, whose votes may come later. */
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

  /** The learner's word may come after the votes that it is about, so those that have gathered count too. */
  onAwaited({ log, isAll }: Awaited): void {
    if (isAll) this.#awaitedLogs.add(log);
    else this.#awaitedLogs.delete(log);
    this.#isAwaited ||= isAll && this.#votes.some((votes) => votes.log === log);
  }

  /** `hasOwnCommand` says that the learner has proposed one of the values. */
  add(votes: Votes, hasOwnCommand = false): void {
    const { log, first, count, batch } = votes;
    const ownEnd = this.#ownEnds.get(log) ?? 0;
    if (hasOwnCommand) this.#ownEnds.set(log, Math.max(ownEnd, first + count));
    this.#votes.push(votes);
    this.#bytes += batch?.bytes.length ?? 0;
    this.#isAwaited ||= hasOwnCommand || first < ownEnd || this.#awaitedLogs.has(log);
  }

  /** `wantsValues`: the learner has chosen this acceptor as the one that sends them. */
  take(wantsValues: boolean): Votes[] {
    const isSmall = (this.#votes.at(-1)?.batch?.bytes.length ?? 0) <= SMALL_BYTES;
    const isFewOfStore = this.#bytes <= FEW_BYTES && this.#votes.some(({ log }) => isStoreLog(log));
    const votes = joined(this.#votes, wantsValues || (this.#isAwaited && isSmall) || isFewOfStore);
    this.#votes = [];
    this.#bytes = 0;
    this.#isAwaited = false;
    return votes;
  }
}

/** Neighbours form one range, which a learner counts and applies as one. */
function joined(all: readonly Votes[], withValues: boolean): Votes[] {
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

/** At a fast ballot each vote keeps the identity of its value (R9). */
function continues({ log, first, count, ballot }: Votes, next: Votes): boolean {
  return log === next.log && first + count === next.first && sameBallot(ballot, next.ballot) && !isFast(ballot);
}
