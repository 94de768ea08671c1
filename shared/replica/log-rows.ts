/** Reads the rows of one log's state machine. */
import { partOf } from '../base/bytes.ts';
import { decodeText } from '../base/text.ts';
import { KEY_BYTES_MAX } from '../machine/state-machine.ts';
import type { Passed, ReadableRows, Row } from '../machine/state-machine.ts';
import type { Readable, RowBuffer } from './buffer.ts';
import { Damage } from './damage.ts';
import { keys, PREFIX_BYTES } from './rows.ts';

/** So many rows that are passed over count as one that is read: passing is cheaper, but must lead to a pause, too. */
const PASSED_PER_ROW = 10;

/**
 * The rows of a log, by the keys that its state machine uses. No row has a longer key than `KEY_BYTES_MAX`. What it returns belongs to the
 * store: nobody may change it.
 */
export class LogRows implements ReadableRows {
  readonly #buffer: Readable;
  readonly #name: string;
  readonly #log: number;

  constructor(buffer: Readable, name: string, log: number) {
    this.#buffer = buffer;
    this.#name = name;
    this.#log = log;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return key.length > KEY_BYTES_MAX ? undefined : this.stored(this.storedKey(key));
  }

  /** The key under which the store has this row. For one that is too long, a bound with no row between the two. */
  storedKey(key: Uint8Array): Uint8Array {
    return keys.machine(this.#log, boundOf(key));
  }

  /** The same for the end of a range. */
  storedEnd(below: Uint8Array | undefined): Uint8Array {
    return below === undefined ? keys.machines(this.#log)[1] : this.storedKey(below);
  }

  /** A row by its stored key. See `Readable`. */
  stored(key: Uint8Array, hash?: number, mayKeep?: boolean): Uint8Array | undefined {
    const value = this.#buffer.get(key, hash, mayKeep);
    return value === undefined ? undefined : this.sound(key, value);
  }

  /** Rows with their stored keys. Each value must go through `sound`. */
  storedRange(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    return this.#buffer.range(from, below);
  }

  range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    if (below === undefined || !isNext(from, below)) return this.#between(from, below);
    // To look up one row is much faster than to go through a range.
    const value = this.get(from);
    return value === undefined ? [] : [{ key: from, value }];
  }

  pass(from: Uint8Array, below: Uint8Array, most: number): Passed {
    const { count, next } = this.#buffer.pass(this.storedKey(from), this.storedKey(below), most);
    this.#buffer.effort.count += Math.ceil(count / PASSED_PER_ROW);
    return { count, next: next?.subarray(PREFIX_BYTES) };
  }

  isTimeToPause(): boolean {
    return this.#buffer.effort.isMuch();
  }

  *#between(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    for (const { key, value } of this.storedRange(this.storedKey(from), this.storedEnd(below)))
      yield { key: partOf(key, PREFIX_BYTES), value: this.sound(key, value) };
  }

  /** Counts a row, and returns its value. An empty one stands for damage on disk. `key`: as it is stored. */
  sound(key: Uint8Array, value: Uint8Array): Uint8Array {
    this.#buffer.effort.add(key, value);
    if (value.length > 0) return value;
    throw new Damage(this.#name, `has a damaged row ${describeKey(key.subarray(PREFIX_BYTES))} in its state machine`);
  }
}

/** The rows of a log at one moment. They need space on disk until `close` is called. */
export interface LogSnapshot {
  readonly rows: ReadableRows;
  /** Takes an error from reading the rows, and returns the one for the caller. Damage stops the log. */
  readonly failed: (error: unknown) => unknown;
  /** See `RowSnapshot`. */
  readonly isTooCostly?: () => boolean;
  readonly close: () => void;
}

export function snapshotOf(buffer: RowBuffer, name: string, log: number): Omit<LogSnapshot, 'failed'> {
  const snapshot = buffer.snapshot();
  return {
    rows: new LogRows({ ...snapshot, effort: buffer.effort }, name, log),
    isTooCostly: () => snapshot.isTooCostly?.() === true,
    close: () => {
      snapshot.close();
    },
  };
}

/** Whether no key lies between these. */
export function isNext(key: Uint8Array, next: Uint8Array): boolean {
  if (next.length !== key.length + 1 || next[key.length] !== 0) return false;
  for (let i = 0; i < key.length; i++) if (key[i] !== next[i]) return false;
  return true;
}

/** A bound that a disk can look for. Between it and the one that was given, there is no row. */
function boundOf(key: Uint8Array): Uint8Array {
  if (key.length <= KEY_BYTES_MAX) return key;
  const bound = new Uint8Array(KEY_BYTES_MAX + 1);
  bound.set(key.subarray(0, KEY_BYTES_MAX));
  return bound;
}

/** A key for people: as text where it is printable, otherwise in hex digits. */
export function describeKey(key: Uint8Array): string {
  const text = decodeText(key);
  if (/^[\x20-\x7e]+$/.test(text)) return JSON.stringify(text);
  return `0x${key.toHex()}`;
}
