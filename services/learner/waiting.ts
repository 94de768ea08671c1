/** Callers that wait until a log is applied up to a slot: reads, session tables, copies and subscribers. */
import type { Clock } from '#shared/base/clock.ts';

interface Waiter {
  readonly log: string;
  /** The waiter needs all slots below this one to be applied. */
  readonly next: number;
  readonly since: number;
  /**
   * True if a quorum has reported votes up to `next`. Otherwise `next` came from a client, and those slots may not
   * exist.
   */
  readonly wanted: boolean;
  readonly end: (isApplied: boolean) => void;
}

/** When a read has waited this long, the missing slots are fetched. Milliseconds. */
const PATIENCE_MS = 100;

export class Waiting {
  /**
   * Makes the acceptors send a log's votes immediately instead of in batches, until the returned function is called.
   */
  readonly attend: (log: string) => () => void;
  readonly #clock: Clock;
  readonly #onWait: () => void;
  readonly #waiters = new Map<string, Set<Waiter>>();
  readonly #listeners = new Map<string, Set<() => void>>();
  #count = 0;

  /** `onWait` is called whenever a caller begins to wait. */
  constructor(clock: Clock, attend: Waiting['attend'] = () => () => undefined, onWait = (): void => undefined) {
    this.#onWait = onWait;
    this.#clock = clock;
    this.attend = attend;
  }

  get length(): number {
    return this.#count;
  }

  /** Resolves with true once the log is applied up to `next`, with false after `ms` or when the log stops. */
  until(log: string, next: number, ms: number, wanted: boolean): Promise<boolean> {
    return new Promise((resolve) => {
      const leave = this.attend(log);
      const end = (isApplied: boolean): void => {
        leave();
        cancel?.();
        remove(this.#waiters, log, waiter);
        this.#count--;
        resolve(isApplied);
      };
      const cancel = Number.isFinite(ms) ? this.#clock.after(ms, end.bind(undefined, false)) : undefined;
      const waiter: Waiter = { log, next, since: this.#clock.now(), wanted, end };
      add(this.#waiters, log, waiter);
      this.#count++;
      this.#onWait();
    });
  }

  /**
   * Calls `listener` whenever more of the log is applied, or when it stops, until the returned function is called. If a
   * client is waiting for the new entries, also call `attend`.
   */
  listen(log: string, listener: () => void): () => void {
    add(this.#listeners, log, listener);
    return () => {
      remove(this.#listeners, log, listener);
    };
  }

  /** Wakes the waiters and listeners of a log whose slots below `next` are now applied. */
  applied(log: string, next: number): void {
    for (const waiter of this.#waiters.get(log) ?? []) if (waiter.next <= next) waiter.end(true);
    for (const listener of this.#listeners.get(log) ?? []) listener();
  }

  /** Resolves with false every wait for slots that a quorum reported. */
  endWanted(): void {
    for (const waiters of this.#waiters.values()) for (const waiter of waiters) if (waiter.wanted) waiter.end(false);
  }

  /** Resolves with false every wait on a log that has stopped, and notifies its listeners. */
  stopped(log: string): void {
    for (const waiter of this.#waiters.get(log) ?? []) waiter.end(false);
    for (const listener of this.#listeners.get(log) ?? []) listener();
  }

  /**
   * Returns, for each log, the greatest slot for which a caller has waited longer than `PATIENCE_MS`. A slot that only
   * a client named is capped by `seen`, the end of the slots known to exist.
   */
  overdue(seen: (log: string) => number): Map<string, number> {
    const out = new Map<string, number>();
    const before = this.#clock.now() - PATIENCE_MS;
    for (const [log, waiters] of this.#waiters)
      for (const { next, since, wanted } of waiters) {
        const end = wanted ? next : Math.min(next, seen(log));
        if (end > 0 && since <= before) out.set(log, Math.max(out.get(log) ?? 0, end - 1));
      }
    return out;
  }
}

function add<T>(map: Map<string, Set<T>>, key: string, item: T): void {
  const set = map.get(key);
  if (set === undefined) map.set(key, new Set([item]));
  else set.add(item);
}

function remove<T>(map: Map<string, Set<T>>, key: string, item: T): void {
  const set = map.get(key);
  set?.delete(item);
  if (set?.size === 0) map.delete(key);
}
