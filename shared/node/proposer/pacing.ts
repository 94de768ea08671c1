/**
 * Lets large proposals into the machine a few at a time (R14).
 *
 * The machine limits what is in flight for each log, but all logs share one stream to each acceptor. If many logs send large values at
 * once, no vote comes in time: every leader sends again and campaigns again, and the streams never empty. So the values wait here, where
 * no round is timed. The proposals of a log keep their order. Callers take turns, and so do the logs of each.
 */
import { Fifo } from '../../base/fifo.ts';
import { isStoreLog } from '../../machine/stores.ts';
import type { Clock } from '../../ports/clock.ts';

/** Entries up to this size are not counted, because the limit on the number of proposals bounds their bytes. */
export const SMALL_BYTES = 2 * 1024;
/** Entries up to this size do not wait for larger ones of other logs. */
const MEDIUM_BYTES = 64 * 1024;
/** After so long without an answer, a proposal no longer holds up other logs: its own log may be stuck. Milliseconds. */
const OVERDUE_MS = 4_000;
/** The part of a lane that is used while the members are overloaded. Small values wait in the streams behind all that has started. */
const OVERLOADED_PART = 1 / 8;

export interface Paced {
  readonly token: number;
  readonly log: string;
  readonly caller: string;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** Its turn has come, and so many milliseconds of its time are left. */
  readonly start: (timeoutMs: number) => void;
  /** Whether its caller has left. */
  readonly isAbandoned: () => boolean;
  /** Its time ended, or its caller left, before its turn came. */
  readonly expire: () => void;
}

/** Proposals that compete with each other. */
class Lane {
  bytes = 0;
  overdueBytes = 0;
  /** The logs whose next proposal waits for this lane, by the caller of that proposal. Both are in the order of their turns. */
  readonly turns = new Map<string, Set<PacedLog>>();

  join(caller: string, log: PacedLog): void {
    this.turns.set(caller, (this.turns.get(caller) ?? new Set<PacedLog>()).add(log));
  }

  leave(caller: string, log: PacedLog): void {
    const logs = this.turns.get(caller);
    logs?.delete(log);
    if (logs?.size === 0) this.turns.delete(caller);
  }

  /** Takes the log whose turn it is. Its caller becomes the last. */
  take(): PacedLog | undefined {
    for (const [caller, logs] of this.turns)
      for (const log of logs) {
        logs.delete(log);
        this.turns.delete(caller);
        if (logs.size > 0) this.turns.set(caller, logs);
        return log;
      }
    return undefined;
  }
}

interface PacedLog {
  readonly name: string;
  readonly waiting: Fifo<{ readonly proposal: Paced; readonly deadline: number }>;
  /** Of its proposals that have started, overdue or not. */
  bytes: number;
}

interface Started {
  readonly log: PacedLog;
  readonly lane: Lane;
  readonly bytes: number;
  readonly at: number;
  /**
   * It started with half of its time or more. Otherwise its running out says nothing about the streams. If it still counted, those behind
   * it would start with no time left as well, and a log under steady load would never recover from one stall.
   */
  readonly hadTime: boolean;
  state: 'open' | 'overdue' | 'given-up';
}

export class Pacing {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #logBytes: number;
  /** More than one log can take, so that a single stuck log holds up nobody. */
  readonly #laneBytes: number;
  readonly #lanes = { stores: new Lane(), medium: new Lane(), large: new Lane() };
  readonly #logs = new Map<string, PacedLog>();
  readonly #started = new Map<number, Started>();
  #isOverloaded = false;

  /** `queueBytes`: what the stream to an acceptor holds. It must also have room for what peers forward, and for what is sent again. */
  constructor(clock: Pick<Clock, 'now'>, queueBytes: number) {
    this.#clock = clock;
    this.#logBytes = queueBytes / 4;
    this.#laneBytes = 1.5 * this.#logBytes;
  }

