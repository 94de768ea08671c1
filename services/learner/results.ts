/**
 * The results of commands that were proposed through this learner, from the moment when they are applied until they are answered. A
 * result that nobody comes for, because its caller gave up, is dropped after others.
 */
import { copyOf } from '../../shared/base/bytes.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { LIMITS } from '../../shared/base/limits.ts';
import { isStoreLog } from '../../shared/machine/stores.ts';

/** Of a result or an answer of a state machine. It must fit into one message, with its envelope. */
export const RESULT_BYTES_MAX = LIMITS.messageBytesMax - 1024;

const RESULTS_MAX = 10_000;
const ALL_BYTES_MAX = 64 * 1024 * 1024;
const CLIENTS_MAX = 10_000;

interface Kept {
  readonly log: string;
  /** Undefined if it is too large. */
  readonly bytes: Uint8Array | undefined;
  readonly length: number;
}

export class Results {
  /** The client ids of this learner's own sessions, the one that was used last at the end. */
  readonly #clients = new Set<string>();
  readonly #results = new Map<string, Kept>();
  readonly #bytesByLog = new Map<string, number>();
  /** Of all results. */
  #bytes = 0;

  /** Keep the results of commands in sessions of this client. To be called before each of them: only clients that are not in use go. */
  expect(client: string): void {
    this.#clients.delete(client);
    this.#clients.add(client);
    for (const oldest of this.#clients) {
      if (this.#clients.size <= CLIENTS_MAX) break;
      this.#clients.delete(oldest);
    }
  }

  /** A command was applied. */
  applied(log: string, slot: number, client: string, result: Uint8Array): void {
    if (!this.#clients.has(client)) return;
    const key = keyOf(log, slot);
    this.#take(key);
    // A store splits its result among callers, and has limits of its own. A copy: the result may share its memory with others, and
    // nobody may ever come for it.
    const bytes = result.length <= RESULT_BYTES_MAX || isStoreLog(log) ? copyOf(result) : undefined;
    this.#makeRoom(bytes?.length ?? 0);
    this.#results.set(key, { log, bytes, length: result.length });
    this.#count(log, bytes?.length ?? 0);
  }

  /**
   * The result of the command in this slot, once. Undefined if this learner did not apply it, as when it copied the state after it, or if
   * too many results waited. Throws FAILED_PRECONDITION for one that is too large.
   */
  take(log: string, slot: number): Uint8Array | undefined {
    const result = this.#take(keyOf(log, slot));
    if (result === undefined || result.bytes !== undefined) return result?.bytes;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the result of the command has ${result.length} bytes; the limit is ${RESULT_BYTES_MAX}. The command took effect in slot ${slot} of log "${log}": do not send it again. Let the state machine return less`,
      'unknown',
    );
  }

  /** Bytes are taken from the log that has most, so that large results do not take the place of those of others. */
  #makeRoom(bytes: number): void {
    for (const oldest of this.#results.keys()) {
      if (this.#results.size < RESULTS_MAX) break;
      this.#take(oldest);
    }
    while (this.#bytes > 0 && this.#bytes + bytes > ALL_BYTES_MAX) {
      const [largest] = [...this.#bytesByLog].reduce((most, each) => (each[1] > most[1] ? each : most));
      for (const [key, result] of this.#results) {
        if (result.log !== largest || result.bytes === undefined) continue;
        this.#take(key);
        break;
      }
    }
  }

  #take(key: string): Kept | undefined {
    const result = this.#results.get(key);
    this.#results.delete(key);
    if (result?.bytes !== undefined) this.#count(result.log, -result.bytes.length);
    return result;
  }

  #count(log: string, bytes: number): void {
    this.#bytes += bytes;
    const sum = (this.#bytesByLog.get(log) ?? 0) + bytes;
    if (sum === 0) this.#bytesByLog.delete(log);
    else this.#bytesByLog.set(log, sum);
  }
}

function keyOf(log: string, slot: number): string {
  return `${slot} ${log}`;
}
