/**
 * Admission control for journal space (R14). A full journal refuses new slots and new logs. It still accepts promises,
 * slots already in flight, trimming, and the "relief" log whose commands end other logs, so it can recover by itself.
 * Each log also has a quota, so that logs that are never trimmed are stopped first, and leave room for other logs and
 * for compaction.
 */
import type { Clock } from '#shared/base/clock.ts';
import { LIMITS, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import type { Log } from '#shared/base/log.ts';
import { Shortage } from '#shared/base/shortage.ts';
import type { Journal } from '#shared/journal/port.ts';
import type { LogRecord } from '#shared/paxos/acceptor/log.ts';
import type { AcceptorState } from '#shared/paxos/acceptor/state.ts';
import type { Space } from '#shared/paxos/acceptor/types.ts';
import type { Note } from '#shared/paxos/notes.ts';

export interface SpaceLimits {
  /** The `journal.bytes.max` setting. */
  readonly journalBytes: number;
  /** The `logs.max` setting. It limits only new logs, never those replayed from disk or copied in a reconfiguration. */
  readonly logsMax: number;
  /** Name of the log whose commands end other logs. It may write to a full journal, because that frees space. */
  readonly relief?: string;
}

/**
 * Fraction of the journal that the untrimmed votes of all logs may fill together. Much more, and compaction could not
 * free space in time.
 */
const SHARED = 9 / 16;
/** Minimum quota of each log, as a fraction of the journal, however much the other logs use. */
const LEAST = 1 / 1024;
/**
 * The minimum quotas of many logs add up. Once untrimmed votes exceed this fraction of the journal, a client's log that
 * has never been trimmed loses its minimum.
 */
const CROWDED = 3 / 5;
/**
 * `RELIEF` is the quota of the log that ends other logs, as a fraction of the journal. The journal's last
 * `RELIEF_BYTES` are reserved for that log.
 */
const RELIEF = 1 / 16;
export const RELIEF_BYTES = 256 * 1024;

type Room = Pick<Journal, 'hasRoom' | 'room' | 'lack'>;

export class JournalSpace implements Space {
  readonly journal: Room;
  readonly limits: SpaceLimits;

  constructor(journal: Room, limits: Partial<SpaceLimits> = {}) {
    this.journal = journal;
    this.limits = { journalBytes: Infinity, logsMax: LIMITS.logsMax, ...limits };
  }

  get room(): number {
    return this.journal.room;
  }

  whyNoLog(name: string, state: AcceptorState): 'logs' | 'space' | undefined {
    if (name === this.limits.relief) return undefined;
    // Synod's internal logs have a separate limit, so that client logs cannot crowd them out.
    if (name.startsWith(RESERVED_LOG_PREFIX)) return state.totals.own < LIMITS.ownLogsMax ? undefined : 'logs';
    if (state.logCount >= this.limits.logsMax) return 'logs';
    // Refuse a new log while the journal is full. It could get no vote, but its promise would count against `logs.max`
    // for ever.
    return this.journal.hasRoom ? undefined : 'space';
  }

  mayGrow(log: LogRecord, slot: number, state: AcceptorState): boolean {
    if (this.#isRelief(log)) return true;
    // Exempt from the quota a slot that may already have a vote, here or at another acceptor, because linearizable
    // reads block until it is chosen (R13).
    const isBegun = slot <= log.highest || slot < log.asked;
    return this.journal.hasRoom && (isBegun || !this.isOverQuota(log, state));
  }

  reservedFrom(log: LogRecord): number {
    const { relief, journalBytes } = this.limits;
    return relief === undefined || this.#isRelief(log) ? 0 : Math.min(RELIEF_BYTES, journalBytes * LEAST);
  }

  /**
   * A log's quota is four times the unused part of `SHARED`. So one growing log gets 45 % of the journal, the next 9 %,
   * and so on.
   */
  isOverQuota(log: LogRecord, { totals: { liveWeight } }: AcceptorState): boolean {
    const { journalBytes } = this.limits;
    if (this.#isRelief(log)) return false;
    if (liveWeight > journalBytes * CROWDED && log.floor === 0 && !log.name.startsWith(RESERVED_LOG_PREFIX))
      return true;
    return log.index.weight > Math.max(journalBytes * LEAST, 4 * (journalBytes * SHARED - liveWeight));
  }

  /** Whether untrimmed votes exceed the `SHARED` fraction of the journal. */
  isTight({ totals }: AcceptorState): boolean {
    return totals.liveWeight > this.limits.journalBytes * SHARED;
  }

  #isRelief({ name, index }: LogRecord): boolean {
    return name === this.limits.relief && index.weight <= this.limits.journalBytes * RELIEF;
  }
}

/**
 * Logs a warning when a full journal, `logs.max` or a log's quota causes rejections, and again when the shortage ends.
 */
export class SpaceWarnings {
  readonly #space: JournalSpace;
  readonly #state: AcceptorState;
  readonly #journal: Shortage;
  readonly #logs: Shortage;
  readonly #quota: Shortage;
  /** The last log that was refused because of `logs.max`, and the last one refused because of its quota. */
  #refusedNewLog: string | undefined;
  #overQuota: string | undefined;

  constructor(space: JournalSpace, state: AcceptorState, log: Log, clock: Clock) {
    this.#space = space;
    this.#state = state;
    this.#journal = new Shortage('journal space', log, clock);
    this.#logs = new Shortage('room for more logs', log, clock);
    this.#quota = new Shortage('journal quota for a log', log, clock);
  }

  onRejected({ reason, log }: Note & { kind: 'rejected' }): void {
    const { journal, limits } = this.#space;
    if (reason === 'logs') {
      this.#refusedNewLog = log;
      this.#logs.begin({ log, logs: this.#state.logCount, max: limits.logsMax, setting: 'logs.max' });
    } else if (reason === 'space' && !journal.hasRoom) this.#onFull();
    else if (reason === 'space') {
      this.#overQuota = log;
      this.#quota.begin({ log, cause: 'too few learners hold its values', setting: 'journal.bytes.max' });
    }
  }

  /** Re-evaluates the shortages, and ends those that are over. Call it periodically. */
  check(): void {
    const [space, state] = [this.#space, this.#state];
    if (space.journal.hasRoom) this.#journal.end();
    else this.#onFull();
    if (this.#refusedNewLog !== undefined && space.whyNoLog(this.#refusedNewLog, state) !== 'logs') this.#logs.end();
    const refused = this.#overQuota === undefined ? undefined : state.logs.get(this.#overQuota);
    if (refused === undefined || !space.isOverQuota(refused, state)) this.#quota.end();
  }

  #onFull(): void {
    const { journal, limits } = this.#space;
    const limit = { cause: 'the journal is at its limit', max: limits.journalBytes, setting: 'journal.bytes.max' };
    this.#journal.begin(journal.lack === undefined ? limit : { cause: journal.lack });
  }
}
