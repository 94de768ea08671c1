/**
 * The results of commands that were proposed through this learner, from the moment when they are applied until they are answered. A
 * result that nobody comes for, because its caller gave up, is dropped after others.
 */
import { copyOf } from '../../base/bytes.ts';

const RESULTS_MAX = 10_000;
const RESULT_BYTES_MAX = 64 * 1024 * 1024;
const CLIENTS_MAX = 10_000;

export class Results {
  /** The client ids of this learner's own sessions, the one that was used last at the end. */
  readonly #clients = new Set<string>();
  readonly #results = new Map<string, Uint8Array>();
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
    this.take(log, slot);
    // A copy: the result may share its memory with others, and nobody may ever come for it.
    this.#results.set(keyOf(log, slot), copyOf(result));
    this.#bytes += result.length;
    for (const key of this.#results.keys()) {
      if (this.#results.size <= RESULTS_MAX && this.#bytes <= RESULT_BYTES_MAX) break;
      this.#take(key);
    }
  }

  /** The result of the command in this slot, once. Undefined if this learner did not apply it: it may have copied the state after it. */
  take(log: string, slot: number): Uint8Array | undefined {
    return this.#take(keyOf(log, slot));
  }

  #take(key: string): Uint8Array | undefined {
    const result = this.#results.get(key);
    this.#results.delete(key);
    this.#bytes -= result?.length ?? 0;
    return result;
  }
}

function keyOf(log: string, slot: number): string {
  return `${String(slot)} ${log}`;
}
