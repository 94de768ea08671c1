/** The rows of one store within a replica. It also tracks how the current command changes the store's fingerprint. */
import { partOf, textOfBytes } from '#shared/base/bytes.ts';
import type { StoreRows } from '#shared/kv/rows.ts';
import { unpublishedEvents } from '#shared/kv/state.ts';
import { RowSum, STORE_SUM } from '#shared/machine/row-sum.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { checksumIn, seal, unseal } from './checksums.ts';
import { Damage, damagedRow } from './damage.ts';
import type { Change } from './disk.ts';
import { keys, KINDS, PREFIX_BYTES } from './keys.ts';
import type { KeySpan } from './keys.ts';
import type { Progress } from './progress.ts';
import { DAMAGED } from './rows.ts';
import type { CheckedRow, Rows, RowView } from './rows.ts';

export class ReplicaStoreRows implements StoreRows {
  readonly #rows: Rows;
  readonly #log: Progress;
  /**
   * The current command's `set` and `delete` calls, with checksums added. `commit` passes them to the replica's rows.
   */
  readonly #pending = new Map<string, Change>();
  #difference = new RowSum(STORE_SUM);

  constructor(rows: Rows, log: Progress) {
    this.#rows = rows;
    this.#log = log;
  }

  get(key: Uint8Array, isLent = false): Uint8Array | undefined {
    return this.#find(this.#storedKey(key), isLent)?.value;
  }

  *range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    for (const row of this.#rows.range(this.#storedKey(from), this.#storedKey(below)))
      yield { key: partOf(row.key, PREFIX_BYTES), value: this.#requireIntact(row).value };
  }

  append(key: Uint8Array, header: Uint8Array, value: Uint8Array): void {
    const stored = this.#storedKey(key);
    this.#rows.putSealed(stored, this.#added(stored, seal(stored, header, value)));
  }

  set(key: Uint8Array, value: Uint8Array): void {
    const stored = this.#storedKey(key);
    this.#replace(stored, this.#added(stored, seal(stored, value)));
  }

  delete(key: Uint8Array): void {
    this.#replace(this.#storedKey(key), undefined);
  }

  damage(what: string): Error {
    return new Damage(this.#log.name, what);
  }

  /** Ends a command. From this call on, a save or a copy includes all of the command's changes. */
  commit(): void {
    for (const { key, value } of this.#pending.values()) this.#rows.putSealed(key, value);
    this.#pending.clear();
    this.#log.sum.join(this.#difference);
    this.#difference = new RowSum(STORE_SUM);
  }

  #replace(key: Uint8Array, sealed: Uint8Array | undefined): void {
    const before = this.#find(key, true);
    if (before !== undefined) this.#difference.countChecksum(before.checksum, -1);
    this.#pending.set(textOfBytes(key), { key, value: sealed });
  }

  #added(key: Uint8Array, sealed: Uint8Array): Uint8Array {
    this.#difference.countChecksum(checksumIn(key, sealed), 1);
    return sealed;
  }

  #find(key: Uint8Array, isLent: boolean): CheckedRow | undefined {
    const change = this.#pending.size === 0 ? undefined : this.#pending.get(textOfBytes(key));
    if (change !== undefined)
      return change.value && { key, value: unseal(change.value), checksum: checksumIn(key, change.value) };
    const row = this.#rows.find(key, isLent);
    return row && this.#requireIntact(row);
  }

  #requireIntact(row: CheckedRow): CheckedRow {
    if (row.value === DAMAGED) throw damagedRow(this.#log.name, row.key);
    return row;
  }

  #storedKey(key: Uint8Array): Uint8Array {
    return keys.content(KINDS.store, this.#log.number, key);
  }
}

/**
 * Splits a store's key range into the rows of finished commands, and the events that an unfinished command may have
 * appended. The fingerprint, a copy and a load cover only the former.
 */
export function divideStoreRows(
  rows: RowView,
  { name, number }: Progress,
): { finished: KeySpan[]; unfinished: KeySpan[] } {
  const stored = (key: Uint8Array): Uint8Array => keys.content(KINDS.store, number, key);
  const get = (key: Uint8Array): Uint8Array | undefined => {
    const value = rows.get(stored(key));
    if (value === DAMAGED) throw damagedRow(name, stored(key));
    return value;
  };
  const unfinished = unpublishedEvents({ get }).map(([from, below]): KeySpan => [stored(from), stored(below)]);
  const [first, end] = keys.ofLog(KINDS.store, number);
  const finished = [...unfinished, [end]].map(([from], at): KeySpan => [
    unfinished[at - 1]?.[1] ?? first,
    from as Uint8Array,
  ]);
  return { finished, unfinished };
}
