/** Reads the stored entries of a log. */
import { messageOf } from '../base/errors.ts';
import { decodeEntry } from '../machine/entry.ts';
import type { RowBuffer } from './buffer.ts';
import { Damage, droppedError } from './damage.ts';
import { progressOf, writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import { decodeRecord, usualOutcome } from './record.ts';
import type { StoredBatch } from './record.ts';
import { keys, KINDS, numberInKey } from './rows.ts';
import type { ChosenBatch, ReadLimits, StoredEntry } from './types.ts';

/** The stored batches that contain the slots of [from, upTo), in order and without gaps. Throws `Damage`. */
export function* storedBatches(rows: RowBuffer, entry: LogEntry, from: number, upTo: number): Iterable<StoredBatch> {
  if (from >= upTo) return;
  const { name, number } = entry;
  let slot = batchAt(rows, entry, from);
  for (const { key, value } of rows.range(keys.batch(number, slot), keys.batch(number, upTo))) {
    if (numberInKey(key) !== slot) break;
    const stored = decode(rows, entry, slot, value);
    slot += stored.batch.count;
    if (slot > from) yield stored;
    if (slot >= upTo) return;
  }
  const what = `has no batch for slot ${slot}, below its end at ${upTo}`;
  throw new Damage(name, what, slot, batchAfter(rows, entry, slot));
}

function decode(rows: RowBuffer, entry: LogEntry, slot: number, value: Uint8Array): StoredBatch {
  try {
    return decodeRecord(slot, value);
  } catch (error) {
    const what = `holds a damaged record at slot ${slot}: ${messageOf(error)}`;
    throw new Damage(entry.name, what, slot, batchAfter(rows, entry, slot));
  }
}

/** Where the last batch at or below a slot begins; 0 if there is none. */
export function batchAt(rows: RowBuffer, { number }: LogEntry, slot: number): number {
  const head = rows.lastUpTo(keys.batch(number, 0), keys.batch(number, slot));
  return head === undefined ? 0 : numberInKey(head.key);
}

/** Where the first batch above a slot begins; Infinity if there is none. */
export function batchAfter(rows: RowBuffer, { number, next }: LogEntry, slot: number): number {
  for (const { key } of rows.range(keys.batch(number, slot + 1), keys.batch(number, next))) return numberInKey(key);
  return Infinity;
}

/** Entries from a slot on, in order. Throws `Damage`. */
export function readEntries(rows: RowBuffer, entry: LogEntry, from: number, limits: ReadLimits): StoredEntry[] {
  const out: StoredEntry[] = [];
  let bytesRead = 0;
  for (const stored of storedBatches(rows, entry, from, progressOf(entry).next)) {
    let slot = stored.first;
    for (const bytes of stored.batch.values()) {
      if (out.length >= limits.slots || bytesRead >= limits.bytes) return out;
      if (slot >= from) {
        const decoded = decodeEntry(bytes);
        const applied = stored.exceptions.get(slot - stored.first) ?? usualOutcome(slot, decoded);
        if (decoded.kind !== 'unknown') out.push({ slot, ballot: stored.ballot, bytes, entry: decoded, applied });
        bytesRead += bytes.length;
      }
      slot++;
    }
  }
  return out;
}

/** Batches that cover [from, upTo), as far as the log goes. The first is cut to begin at `from`. Errors as `readEntries`. */
export function readBatches(
  rows: RowBuffer,
  entry: LogEntry,
  from: number,
  upTo: number,
  bytesMax: number,
): ChosenBatch[] {
  const out: ChosenBatch[] = [];
  const end = Math.min(upTo, progressOf(entry).next);
  let bytes = 0;
  for (const { first, ballot, batch } of storedBatches(rows, entry, from, end)) {
    if (bytes > 0 && bytes + batch.bytes.length > bytesMax) break;
    const cut = batch.slice(Math.max(0, from - first), Math.min(batch.count, end - first));
    out.push({ log: entry.name, first: Math.max(first, from), ballot, batch: cut });
    bytes += batch.bytes.length;
  }
  return out;
}

/** Throws OUT_OF_RANGE for a slot below the first one that is kept. */
export function requireKept({ name, first }: LogEntry, from: number): void {
  if (from < first) throw droppedError(name, from, first);
}

/** Counts the bytes of all stored entries of a log, if an older version wrote it. Reads them all. */
export function countBytes(rows: RowBuffer, entry: LogEntry): void {
  if (!Number.isNaN(entry.bytes)) return;
  entry.bytes = 0;
  for (const { value } of rows.range(...keys.ofLog(KINDS.batch, entry.number))) entry.bytes += value.length;
  rows.put(keys.state(entry.number), writeState(entry));
}

/** What is read at once to find where so many bytes end. More is dropped the next time. */
const LOOKED_AT = { rows: 10_000, bytes: 32 * 1024 * 1024 };

/** The slot after the oldest entries that have at least so many bytes together. */
export function slotAfter(rows: RowBuffer, { number, first, next }: LogEntry, bytes: number): number {
  let read = 0;
  let looked = 0;
  for (const { key, value } of rows.range(keys.batch(number, first), keys.batch(number, next))) {
    if (read >= Math.min(bytes, LOOKED_AT.bytes) || looked++ === LOOKED_AT.rows) return numberInKey(key);
    read += value.length;
  }
  return next;
}
