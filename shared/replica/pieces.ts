/** Joins the rows of a copy whose values come in several messages. */
import { copyOf, joined } from '../base/bytes.ts';
import type { Row } from '../machine/state-machine.ts';

/** A row of a log. Its key lacks the number that the log has in its store. An empty value stands for a row that was damaged. */
export interface CopiedRow extends Row {
  readonly kind: number;
  /** The value goes on in the next row. */
  readonly more: boolean;
}

export class Pieces {
  /** Of the value that is arriving. */
  readonly #pieces: Uint8Array[] = [];
  #bytes = 0;

  /** Bytes that have come of the value that is arriving. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The whole row, if this is its last piece. */
  join(piece: CopiedRow): CopiedRow | undefined {
    if (!piece.more && this.#pieces.length === 0) return piece;
    this.#bytes += piece.value.length;
    // A view would keep its whole message.
    this.#pieces.push(copyOf(piece.value));
    if (piece.more) return undefined;
    this.#bytes = 0;
    return { ...piece, value: joined(this.#pieces.splice(0)) };
  }
}
