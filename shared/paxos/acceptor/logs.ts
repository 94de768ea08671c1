/** The logs of an acceptor, by name, and whether one more has a place (R14). */
import { LIMITS, RESERVED_LOG_PREFIX } from '../../base/limits.ts';
import type { RejectReason } from '../messages.ts';
import { newLog, type LogRecord } from './log.ts';
import type { AcceptorOptions } from './types.ts';

export class Logs extends Map<string, LogRecord> {
  /** Logs that are still to be inherited (R17). */
  coming = 0;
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
    // Synod's own logs have a limit of their own, so that the logs of clients cannot keep them out.
    if (name.startsWith(RESERVED_LOG_PREFIX)) return this.#own.size < LIMITS.ownLogsMax ? newLog(name) : 'logs';
    if (this.size + this.coming >= logsMax) return 'logs';
    return hasRoom ? newLog(name) : 'space';
  }
}
