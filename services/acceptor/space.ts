/**
 * Who may write to a journal that fills (R14). A full journal takes no new slots and no new logs. Promises, slots in
 * flight, trimming and the log that ends other logs still get through, so it recovers by itself. Before that, each log has
 * a quota, so logs that are never trimmed stop first, and leave room for the others and for compaction.
 */
import type { Clock } from '../../shared/base/clock.ts';
import { LIMITS, RESERVED_LOG_PREFIX } from '../../shared/base/limits.ts';
import type { Log } from '../../shared/base/log.ts';
import { Shortage } from '../../shared/base/shortage.ts';
import type { Journal } from '../../shared/journal/port.ts';
import type { LogRecord } from '../../shared/paxos/acceptor/log.ts';
import type { AcceptorState } from '../../shared/paxos/acceptor/state.ts';
import type { Space } from '../../shared/paxos/acceptor/types.ts';
import type { Note } from '../../shared/paxos/notes.ts';

export interface SpaceLimits {
  /** `journal.bytes.max` */
  readonly journalBytes: number;
  /** `logs.max`. Logs that are restored or inherited are kept, however many they are. */
  readonly logsMax: number;
  /** The log whose commands end other logs. */
  readonly relief?: string;
}

/** What all logs may keep of the journal. With much more, compaction frees too little in time. */
const SHARED = 9 / 16;
/** The quota of a log that learners trim, whatever the others keep. */
const LEAST = 1 / 1024;
/** Those add up. Beyond this, a client's log that was never trimmed has none. */
const CROWDED = 3 / 5;
/** The quota of the log that ends other logs, and the last bytes of the journal, which only that log may use. */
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
    // Synod's own logs have a limit of their own, so that the logs of clients cannot keep them out.
    if (name.startsWith(RESERVED_LOG_PREFIX)) return state.totals.own < LIMITS.ownLogsMax ? undefined : 'logs';
    if (state.logCount >= this.limits.logsMax) return 'logs';
    // It would get no vote, and its promise would count as a log for ever.
    return this.journal.hasRoom ? undefined : 'space';
  }

  mayGrow(log: LogRecord, slot: number, state: AcceptorState): boolean {
    if (this.#isRelief(log)) return true;
    // The slot may have a vote already, here or elsewhere, and reads wait until it is chosen (R13).
    const isBegun = slot <= log.highest || slot < log.asked;
    return this.journal.hasRoom && (isBegun || !this.isOverQuota(log, state));
  }

  reservedFrom(log: LogRecord): number {
    const { relief, journalBytes } = this.limits;
    return relief === undefined || this.#isRelief(log) ? 0 : Math.min(RELIEF_BYTES, journalBytes * LEAST);
  }

  /** A log may keep four times what is left of the shared part: one alone gets 45 % of the journal, the next 9 %, and so on. */
  isOverQuota(log: LogRecord, { totals: { liveWeight } }: AcceptorState): boolean {
    const { journalBytes } = this.limits;
    if (this.#isRelief(log)) return false;
    if (liveWeight > journalBytes * CROWDED && log.floor === 0 && !log.name.startsWith(RESERVED_LOG_PREFIX))
      return true;
    return log.index.weight > Math.max(journalBytes * LEAST, 4 * (journalBytes * SHARED - liveWeight));
  }

  /** Whether the logs keep all of the shared part. */
  isTight({ totals }: AcceptorState): boolean {
    return totals.liveWeight > this.limits.journalBytes * SHARED;
  }

  #isRelief({ name, index }: LogRecord): boolean {
    return name === this.limits.relief && index.weight <= this.limits.journalBytes * RELIEF;
  }
}

/** Tells the operator when the journal, the limit of logs or a quota refuses work, and when that is over. */
export class SpaceWarnings {
  readonly #space: JournalSpace;
  readonly #state: AcceptorState;
  readonly #journal: Shortage;
  readonly #logs: Shortage;
  readonly #quota: Shortage;
  /** The logs that were refused last at the limit of logs, and for their quota. */
  #unborn: string | undefined;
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
      this.#unborn = log;
      this.#logs.begin({ log, logs: this.#state.logCount, max: limits.logsMax, setting: 'logs.max' });
    } else if (reason === 'space' && !journal.hasRoom) this.#onFull();
    else if (reason === 'space') {
      this.#overQuota = log;
      this.#quota.begin({ log, cause: 'too few learners hold its values', setting: 'journal.bytes.max' });
    }
  }

  /** Call it now and then. */
  check(): void {
    const [space, state] = [this.#space, this.#state];
    if (space.journal.hasRoom) this.#journal.end();
    else this.#onFull();
    if (this.#unborn !== undefined && space.whyNoLog(this.#unborn, state) !== 'logs') this.#logs.end();
    const refused = this.#overQuota === undefined ? undefined : state.logs.get(this.#overQuota);
    if (refused === undefined || !space.isOverQuota(refused, state)) this.#quota.end();
  }

  #onFull(): void {
    const { journal, limits } = this.#space;
    const limit = { cause: 'the journal is at its limit', max: limits.journalBytes, setting: 'journal.bytes.max' };
    this.#journal.begin(journal.lack === undefined ? limit : { cause: journal.lack });
  }
}
