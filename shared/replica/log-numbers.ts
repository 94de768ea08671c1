/**
 * Allocates the numbers under which a replica stores its logs. A number is never reused while rows with it may exist.
 * An ended or replaced log, and an incomplete copy, has a `leftover` row instead of a progress row, so that its other
 * rows can be deleted gradually and in any order.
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
  /** The numbers of logs whose progress row is corrupt, so that their names are unknown. */
  readonly #unnamed = new Set<number>();
  #last = 0;

  constructor(rows: Rows) {
    this.#rows = rows;
    // Find the highest number among rows of all kinds, because the key of a progress row may be corrupt.
    for (const kind of [KINDS.progress, KINDS.leftover, ...CONTENT_KINDS]) {
      const last = rows.lastKey(...keys.ofKind(kind));
      if (last !== undefined) this.#last = Math.max(this.#last, logInKey(last));
    }
    // Ignore a `leftover` row with an overlong key, or for a log that has a progress row. Such a row is the result of
    // corruption, and the log is still needed.
    for (const [key] of [...rows.sizes(...keys.ofKind(KINDS.leftover))])
      if (key.length === PREFIX_BYTES && rows.get(keys.progress(logInKey(key))) === undefined)
        this.#leftovers.add(logInKey(key));
  }

  /** Reads the progress of all logs, and calls `onUnnamed` for each corrupt row. Call this once, at startup. */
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
      // Never discard the number of an intact log, even if a corrupt progress row has the same number.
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

  /** Allocates a number for a new log. */
  next(): number {
    return ++this.#last;
  }

  /**
   * Allocates a number for an incoming copy. After a restart its rows are deleted, unless `use` was called and saved
   * first.
   */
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
