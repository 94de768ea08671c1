/** Joins the rows of a copy whose values come in several messages. */
import { copyOf, joined } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import { ROW_VALUE_BYTES_MAX } from '../machine/state-machine.ts';
import type { Row } from '../machine/state-machine.ts';

/** Limits for a value that comes in pieces, all of which wait in memory. */
export const VALUE_MAX = { bytes: ROW_VALUE_BYTES_MAX, pieces: 65_536 } as const;

/** A row of a log. Its key lacks the number that the log has in its store. An empty value stands for a row that was damaged. */
export interface CopiedRow extends Row {
  readonly kind: number;
  /** The value goes on in the next row. */
  readonly more: boolean;
}

export class Pieces {
  readonly #log: string;
  /** Of the value that is arriving. */
  readonly #pieces: Uint8Array[] = [];
  #bytes = 0;

  constructor(log: string) {
    this.#log = log;
  }

  /** Bytes that have come of the value that is arriving. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The whole row, if this is its last piece. Throws DATA_LOSS above `VALUE_MAX`. */
  join(piece: CopiedRow): CopiedRow | undefined {
    if (!piece.more && this.#pieces.length === 0) return piece;
    this.#bytes += piece.value.length;
    if (this.#bytes > VALUE_MAX.bytes || this.#pieces.length >= VALUE_MAX.pieces)
      throw new SynodError(
        'DATA_LOSS',
        `the copy of log "${this.#log}" has a row above the limit of ${String(VALUE_MAX.bytes)} bytes or ${String(VALUE_MAX.pieces)} pieces`,
      );
    // A view would keep its whole message.
    this.#pieces.push(copyOf(piece.value));
    if (piece.more) return undefined;
    this.#bytes = 0;
    return { ...piece, value: joined(this.#pieces.splice(0)) };
  }
}
