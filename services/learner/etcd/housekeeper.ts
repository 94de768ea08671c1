/**
 * Proposes the empty commands that a store needs when no client writes: to advance its clock so that leases expire, and
 * to sweep (delete) compacted events. Learners wait for staggered delays, so usually only the first one has to propose.
 */
import type { Clock } from '#shared/base/clock.ts';
import { Ticker } from '#shared/base/ticker.ts';
import type { Timing } from '#shared/base/timing.ts';
import { isSwept } from '#shared/kv/compaction.ts';
import type { StoreState } from '#shared/kv/state.ts';
import type { Timekeeper } from './timekeeper.ts';

interface Store {
  readonly id: number;
  readonly ports: { readonly clock: Clock; readonly timing: Timing; readonly others: () => readonly number[] };
  readonly time: Timekeeper;
  ready(): Promise<void>;
  propose(requests: [], operations: number): Promise<void>;
}

/**
 * The interval of the check, and so the precision of lease expiry, in milliseconds. A learner also delays its commands
 * by this much for each learner with a lower id.
 */
const STEP_MS = 100;
/**
 * A learner's delay is at most this many steps. The lower ids may not be working on the store, and a longer wait would
 * make its clock lose time.
 */
const RANK_MAX = 3;
/**
 * A command without requests counts as this many operations, which sets how much it sweeps. Writes have to wait behind
 * it.
 */
const SWEEP_OPERATIONS = 1_000;

export class Housekeeper {
  readonly #store: Store;
  /** Undefined while the store cannot be read here. */
  #state: StoreState | undefined;
  #isWorking = false;
  /**
   * The sweep's position, and when this learner first saw it there. If the position keeps advancing, another learner is
   * sweeping.
   */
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

  /** Passes in the store's current state. Call this after every command, and with undefined when the log stops. */
  update(state: StoreState | undefined): void {
    this.#state = state;
    if (state === undefined || isAtRest(state)) return;
    this.#ticker?.wake();
  }

  /**
   * Proposes an empty command if a lease may have expired, if the clock nears the most that one command can advance it,
   * or if compacted events remain to be swept.
   */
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
    // Ignore failures: without a quorum both calls fail, and the next step tries again.
    void Promise.allSettled([this.#store.ready(), this.#store.propose([], SWEEP_OPERATIONS)]).then(([, { status }]) => {
      this.#isWorking = false;
      // Continue sweeping at once. With one command per step, a large compaction would take minutes.
      if (status === 'fulfilled' && isSweepTime) this.#work(true);
    });
  }
}

function isAtRest({ head, live }: StoreState): boolean {
  return live.leases.nextDeadline === Infinity && isSwept(head);
}
