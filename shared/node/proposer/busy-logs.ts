/**
 * Limits the logs in which one caller has proposals under way (R14).
 *
 * Proposals to one log share their messages, but each further log costs every role messages of its own, and perhaps an election. These
 * queue up in the streams that all logs share, so thousands at once delay everybody's writes by seconds. Here they wait without cost,
 * and only behind those of their own caller. The proposals of one caller in one log keep their order.
 */
import { RESERVED_LOG_PREFIX } from '../../base/limits.ts';
import type { Refused } from '../../paxos/peers.ts';
import type { Clock } from '../../ports/clock.ts';

/** The default of `proposals.logs.max`. */
export const BUSY_LOGS_MAX = 128;
/** After so long, a log no longer holds up the other logs of its caller: it may be stuck. Milliseconds. */
const OVERDUE_MS = 1_000;

/** The place of one log among those of a caller. It is free again when its proposals have left, or when it is overdue. */
export interface Place {
  readonly caller: CallerLogs;
  readonly log: string;
  readonly since: number;
  proposals: number;
}

/** A proposal that has got no place. Exactly one of `start` and `expire` is called, after `wait` has returned. */
export interface Waiter {
  readonly timeoutMs: number;
  /** The caller sent this proposal before (R12). */
  readonly retry: boolean;
  /** Its turn has come, and so many milliseconds of its time are left. */
  readonly start: (place: Place, timeoutMs: number) => void;
  /** Too little of its time is left, or its caller has gone. */
  readonly expire: (answer: Refused) => void;
}

/** The call or stream that a proposal came on. */
export interface Origin {
  /** Names the caller: whose proposals count together. */
  readonly source: string;
  readonly isCancelled: boolean;
}

interface Waiting {
  readonly waiter: Waiter;
  readonly origin: Origin;
  readonly deadline: number;
}

interface CallerLogs {
  readonly source: string;
  readonly places: Map<string, Place>;
  /** By log, in the order of their turns. */
  readonly lines: Map<string, Waiting[]>;
}

/**
 * A proposal is refused once it has only so many milliseconds left. Otherwise, after one stall, all would start too late, each would keep
 * its place until that is overdue, and a caller with a steady load would never recover.
 */
function reserveOf({ timeoutMs }: Waiter): number {
  return Math.min(timeoutMs / 2, OVERDUE_MS);
}

export class BusyLogs {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #max: number;
  readonly #callers = new Map<string, CallerLogs>();
  #waiting = 0;

  constructor(clock: Pick<Clock, 'now'>, max: number) {
    this.#clock = clock;
    this.#max = max;
  }

  /** Proposals that wait for a place, of all callers. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Whether proposals to this log need a place. A learner is one caller for all clients of its stores and state machines. */
  counts(log: string): boolean {
    return !log.startsWith(RESERVED_LOG_PREFIX);
  }

  /** The place for one more proposal: call `leave` when it is answered. Undefined if there is none: call `wait` at once. */
  enter(log: string, { source }: Origin): Place | undefined {
    const caller = this.#callerOf(source);
    // While logs wait, a busy one queues up, too. Otherwise it could keep its place for ever.
    if (caller.lines.size > 0 || (caller.places.size >= this.#max && !caller.places.has(log))) return undefined;
    return this.#take(caller, log, 1);
  }

  wait(log: string, origin: Origin, waiter: Waiter): void {
    const { lines } = this.#callerOf(origin.source);
    const line = lines.get(log) ?? [];
    lines.set(log, line);
    line.push({ waiter, origin, deadline: this.#clock.now() + waiter.timeoutMs });
    this.#waiting++;
  }

  /** If the proposal only ran out of time, its messages may still be on their way, so its log keeps the place until that is overdue. */
  leave(place: Place, isLate: boolean): void {
    const { caller, log } = place;
    if (isLate || --place.proposals > 0 || caller.places.get(log) !== place) return;
    caller.places.delete(log);
    this.#pump(caller, this.#max);
  }

  /** Starts everything that waits, for a machine that is shutting down and refuses it with a reason. */
  flush(): void {
    for (const caller of this.#callers.values()) this.#pump(caller, Infinity);
  }

  /** To be called regularly. */
  tick(): void {
    const now = this.#clock.now();
    for (const caller of this.#callers.values()) {
      const { source, places, lines } = caller;
      if (places.size === 0 && lines.size === 0) this.#callers.delete(source);
      const expired = this.#takeExpired(caller, now);
      for (const [log, { since }] of places) if (now - since >= OVERDUE_MS) places.delete(log);
      this.#pump(caller, this.#max);
      for (const { waiter } of expired) waiter.expire(this.#lateAnswer(waiter));
    }
  }

  #callerOf(source: string): CallerLogs {
    let caller = this.#callers.get(source);
    if (caller === undefined) {
      caller = { source, places: new Map(), lines: new Map() };
      this.#callers.set(source, caller);
    }
    return caller;
  }

  #take(caller: CallerLogs, log: string, proposals: number): Place {
    let place = caller.places.get(log);
    if (place === undefined) {
      place = { caller, log, since: this.#clock.now(), proposals: 0 };
      caller.places.set(log, place);
    }
    place.proposals += proposals;
    return place;
  }

  /** All that waits for a log starts together, and so makes one batch. */
  #pump(caller: CallerLogs, max: number): void {
    for (const [log, line] of caller.lines) {
      if (caller.places.size >= max) return;
      caller.lines.delete(log);
      this.#waiting -= line.length;
      const place = this.#take(caller, log, line.length);
      const now = this.#clock.now();
      for (const { waiter, deadline } of line) waiter.start(place, Math.max(1, deadline - now));
    }
  }

  #takeExpired({ lines }: CallerLogs, now: number): Waiting[] {
    const isOver = ({ waiter, deadline, origin }: Waiting): boolean =>
      deadline - now <= reserveOf(waiter) || origin.isCancelled;
    const expired: Waiting[] = [];
    for (const [log, line] of lines) {
      if (!line.some(isOver)) continue;
      const left: Waiting[] = [];
      for (const each of line) (isOver(each) ? expired : left).push(each);
      if (left.length > 0) lines.set(log, left);
      else lines.delete(log);
    }
    this.#waiting -= expired.length;
    return expired;
  }

  #lateAnswer({ timeoutMs, retry }: Waiter): Refused {
    const message = `not proposed: it waited for most of its ${String(Math.round(timeoutMs))} ms behind proposals of this caller to ${String(this.#max)} other logs (proposals.logs.max); use fewer logs at once, allow more time, or see synodctl status`;
    // R15: an earlier attempt may have taken effect.
    const outcome = retry ? 'unknown' : 'none';
    return { kind: 'refused', code: 'DEADLINE_EXCEEDED', message, outcome, leader: undefined };
  }
}
