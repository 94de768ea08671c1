/** The rows as a state machine sees them: with the changes of its command, which nobody else sees yet. */
import { after, copyOf, fnv1a, partOf } from '../base/bytes.ts';
import { messageOf } from '../base/errors.ts';
import { bytesOfMachine, KEY_BYTES_MAX, requireBytes, ROW_VALUE_BYTES_MAX } from '../machine/state-machine.ts';
import type { Cache, Row, StateMachine, WritableRows } from '../machine/state-machine.ts';
import { Changes, Effort } from './changes.ts';
import { Damage, StoreDamage, TooLarge } from './damage.ts';
import { isNext } from './log-rows.ts';
import type { LogRows } from './log-rows.ts';
import { PREFIX_BYTES } from './rows.ts';
import type { Amount } from './rows.ts';

/** What a changed row needs until it is saved, beyond what `Changes` counts for it. */
const SAVING_BYTES = 800;
/** What a row that a command has read and kept needs beyond its key and value. */
const READ_ROW_BYTES = 500;
/** What a command reads after this many steps is not counted. Otherwise an endless one would seem to grow, and others would wait for it. */
const COUNTED_STEPS = 5_000;

export class Draft implements WritableRows {
  /** Set once the command is complete, if the disk may lack the space for it. */
  toSave: Amount | undefined;
  cache: Cache | undefined;
  readonly #rows: LogRows;
  readonly #isCareful: boolean;
  /** By their stored keys. */
  readonly #changes = new Changes();
  readonly #effort = new Effort();
  /** The ranges of the store that the module has begun and not finished. Each holds one of the few readers of LMDB. */
  #open: Set<Iterator<Row>> | undefined;
  readonly #bytesMax: number;
  #readBytes = 0;
  #steps = 0;
  #isLent = false;
  #damage: Error | undefined;

  constructor(rows: LogRows, machine: StateMachine, bytesMax = Infinity) {
    this.#isCareful = machine.isCareful === true;
    this.#rows = rows;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#changes.bytes;
  }

  get amount(): Amount {
    return this.#changes.amount;
  }

  /** An estimate: it assumes that the command keeps the rows that it has read, and misses whatever else it allocates. */
  get memoryBytes(): number {
    return this.#bytesToSave + this.#readBytes;
  }

