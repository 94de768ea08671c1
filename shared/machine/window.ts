/** The sequence numbers of a session that took effect, ascending, each with its slot and the checksum of its value. */
import { partitionPoint } from '#shared/base/search.ts';

/** Each element takes three array cells: sequence number, slot and checksum. */
const CELLS = 3;
/**
 * Windows with a larger capacity use a typed array, outside the JavaScript heap, because the full windows of one log
 * could exhaust a small heap. For small windows a plain array is cheaper.
 */
const HEAP_CAPACITY_MAX = 32;

export class Window {
  #cells: number[] | Float64Array = [];
  /** The elements in use are those from `#from` up to `#end`. */
  #from = 0;
  #end = 0;

  get size(): number {
    return this.#end - this.#from;
  }

  /** Bytes allocated for the elements, including unused capacity. */
  get bytes(): number {
    return 8 * this.#cells.length;
  }

  /** In this and the following accessors, `at` is a position from 0 to `size` − 1. */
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

  /** Returns the position of a sequence number, or undefined if it is not in the window. */
  find(sequence: number): number | undefined {
    const at = this.#placeOf(sequence);
    return at < this.size && this.sequenceAt(at) === sequence ? at : undefined;
  }

  /** Inserts a sequence number that is not yet in the window. */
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
   * Removes the `count` lowest sequence numbers. The array shrinks only if it was mostly unused before the removal,
   * because a busy stream empties its window often and refills it at once.
   */
  drop(count: number): void {
    const isRoomy = this.#cells.length > CELLS * 4 * (this.size + 1);
    this.#from += count;
    if (this.size === 0) this.#from = this.#end = 0;
    if (isRoomy) this.resize(2 * this.size);
  }

  /** Sets the capacity to exactly this many elements, which must be at least `size`. */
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

  /**
   * Returns the position at which a sequence number is or would be inserted. Numbers mostly arrive in order, so the end
   * is checked first.
   */
  #placeOf(sequence: number): number {
    const length = this.size;
    if (length === 0 || sequence > this.sequenceAt(length - 1)) return length;
    return partitionPoint({ length }, (_, at) => this.sequenceAt(at) < sequence);
  }
}
