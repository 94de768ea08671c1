/**
 * Lets large proposals into the machine a few at a time (R14).
 *
 * The machine limits what is in flight for each log, but all logs share one stream to each acceptor. If many logs send large values at
 * once, no vote comes in time: every leader sends again and campaigns again, and the streams never empty. So the values wait here, where
 * no round is timed. The proposals of one caller in one log keep their order. Callers take turns, also within a log, and so do the logs of each.
 */
import { Fifo } from '../../shared/base/fifo.ts';
import { SMALL_VALUE_BYTES } from '../../shared/base/limits.ts';
import { isStoreLog } from '../../shared/machine/stores.ts';
import type { Clock } from '../../shared/base/clock.ts';

/** Entries up to this size do not wait for larger ones of other logs. */
export const MEDIUM_BYTES = 64 * 1024;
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

/**
 * The bytes of a lane or a log whose time has ended in the machine. Callers choose their own deadlines, so these bytes take only half of
 * the room from those who have given up nothing.
 */
class GivenUp {
  readonly #excusedMax: number;
  readonly #byCaller = new Map<string, number>();
  #all = 0;

  /** More than `excusedMax` bytes count against everybody: many callers with short deadlines would otherwise overrun the streams. */
  constructor(excusedMax: number) {
    this.#excusedMax = excusedMax;
  }

