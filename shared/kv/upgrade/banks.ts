/**
 * An old store has two banks of rows for its keys, leases and users. Clients see the live bank. The idle bank is empty,
 * or holds a state that is being installed, or a replaced state that is being removed. Flipping one flag in the head
 * thus replaces everything atomically.
 *
 * Row keys in the lower bank are as described in `rows.ts`. In the upper bank, `UPPER` is added to their first byte.
 */
import type { ReadableRows, Row, WritableRows } from '#shared/machine/state-machine.ts';
import { readHead } from './head.ts';
import type { Head } from './head.ts';
import { KIND } from './rows.ts';
import { readableWithTrie, writableWithTrie } from './trie.ts';

const UPPER = 128;
/** The kinds of rows that belong to neither bank, in ascending order. */
const COMMON: readonly number[] = [KIND.head, KIND.alarm, KIND.member, KIND.install, KIND.leader];
/** The most that one call of `clearIdle` removes. It determines the effect of a command, so it must not change. */
const CLEARED = { rows: 4_000, bytes: 4 * 1024 * 1024 };

/** Returns a read-only view of the live bank. */
export function liveRows(all: ReadableRows): ReadableRows {
  const { isUpper, hasTrie } = readHead(all);
  const rows = isUpper ? upper(all) : all;
  return hasTrie ? readableWithTrie(rows) : rows;
}

/** Returns a writable view of the live bank. The view follows `head.isUpper` if a command switches banks. */
export function liveRowsOf(all: WritableRows, head: Head): WritableRows {
  return writableWithTrie(writable(all, head, true), head);
}

export function idleRowsOf(all: WritableRows, head: Head): WritableRows {
  return writableWithTrie(writable(all, head, false), head);
}

/** Removes some rows of the idle bank, if it has leftovers. */
export function clearIdle(all: WritableRows, head: Head): void {
  if (!head.hasLeftovers) return;
  const keys: Uint8Array[] = [];
  let bytes = 0;
  const isEnough = (): boolean => keys.length === CLEARED.rows || bytes >= CLEARED.bytes;
  for (const { key, value } of rowsOfBank(all, !head.isUpper)) {
    keys.push(key);
    bytes += value.length;
    if (isEnough()) break;
  }
  for (const key of keys) all.delete(key);
  head.hasLeftovers = isEnough();
}

/** Returns the key under which a row is stored in the given bank. */
export function storedKey(key: Uint8Array, isUpper: boolean): Uint8Array {
  return isUpper && !isCommon(key) ? shifted(key, UPPER) : key;
}

/** The inverse of `storedKey`. `isUpper` is undefined for a row that belongs to neither bank. */
export function bankOf(stored: Uint8Array): { readonly key: Uint8Array; readonly isUpper: boolean | undefined } {
  if (isCommon(stored)) return { key: stored, isUpper: undefined };
  const isUpper = (stored[0] ?? 0) >= UPPER;
  return { key: isUpper ? shifted(stored, -UPPER) : stored, isUpper };
}

function* rowsOfBank(all: ReadableRows, isUpper: boolean): Iterable<Row> {
  if (isUpper) yield* all.range(Uint8Array.of(UPPER));
  else
    for (const [at, kind] of COMMON.entries())
      yield* all.range(Uint8Array.of(kind + 1), Uint8Array.of(COMMON[at + 1] ?? UPPER));
}

function upper(all: ReadableRows): ReadableRows {
  return { get: (key) => all.get(storedKey(key, true)), range: (from, below) => rangeIn(all, true, from, below) };
}

function writable(all: WritableRows, head: Head, isLive: boolean): WritableRows {
  return {
    get: (key) => all.get(storedKey(key, head.isUpper === isLive)),
    range: (from, below) => rangeIn(all, head.isUpper === isLive, from, below),
    isTimeToPause: () => all.isTimeToPause?.() === true,
    set: (key, value) => {
      all.set(storedKey(key, head.isUpper === isLive), value);
    },
    delete: (key) => {
      all.delete(storedKey(key, head.isUpper === isLive));
    },
  };
}

/** Reads a range of one bank. The range must not span several kinds of rows. */
function rangeIn(all: ReadableRows, isUpper: boolean, from: Uint8Array, below: Uint8Array | undefined): Iterable<Row> {
  return isUpper && !isCommon(from) ? upperRange(all, from, below) : all.range(from, below);
}

function* upperRange(all: ReadableRows, from: Uint8Array, below: Uint8Array | undefined): Iterable<Row> {
  for (const { key, value } of all.range(shifted(from, UPPER), below && shifted(below, UPPER)))
    yield { key: shifted(key, -UPPER), value };
}

function isCommon(key: Uint8Array): boolean {
  return COMMON.includes(key[0] ?? KIND.head);
}

function shifted(key: Uint8Array, by: number): Uint8Array {
  const copy = new Uint8Array(key);
  copy[0] = (key[0] ?? 0) + by;
  return copy;
}
