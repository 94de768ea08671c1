/**
 * Limits the logs that one caller keeps busy (R14).
 *
 * Proposals to one log share their messages, but each further log costs every role messages of its own, and perhaps an election. These
 * queue up in the streams that all logs share, so thousands at once delay everybody's writes by seconds. Here they wait without cost,
 * and only behind those of their own caller. The proposals of one caller in one log keep their order.
 */
import { RESERVED_LOG_PREFIX, SMALL_VALUE_BYTES } from '../../shared/base/limits.ts';
import type { Answer, Refused } from '../../shared/paxos/peers.ts';
import type { Clock } from '../../shared/base/clock.ts';
import { MEDIUM_BYTES } from './pacing.ts';

/** The default of `proposals.logs.max`. */
export const BUSY_LOGS_MAX = 128;
/** After so long, a log no longer holds up the other logs of its caller: it may be stuck. Milliseconds. */
const OVERDUE_MS = 1_000;
/** How many such logs are remembered. */
const STUCK_MAX = 10_000;

/** The place of one log among those of a caller. It is free again when its proposals have left, or when it is overdue. */
export interface Place {
  readonly lane: Lane;
  readonly log: string;
  readonly since: number;
  proposals: number;
}

/** The call or stream that a proposal came on. */
export interface Origin {
  /** Names the caller: whose proposals count together. */
  readonly source: string;
  readonly isCancelled: boolean;
}

/** A proposal that needs a place. Exactly one of `start` and `expire` is called; only `start` may be called at once. */
export interface Applicant {
  readonly log: string;
  readonly origin: Origin;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** The caller sent this proposal before (R12). */
  readonly retry: boolean;
  /** Its turn has come, and so many milliseconds of its time are left. Call `leave` when it is answered. */
  readonly start: (place: Place, timeoutMs: number) => void;
  /** Too little of its time is left, or its caller has gone. */
  readonly expire: (answer: Refused) => void;
}

interface Waiting {
  readonly applicant: Applicant;
  readonly deadline: number;
}

/** Logs of one caller that compete with each other. */
interface Lane {
  readonly places: Map<string, Place>;
  /** By log, in the order of their turns. */
  readonly lines: Map<string, Waiting[]>;
}

/** Larger values wait long in `Pacing`, and stuck logs for an answer. Neither must hold up what would be chosen at once. */
type Kind = 'small' | 'medium' | 'large' | 'stuck';

/**
 * A proposal is refused once it has only so many milliseconds left. Otherwise, after one stall, all would start too late, each would keep
 * its place until that is overdue, and a caller with a steady load would never recover.
 */
function reserveOf({ timeoutMs }: Applicant): number {
  return Math.min(timeoutMs / 2, OVERDUE_MS);
}

export class BusyLogs {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #callers = new Map<string, Map<Kind, Lane>>();
  /** Logs that were overdue, and have chosen nothing for a caller since. The oldest first. */
  readonly #stuck = new Set<string>();
  #max: number;
  #waiting = 0;

  /** `max`: the places of each lane. */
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

  /** Starts the proposal, now or later, or lets it expire in a later `tick`. */
  enter(applicant: Applicant): void {
    const { log, timeoutMs } = applicant;
    const lane = this.#laneOf(applicant);
    const { places, lines } = lane;
    // While logs wait, a busy one queues up, too. Otherwise it could keep its place for ever.
    if (lines.size === 0 && (places.size < this.#max || places.has(log))) {
      applicant.start(this.#take(lane, log, 1), timeoutMs);
      return;
    }
    const line = lines.get(log) ?? [];
    lines.set(log, line);
    line.push({ applicant, deadline: this.#clock.now() + timeoutMs });
    this.#waiting++;
  }

  /** If the proposal only ran out of time, its messages may still be on their way, so its log keeps the place until that is overdue. */
  leave(place: Place, answer: Answer): void {
    const { lane, log } = place;
    if (answer.kind === 'chosen') this.#stuck.delete(log);
    else if (answer.code === 'DEADLINE_EXCEEDED') return;
    if (--place.proposals > 0 || lane.places.get(log) !== place) return;
    lane.places.delete(log);
    this.#pump(lane);
  }

  /** Ends the limit, for a machine that is shutting down and refuses proposals with a reason. */
  lift(): void {
    this.#max = Infinity;
    for (const lanes of this.#callers.values()) for (const lane of lanes.values()) this.#pump(lane);
  }

  /** To be called regularly. */
  tick(): void {
    const now = this.#clock.now();
    for (const [source, lanes] of this.#callers) {
      for (const [kind, lane] of lanes) {
        if (lane.places.size === 0 && lane.lines.size === 0) lanes.delete(kind);
        const expired = this.#takeExpired(lane, now);
        this.#freeOverdue(lane, now);
        this.#pump(lane);
        for (const { applicant } of expired) applicant.expire(this.#lateAnswer(applicant));
      }
      if (lanes.size === 0) this.#callers.delete(source);
    }
  }

  #laneOf({ log, origin, bytes }: Applicant): Lane {
    let lanes = this.#callers.get(origin.source);
    if (lanes === undefined) this.#callers.set(origin.source, (lanes = new Map<Kind, Lane>()));
    // It must not overtake those that wait for the same log.
    if (this.#waiting > 0) for (const lane of lanes.values()) if (lane.lines.has(log)) return lane;
    const kind = this.#kindOf(log, bytes);
    let lane = lanes.get(kind);
    if (lane === undefined) lanes.set(kind, (lane = { places: new Map(), lines: new Map() }));
    return lane;
  }

  #kindOf(log: string, bytes: number): Kind {
    if (bytes > SMALL_VALUE_BYTES) return bytes > MEDIUM_BYTES ? 'large' : 'medium';
    return this.#stuck.has(log) ? 'stuck' : 'small';
  }

  #take(lane: Lane, log: string, proposals: number): Place {
    let place = lane.places.get(log);
    if (place === undefined) lane.places.set(log, (place = { lane, log, since: this.#clock.now(), proposals: 0 }));
    place.proposals += proposals;
    return place;
  }

  /** All that waits for a log starts together, and so makes one batch. */
  #pump(lane: Lane): void {
    for (const [log, line] of lane.lines) {
      if (lane.places.size >= this.#max) return;
      lane.lines.delete(log);
      this.#waiting -= line.length;
      const place = this.#take(lane, log, line.length);
      const now = this.#clock.now();
      for (const { applicant, deadline } of line) applicant.start(place, Math.max(1, deadline - now));
    }
  }

  #freeOverdue({ places }: Lane, now: number): void {
    for (const [log, { since }] of places) {
      if (now - since < OVERDUE_MS) break;
      places.delete(log);
      this.#stuck.add(log);
    }
    for (const log of this.#stuck) {
      if (this.#stuck.size <= STUCK_MAX) break;
      this.#stuck.delete(log);
    }
  }

  #takeExpired({ lines }: Lane, now: number): Waiting[] {
    const isOver = ({ applicant, deadline }: Waiting): boolean =>
      deadline - now <= reserveOf(applicant) || applicant.origin.isCancelled;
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

  #lateAnswer({ timeoutMs, retry }: Applicant): Refused {
    const message = `not proposed: it waited for most of its ${Math.round(timeoutMs)} ms behind proposals of this caller to ${this.#max} other logs (proposals.logs.max); use fewer logs at once, allow more time, or see synodctl status`;
    // R15: an earlier attempt may have taken effect.
    const outcome = retry ? 'unknown' : 'none';
    return { kind: 'refused', code: 'DEADLINE_EXCEEDED', message, outcome, leader: undefined };
  }
}
