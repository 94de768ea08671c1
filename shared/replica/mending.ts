/**
 * Mends the entries of a damaged log in place, with those of another learner (R16). It goes by slots, because every learner cuts a log into
 * batches of its own. The other learner may be behind, or damaged elsewhere, and nothing needs space beside the log.
 */
import { bytesEqual } from '../base/batch.ts';
import { numberAt } from '../base/bytes.ts';
import { messageOf, SynodError } from '../base/errors.ts';
import type { RowBuffer } from './buffer.ts';
import type { CopiedRow } from './pieces.ts';
import { Damage, endedError, StoreDamage } from './damage.ts';
import { CHECKED_AT_ONCE, inPages } from './disk-check.ts';
import { readState } from './head.ts';
import type { LogEntry } from './head.ts';
import type { LoadedLogs } from './loaded.ts';
import { Pieces } from './pieces.ts';
import { cutRecord, decodeRecord } from './record.ts';
import type { StoredBatch } from './record.ts';
import { keys, KINDS, numberInKey } from './rows.ts';
import type { Stopped } from './types.ts';

/** What waits in memory for one write. Larger gaps take several rounds, or a whole copy. */
const FOUND_MAX = { bytes: 16 * 1024 * 1024, rows: 10_000 };

/** The slots of [from, to). */
interface Slots {
  readonly from: number;
  readonly to: number;
}

export interface MendingPorts {
  readonly rows: RowBuffer;
  readonly loaded: LoadedLogs;
  /** Slots between two digests. */
  readonly block: number;
  /** False once the log was ended or replaced. */
  readonly isInStore: () => boolean;
  /** A misplaced key that caused the damage would hide the new rows, too. */
  readonly checkKeys: () => Iterable<void>;
  /** Reads the log on disk, with pauses. Throws `Damage`. */
  readonly check: () => Iterable<void>;
  /** More of the log can be read. */
  readonly onMended: (isSound: boolean) => void;
  readonly onFailed: (error: StoreDamage) => void;
}

/**
 * For each copy: `begin`, `differs` and `add` with its rows, `write`, a save of the store, and `review`. Nothing may be applied to the log meanwhile.
 */
export class Mending {
  readonly #entry: LogEntry;
  readonly #ports: MendingPorts;
  /** Slots without a sound entry, in order. */
  #gaps: Slots[] = [];
  /** The stop of the log for which the gaps were looked for. */
  #scanned: Stopped | undefined;
  /** The first gap that the rows of the copy have not passed, and where their last sound batch ends. */
  #at = 0;
  #reached = 0;
  #found: (Slots & { readonly record: Uint8Array })[] = [];
  #foundBytes = 0;
  /** The slots that the other learner should have. */
  #copied: Pick<LogEntry, 'first' | 'next'> | undefined;
  #pieces = new Pieces();

  constructor(entry: LogEntry, ports: MendingPorts) {
    this.#entry = entry;
    this.#ports = ports;
  }

  /** The first slot without a sound entry; undefined if there is none. */
  get from(): number | undefined {
    return this.#gaps[0]?.from;
  }

  /** What `write` will write. */
  get foundBytes(): number {
    return this.#foundBytes;
  }

  /** Whether the copy should have one of the missing slots: the other learner has applied it, and has not dropped it. */
  get isGapInCopy(): boolean {
    const { first = 0, next = 0 } = this.#copied ?? {};
    return this.#gaps.some(({ from, to }) => Math.max(from, first) < Math.min(to, next));
  }

