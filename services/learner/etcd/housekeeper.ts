/**
 * What a store needs without a client asking: its clock must move so that leases end, and what was compacted must be swept. Both take
 * commands. The learners would send them one after the other, so mostly the first spares the others the work.
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { Ticker } from '../../../shared/base/ticker.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import { isSwept } from '../../../shared/kv/compaction.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import type { Timekeeper } from './timekeeper.ts';

interface Store {
  readonly id: number;
  readonly ports: { readonly clock: Clock; readonly timing: Timing; readonly others: () => readonly number[] };
  readonly time: Timekeeper;
  ready(): Promise<void>;
  propose(requests: [], operations: number): Promise<void>;
}

/** How exactly leases end, and how long a learner leaves the work to each one before it. */
const STEP_MS = 100;
/** The learners before this one may do no work for the store, and one that waited longer would lose time on the clock. */
const RANK_MAX = 3;
/** A command that only sweeps counts as this many operations. Writes wait behind it. */
const SWEEP_OPERATIONS = 1_000;

export class Housekeeper {
  readonly #store: Store;
  /** Undefined while the store cannot be read here. */
  #state: StoreState | undefined;
  #isWorking = false;
  /** Where sweeping stands, and when this learner saw it get there. While it moves, another learner is doing the work. */
  #swept = { revision: 0, sub: 0, at: 0 };
  #ticker: Ticker | undefined;

  constructor(store: Store) {
    this.#store = store;
  }

  start(): void {
    const { clock, timing } = this.#store.ports;
    this.#ticker = new Ticker(clock, STEP_MS, timing.tickMs, () => {
      this.#work();
      return this.#state !== undefined && !isAtRest(this.#state);
    });
    this.#ticker.start();
  }

  stop(): void {
    this.#ticker?.stop();
    this.#ticker = undefined;
  }

  /** Call it after every command, and with undefined when the log stops. */
  see(state: StoreState | undefined): void {
    this.#state = state;
    if (state === undefined || isAtRest(state)) return;
    this.#ticker?.wake();
  }

  /** Moves the clock when a lease may be over, or before more time has passed than it can count at once; and sweeps. */
  #work(hasSwept = false): void {
    const { id, ports, time } = this.#store;
    const state = this.#state;
    if (this.#isWorking || state === undefined || this.#ticker === undefined || isAtRest(state)) return;
    const { head, live } = state;
    const now = ports.clock.now();
    const delayMs = Math.min(ports.others().filter((other) => other < id).length, RANK_MAX) * STEP_MS;
    const leftMs = live.leases.nextDeadline - head.clock;
    const isTickTime =
      leftMs < Infinity && time.isDue(now) && time.elapsed(now) - delayMs >= Math.min(head.stepMax / 2, leftMs);
    const { revision, sub } = head.sweepAt;
    if (isSwept(head) || revision !== this.#swept.revision || sub !== this.#swept.sub)
      this.#swept = { revision, sub, at: now };
    const isSweepTime = !isSwept(head) && (hasSwept || now - this.#swept.at >= delayMs);
    if (!isTickTime && !isSweepTime) return;
    this.#isWorking = true;
    // Without a quorum both fail, and the next step tries again.
    void Promise.allSettled([this.#store.ready(), this.#store.propose([], SWEEP_OPERATIONS)]).then(([, { status }]) => {
      this.#isWorking = false;
      // One sweep in each step would take minutes for a large compaction.
      if (status === 'fulfilled' && isSweepTime) this.#work(true);
    });
  }
}

function isAtRest({ head, live }: StoreState): boolean {
  return live.leases.nextDeadline === Infinity && isSwept(head);
}
