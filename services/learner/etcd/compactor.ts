/** Compacts a store by itself: its earlier revisions can be read for a while, and then give back their space. */
import { SynodError } from '../../../shared/base/errors.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { ROOT } from '../../../shared/kv/users.ts';
import { everyMs } from '../../../shared/base/every.ts';
import type { StoreNode } from './node.ts';

/** What stays readable. Undefined: no such limit. With both, a revision stays as long as one of them wants it. */
export interface Kept {
  readonly ms: number | undefined;
  readonly revisions: number | undefined;
  /**
   * Whether these limits still hold, if they can change. Asked before each compaction; may reject with a SynodError.
   */
  readonly isCurrent?: () => Promise<boolean>;
}

/** A revision that the store had reached at that time of the learner's clock. */
export interface Seen {
  readonly at: number;
  readonly revision: number;
}

/** Roughly the most revisions that are noted, however long they are kept. */
const SEEN_MAX = 1_000;
const STEP_MS_MIN = 1_000;
const STEP_MS_MAX = 60_000;

export class Compactor {
  readonly #node: StoreNode;
  readonly #clock: Clock;
  readonly #kept: Kept;
  /** The store's revisions at earlier times; the first is the newest one that is old enough, once there is one. */
  readonly #seen: Seen[];

  /** `seen`: give the same array to the store's next compactor, so that new limits do not begin the wait again. */
  constructor(node: StoreNode, clock: Clock, kept: Kept, seen: Seen[]) {
    this.#node = node;
    this.#clock = clock;
    this.#kept = kept;
    this.#seen = seen;
  }

  /** Call the returned function to stop it. */
  start(): () => void {
    const { ms, revisions } = this.#kept;
    if (ms === undefined && revisions === undefined) return () => undefined;
    const stepMs = Math.min(STEP_MS_MAX, Math.max(STEP_MS_MIN, (ms ?? Infinity) / 10));
    return everyMs(this.#clock, stepMs, () => {
      this.#step().catch((error: unknown) => {
        // It is tried again: the cluster may not decide now, this log may be stopped, and another learner may have been
        // first.
        if (!(error instanceof SynodError)) throw error;
      });
    });
  }

  async #step(): Promise<void> {
    const { head } = this.#node;
    const wanted = Math.min(this.#oldEnough(head.revision), head.revision - (this.#kept.revisions ?? 0));
    if (wanted <= Math.max(0, head.compacted)) return;
    // A learner that is cut off from the acceptors must not act on the revisions that it has.
    await this.#node.barrier();
    if (this.#kept.isCurrent !== undefined && !(await this.#kept.isCurrent())) return;
    const request = { $case: 'compaction', value: { revision: BigInt(wanted), physical: false } } as const;
    const authRevision = BigInt(this.#node.state.live.users.revision);
    await this.#node.submit({ user: ROOT, authRevision, request });
  }

  #oldEnough(revision: number): number {
    const { ms } = this.#kept;
    if (ms === undefined) return revision;
    const now = this.#clock.now();
    const last = this.#seen.at(-1);
    if (last === undefined || (last.revision !== revision && now - last.at >= ms / SEEN_MAX))
      this.#seen.push({ at: now, revision });
    while ((this.#seen[1]?.at ?? Infinity) <= now - ms) this.#seen.shift();
    const [first] = this.#seen;
    return first !== undefined && first.at <= now - ms ? first.revision : 0;
  }
}
