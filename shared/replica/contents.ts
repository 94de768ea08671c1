/**
 * A snapshot of a log's rows, and the check that none is missing. Both copying a log and scanning it for damage use
 * them.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { RowSum, STORE_SUM } from '#shared/machine/row-sum.ts';
import { Damage, damagedRow, ROWS_DIFFER } from './damage.ts';
import type { DiskSnapshot } from './disk.ts';
import { batchAt, entryDamage } from './entries.ts';
import { describeRow, keys, KINDS, nameOfKind, numberInKey, PREFIX_BYTES } from './keys.ts';
import type { KeySpan } from './keys.ts';
import { SESSIONS_DAMAGED } from './loaded-log.ts';
import type { Progress } from './progress.ts';
import { decodeRecord } from './record.ts';
import { requestRows, REQUESTS_DAMAGED } from './request-rows.ts';
import { DAMAGED } from './rows.ts';
import type { CheckedRow, Rows, RowView } from './rows.ts';
import { divideStoreRows } from './store-rows.ts';

/**
 * A log's rows at one moment, unaffected by later entries. Close `disk` soon, because the file grows while it is open.
 */
export class LogSnapshot {
  readonly progress: Progress;
  readonly disk: DiskSnapshot;
  readonly #view: RowView;
  readonly #firstBatch: number;
  readonly #lastCheckpoint: Uint8Array;

  constructor(rows: Rows, log: Progress, blockSlots: number) {
    const { version, high, low } = log.sum;
    this.progress = { ...log, sum: new RowSum(version, high, low) };
    this.#firstBatch = log.first < log.next ? batchAt(rows, log, log.first) : log.next;
    this.#lastCheckpoint = keys.checkpoint(log.number, log.checkpoint, blockSlots);
    ({ view: this.#view, disk: this.disk } = rows.snapshot());
  }

  /**
   * Iterates over the log's rows from the key `start` on, skipping dropped entries. Throws `Damage` at a corrupt row.
   */
  *rows(withState = true, start: Uint8Array = keys.identity()): Generator<CheckedRow, void> {
    const { name, number, next, sum } = this.progress;
    const spans: KeySpan[] = [
      [keys.batch(number, this.#firstBatch), keys.batch(number, next)],
      keys.ofLog(KINDS.session, number),
      keys.ofLog(KINDS.checkpoint, number),
    ];
    if (withState && sum.version === STORE_SUM) spans.push(...divideStoreRows(this.#view, this.progress).finished);
    else if (withState) spans.push(keys.ofLog(KINDS.machine, number));
    if (this.progress.requests > 0) spans.push(requestRows(this.progress));
    for (const [from, below] of spans.filter(([, end]) => compareBytes(start, end) < 0))
      for (const row of this.#view.range(compareBytes(start, from) > 0 ? start : from, below)) {
        const [kind] = row.key;
        if (row.value !== DAMAGED) yield row;
        else if (kind === KINDS.batch) {
          const { below } = entryDamage(this.#view, this.progress, numberInKey(row.key), '');
          throw new Damage(name, `has a damaged row: ${describeRow(row.key)}`, undefined, below);
        }
        // Skip a corrupt checkpoint unless it is the last one. Earlier ones serve only to compare digests with lagging
        // learners.
        else if (kind !== KINDS.checkpoint || compareBytes(row.key, this.#lastCheckpoint) >= 0)
          throw damagedRow(name, row.key);
      }
  }
}

/**
 * Checks that a log's rows are complete. Add them in key order. The methods throw `Damage` for a missing or foreign
 * row.
 */
export class Contents {
  /** Total bytes of the batch rows added so far. */
  bytes = 0;
  readonly #log: Progress;
  readonly #lastCheckpoint: Uint8Array;
  readonly #sum: RowSum;
  /** The slot after the last batch. */
  #next: number | undefined;
  #sessions = 0;
  #requests = 0;
  #hasCheckpoint: boolean;
  #lastKey: Uint8Array | undefined;

  constructor(log: Progress, blockSlots: number) {
    this.#log = log;
    this.#lastCheckpoint = keys.checkpoint(log.number, log.checkpoint, blockSlots);
    this.#hasCheckpoint = log.checkpoint === 0;
    this.#sum = new RowSum(log.sum.version);
  }

  add({ key, value, checksum }: CheckedRow): void {
    const [kind = 0] = key;
    const { name, first, sum } = this.#log;
    // A key that was corrupted on disk keeps its position in the tree, so it shows up here as out of order or repeated.
    // The row sum would not reveal a repeated key.
    if (this.#lastKey !== undefined && compareBytes(this.#lastKey, key) >= 0)
      throw new Damage(name, `has rows (${nameOfKind(kind)}) twice, or out of order`);
    this.#lastKey = key;
    if (kind === KINDS.session) this.#sessions++;
    else if (kind === KINDS.request) this.#requests++;
    else if (kind === KINDS.checkpoint) this.#hasCheckpoint ||= compareBytes(key, this.#lastCheckpoint) === 0;
    else if (kind === KINDS.store && sum.version === STORE_SUM) this.#sum.countChecksum(checksum, 1);
    else if (kind === KINDS.machine && sum.version !== STORE_SUM) this.#sum.count(key, PREFIX_BYTES, value, 1);
    else if (kind === KINDS.batch) {
      const slot = numberInKey(key);
      if (this.#next === undefined ? slot > first : slot !== this.#next)
        throw new Damage(name, `lacks entries before slot ${slot}`, undefined, slot);
      this.#next = slot + decodeRecord(slot, value).batch.count;
      this.bytes += value.length;
    } else throw new Damage(name, `has a row of kind ${kind} that does not belong to it`);
  }

  /** Checks that nothing is missing. Call this after the last row. */
  finish(withState = true): void {
    const { name, first, next, sessions, sum } = this.#log;
    if (first < next && this.#next !== next)
      throw new Damage(name, `lacks entries between slots ${this.#next ?? first} and ${next}`, undefined, next);
    if (!this.#hasCheckpoint) throw new Damage(name, 'lacks a digest');
    if (this.#sessions !== (sessions ?? this.#sessions)) throw new Damage(name, SESSIONS_DAMAGED);
    if (this.#requests !== this.#log.requests) throw new Damage(name, REQUESTS_DAMAGED);
    if (withState && !sum.equals(this.#sum)) throw new Damage(name, ROWS_DIFFER);
  }
}
