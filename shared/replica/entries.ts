/** Reads and removes the stored entries of a log. The readers throw `Damage`. */
import { messageOf } from '#shared/base/errors.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import { Damage } from './damage.ts';
import { keys, numberInKey } from './keys.ts';
import type { Progress } from './progress.ts';
import { decodeRecord, usualOutcome } from './record.ts';
import type { StoredBatch } from './record.ts';
import type { Rows, RowView } from './rows.ts';
import type { ChosenBatch, ReadLimits, StoredEntry } from './types.ts';

/** Iterates over the stored batches that contain the slots of [from, upTo), in order. Throws `Damage` at a gap. */
export function* storedBatches(rows: Rows, log: Progress, from: number, upTo: number): Iterable<StoredBatch> {
  if (from >= upTo) return;
  let slot = batchAt(rows, log, from);
  for (const { key, value } of rows.range(keys.batch(log.number, slot), keys.batch(log.number, upTo))) {
    if (numberInKey(key) !== slot) break;
    let stored: StoredBatch;
    try {
      stored = decodeRecord(slot, value);
    } catch (error) {
      throw entryDamage(rows, log, slot, `holds a damaged record at slot ${slot}: ${messageOf(error)}`);
    }
    slot += stored.batch.count;
    if (slot > from) yield stored;
    if (slot >= upTo) return;
  }
  throw entryDamage(rows, log, slot, `has no batch for slot ${slot}, below its end at ${upTo}`);
}

/** Builds the error for a corrupt or missing batch. Its `below` is the first slot of the next stored batch. */
export function entryDamage(rows: RowView, { name, number, next }: Progress, slot: number, what: string): Damage {
  const [following] = rows.sizes(keys.batch(number, slot + 1), keys.batch(number, next));
  return new Damage(name, what, slot, following === undefined ? next : numberInKey(following[0]));
}

/** Returns the first slot of the stored batch that contains `slot`. */
export function batchAt(rows: Rows, { number }: Progress, slot: number): number {
  const key = rows.lastKey(keys.batch(number, 0), keys.batch(number, slot));
  return key === undefined ? 0 : numberInKey(key);
}

export function readEntries(rows: Rows, log: Progress, from: number, upTo: number, limits: ReadLimits): StoredEntry[] {
  const entries: StoredEntry[] = [];
  let bytesRead = 0;
  for (const { first, ballot, batch, exceptions } of storedBatches(rows, log, from, upTo))
    for (const [at, bytes] of batch.values().entries()) {
      if (entries.length >= limits.slots || bytesRead >= limits.bytes) return entries;
      const slot = first + at;
      if (slot < from) continue;
      const entry = decodeEntry(bytes);
      const applied = exceptions.get(at) ?? usualOutcome(slot, entry);
      if (entry.kind !== 'unknown') entries.push({ slot, ballot, bytes, entry, applied });
      bytesRead += bytes.length;
    }
  return entries;
}

/**
 * Returns the batches of [from, upTo), cut to that range. Stops before exceeding `bytesMax`, but returns at least one.
 */
export function readBatches(rows: Rows, log: Progress, from: number, upTo: number, bytesMax: number): ChosenBatch[] {
  const batches: ChosenBatch[] = [];
  let bytes = 0;
  for (const { first, ballot, batch } of storedBatches(rows, log, from, upTo)) {
    if (bytes > 0 && bytes + batch.bytes.length > bytesMax) break;
    const cut = batch.slice(Math.max(0, from - first), Math.min(batch.count, upTo - first));
    batches.push({ log: log.name, first: Math.max(first, from), ballot, batch: cut });
    bytes += batch.bytes.length;
  }
  return batches;
}

/**
 * Removes the oldest batches without decoding them: first those below the log's first slot, then more until the log has
 * at most `bytesMax` bytes, but none that ends above `upTo`. Removes at most `rowsMax` batches, and returns how many.
 */
export function removeOldBatches(rows: Rows, log: Progress, upTo: number, bytesMax: number, rowsMax: number): number {
  const removed: Uint8Array[] = [];
  let oldest: readonly [key: Uint8Array, bytes: number] | undefined;
  const removeOldest = (end: number): boolean => {
    if (oldest === undefined) return true;
    if (removed.length === rowsMax || (end > log.first && (end > upTo || log.bytes <= bytesMax))) return false;
    removed.push(oldest[0]);
    // Clamp at zero: in data written by Synod 0.2.0, the byte count may be slightly too low.
    log.bytes = Math.max(0, log.bytes - oldest[1]);
    log.first = Math.max(log.first, end);
    oldest = undefined;
    return true;
  };
  for (const batch of rows.sizes(keys.batch(log.number, 0), keys.batch(log.number, log.next))) {
    if (!removeOldest(numberInKey(batch[0]))) break;
    oldest = batch;
  }
  removeOldest(log.next);
  for (const key of removed) rows.put(key, undefined);
  return removed.length;
}
