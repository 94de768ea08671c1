/**
 * Shares the single thread of a process (R14). Work gets a time slice in each tick of the event loop, so that sockets
 * and timers are served between slices. Work that does not fit waits in its lane, a queue with a priority, where
 * tenants and their clients are served round robin.
 */
import { messageOf } from './errors.ts';
import { tenantOf, TenantQueue } from './tenant-queue.ts';

const LANES = ['member', 'client', 'background'] as const;
export type Lane = (typeof LANES)[number];

/** Long work as a generator. It must yield wherever other work may run, at least about once a millisecond. */
export type Steps<T> = Generator<unknown, T>;

export interface SchedulerPorts {
  /** Returns a time in milliseconds that advances while work is running. */
  readonly now: () => number;
  /** Calls back after the sockets and timers that are due. */
  readonly nextTick: (callback: () => void) => void;
}

const SLICE_MS = 10;
/**
 * Maximum number of tenants that may skip the queue in one tick (see `#goesFirst`). Without a limit, each of 1,000
 * stores could.
 */
const FIRST_MAX = 8;

export class Scheduler {
  readonly #ports: SchedulerPorts;
  readonly #lanes: Record<Lane, TenantQueue<() => void>> = {
    member: new TenantQueue(),
    client: new TenantQueue(),
    background: new TenantQueue(),
  };
  /** When the slice of this tick ends; undefined before its first work. */
  #endsAt: number | undefined;
  /**
   * The pending callbacks of `soon`. It stays undefined until the first call, so that a process that never uses `soon`
   * schedules no tick for it.
   */
  #soon: (() => void)[] | undefined;
  #isSoonPlanned = false;
  /** The pairs of lane and tenant that have skipped the queue in this tick. */
  readonly #wentFirst = new Set<string>();

  constructor(ports: SchedulerPorts) {
    this.#ports = ports;
  }

  /** Whether work in this lane would be done at once: the slice has time left, and nothing waits in this lane or a higher one. */
  hasTime(lane: Lane): boolean {
    for (const each of LANES) {
      if (this.#lanes[each].length > 0) return false;
      if (each === lane) break;
    }
    return !this.#isOver();
  }

  /**
   * Runs short work at once or in a later tick. The work of one client in one lane keeps its order. Pass `tenant` if
   * the client's name does not include the work's tenant.
   */
  do(lane: Lane, client: string, work: () => void, tenant?: string): void {
    if (this.hasTime(lane) || this.#goesFirst(lane, tenant ?? tenantOf(client))) work();
    else this.#lanes[lane].push(client, work);
  }

  /** Does long work, step by step. Its first steps may be done before this returns. */
  run<T>(lane: Lane, client: string, steps: Steps<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const goOn = (): void => {
        try {
          do {
            const step = steps.next();
            if (step.done === true) return resolve(step.value);
          } while (this.hasTime(lane));
          this.#lanes[lane].push(client, goOn);
        } catch (error) {
          reject(error instanceof Error ? error : new Error(messageOf(error)));
        }
      };
      this.do(lane, client, goOn);
    });
  }

  /** Calls back after the sockets that are being read, and before the next slice of waiting work. */
  soon(callback: () => void): void {
    (this.#soon ??= []).push(callback);
    this.#planSoon();
  }

  #planSoon(): void {
    if (this.#soon === undefined || this.#isSoonPlanned) return;
    this.#isSoonPlanned = true;
    this.#ports.nextTick(this.#runSoon);
  }

  /**
   * Runs the `soon` callbacks in a separate event-loop callback, so that what they send is flushed before the next
   * slice begins.
   */
  readonly #runSoon = (): void => {
    this.#isSoonPlanned = false;
    for (const callback of this.#soon?.splice(0) ?? []) callback();
  };

  /** Calls back after the current work and all promise callbacks that it triggers. */
  afterTick(callback: () => void): void {
    this.#ports.nextTick(callback);
  }

  /**
   * Whether the work may skip the queue. A tenant with nothing queued may do so once per tick, like a sparse flow in
   * fq_codel. Otherwise every step of a quiet store's request would wait for a slice of a busy store.
   */
  #goesFirst(lane: Lane, tenant: string): boolean {
    if (tenant === '' || this.#lanes[lane].has(tenant) || this.#wentFirst.has(lane + tenant)) return false;
    return this.#wentFirst.add(lane + tenant).size <= FIRST_MAX;
  }

  /** Whether the current slice is used up. The first call in a tick starts the slice, and schedules the next tick. */
  #isOver(): boolean {
    const now = this.#ports.now();
    if (this.#endsAt === undefined) {
      this.#endsAt = now + SLICE_MS;
      this.#planSoon();
      this.#ports.nextTick(this.#tick);
    }
    return now >= this.#endsAt;
  }

  readonly #tick = (): void => {
    this.#endsAt = undefined;
    this.#wentFirst.clear();
    for (const lane of LANES) {
      const waiting = this.#lanes[lane];
      // Each lane gets one piece of work even if higher ones have used up the slice, so that none starves.
      for (let isFirst = true; waiting.length > 0 && (!this.#isOver() || isFirst); isFirst = false) waiting.shift()?.();
    }
  };
}
