/**
 * Small rows that were read from the disk, and checked there (R16). Commands and clients ask for the same few again and
 * again, and each look into LMDB needs a transaction.
 */
import { copyOf } from '../base/bytes.ts';
import { Changes } from './changes.ts';
import type { Rows } from './rows.ts';

/** How many rows are kept, and the bytes of the largest, with its key. */
const KEPT = { rows: 8_192, bytes: 1_024 };
/** Stands for a value that has grown too large to be kept. */
const TOO_LARGE = new Uint8Array(0);

export class KeptRows {
  readonly #disk: Rows;
  /** Those that are not there, too. */
  #rows = new Changes();

  constructor(disk: Rows) {
    this.#disk = disk;
  }

  get(key: Uint8Array, hash: number, mayKeep: boolean): Uint8Array | undefined {
    const kept = this.#rows.get(key, hash);
    if (kept !== undefined && kept.value !== TOO_LARGE) return kept.value;
    const value = this.#disk.get(key);
    if (!mayKeep || !isSmall(key, value)) return value;
    if (this.#rows.size >= KEPT.rows) this.#rows = new Changes();
    this.#rows.put(copyOf(key), value && copyOf(value), hash);
    return value;
  }

  /** These changes are on the disk. */
  follow(saved: Changes): void {
    for (const { key, value, hash } of saved.all)
      if (this.#rows.get(key, hash) !== undefined)
        this.#rows.put(key, isSmall(key, value) ? value && copyOf(value) : TOO_LARGE, hash);
  }
}

function isSmall(key: Uint8Array, value: Uint8Array | undefined): boolean {
  return key.length + (value?.length ?? 0) <= KEPT.bytes;
}
