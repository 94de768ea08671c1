/**
 * Automatic compaction: a store's old revisions stay readable for a configured time or count, and are then compacted.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Clock } from '#shared/base/clock.ts';
import { ROOT } from '#shared/kv/users.ts';
import { everyMs } from '#shared/base/every.ts';
import type { StoreNode } from './node.ts';

/**
 * How much history stays readable, by age and by number of revisions. Undefined means no such limit. With both, a
 * revision stays until both allow its removal.
 */
export interface HistoryLimits {
  readonly ms: number | undefined;
  readonly revisions: number | undefined;
  /**
   * Checks with a quorum that these limits are still the current ones. Called before each compaction; may reject with a
   * SynodError.
   */
  readonly isCurrent?: () => Promise<boolean>;
}

/** A sample of the store's revision at a time on this learner's clock. */
export interface RevisionSample {
  readonly at: number;
  readonly revision: number;
}

/** Approximate maximum number of revision samples, however long the retention period is. */
const SAMPLES_MAX = 1_000;
const STEP_MS_MIN = 1_000;
const STEP_MS_MAX = 60_000;

export class Compactor {
  readonly #node: StoreNode;
  readonly #clock: Clock;
  readonly #limits: HistoryLimits;
  /**
   * Samples of the store's revision, oldest first. Of those that are older than the retention period, only the newest
   * is kept.
   */
  readonly #samples: RevisionSample[];

  /**
   * Pass the same `samples` array to the store's next compactor, so that changing the limits does not restart the
   * retention period.
   */
  constructor(node: StoreNode, clock: Clock, limits: HistoryLimits, samples: RevisionSample[]) {
    this.#node = node;
    this.#clock = clock;
    this.#limits = limits;
    this.#samples = samples;
  }

  /** Starts compacting periodically, and returns a function that stops it. */
  start(): () => void {
    const { ms, revisions } = this.#limits;
    if (ms === undefined && revisions === undefined) return () => undefined;
    const stepMs = Math.min(STEP_MS_MAX, Math.max(STEP_MS_MIN, (ms ?? Infinity) / 10));
    return everyMs(this.#clock, stepMs, () => {
      this.#step().catch((error: unknown) => {
        // Ignore expected errors, because the next step tries again. There may be no quorum, the log may be stopped, or
        // another learner may have compacted first.
        if (!(error instanceof SynodError)) throw error;
      });
    });
  }

  async #step(): Promise<void> {
    const { head } = this.#node;
    const wanted = Math.min(this.#oldEnough(head.revision), head.revision - (this.#limits.revisions ?? 0));
    if (wanted <= Math.max(0, head.compacted)) return;
    // Catch up first, because a learner that is partitioned from the acceptors must not act on stale revisions.
    await this.#node.barrier();
    if (this.#limits.isCurrent !== undefined && !(await this.#limits.isCurrent())) return;
    const request = { $case: 'compaction', value: { revision: BigInt(wanted), physical: false } } as const;
    const authRevision = BigInt(this.#node.state.live.users.revision);
    await this.#node.submit({ user: ROOT, authRevision, request });
  }

  #oldEnough(revision: number): number {
    const { ms } = this.#limits;
    if (ms === undefined) return revision;
    const now = this.#clock.now();
    const last = this.#samples.at(-1);
    if (last === undefined || (last.revision !== revision && now - last.at >= ms / SAMPLES_MAX))
      this.#samples.push({ at: now, revision });
    while ((this.#samples[1]?.at ?? Infinity) <= now - ms) this.#samples.shift();
    const [first] = this.#samples;
    return first !== undefined && first.at <= now - ms ? first.revision : 0;
  }
}
