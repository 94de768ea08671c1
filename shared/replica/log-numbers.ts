/**
 * The numbers under which a replica keeps its logs. A number is never used again while rows of it may exist. A log that was ended or
 * replaced, and a copy that is not complete, has a `leftover` row instead of its progress, so its other rows can go in any order.
 */
import { CONTENT_KINDS, keys, KINDS, logInKey, PREFIX_BYTES } from './keys.ts';
import { decodeProgress, encodeProgress } from './progress.ts';
import type { Progress } from './progress.ts';
import type { Rows } from './rows.ts';

const MARK = Uint8Array.of(1);

export class LogNumbers {
  readonly #rows: Rows;
  /** The numbers whose rows are to be removed. */
  readonly #leftovers = new Set<number>();
  /** The numbers of logs whose progress, and with it their name, cannot be read. */
  readonly #unnamed = new Set<number>();
  #last = 0;

  constructor(rows: Rows) {
    this.#rows = rows;
    // The key of a progress row may have changed on disk, so the rows of all kinds count.
    for (const kind of [KINDS.progress, KINDS.leftover, ...CONTENT_KINDS]) {
      const last = rows.lastKey(...keys.ofKind(kind));
      if (last !== undefined) this.#last = Math.max(this.#last, logInKey(last));
    }
    // A mark with a longer key, or for a log that has progress, has changed on disk, and that log is still needed.
    for (const [key] of [...rows.sizes(...keys.ofKind(KINDS.leftover))])
      if (key.length === PREFIX_BYTES && rows.get(keys.progress(logInKey(key))) === undefined)
        this.#leftovers.add(logInKey(key));
  }

  /** Call it once, at the start. */
  readLogs(blockSlots: number, onUnnamed?: (number: number) => void): Progress[] {
    const logs: Progress[] = [];
    for (const { key, value } of this.#rows.range(...keys.ofKind(KINDS.progress))) {
      const log = decodeProgress(logInKey(key), value, blockSlots);
      this.#last = Math.max(this.#last, logInKey(key));
      if (log !== undefined) logs.push(log);
      else onUnnamed?.(logInKey(key));
      if (log === undefined) this.#unnamed.add(logInKey(key));
    }
    for (const log of logs) {
      // A key that has changed on disk may have the number of a sound log.
      this.#unnamed.delete(log.number);
      if (!Number.isNaN(log.bytes)) continue;
      log.bytes = Iterator.from(this.#rows.sizes(...keys.ofLog(KINDS.batch, log.number))).reduce(
        (sum, [, bytes]) => sum + bytes,
        0,
      );
      this.#rows.put(keys.progress(log.number), encodeProgress(log));
    }
    return logs;
  }

  /** A number for a new log. */
  next(): number {
    return ++this.#last;
  }

  /** A number for a copy. A start removes its rows, unless `use` was saved before. */
  reserve(): number {
    this.#rows.put(keys.leftover(this.next()), MARK);
    return this.#last;
  }

  use(reserved: number): void {
    this.#rows.put(keys.leftover(reserved), undefined);
  }

  discard(number: number): void {
    this.#rows.put(keys.progress(number), undefined);
    this.#rows.put(keys.leftover(number), MARK);
    this.#leftovers.add(number);
  }

  discardUnnamed(): void {
    for (const number of this.#unnamed) this.discard(number);
    this.#unnamed.clear();
  }

  /** Removes up to `rowsMax` rows of discarded numbers, and returns how many. */
  sweep(rowsMax: number): number {
    let removed = 0;
    for (const number of this.#leftovers) {
      for (const kind of CONTENT_KINDS) removed += this.#rows.remove(keys.ofLog(kind, number), rowsMax - removed);
      if (removed === rowsMax) break;
      this.#rows.put(keys.leftover(number), undefined);
      this.#leftovers.delete(number);
      removed++;
    }
    return removed;
  }
}
