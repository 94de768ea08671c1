/** Removes rows that nobody needs any more, a few at a time: those of replaced or unfinished copies, and entries that were dropped. */
import type { RowBuffer } from './buffer.ts';
import { Damage } from './damage.ts';
import { batchAt } from './entries.ts';
import { writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import { CONTENT_KINDS, discarding, keys, logInKey, PREFIX_BYTES } from './rows.ts';
import type { Rows } from './rows.ts';

export interface Sweeping {
  readonly rows: RowBuffer;
  /** Logs that may have entries below their first slot. */
  readonly dropped: Set<LogEntry>;
  /** The names of logs that are being copied to this store, by the numbers of the copies. */
  readonly arriving: ReadonlyMap<number, string>;
  /** Slots between two digests. */
  readonly block: number;
}

/** Rows are read before they are removed, which must not hold up the process. */
const BYTES_AT_ONCE = 4 * 1024 * 1024;

/** What may still be removed at once. */
class Budget {
  rows: number;
  bytes = BYTES_AT_ONCE;

  constructor(rows: number) {
    this.rows = rows;
  }

  isSpent(): boolean {
    return this.rows <= 0 || this.bytes <= 0;
  }
}

/** Gives up all rows of the log with this number. */
export function discard(rows: RowBuffer, number: number): void {
  for (const { key, value } of discarding(number)) rows.put(key, value);
}

/**
 * The numbers of discarded logs and of unfinished copies. These have no progress. A mark with a longer key, or for a log with progress, has
 * changed on disk: that log is still needed.
 */
function leftoversIn(rows: Pick<Rows, 'get' | 'range'>): number[] {
  return [...rows.range(...keys.leftovers())]
    .flatMap(({ key }) => (key.length === PREFIX_BYTES ? logInKey(key) : []))
    .filter((number) => rows.get(keys.state(number)) === undefined);
}

/** For a log that was ended. A copy of it may be what has filled the disk, and waits for more space. */
export function giveUpWithCopies(rows: Rows, entry: LogEntry, arriving: Sweeping['arriving']): void {
  rows.giveUp?.(entry.number);
  for (const [number, log] of arriving) if (log === entry.name) rows.giveUp?.(number);
}

/** Takes over from an earlier start: its leftovers are given up. Returns the logs that may have entries below their first slot. */
export function resumeSweeping(rows: Rows, logs: Iterable<LogEntry>): Set<LogEntry> {
  for (const number of leftoversIn(rows)) rows.giveUp?.(number);
  return new Set([...logs].filter(({ first }) => first > 0));
}

/** Removes up to `count` rows. Returns false when none are left. */
export function sweep({ rows, dropped, arriving, block }: Sweeping, count: number): boolean {
  const budget = new Budget(count);
  for (const entry of dropped) {
    sweepEntries(rows, entry, block, budget);
    if (budget.isSpent()) return true;
    dropped.delete(entry);
  }
  for (const number of leftoversIn(rows)) {
    if (arriving.has(number)) continue;
    try {
      for (const kind of CONTENT_KINDS) remove(rows, keys.ofLog(kind, number), budget);
    } catch (error) {
      // The disk reports the damage of a log until its removal is saved.
      if (error instanceof Damage) return true;
      throw error;
    }
    if (budget.isSpent()) return true;
    rows.put(keys.leftover(number), undefined);
  }
  return budget.rows < count;
}

/** The batches that end below the first slot of a log, and the digests before it. */
function sweepEntries(rows: RowBuffer, entry: LogEntry, block: number, budget: Budget): void {
  const { number, first } = entry;
  const bytes = remove(rows, [keys.batch(number, 0), keys.batch(number, batchAt(rows, entry, first))], budget);
  if (bytes > 0) {
    // In data of 0.2.0, the count may be a little too low.
    entry.bytes = Math.max(0, entry.bytes - bytes);
    rows.put(keys.state(number), writeState(entry));
  }
  remove(rows, [keys.checkpoint(number, 0), keys.checkpoint(number, Math.floor(first / block))], budget);
}

/** Returns the bytes of the values that were removed. */
function remove(rows: RowBuffer, [from, below]: readonly [Uint8Array, Uint8Array], budget: Budget): number {
  const found: Uint8Array[] = [];
  let bytes = 0;
  if (budget.isSpent()) return 0;
  for (const { key, value } of rows.range(from, below)) {
    found.push(key);
    bytes += value.length;
    budget.rows--;
    budget.bytes -= value.length;
    if (budget.isSpent()) break;
  }
  for (const key of found) rows.put(key, undefined);
  return bytes;
}