  add(caller: string, bytes: number): void {
    this.#all += bytes;
    const own = (this.#byCaller.get(caller) ?? 0) + bytes;
    if (own > 0) this.#byCaller.set(caller, own);
    else this.#byCaller.delete(caller);
  }

  /** Whether there is room beside `bytes`, of which these are a part. Without a caller: for one who has given up nothing. */
  leavesRoom(bytes: number, bytesMax: number, caller?: string): boolean {
    if (bytes < bytesMax) return true;
    if (caller !== undefined && this.#byCaller.has(caller)) return false;
    return bytes - Math.min(this.#all - bytesMax / 2, this.#excusedMax) < bytesMax;
  }
}

/** Proposals that compete with each other. */
class Lane {
  bytes = 0;
  overdueBytes = 0;
  readonly givenUp: GivenUp;
  /** The lines whose next proposal waits for this lane, by caller. Both are in the order of their turns. */
  readonly turns = new Map<string, Set<Line>>();

  constructor(queueBytes: number) {
    this.givenUp = new GivenUp(queueBytes);
  }

  join(line: Line): void {
    this.turns.set(line.caller, (this.turns.get(line.caller) ?? new Set<Line>()).add(line));
  }

  leave(line: Line): void {
    const lines = this.turns.get(line.caller);
    lines?.delete(line);
    if (lines?.size === 0) this.turns.delete(line.caller);
  }

  /** Takes the line whose turn it is, if there is room. Its caller becomes the last. */
  take(bytesMax: number): Line | undefined {
    if (!this.givenUp.leavesRoom(this.bytes, bytesMax)) return undefined;
    for (const [caller, lines] of this.turns) {
      const [line] = lines;
      if (line === undefined || !this.givenUp.leavesRoom(this.bytes, bytesMax, caller)) continue;
      lines.delete(line);
      this.turns.delete(caller);
      if (lines.size > 0) this.turns.set(caller, lines);
      return line;
    }
    return undefined;
  }
}

/** The proposals of one caller that wait in one log. The first of them waits for room in the log, and then for its lane. */
interface Line {
  readonly log: PacedLog;
  readonly caller: string;
  readonly waiting: Fifo<{ readonly proposal: Paced; readonly deadline: number }>;
  /** The first proposal, once it has its room in the log. */
  admitted: Paced | undefined;
}

interface PacedLog {
  readonly name: string;
  /** By caller. */
  readonly lines: Map<string, Line>;
  /** The lines that wait for room in this log, in the order of their turns. */
  readonly turns: Set<Line>;
  /** Of its proposals that are admitted or have started, overdue or not. */
  bytes: number;
  readonly givenUp: GivenUp;
}

interface Started {
  readonly log: PacedLog;
  readonly lane: Lane;
  readonly caller: string;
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
  readonly #queueBytes: number;
  readonly #logBytes: number;
  /** More than one log can take, so that a single stuck log holds up nobody. */
  readonly #laneBytes: number;
  readonly #lanes: Readonly<Record<'stores' | 'medium' | 'large', Lane>>;
  readonly #logs = new Map<string, PacedLog>();
  readonly #started = new Map<number, Started>();
  #isOverloaded = false;

  /** `queueBytes`: what the stream to an acceptor holds. It must also have room for what peers forward, and for what is sent again. */
  constructor(clock: Pick<Clock, 'now'>, queueBytes: number) {
    this.#clock = clock;
    this.#queueBytes = queueBytes;
    this.#logBytes = queueBytes / 4;
    this.#laneBytes = 1.5 * this.#logBytes;
    this.#lanes = { stores: new Lane(queueBytes), medium: new Lane(queueBytes), large: new Lane(queueBytes) };
  }

  /** Whether a proposal must go through `add`. Small entries are not counted: the limit on the number of proposals bounds their bytes. */
  holds(log: string, caller: string, bytes: number): boolean {
    return bytes > SMALL_VALUE_BYTES || this.#logs.get(log)?.lines.has(caller) === true;
  }

  /** Starts the proposal, now or later, or lets it expire in a later `tick`. */
  add(proposal: Paced): void {
    const { log: name, caller } = proposal;
    const log: PacedLog = this.#logs.get(name) ?? {
      name,
      lines: new Map(),
      turns: new Set(),
      bytes: 0,
      givenUp: new GivenUp(this.#queueBytes),
    };
    const line: Line = log.lines.get(caller) ?? { log, caller, waiting: new Fifo(), admitted: undefined };
    this.#logs.set(name, log);
    log.lines.set(caller, line);
    line.waiting.push({ proposal, deadline: this.#clock.now() + proposal.timeoutMs });
    this.#advance(line);
    this.#pump();
  }

  /** The machine has answered. If it only ran out of time, the value may still be on its way, and counts a little longer. */
  answered(token: number, isLate: boolean): void {
    const started = this.#started.get(token);
    if (started === undefined) return;
    if (isLate && started.state === 'open' && started.hadTime) {
      started.state = 'given-up';
      for (const { givenUp } of [started.lane, started.log]) givenUp.add(started.caller, started.bytes);
      this.#admit(started.log);
    } else this.#release(token, started);
    this.#pump();
  }

  /** Starts everything that waits, for a machine that is shutting down and refuses it with a reason. */
  flush(): void {
    for (const line of this.#lines()) {
      while (line.waiting.length > 0) this.#startNext(line);
      this.#withdraw(line);
      this.#advance(line);
    }
  }

  /** To be called regularly. */
  tick(isOverloaded = false): void {
    this.#isOverloaded = isOverloaded;
    if (this.#logs.size === 0) return;
    const now = this.#clock.now();
    const expired = this.#lines().flatMap((line) => this.#takeExpired(line, now));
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

  #lines(): Line[] {
    return [...this.#logs.values()].flatMap(({ lines }) => [...lines.values()]);
  }

  #takeExpired(line: Line, now: number): Paced[] {
    const expired: Paced[] = [];
    const first = line.waiting.peek();
    for (let left = line.waiting.length; left > 0; left--) {
      const each = line.waiting.shift();
      if (each === undefined) break;
      if (each.deadline <= now || each.proposal.isAbandoned()) expired.push(each.proposal);
      else line.waiting.push(each);
    }
    if (first === line.waiting.peek()) return expired;
    this.#withdraw(line);
    this.#advance(line);
    return expired;
  }

  /** The first proposal of the line is gone without its turn in the lane. */
  #withdraw(line: Line): void {
    if (line.admitted === undefined) return;
    this.#laneOf(line.admitted).leave(line);
    line.log.bytes -= line.admitted.bytes;
    line.admitted = undefined;
  }

  #release(token: number, { log, lane, caller, bytes, state }: Started): void {
    this.#started.delete(token);
    if (state === 'given-up') for (const { givenUp } of [lane, log]) givenUp.add(caller, -bytes);
    if (state === 'overdue') lane.overdueBytes -= bytes;
    else lane.bytes -= bytes;
    log.bytes -= bytes;
    this.#admit(log);
  }

  /** Starts the small proposals that are next in the line, and asks for room for the one after them. */
  #advance(line: Line): void {
    const { log, waiting } = line;
    while ((waiting.peek()?.proposal.bytes ?? Infinity) <= SMALL_VALUE_BYTES) this.#startNext(line);
    if (waiting.length === 0) {
      log.lines.delete(line.caller);
      log.turns.delete(line);
    } else if (line.admitted === undefined) log.turns.add(line);
    this.#admit(log);
  }

  /** Gives the room of a log to its callers in turn. It counts from now on, so that no caller loses it while it waits for its lane. */
  #admit(log: PacedLog): void {
    for (const line of log.turns) {
      if (!log.givenUp.leavesRoom(log.bytes, this.#logBytes)) break;
      if (!log.givenUp.leavesRoom(log.bytes, this.#logBytes, line.caller)) continue;
      log.turns.delete(line);
      line.admitted = line.waiting.peek()?.proposal;
      if (line.admitted === undefined) continue;
      log.bytes += line.admitted.bytes;
      this.#laneOf(line.admitted).join(line);
    }
    if (log.lines.size === 0 && log.bytes === 0) this.#logs.delete(log.name);
  }

  #pump(): void {
    for (let line = this.#nextLine(); line !== undefined; line = this.#nextLine()) {
      const next = line.waiting.peek();
      if (next === undefined) return;
      const { log, caller } = line;
      const { token, bytes, timeoutMs } = next.proposal;
      const lane = this.#laneOf(next.proposal);
      const at = this.#clock.now();
      lane.bytes += bytes;
      line.admitted = undefined;
      const hadTime = next.deadline - at >= timeoutMs / 2;
      this.#started.set(token, { log, lane, caller, bytes, at, hadTime, state: 'open' });
      this.#startNext(line);
      this.#advance(line);
    }
  }

  #nextLine(): Line | undefined {
    const bytesMax = this.#laneBytes * (this.#isOverloaded ? OVERLOADED_PART : 1);
    const { stores, medium, large } = this.#lanes;
    return stores.take(bytesMax) ?? medium.take(bytesMax) ?? large.take(bytesMax);
  }

  #startNext(line: Line): void {
    const next = line.waiting.shift();
    next?.proposal.start(Math.max(1, next.deadline - this.#clock.now()));
  }

  /** Stores have their own lane, so that clients of other logs cannot hold up writes to them. */
  #laneOf({ log, bytes }: Paced): Lane {
    const { stores, medium, large } = this.#lanes;
    if (isStoreLog(log)) return stores;
    return bytes <= MEDIUM_BYTES ? medium : large;
  }
}
