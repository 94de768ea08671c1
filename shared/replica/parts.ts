/** The stream of parts in which one learner sends a log to another, and the receiver's checks on it. */
import { bytesEqual } from '#shared/base/batch.ts';
import type { Batch } from '#shared/base/batch.ts';
import { joined } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { COPY_LAYOUT } from './copies.ts';
import type { CopiedRow } from './copies.ts';
import type { Hash } from './digest.ts';
import { readBallot, readBatch } from '#shared/wire/codec/fields.ts';
import type { CatchUpBatch, CatchUpHeader } from '#shared/wire/gen/synod/v1/learner.ts';
import type { CatchUpResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';

export type CopyPart = NonNullable<CatchUpResponse['part']>;

/** A learner's request for a copy of a log. */
export interface CopyQuery {
  readonly log: string;
  /** The first slot that the requesting learner lacks. */
  readonly from: number;
  /** Asks for the whole log as rows, however few slots are missing, because the requester's data is damaged. */
  readonly whole: boolean;
}

/** An incoming copy. */
export interface Copy {
  /** The sending learner, for error messages. */
  readonly from: string;
  readonly parts: AsyncIterator<CopyPart>;
  /**
   * True if the peer at that address may not be the intended learner. If the peer lacks the log, the intended learner
   * may still have it.
   */
  readonly isUnconfirmed?: boolean;
  /** Cancels the stream. May be called at any time, and more than once. */
  close(): void;
}

/**
 * Reads the parts of a copy in their order (header, batches or rows, end), and verifies the checksum over all of them.
 */
export class Parts {
  readonly #copy: Copy;
  readonly #sum: Hash;

  constructor(copy: Copy, sum: Hash) {
    this.#copy = copy;
    this.#sum = sum;
  }

  async header(log: string, from: number): Promise<CatchUpHeader> {
    const part = await this.#read();
    if (part?.$case !== 'header') throw this.#fault('did not begin with a header');
    const { value } = part;
    if (value.log !== log || value.from !== from)
      throw this.#fault(`is about slots ${value.from} to ${value.to} of log "${value.log}"`);
    if (value.layout > COPY_LAYOUT) throw this.#fault(`has layout ${value.layout}, which was not asked for`);
    return value;
  }

  /** The next batch, undefined after the last. */
  async batch(): Promise<CatchUpBatch | undefined> {
    const part = await this.#read();
    if (part?.$case !== 'batch') {
      this.#end(part);
      return undefined;
    }
    this.#sum.update(part.value.values);
    return part.value;
  }

  /** The next rows, undefined after the last. */
  async rows(): Promise<readonly CopiedRow[] | undefined> {
    const part = await this.#read();
    if (part?.$case !== 'rows') {
      this.#end(part);
      return undefined;
    }
    addRows(this.#sum, part.value.rows);
    return part.value.rows;
  }

  /** Checks that the stream ends with an `end` part whose checksum matches. */
  #end(part: CopyPart | undefined): void {
    if (part?.$case !== 'end') throw this.#fault('broke off');
    if (!bytesEqual(this.#sum.digest(), part.value.sum)) throw this.#fault('does not have the sum that it names');
  }

  async #read(): Promise<CopyPart | undefined> {
    const next = await this.#copy.parts.next();
    return next.done === true ? undefined : next.value;
  }

  #fault(what: string): SynodError {
    return new SynodError('DATA_LOSS', `the copy from ${this.#copy.from} ${what}`);
  }
}

/** Adds rows to the running checksum of a copy. */
export function addRows(sum: Hash, rows: readonly CopiedRow[]): void {
  // Hash all rows in one call: for a short row, the call costs more than the hashing.
  const pieces: Uint8Array[] = [];
  for (const { key, value } of rows) pieces.push(key, value);
  sum.update(joined(pieces));
}

/** Validates and decodes a batch of a copy. Throws INVALID_ARGUMENT. */
export function readChosen(part: CatchUpBatch): { first: number; batch: Batch; ballot: Ballot } {
  const batch = readBatch(part.first, part.count, part.values, 'batch');
  return { first: part.first, batch, ballot: readBallot(part.ballot, 'batch.ballot') };
}
