/** Logs that were ended, and copies that were abandoned. On a full disk, their removal would wait behind the very transaction that needs their space. */
import { CONTENT_KINDS, discarding, keys, KINDS, logInKey } from '../rows.ts';
import type { Change, Rows } from '../rows.ts';

/** Only the latest are remembered (R14). The others are swept in their turn. */
const LOGS_MAX = 10_000;
/** Of what is removed at once. Rows are read for it, which must not hold up the process. */
const ROWS_AT_ONCE = 1_000;
const BYTES_AT_ONCE = 4 * 1024 * 1024;

export class GivenUp {
  /** By number. True: the disk may still have rows of it. */
  readonly #logs = new Map<number, boolean>();

  add(log: number): void {
    this.#logs.set(log, true);
    const [oldest = log] = this.#logs.keys();
    if (this.#logs.size > LOGS_MAX) this.#logs.delete(oldest);
  }

  /** The changes without what they write to these logs. A log that loses a row so is discarded with them, or it would seem damaged. */
  without(changes: readonly Change[]): readonly Change[] {
    if (this.#logs.size === 0) return changes;
    const hit = new Set<number>();
    const others = changes.filter(({ key, value }) => {
      const kind = key[0] ?? KINDS.identity;
      const isOfLog = kind === KINDS.state || CONTENT_KINDS.includes(kind);
      if (value === undefined || !isOfLog || !this.#logs.has(logInKey(key))) return true;
      hit.add(logInKey(key));
      return false;
    });
    return [...others, ...[...hit].flatMap(discarding)];
  }

  /** The next few rows to remove, all of one log; undefined if none are left. */
  next(rows: Pick<Rows, 'range'>): { readonly log: number; readonly removals: Change[] } | undefined {
    for (const [log, hasRows] of this.#logs) {
      const removals = hasRows ? removalsOf(rows, log) : [];
      if (removals.length > 0) return { log, removals };
      this.#logs.set(log, false);
    }
    return undefined;
  }
}

function removalsOf(rows: Pick<Rows, 'range'>, log: number): Change[] {
  const removals: Change[] = [];
  let bytes = 0;
  for (const kind of CONTENT_KINDS)
    for (const { key, value } of rows.range(...keys.ofLog(kind, log))) {
      removals.push({ key, value: undefined });
      if ((bytes += value.length) >= BYTES_AT_ONCE || removals.length >= ROWS_AT_ONCE) return removals;
    }
  return removals;
}
