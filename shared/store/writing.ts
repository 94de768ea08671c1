/** The changes of one revision. They count only once `end` is called; whoever finds a reason to refuse must do so before the first change. */
import type { WritableRows } from '../machine/state-machine.ts';
import type { KeyValue } from '../wire/gen-store/etcd/kv.ts';
import type { Head } from './head.ts';
import { eachKey, stateOf, withValues } from './reading.ts';
import type { Bounds, Found } from './reading.ts';
import { PRESENT, readKey, rowKeys, writeEvent, writeKey } from './rows.ts';
import type { KeyState, Place } from './rows.ts';
import { PAGE } from './steps.ts';
import type { Steps } from './steps.ts';

const NOTHING = new Uint8Array(0);
const NOWHERE: Place = { revision: 0, sub: 0 };

export class Writing {
  readonly rows: WritableRows;
  readonly head: Head;
  #changes = 0;

  constructor(rows: WritableRows, head: Head) {
    this.rows = rows;
    this.head = head;
  }

  /** What can be read now, these changes included. */
  get now(): { readonly revision: number; readonly compacted: number } {
    return { revision: this.head.revision + (this.#changes > 0 ? 1 : 0), compacted: this.head.compacted };
  }

  put(key: Uint8Array, value: Uint8Array, lease: bigint): void {
    const newest = this.#newest(key);
    const before = newest?.version === 0 ? undefined : newest;
    const { revision, sub } = this.#next();
    const state: KeyState = {
      revision,
      sub,
      create: before?.create ?? revision,
      version: (before?.version ?? 0) + 1,
      lease,
      size: value.length,
    };
    this.#writeEvent(key, state, value, newest);
    this.rows.set(rowKeys.key(key), writeKey(state));
    if (newest?.version === 0) this.rows.delete(rowKeys.gone(key));
    if (before?.lease === lease) return;
    this.#detach(key, before);
    if (lease !== 0n) this.rows.set(rowKeys.attached(lease, key), PRESENT);
  }

  /** Deletes the keys of a range, and returns their number. `taken` gets them with their values first. */
  *deleteRange(bounds: Bounds, taken?: KeyValue[]): Steps<number> {
    const found: Found[] = [];
    yield* eachKey(this.rows, bounds, this.now.revision, (each) => found.push(each));
    if (taken !== undefined) for (const each of yield* withValues(this.rows, found)) taken.push(each);
    yield* this.#delete(found);
    return found.length;
  }

  /** Deletes those of the keys that are there. */
  *delete(keys: readonly Uint8Array[]): Steps<void> {
    const found: Found[] = [];
    for (const key of keys) {
      const state = stateOf(this.rows, key);
      if (state !== undefined) found.push({ key, state });
      if (found.length % PAGE === PAGE - 1) yield;
    }
    yield* this.#delete(found);
  }

  /** Ends the revision. Without a change, there was none. */
  end(): void {
    this.head.revision = this.now.revision;
    this.#changes = 0;
  }

  /** Writes the rows kind by kind, which is mostly their order: so they are sorted, and stored, faster. */
  *#delete(found: readonly Found[]): Steps<void> {
    const deletions = found.map(({ key, state: before }) => ({
      key,
      before,
      state: { create: 0, version: 0, lease: 0n, size: 0, ...this.#next() },
    }));
    const writes = [
      ({ key, state, before }: (typeof deletions)[number]): void => {
        this.#writeEvent(key, state, NOTHING, before);
      },
      ({ key, state }: (typeof deletions)[number]): void => {
        this.rows.set(rowKeys.key(key), writeKey(state));
      },
      ({ key, before }: (typeof deletions)[number]): void => {
        this.#detach(key, before);
      },
      ({ key }: (typeof deletions)[number]): void => {
        this.rows.set(rowKeys.gone(key), PRESENT);
      },
    ];
    for (const write of writes)
      for (const [at, deletion] of deletions.entries()) {
        write(deletion);
        if (at % PAGE === PAGE - 1) yield;
      }
  }

  #writeEvent(key: Uint8Array, state: KeyState, value: Uint8Array, before: Place = NOWHERE): void {
    this.rows.set(rowKeys.event(state), writeEvent(state, key, value, before));
    this.head.bytes += key.length + value.length;
  }

  #next(): Place {
    return { revision: this.head.revision + 1, sub: this.#changes++ };
  }

  #newest(key: Uint8Array): KeyState | undefined {
    const row = this.rows.get(rowKeys.key(key));
    return row === undefined ? undefined : readKey(row);
  }

  #detach(key: Uint8Array, before: KeyState | undefined): void {
    if (before !== undefined && before.lease !== 0n) this.rows.delete(rowKeys.attached(before.lease, key));
  }
}
