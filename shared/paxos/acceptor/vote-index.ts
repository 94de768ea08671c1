/**
 * An index that finds a log's old votes in the journal. A piece is a stretch of journal positions, and the index maps
 * each run of slots to the piece with its latest vote. Votes that arrive in order need one entry per piece, however
 * many slots they cover. A slot always belongs to exactly one piece, and a piece is dropped with its last slot, so the
 * index does not grow when a proposer repeats votes in the same slots.
 */
import { RangeMap } from '#shared/base/range-map.ts';

export interface Piece {
  /** Journal positions, both inclusive. */
  readonly first: number;
  readonly last: number;
}

/** An amount of the journal: bytes of values, and the number of records. */
export interface Weight {
  readonly bytes: number;
  readonly records: number;
}

interface OpenPiece {
  readonly first: number;
  last: number;
  /** How many slots have their latest vote here. */
  slots: number;
  bytes: number;
  records: number;
  /** The bytes of values, over all logs, that the journal had before this piece. */
  readonly before: number;
}

/** The estimated overhead of a record on disk, assuming that it occupies a sector of its own. */
export const SECTOR_BYTES = 512;

const PIECE_BYTES = 256 * 1024;
const PIECE_ENTRIES = 2_048;
/**
 * Maximum bytes between the first and last vote of a piece, including records of other logs. This bounds the cost of
 * reading one vote.
 */
const PIECE_SPAN_BYTES = 1024 * 1024;

/** Maximum number of pieces that one load reads. */
const LOAD_PIECES = 6;
/**
 * Maximum number of pieces for a load that shares its reads with other logs. It may hold no more bytes than
 * `LOAD_PIECES` full pieces.
 */
const SHARED_LOAD_PIECES = 64;
/**
 * A load takes no further piece once it has this many bytes. A page of a reply holds less, so the rest would only be
 * read again for the next page.
 */
const LOAD_BYTES = 2 * 1024 * 1024;

export class VoteIndex {
  /** Oldest first. */
  readonly #pieces: OpenPiece[] = [];
  readonly #runs = new RangeMap<OpenPiece>((piece) => piece);
  /** The piece that may take the next vote. */
  #open: OpenPiece | undefined;
  #floor = 0;
  #bytes = 0;
  #records = 0;

  /**
   * Adds a vote for [first, to), replacing earlier votes for these slots. Positions must increase from call to call.
   * `before` is the bytes of values written to the journal so far.
   */
  add(position: number, first: number, to: number, bytes: number, before: number): void {
    const from = Math.max(first, this.#floor);
    if (from >= to) return;
    this.#release(from, to);
    const piece = this.#pieceFor(position, before);
    piece.last = position;
    piece.slots += to - from;
    piece.bytes += bytes;
    piece.records++;
    this.#bytes += bytes;
    this.#records++;
    const [lower, upper] = [this.#runs.rangeAt(from - 1), this.#runs.rangeAt(to)];
    this.#runs.set(lower?.value === piece ? lower.from : from, upper?.value === piece ? upper.to : to, piece);
  }

  #pieceFor(position: number, before: number): OpenPiece {
    const open = this.#open;
    const hasRoom = open !== undefined && open.bytes < PIECE_BYTES && position - open.first < PIECE_ENTRIES;
    if (hasRoom && before - open.before < PIECE_SPAN_BYTES) return open;
    this.#open = { first: position, last: position, slots: 0, bytes: 0, records: 0, before };
    this.#pieces.push(this.#open);
    return this.#open;
  }

  #release(from: number, to: number): void {
    for (const { from: a, to: b, value: piece } of this.#runs.within(from, to)) {
      piece.slots -= b - a;
      if (piece.slots > 0) continue;
      this.#pieces.splice(this.#pieces.indexOf(piece), 1);
      this.#bytes -= piece.bytes;
      this.#records -= piece.records;
      if (piece === this.#open) this.#open = undefined;
    }
  }

  /**
   * Returns the pieces with the votes for [from, to), oldest first. They may also contain earlier votes for these
   * slots; the last vote counts.
   */
  find(from: number, to: number): (Piece & Weight)[] {
    return [...new Set(this.#runs.within(from, to).map(({ value }) => value))].sort((a, b) => a.first - b.first);
  }

  /**
   * Returns the slot at which a load of [from, to) must end to stay within the limits of one load. It covers at least
   * one slot.
   */
  loadEnd(from: number, to: number, isShared: boolean): number {
    const seen = new Set<OpenPiece>();
    const isTooMany = loadLimit(isShared);
    for (const { from: slot, value: piece } of this.#runs.from(from)) {
      if (slot >= to) break;
      if (!seen.has(piece) && isTooMany(piece, seen.size)) return slot;
      seen.add(piece);
    }
    return to;
  }

  /** The oldest pieces that begin below the position, as many as one load reads. */
  oldestLoad(position: number): (Piece & Weight)[] {
    const isTooMany = loadLimit(false);
    const end = this.#pieces.findIndex((piece, at) => piece.first >= position || isTooMany(piece, at));
    return this.#pieces.slice(0, end < 0 ? undefined : end);
  }

  /** The parts of [from, to) whose latest votes are in pieces that begin below the position. */
  runsBelow(position: number, from: number, to: number): { readonly from: number; readonly to: number }[] {
    return this.#runs.within(from, to).filter(({ value }) => value.first < position);
  }

  /** Forgets the slots below the floor, and the pieces that have no others. */
  dropBelow(floor: number): void {
    this.#floor = Math.max(this.#floor, floor);
    this.#release(0, floor);
    this.#runs.dropBelow(floor);
  }

  /** The oldest journal position that is still needed, undefined if there is none. */
  get oldest(): number | undefined {
    return this.#pieces[0]?.first;
  }

  /** One above the highest slot with a vote, 0 if there is none. */
  get end(): number {
    return this.#runs.end ?? 0;
  }

  /** The amount that was written to the journal before the oldest piece, or undefined if there is no piece. */
  get before(): Weight | undefined {
    const [piece] = this.#pieces;
    return piece === undefined ? undefined : { bytes: piece.before, records: piece.first };
  }

  /** The pieces that begin below the position, oldest first. */
  below(position: number): (Piece & Weight)[] {
    return this.#pieces.filter((piece) => piece.first < position);
  }

  /** Closes the open piece if it begins below `position`, so that the next vote starts a new piece. */
  closeBelow(position: number): void {
    if (this.#open !== undefined && this.#open.first < position) this.#open = undefined;
  }

  /** The number of pieces. */
  get size(): number {
    return this.#pieces.length;
  }

  /** Bytes of the votes in all pieces. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The estimated bytes that the indexed votes take in the journal, including overhead. */
  get weight(): number {
    return this.#bytes + this.#records * SECTOR_BYTES;
  }

  get records(): number {
    return this.#records;
  }
}

/**
 * Returns a predicate to call for each piece in turn. It returns true if the load must end before that piece, which
 * never applies to the first.
 */
function loadLimit(isShared: boolean): (piece: Weight, at: number) => boolean {
  let bytes = 0;
  return (piece, at) => {
    if (bytes >= LOAD_BYTES) return true;
    bytes += piece.bytes;
    return at >= LOAD_PIECES && (!isShared || at >= SHARED_LOAD_PIECES || bytes > LOAD_PIECES * PIECE_BYTES);
  };
}