  get #bytesToSave(): number {
    return this.#changes.bytes + this.#changes.size * SAVING_BYTES;
  }

  /** Runs code of the module up to its end or its next pause, and closes what it left open. Throws damage even if the module caught it. */
  lend<T>(run: () => T): T {
    this.#isLent = true;
    this.#steps++;
    try {
      const result = run();
      if (this.#damage === undefined) return result;
    } catch (error) {
      if (this.#damage === undefined) throw asError(error);
    } finally {
      this.#isLent = false;
      if (this.#open !== undefined) for (const rows of this.#open) rows.return?.();
      this.#open = undefined;
    }
    // R11: other learners can read that row, and come to another result.
    throw this.#damage;
  }

  /** Bytes of the store for the machine: a copy, unless it is careful, so that whatever it does to them changes nothing. */
  handedOut(bytes: Uint8Array): Uint8Array {
    return this.#isCareful ? bytes : copyOf(bytes);
  }

  get changes(): Changes['all'] {
    return this.#changes.all;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    requireKey(key);
    if (key.length > KEY_BYTES_MAX) return undefined;
    const stored = this.#rows.storedKey(key);
    const hash = fnv1a(stored);
    const change = this.#changes.get(stored, hash);
    const value = change === undefined ? this.#reading(() => this.#rows.stored(stored, hash)) : change.value;
    return value === undefined ? undefined : this.#counted(key, value);
  }

  range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    requireKey(from);
    if (below !== undefined) requireKey(below);
    if (below === undefined || !isNext(from, below))
      return this.#between(this.#rows.storedKey(from), this.#rows.storedEnd(below));
    const value = this.get(from);
    return value === undefined ? [] : [{ key: this.handedOut(from), value }];
  }

  /** The module may change rows while it goes through them, and sees them as they were. */
  *#between(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    for (const row of this.#changes.over(this.#stored(from, below), from, below, this.#effort)) {
      const key = this.handedOut(partOf(row.key, PREFIX_BYTES));
      yield { key, value: this.#counted(key, row.value) };
    }
  }

  /** The rows as they were before the command. A range that a pause has closed is opened again after its last row. */
  *#stored(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    for (let last: Row | undefined; ;) {
      const range = this.#reading(() => this.#rows.storedRange(last === undefined ? from : after(last.key), below));
      const rows = range[Symbol.iterator]();
      const next = (): Row | undefined => {
        const step = rows.next();
        if (step.done === true) return undefined;
        this.#rows.sound(step.value.key, step.value.value);
        return step.value;
      };
      const open = (this.#open ??= new Set()).add(rows);
      try {
        while (open === this.#open) {
          last = this.#reading(next);
          if (last === undefined) return;
          yield last;
        }
      } finally {
        open.delete(rows);
        rows.return?.();
      }
    }
  }

  /** Reads the store for the module. */
  #reading<T>(read: () => T): T {
    if (!this.#isLent) throw new Error('a state machine used its rows after the call that got them had returned');
    try {
      return read();
    } catch (error) {
      if (error instanceof Damage || error instanceof StoreDamage) this.#damage ??= error;
      throw error;
    }
  }

  isTimeToPause(): boolean {
    return this.#effort.isMuch() || this.#rows.isTimeToPause();
  }

  /** Returns the value for the module. */
  #counted(key: Uint8Array, value: Uint8Array): Uint8Array {
    this.#effort.add(key, value);
    if (this.#steps <= COUNTED_STEPS) this.#readBytes += key.length + value.length + READ_ROW_BYTES;
    return this.handedOut(value);
  }

  set(key: Uint8Array, given: Uint8Array): void {
    requireBytes(key, 'the key of a row');
    const value = this.#isCareful ? given : bytesOfMachine(given, 'the value of a row');
    if (key.length > KEY_BYTES_MAX || value.length === 0)
      throw new Error(
        `a row has a key of ${key.length} bytes and a value of ${value.length}; up to ${String(KEY_BYTES_MAX)} and at least 1 are allowed`,
      );
    if (value.length > ROW_VALUE_BYTES_MAX)
      this.#stop(
        new Error(
          `a row has a value of ${value.length} bytes; the limit is ${ROW_VALUE_BYTES_MAX}: split it into several rows`,
        ),
      );
    this.#put(key, value);
  }

  delete(key: Uint8Array): void {
    requireBytes(key, 'the key of a row');
    if (key.length <= KEY_BYTES_MAX) this.#put(key, undefined);
  }

  #put(key: Uint8Array, value: Uint8Array | undefined): void {
    this.#changes.put(this.#rows.storedKey(key), value);
    if (this.#bytesToSave > this.#bytesMax)
      this.#stop(
        new TooLarge(
          `its changes of ${this.#changes.size} rows need more than ${this.#bytesMax} bytes of memory. The log goes on if this learner is started with a higher --max-old-space-size`,
        ),
      );
  }

  /** R11: other learners may have other limits, so a module that caught the error would come to another state than there. */
  #stop(error: Error): never {
    throw (this.#damage ??= error);
  }
}

/** An array of numbers has always worked as a key to look for. */
function requireKey(key: unknown): void {
  if (!(key instanceof Uint8Array) && !Array.isArray(key))
    throw new TypeError(`the key of a row is ${typeof key}, not a Uint8Array`);
}

/** A module may throw anything, even a value that throws when it is looked at, such as a revoked proxy. */
function asError(thrown: unknown): Error {
  try {
    if (thrown instanceof Error) return thrown;
  } catch {
    // It gets a text below.
  }
  return new Error(messageOf(thrown));
}
