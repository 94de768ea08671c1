/**
 * What a store needs without a client asking: its clock must move so that leases end, and what was compacted or deleted
 * must be swept. Both take commands. All learners would send them, one after the other, so mostly the first spares the
 * others the work.
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { Ticker } from '../../../shared/base/ticker.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import type { Head } from '../../../shared/kv/head.ts';
import type { Batcher } from './batcher.ts';
import type { Timekeeper } from './timekeeper.ts';

export interface HousekeeperPorts {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly time: Timekeeper;
  readonly batcher: Batcher;
  /** How many learners with lower ids answer. */
  readonly rank: () => number;
  /** See `StoreNode.ready`. */
  readonly ready: () => Promise<void>;
}

/** The store as it is applied here. */
export interface Applied {
  readonly head: Head;
  /** When the next lease may end, on the clock of the store. */
  readonly due: number | undefined;
}

/**
 * How exactly leases end, and how long a learner leaves the work to each one before it. The clock counts only `stepMax`
 * at once.
 */
const STEP_MS = 100;
/** Those before it may do no work for this store, and a learner that waited longer would lose time. */
const RANK_MAX = 3;
/**
 * Events of one sweep. Writes wait for it, so it grows only while each compaction leaves more to sweep than the one
 * before.
 */
const SWEPT_EVENTS = { min: 1_000, max: 16_000 };

export class Housekeeper {
  readonly #ports: HousekeeperPorts;
  /** Undefined while the store does not run here. */
  #applied: Applied | undefined;
  #isWorking = false;
  /** Where sweeping was when it last moved, and when. */
  #swept = { position: '', at: 0 };
  /** How long this learner's last command took that settled a mark. */
  #settlingMs = 0;
  /** The compaction that this learner sweeps, the revisions that were left when it came, and the events of a sweep. */
  #sweeping: { readonly compacted: number; readonly left: number; readonly events: number } | undefined;
  #ticker: Ticker | undefined;

  constructor(ports: HousekeeperPorts) {
    this.#ports = ports;
  }

  start(): void {
    const { clock, timing } = this.#ports;
    this.#ticker = new Ticker(clock, STEP_MS, timing.tickMs, () => {
      this.#work();
      return this.#applied !== undefined && !isAtRest(this.#applied);
    });
    this.#ticker.start();
  }

  stop(): void {
    this.#ticker?.stop();
    this.#ticker = undefined;
  }

  /** After every command; with undefined when the log stops. */
  see(applied: Applied | undefined): void {
    this.#applied = applied;
    if (applied === undefined) return;
    if (!isAtRest(applied)) this.#ticker?.wake();
    const { compacted, swept, sweepAt, marks } = applied.head;
    const isDone = isSwept(applied.head);
    if (isDone) this.#sweeping = undefined;
    const position = isDone
      ? ''
      : [compacted, swept, sweepAt.revision, sweepAt.sub, marks[0]?.revision, marks[0]?.next].join();
    if (position !== this.#swept.position) this.#swept = { position, at: this.#ports.clock.now() };
  }

  /** Moves the clock when a lease may be over, or before too much time has passed to be counted; and sweeps. */
  #work(): void {
    const { clock, timing, time, batcher, rank, ready } = this.#ports;
    if (this.#isWorking || this.#applied === undefined || this.#ticker === undefined) return;
    const { head, due } = this.#applied;
    if (isAtRest(this.#applied)) return;
    const now = clock.now();
    const delayMs = Math.min(rank(), RANK_MAX) * STEP_MS;
    const isTickTime =
      due !== undefined &&
      time.isDue(now) &&
      time.elapsed(now) - delayMs >= Math.min(head.stepMax / 2, due - head.clock);
    // Settling may go on for minutes. Without a rest, a learner that is slower or busier would fall ever further
    // behind.
    const restMs = head.marks.length > 0 ? this.#settlingMs : 0;
    const isSweepTime = !isSwept(head) && now - this.#swept.at >= delayMs + restMs;
    if (!isTickTime && !isSweepTime) return;
    this.#isWorking = true;
    // Without a quorum there is nothing to do; it is tried again.
    void Promise.allSettled([ready(), isSweepTime ? this.#sweep(head) : batcher.tick()]).then(([, { status }]) => {
      this.#isWorking = false;
      if (isSweepTime && head.marks.length > 0) this.#settlingMs = Math.min(timing.callMs, clock.now() - now);
      // A command does only so much. At one command a step, leases would end minutes late, and writes could fill the
      // disk.
      const after = this.#applied;
      if (status === 'fulfilled' && after !== undefined && after.head !== head && hasWorkLeft(after)) this.#work();
    });
  }

  #sweep({ compacted, sweepAt }: Head): Promise<unknown> {
    const before = this.#sweeping;
    const left = compacted - sweepAt.revision;
    let events = before?.events ?? SWEPT_EVENTS.min;
    if (before !== undefined && before.compacted !== compacted && left > before.left)
      events = Math.min(SWEPT_EVENTS.max, 2 * events);
    if (before?.compacted !== compacted) this.#sweeping = { compacted, left, events };
    return this.#ports.batcher.submit({ request: { $case: 'sweep', value: { events } } });
  }
}

function isAtRest({ head, due }: Applied): boolean {
  return due === undefined && isSwept(head);
}

function hasWorkLeft({ head, due }: Applied): boolean {
  return !isSwept(head) || (due !== undefined && due <= head.clock);
}
