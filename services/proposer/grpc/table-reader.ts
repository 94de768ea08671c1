/** Reads the session tables that learners send, in bounded memory (R14). */
import { createHash } from 'node:crypto';
import { SynodError } from '../../../shared/base/errors.ts';
import { Shares } from '../../../shared/base/shares.ts';
import type { SessionsResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';

/** What the tables from one learner may take until they are imported. One with `LIMITS.sessionsMax` full windows just fits. */
export const LEARNER_BYTES_MAX = 128 * 1024 * 1024;
/** Tables up to this size are not counted, so that large ones never keep them out. The number of loads bounds them. */
export const SMALL_TABLE_BYTES = 256 * 1024;

export interface Table {
  /** It covers all slots below. */
  readonly next: number;
  readonly bytes: Uint8Array;
}

/** The memory that all readers of a proposer share. */
export function tableMemory(): Shares {
  return new Shares(2 * LEARNER_BYTES_MAX);
}

/** One table from one learner. Close it in any case, once the table is no longer used. */
export class TableReader {
  readonly #memory: Shares;
  readonly #learner: string;
  readonly #hash = createHash('sha256');
  #table: Table | undefined;
  #filled = 0;
  #taken = 0;
  #isWhole = false;
  #isClosed = false;

  constructor(memory: Shares, learner: number) {
    this.#memory = memory;
    this.#learner = `learner ${learner}`;
  }

  /** Throws RESOURCE_EXHAUSTED if there is no room for the table now, and DATA_LOSS if it is not as its learner says. */
  add(message: SessionsResponse): void {
    if (this.#isClosed) return;
    const { bytes } = (this.#table ??= this.#begin(message));
    const { chunk, sum } = message;
    if (this.#isWhole || this.#filled + chunk.length > bytes.length)
      throw this.#fault(`goes on after the ${bytes.length} bytes that it was to have`);
    bytes.set(chunk, this.#filled);
    this.#filled += chunk.length;
    this.#hash.update(chunk);
    if (sum.length === 0) return;
    if (this.#filled < bytes.length || !this.#hash.digest().equals(sum)) throw this.#fault('was damaged in transit');
    this.#isWhole = true;
  }

  /** Throws DATA_LOSS if not all of it has come. */
  table(): Table {
    if (this.#table === undefined || !this.#isWhole) throw this.#fault('broke off');
    return this.#table;
  }

  close(): void {
    if (!this.#isClosed) this.#memory.giveBack(this.#learner, this.#taken);
    this.#isClosed = true;
    this.#table = undefined;
  }

  #begin({ applied, bytes }: SessionsResponse): Table {
    const counted = bytes > SMALL_TABLE_BYTES ? bytes : 0;
    if (!this.#memory.take(this.#learner, counted))
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `the session table from ${this.#learner} has ${bytes} bytes, and other tables hold ${this.#memory.taken}; the limit is ${this.#memory.max}, of which one learner gets half. It will be asked for again`,
      );
    this.#taken = counted;
    return { next: applied, bytes: new Uint8Array(bytes) };
  }

  #fault(what: string): SynodError {
    return new SynodError('DATA_LOSS', `the session table from ${this.#learner} ${what}`);
  }
}
