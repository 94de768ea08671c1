/**
 * Memory for the values of one transaction, until LMDB has written them. It is used again by later ones: fresh memory
 * costs a fault for each page, and megabytes of dead buffers make the engine collect its whole heap.
 */
const BLOCK_BYTES = 1024 * 1024;
const SPARE_BLOCKS_MAX = 4;

const spare: ArrayBuffer[] = [];

export class Room {
  readonly #blocks: ArrayBuffer[] = [];
  /** Of the last block. */
  #used = BLOCK_BYTES;

  /** Its bytes are not zeros. */
  take(length: number): Uint8Array {
    if (length > BLOCK_BYTES) return new Uint8Array(length);
    if (this.#used + length > BLOCK_BYTES) {
      this.#blocks.push(spare.pop() ?? new ArrayBuffer(BLOCK_BYTES));
      this.#used = 0;
    }
    this.#used += length;
    return new Uint8Array(this.#blocks.at(-1) as ArrayBuffer, this.#used - length, length);
  }

  /** Nobody reads any more what was taken. */
  release(): void {
    spare.push(...this.#blocks.splice(0).slice(0, SPARE_BLOCKS_MAX - spare.length));
    this.#used = BLOCK_BYTES;
  }
}
