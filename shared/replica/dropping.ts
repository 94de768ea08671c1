/** Drops the oldest entries of logs, as limits or damage demand. Their rows are removed later (`sweeping.ts`). */
import { numberAt } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import type { Retention } from '../machine/retention.ts';
import type { RowBuffer } from './buffer.ts';
import type { CopiedRow } from './pieces.ts';
import { Damage } from './damage.ts';
import { batchAfter, batchAt, slotAfter } from './entries.ts';
import { writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import { keys, KINDS } from './rows.ts';

/** While this much is unsaved, no further session rows are written just so that entries can go (R14). */
export const UNSAVED_SESSIONS_BYTES = 4 * 1024 * 1024;

export interface DroppingPorts {
  readonly rows: RowBuffer;
  /** Slots between two digests. */
  readonly block: number;
  /** Logs with entries below their first slot. */
  readonly unswept: Set<LogEntry>;
  /** Writes the session rows of a log as of its end. Throws `Damage`. */
  readonly saveSessions: (entry: LogEntry) => void;
  /** Whether its session table is in memory, and there is room for its rows. */
  readonly maySaveNow: (entry: LogEntry) => boolean;
  /** Whether the log is still in the store, and has only probes, or rows of a state machine, which say all that its entries said. */
  readonly needsNoEntries: (entry: LogEntry) => boolean;
  /** Damage took the entries below this slot. */
  readonly onDamaged: (log: string, below: number) => void;
}

export class Dropping {
  readonly #ports: DroppingPorts;

  constructor(ports: DroppingPorts) {
    this.#ports = ports;
  }

  /** See `Replica.keep`. Throws `Damage`. */
  keep(
    entry: LogEntry,
    { below, slots = Infinity, bytes = Infinity }: Retention,
    from: number,
    mustBeQuick: boolean,
  ): boolean {
    const { rows, unswept, maySaveNow } = this.#ports;
    const firstMax = this.#firstMax(entry);
    if (Math.min(firstMax, from) <= entry.first) return true;
    let first = Math.max(below, entry.next - slots);
    // While dropped entries are still being removed, their bytes are not gone yet.
    if (entry.bytes > bytes && !unswept.has(entry))
      first = Math.max(first, slotAfter(rows, entry, entry.bytes - bytes));
    first = Math.min(first, firstMax, from);
    const possible = first <= entry.saved || !mustBeQuick || maySaveNow(entry) ? first : entry.saved;
    if (possible > entry.first) this.#drop(entry, possible);
    return possible === first;
  }

  /**
   * Drops old entries up to their damage, if the log can do without them: no other learner may have them, and a stopped log would be lost
   * with all its sound rows. Returns the error for whoever wanted them; undefined if the log has to stop.
   */
  dropDamaged(entry: LogEntry, error: unknown): SynodError | undefined {
    return error instanceof Damage ? this.#dropDamaged(entry, error.below) : undefined;
  }

  /**
   * The rows of a copy that was opened just now, without what is dropped. Throws UNAVAILABLE if it has to drop more: the next copy
   * begins above that damage.
   */
  kept(entry: LogEntry, copied: Iterable<CopiedRow>): Iterable<CopiedRow> {
    const { rows, block } = this.#ports;
    const { first, next } = entry;
    return this.#from(entry, copied, first < next ? batchAt(rows, entry, first) : next, Math.floor(first / block));
  }

  *#from(entry: LogEntry, copied: Iterable<CopiedRow>, slot: number, digest: number): Iterable<CopiedRow> {
    const { rows, block } = this.#ports;
    for (const row of copied) {
      const isBatch = row.kind === KINDS.batch;
      if (isBatch || row.kind === KINDS.checkpoint) {
        const at = numberAt(row.key, 0);
        if (at < (isBatch ? slot : digest)) continue;
        const isSound = row.value.length > 0;
        const error = isSound
          ? undefined
          : this.#dropDamaged(entry, isBatch ? batchAfter(rows, entry, at) : (at + 1) * block);
        if (error !== undefined) throw error;
      }
      yield row;
    }
  }

  #dropDamaged(entry: LogEntry, below: number): SynodError | undefined {
    if (below > entry.first) {
      if (entry.stopped?.isDamaged === true || !this.#ports.needsNoEntries(entry) || below > this.#firstMax(entry))
        return undefined;
      // In the middle of a command, the session table is ahead of the log.
      if (entry.isBusy && below > entry.saved) return undefined;
      try {
        this.#drop(entry, below);
      } catch {
        // The session table cannot be loaded without these entries.
        return undefined;
      }
      this.#ports.onDamaged(entry.name, below);
    }
    return new SynodError(
      'UNAVAILABLE',
      `old entries of log "${entry.name}" were damaged at this learner, so it dropped those below slot ${below}. Try again`,
    );
  }

  /** The digest at the end of a log is computed from the entries since the last stored one. */
  #firstMax(entry: LogEntry): number {
    return entry.next - (entry.next % this.#ports.block);
  }

  #drop(entry: LogEntry, first: number): void {
    const { rows, unswept, saveSessions } = this.#ports;
    if (first > entry.saved) saveSessions(entry);
    entry.first = first;
    rows.put(keys.state(entry.number), writeState(entry));
    unswept.add(entry);
  }
}
