/**
 * Mends the entries of a damaged log in place, with those of another learner (R16). It goes by slots, because every learner cuts a log into
 * batches of its own. The other learner may be behind, or damaged elsewhere, and nothing needs space beside the log.
 */
import { after, numberAt } from '../base/bytes.ts';
import { messageOf } from '../base/errors.ts';
import type { RowBuffer } from './buffer.ts';
import type { CopiedRow } from './pieces.ts';
import { Damage, endedError } from './damage.ts';
import { writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import { Pieces } from './pieces.ts';
import { cutRecord, decodeRecord } from './record.ts';
import type { StoredBatch } from './record.ts';
import { keys, KINDS, numberInKey } from './rows.ts';
import type { Stopped } from './types.ts';

/** Bytes that are read between two pauses. */
const READ_AT_ONCE = 256 * 1024;
/** What waits in memory for one write. Larger gaps take several copies. */
const FOUND_MAX = { bytes: 16 * 1024 * 1024, rows: 10_000 };

/** The slots of [from, to). */
interface Slots {
  readonly from: number;
  readonly to: number;
}

export interface MendingPorts {
  readonly rows: RowBuffer;
  /** False once the log was ended. */
  readonly isInStore: () => boolean;
  /** A misplaced key that caused the damage would hide the new rows, too. */
  readonly checkKeys: () => Iterable<void>;
  /** Reads the log on disk and loads it anew, with pauses. Throws if it is still damaged. */
  readonly check: () => Iterable<void>;
  readonly onSound: () => void;
}

/** Call `findGaps`, `add` with the rows of a copy, `write`, then save the store and call `review`. If gaps are left, go on with `add`. */
export class Mending {
  readonly #entry: LogEntry;
  readonly #ports: MendingPorts;
  /** Slots without a sound entry, in order. */
  #gaps: Slots[] = [];
  /** The first gap that the rows of the copy have not passed. */
  #at = 0;
  #soundBytes = 0;
  #found: (Slots & { readonly record: Uint8Array })[] = [];
  #foundBytes = 0;
  #pieces: Pieces;

  constructor(entry: LogEntry, ports: MendingPorts) {
    this.#entry = entry;
    this.#ports = ports;
    this.#pieces = new Pieces(entry.name);
  }

  /** The first slot without a sound entry; undefined if there is none. */
  get from(): number | undefined {
    return this.#gaps[0]?.from;
  }

  /** What `write` will write. */
  get foundBytes(): number {
    return this.#foundBytes;
  }

  /** Reads all entries, with pauses. */
  *findGaps(): Generator<void, void> {
    const { name, first, next } = this.#entry;
    [this.#gaps, this.#at, this.#soundBytes] = [[], 0, 0];
    [this.#found, this.#foundBytes, this.#pieces] = [[], 0, new Pieces(name)];
    let reached = first;
    for (const page of this.#soundBatches()) {
      for (const { from, to } of page) {
        if (from > reached) this.#gaps.push({ from: reached, to: from });
        reached = Math.max(reached, to);
      }
      yield;
    }
    if (reached < next) this.#gaps.push({ from: reached, to: next });
  }

  /** Page by page, so that no cursor of the store stays open during a pause. */
  *#soundBatches(): Generator<Slots[], void> {
    const { number, next } = this.#entry;
    for (let start: Uint8Array | undefined = keys.batch(number, 0); start !== undefined;) {
      const rest = this.#ports.rows.range(start, keys.batch(number, next));
      const page: Slots[] = [];
      let left = READ_AT_ONCE;
      start = undefined;
      for (const { key, value } of rest) {
        const from = numberInKey(key);
        const count = slotsIn(from, value);
        if (count > 0) page.push({ from, to: from + count });
        this.#soundBytes += value.length;
        left -= key.length + value.length;
        if (left > 0) continue;
        start = after(key);
        break;
      }
      yield page;
    }
  }

  /** Keeps what these rows have of the gaps. Returns false if later rows are of no use. */
  add(pieces: readonly CopiedRow[]): boolean {
    for (const piece of pieces) {
      const isFull = this.#foundBytes >= FOUND_MAX.bytes || this.#found.length >= FOUND_MAX.rows;
      if (isFull || piece.kind > KINDS.batch || this.#at === this.#gaps.length) return false;
      const row = this.#pieces.join(piece);
      if (row?.kind === KINDS.batch && row.value.length > 0) this.#keep(decodeRecord(numberAt(row.key, 0), row.value));
    }
    return true;
  }

  #keep(stored: StoredBatch): void {
    const { saved } = this.#entry;
    const end = stored.first + stored.batch.count;
    for (let gap = this.#gaps[this.#at]; gap !== undefined && gap.from < end; gap = this.#gaps[++this.#at]) {
      const last = Math.min(gap.to, end);
      for (let from = Math.max(gap.from, stored.first); from < last;) {
        // The session table is loaded by whole batches from the slot of its rows.
        const to = from < saved ? Math.min(saved, last) : last;
        const record = cutRecord(stored, from, to);
        this.#found.push({ from, to, record });
        this.#foundBytes += record.length;
        from = to;
      }
      if (gap.to > end) return;
    }
  }

  /** Puts what was kept in the place of the damaged rows. It pauses. Throws NOT_FOUND if the log was ended. */
  *write(): Generator<void, void> {
    const { rows, checkKeys } = this.#ports;
    const entry = this.#entry;
    yield* checkKeys();
    this.#requireInStore();
    for (const { from, to, record } of this.#found) {
      const damaged = [...rows.range(keys.batch(entry.number, from), keys.batch(entry.number, to))];
      for (const { key } of damaged) rows.put(key, undefined);
      rows.put(keys.batch(entry.number, from), record);
    }
    // Nobody knows how long the damaged rows were.
    entry.bytes = this.#soundBytes + this.#foundBytes;
    rows.put(keys.state(entry.number), writeState(entry));
  }

  /** Returns where the log is stopped now, which is never below where it was; undefined if it is sound and may `resume`. It pauses. */
  *review(): Generator<void, Stopped | undefined> {
    const entry = this.#entry;
    yield* this.findGaps();
    const damage =
      this.from === undefined
        ? yield* this.#otherDamage()
        : new Damage(entry.name, `has no sound batch for slot ${String(this.from)}`, this.from);
    this.#requireInStore();
    if (damage === undefined) return undefined;
    const slot = Math.max(damage.slot ?? entry.next, entry.stopped?.slot ?? 0);
    return (entry.stopped = { log: entry.name, slot, reason: damage.message, isDamaged: true });
  }

  *#otherDamage(): Generator<void, Damage | undefined> {
    try {
      yield* this.#ports.check();
      return undefined;
    } catch (error) {
      return error instanceof Damage ? error : new Damage(this.#entry.name, `cannot be read: ${messageOf(error)}`);
    }
  }

  /** The log goes on. Throws NOT_FOUND if it was ended. */
  resume(): void {
    this.#requireInStore();
    this.#entry.stopped = undefined;
    this.#ports.onSound();
  }

  #requireInStore(): void {
    if (!this.#ports.isInStore()) throw endedError(this.#entry.name);
  }
}

/** 0 for a damaged row. */
function slotsIn(first: number, record: Uint8Array): number {
  try {
    return decodeRecord(first, record).batch.count;
  } catch {
    return 0;
  }
}
