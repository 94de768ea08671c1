/** The logs of an acceptor, by name, and whether one more has a place (R14). */
import { LIMITS, RESERVED_LOG_PREFIX } from '../../base/limits.ts';
import type { RejectReason } from '../messages.ts';
import { newLog, type LogRecord } from './log.ts';
import type { AcceptorOptions } from './types.ts';

/** Votes in memory, of about 450 bytes each. More than there can be logs, because each idle log may keep its last one. */
const IN_MEMORY_MAX = 150_000;
/** They are counted after this many new votes. */
const LOOK_VOTES = 20_000;

export class Logs extends Map<string, LogRecord> {
  /** Logs that are still to be inherited (R17). */
  coming = 0;
  /** Since the start. */
  #votes = 0;
  /** The names that have the reserved prefix. */
  readonly #own = new Set<string>();

  override set(name: string, log: LogRecord): this {
    if (name.startsWith(RESERVED_LOG_PREFIX)) this.#own.add(name);
    return super.set(name, log);
  }

  override delete(name: string): boolean {
    this.#own.delete(name);
    return super.delete(name);
  }

  /**
   * A new log, which is not kept yet, or why there is no place for it. Without room it would get no vote, and its promise would take a
   * place for ever.
   */
  begin(name: string, { relief, logsMax }: AcceptorOptions, hasRoom: boolean): LogRecord | RejectReason {
    // Without this log, nobody could make room.
    if (name === relief) return newLog(name);
    // Synod's own logs have a limit of their own: clients cannot keep them out, and a faulty proposer cannot take all places with them.
    if (name.startsWith(RESERVED_LOG_PREFIX)) return this.#own.size < LIMITS.ownLogsMax ? newLog(name) : 'logs';
    if (this.size + this.coming >= logsMax) return 'logs';
    return hasRoom ? newLog(name) : 'space';
  }

  /**
   * R14: votes stay in memory until their proposer says that they are chosen, and a faulty one never does. When there are too many, all are
   * left to the journal.
   */
  onVote(): void {
    if (++this.#votes % LOOK_VOTES !== 0) return;
    let inMemory = 0;
    for (const { votes } of this.values()) inMemory += votes.size;
    if (inMemory <= IN_MEMORY_MAX) return;
    for (const log of this.values()) {
      log.kept = Math.max(log.kept, log.highest + 1);
      log.votes.dropBelow(log.kept);
    }
  }
}