  /** Whether a proposal must go through `add`. */
  holds(log: string, bytes: number): boolean {
    return bytes > SMALL_BYTES || (this.#logs.get(log)?.waiting.length ?? 0) > 0;
  }

  /** Starts the proposal, now or later, or lets it expire in a later `tick`. */
  add(proposal: Paced): void {
    const log = this.#logs.get(proposal.log) ?? { name: proposal.log, waiting: new Fifo(), bytes: 0 };
    this.#logs.set(log.name, log);
    log.waiting.push({ proposal, deadline: this.#clock.now() + proposal.timeoutMs });
    this.#lineUp(log);
    this.#pump();
  }

  /** The machine has answered. If it only ran out of time, the value may still be on its way, and counts a little longer. */
  answered(token: number, isLate: boolean): void {
    const started = this.#started.get(token);
    if (started === undefined) return;
    if (isLate && started.state === 'open' && started.hadTime) started.state = 'given-up';
    else this.#release(token, started);
    this.#pump();
  }

  /** Starts everything that waits, for a machine that is shutting down and refuses it with a reason. */
  flush(): void {
    for (const lane of Object.values(this.#lanes)) lane.turns.clear();
    for (const log of this.#logs.values()) while (log.waiting.length > 0) this.#startNext(log);
  }

  /** To be called regularly. */
  tick(isOverloaded = false): void {
    this.#isOverloaded = isOverloaded;
    if (this.#logs.size === 0) return;
    const now = this.#clock.now();
    const expired = [...this.#logs.values()].flatMap((log) => this.#takeExpired(log, now));
    for (const [token, started] of this.#started) {
      const { lane, bytes, at, state } = started;
      if (state === 'given-up' && now - at >= OVERDUE_MS) this.#release(token, started);
      // The more is overdue, the likelier it is that all logs are stuck. What starts then is sent at once when they go on.
      if (state !== 'open' || now - at < OVERDUE_MS * 2 ** Math.floor(lane.overdueBytes / this.#laneBytes)) continue;
      started.state = 'overdue';
      lane.bytes -= bytes;
      lane.overdueBytes += bytes;
    }
    this.#pump();
    for (const proposal of expired) proposal.expire();
  }

  #takeExpired(log: PacedLog, now: number): Paced[] {
    const expired: Paced[] = [];
    const first = log.waiting.peek();
    for (let left = log.waiting.length; left > 0; left--) {
      const each = log.waiting.shift();
      if (each === undefined) break;
      if (each.deadline <= now || each.proposal.isAbandoned()) expired.push(each.proposal);
      else log.waiting.push(each);
    }
    if (first === undefined || first === log.waiting.peek()) return expired;
    this.#laneOf(first.proposal).leave(first.proposal.caller, log);
    this.#lineUp(log);
    return expired;
  }

  #release(token: number, { log, lane, bytes, state }: Started): void {
    this.#started.delete(token);
    if (state === 'overdue') lane.overdueBytes -= bytes;
    else lane.bytes -= bytes;
    log.bytes -= bytes;
    this.#lineUp(log);
  }

  /** Starts the small proposals that are next in the log, and lines the log up for the one after them. */
  #lineUp(log: PacedLog): void {
    let next = log.waiting.peek();
    for (; next !== undefined && next.proposal.bytes <= SMALL_BYTES; next = log.waiting.peek()) this.#startNext(log);
    if (next === undefined && log.bytes === 0) this.#logs.delete(log.name);
    if (next !== undefined && log.bytes < this.#logBytes) this.#laneOf(next.proposal).join(next.proposal.caller, log);
  }

  #pump(): void {
    for (let lane = this.#readyLane(); lane !== undefined; lane = this.#readyLane()) {
      const log = lane.take();
      const next = log?.waiting.peek();
      if (log === undefined || next === undefined) return;
      const { token, bytes, timeoutMs } = next.proposal;
      const at = this.#clock.now();
      lane.bytes += bytes;
      log.bytes += bytes;
      this.#started.set(token, { log, lane, bytes, at, hadTime: next.deadline - at >= timeoutMs / 2, state: 'open' });
      this.#startNext(log);
      this.#lineUp(log);
    }
  }

  #readyLane(): Lane | undefined {
    const bytesMax = this.#laneBytes * (this.#isOverloaded ? OVERLOADED_PART : 1);
    return Object.values(this.#lanes).find(({ turns, bytes }) => turns.size > 0 && bytes < bytesMax);
  }

  #startNext(log: PacedLog): void {
    const next = log.waiting.shift();
    next?.proposal.start(Math.max(1, next.deadline - this.#clock.now()));
  }

  /** Stores have their own lane, so that clients of other logs cannot hold up writes to them. */
  #laneOf({ log, bytes }: Paced): Lane {
    const { stores, medium, large } = this.#lanes;
    if (isStoreLog(log)) return stores;
    return bytes <= MEDIUM_BYTES ? medium : large;
  }
}