  /** Reads all entries, with pauses, unless the log is stopped as it was the last time: one that is lost is asked for again and again. */
  *begin(): Generator<void, void> {
    this.forget();
    if (this.#scanned !== this.#entry.stopped) yield* this.#findGaps();
  }

  /** Frees what was kept of a copy. */
  forget(): void {
    [this.#at, this.#reached, this.#foundBytes] = [0, 0, 0];
    [this.#found, this.#copied, this.#pieces] = [[], undefined, new Pieces()];
  }

  *#findGaps(): Generator<void, void> {
    const { number, first, next, stopped } = this.#entry;
    const gaps: Slots[] = [];
    let [reached, left] = [first, CHECKED_AT_ONCE];
    try {
      for (const { key, value } of inPages(this.#ports.rows, keys.batch(number, 0), keys.batch(number, next))) {
        const from = numberInKey(key);
        const count = slotsIn(from, value);
        if (count > 0 && from > reached) gaps.push({ from: reached, to: from });
        if (count > 0) reached = Math.max(reached, from + count);
        left -= key.length + value.length;
        if (left > 0) continue;
        left = CHECKED_AT_ONCE;
        yield;
      }
    } catch (error) {
      this.#failOn(error);
      throw error;
    }
    this.#gaps = reached < next ? [...gaps, { from: reached, to: next }] : gaps;
    this.#scanned = stopped;
  }

  /** Keeps what these rows have of the gaps. Returns false if later rows are of no use. Throws DATA_LOSS if they overlap. */
  add(pieces: readonly CopiedRow[]): boolean {
    for (const piece of pieces) {
      const isFull = this.#foundBytes >= FOUND_MAX.bytes || this.#found.length >= FOUND_MAX.rows;
      if (isFull || piece.kind > KINDS.batch || this.#at === this.#gaps.length) return false;
      const row = this.#pieces.join(piece);
      if (row?.kind === KINDS.state) this.#copied = readState(this.#entry.number, row.value);
      if (row?.kind === KINDS.batch && row.value.length > 0) this.#keep(decodeRecord(numberAt(row.key, 0), row.value));
    }
    return true;
  }

  /**
   * Whether these rows have another digest than the one here, up to the first one above the gaps. The entries of such a copy would hide
   * behind this learner's digests. A later difference shows once the log goes on (R11).
   */
  differs(pieces: readonly CopiedRow[]): boolean {
    const last = Math.ceil((this.#gaps.at(-1)?.to ?? 0) / this.#ports.block);
    return pieces.some(({ kind, key, value }) => {
      const own =
        kind === KINDS.checkpoint ? this.#ports.rows.get(keys.content(kind, this.#entry.number, key)) : undefined;
      // A damaged digest is empty.
      return own?.length === value.length && numberAt(key, 0) <= last && !bytesEqual(own, value);
    });
  }

  #keep(stored: StoredBatch): void {
    const { name, saved } = this.#entry;
    if (stored.first < this.#reached)
      throw new SynodError('DATA_LOSS', `the copy of log "${name}" has slot ${String(stored.first)} twice`);
    const end = (this.#reached = stored.first + stored.batch.count);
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
    this.#scanned = undefined;
    entry.mended++;
  }

  /** Returns where the log is stopped now, which is never below where it was; undefined if it is sound and may `resume`. It pauses. */
  *review(): Generator<void, Stopped | undefined> {
    const entry = this.#entry;
    yield* this.#findGaps();
    const damage =
      this.from === undefined
        ? yield* this.#otherDamage()
        : new Damage(entry.name, `has no sound batch for slot ${String(this.from)}`, this.from);
    this.#requireInStore();
    if (damage === undefined) return undefined;
    const slot = Math.max(damage.slot ?? entry.next, entry.stopped?.slot ?? 0);
    const stopped = { log: entry.name, slot, reason: damage.message, isDamaged: true };
    this.#scanned = entry.stopped = stopped;
    this.#ports.onMended(false);
    return stopped;
  }

  *#otherDamage(): Generator<void, Damage | undefined> {
    const { check, loaded, isInStore } = this.#ports;
    const entry = this.#entry;
    try {
      yield* check();
      // A command that met the damage may have changed the session table in memory.
      loaded.drop(entry);
      yield* loaded.prepare(entry, isInStore);
      if (isInStore()) loaded.of(entry);
      return undefined;
    } catch (error) {
      this.#failOn(error);
      return error instanceof Damage ? error : new Damage(entry.name, `cannot be read: ${messageOf(error)}`);
    }
  }

  /** The log goes on. Throws NOT_FOUND if it was ended. */
  resume(): void {
    this.#requireInStore();
    this.#entry.stopped = undefined;
    this.#ports.onMended(true);
  }

  #failOn(error: unknown): void {
    if (error instanceof StoreDamage) this.#ports.onFailed(error);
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
