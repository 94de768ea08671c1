/** The sequence numbers of a session that took effect, ascending, each with its slot and the checksum of its value. */
import { partitionPoint } from '../base/search.ts';

/** A place has three cells: number, slot and checksum. */
const CELLS = 3;
/** Larger windows are kept off the heap: the full ones of one log would fill a small heap. Small ones are cheaper inside. */
const HEAP_CAPACITY_MAX = 32;

export class Window {
  #cells: number[] | Float64Array = [];
  /** The places in use are those from `#from` up to `#end`. */
  #from = 0;
  #end = 0;

  get size(): number {
    return this.#end - this.#from;
  }

  /** Memory of its places, free ones included. */
  get bytes(): number {
    return 8 * this.#cells.length;
  }

  /** `at`: a position from 0 up to `size`, here and below. */
  sequenceAt(at: number): number {
    return this.#cells[CELLS * (this.#from + at)] ?? 0;
  }

  slotAt(at: number): number {
    return this.#cells[CELLS * (this.#from + at) + 1] ?? 0;
  }

  sumAt(at: number): number {
    return this.#cells[CELLS * (this.#from + at) + 2] ?? 0;
  }

  setSumAt(at: number, sum: number): void {
    this.#cells[CELLS * (this.#from + at) + 2] = sum;
  }

  /** The position of a number; undefined if it is not here. */
  find(sequence: number): number | undefined {
    const at = this.#placeOf(sequence);
    return at < this.size && this.sequenceAt(at) === sequence ? at : undefined;
  }

  /** Adds a number that is not here. */
  add(sequence: number, slot: number, sum: number): void {
    const { length } = this.#cells;
    if (CELLS * this.#end === length) this.resize(Math.max(length / CELLS, this.size + (this.size >> 1) + 1));
    const cells = this.#cells;
    const cell = CELLS * (this.#from + this.#placeOf(sequence));
    if (cell < CELLS * this.#end) cells.copyWithin(cell + CELLS, cell, CELLS * this.#end);
    cells[cell] = sequence;
    cells[cell + 1] = slot;
    cells[cell + 2] = sum;
    this.#end++;
  }

  /**
   * Removes this many of the lowest numbers. Frees the memory if little of it was needed even before: a busy stream
   * empties its window again and again, and fills it at once.
   */
  drop(count: number): void {
    const isRoomy = this.#cells.length > CELLS * 4 * (this.size + 1);
    this.#from += count;
    if (this.size === 0) this.#from = this.#end = 0;
    if (isRoomy) this.resize(2 * this.size);
  }

  /** Makes room for exactly this many numbers, which is at least `size`. */
  resize(capacity: number): void {
    const [old, first, count] = [this.#cells, CELLS * this.#from, CELLS * this.size];
    const length = CELLS * capacity;
    if (length !== old.length)
      this.#cells = capacity > HEAP_CAPACITY_MAX ? new Float64Array(length) : new Array<number>(length).fill(0);
    const cells = this.#cells;
    for (let cell = 0; cell < count; cell++) cells[cell] = old[first + cell] ?? 0;
    this.#end = this.size;
    this.#from = 0;
  }

  /** The position of a number, or where it belongs. Numbers mostly come in order, so the end is looked at first. */
  #placeOf(sequence: number): number {
    const length = this.size;
    if (length === 0 || sequence > this.sequenceAt(length - 1)) return length;
    return partitionPoint({ length }, (_, at) => this.sequenceAt(at) < sequence);
  }
}
