/** The rows of one log's state machine: in the learner's store, with a fingerprint that every command updates (R16). */
import { after, briefCopy, copyOf, partOf } from '../base/bytes.ts';
import { SynodError, messageOf } from '../base/errors.ts';
import { textOfKey } from '../base/key-text.ts';
import { decodeText } from '../base/text.ts';
import { RowSum } from '../machine/row-sum.ts';
import { bytesOfMachine, KEY_BYTES_MAX, ROW_VALUE_BYTES_MAX } from '../machine/state-machine.ts';
import type { Cache, Passed, ReadableRows, Row, StateMachine, WritableRows } from '../machine/state-machine.ts';
import type { RowBuffer } from './buffer.ts';
import { Changes, Effort } from './changes.ts';
import { ROWS_DIFFER } from './contents.ts';
import { Damage, HalfApplied, StoreDamage, TooLarge } from './damage.ts';
import type { LogEntry } from './head.ts';
import { keys, PREFIX_BYTES } from './rows.ts';
import type { Amount } from './rows.ts';

/** Rows that a command changed and that are read before others get their turn. */
const READ_AT_ONCE = 1_000;
/** Longer values, and further rows, are looked up again rather than kept until the end of the command (R14). */
const KEPT_BYTES_MAX = 1_024;
const KEPT_ROWS_MAX = 10_000;
/** After commands have changed this much, the next one begins with a pause, in which it can be made to wait for a save (R14). */
const CHANGED_BYTES_AT_ONCE = 4 * 1024 * 1024;
/** What a changed row needs until it is saved, beyond what `Changes` counts for it. */
const SAVING_BYTES = 800;
/** What a row that a command has read and kept needs beyond its key and value. */
const READ_ROW_BYTES = 500;
/** What a command reads after this many steps is not counted. Otherwise an endless one would seem to grow, and others would wait for it. */
const COUNTED_STEPS = 5_000;

export class MachineState {
  readonly #machine: StateMachine;
  readonly #buffer: RowBuffer;
  /** Its number in the store. */
  readonly #log: number;
  readonly #rows: LogRows;
  readonly #entry: LogEntry;
  readonly #commandBytesMax: number;
  #changedBytes = 0;
  /** The command that has paused. Nothing else refers to it, so that `rewind` frees all that it holds. */
  #run: Generator<void, Uint8Array> | undefined;

  /** `commandBytesMax`: see `StoreOptions`. */
  constructor(machine: StateMachine, buffer: RowBuffer, entry: LogEntry, commandBytesMax = Infinity) {
    const { name, number } = entry;
    this.#entry = entry;
    this.#commandBytesMax = commandBytesMax;
    this.#machine = machine;
    this.#buffer = buffer;
    this.#log = number;
    this.#rows = new LogRows(buffer, name, number);
  }

  /** The fingerprint of all rows. */
  get sum(): RowSum {
    return this.#entry.sum;
  }

  /** Gives the rows version 2 of the fingerprint, in its last step. It reads all of them, and throws `Damage` unless they have the old one. */
  *renewSum(): Generator<void, void> {
    const [found, renewed] = [new RowSum(this.sum.version), new RowSum(2)];
    for (let from: Uint8Array | undefined = new Uint8Array(0); from !== undefined;) {
      const rows = this.#rows.range(from);
      from = undefined;
      for (const row of rows) {
        found.add(row);
        renewed.add(row);
        if (!this.#rows.isTimeToPause()) continue;
        from = after(row.key);
        break;
      }
      if (from !== undefined) yield;
    }
    if (!found.equals(this.sum)) throw new Damage(this.#entry.name, ROWS_DIFFER);
    this.#entry.sum = renewed;
  }

  /**
   * Applies a command up to its next pause. Call it again, with the same command, until it returns the result. The changes become visible
   * together, in the last step; if it throws anything but `HalfApplied`, there are none.
   */
  step(command: Uint8Array): Uint8Array | undefined {
    const run = this.#run ?? this.#apply(command);
    this.#run = undefined;
    const step = run.next();
    if (step.done === true) return step.value;
    this.#run = run;
    return undefined;
  }

  /** Forgets the command that has paused, so that the next step begins it again. False if none has begun. */
  rewind(): boolean {
    if (this.#entry.draft === undefined) return false;
    this.#run = undefined;
    this.#entry.draft = undefined;
    return true;
  }

  *#apply(command: Uint8Array): Generator<void, Uint8Array> {
    // Earlier commands may have read much without pausing.
    if (this.#changedBytes >= CHANGED_BYTES_AT_ONCE || this.#rows.isTimeToPause()) {
      this.#changedBytes = 0;
      yield;
    }
    const draft = new Draft(this.#rows, this.#commandBytesMax);
    draft.cache = this.#entry.cache ??= {};
    this.#entry.draft = draft;
    // A copy: what the module does to its argument is not done to the log.
    let applied: unknown = draft.lend(() => this.#machine.apply(copyOf(command), draft));
    if (isGenerator(applied)) {
      const run = applied;
      const next = (): IteratorResult<void, unknown> => run.next();
      let step = draft.lend(next);
      for (; step.done !== true; step = draft.lend(next)) yield;
      applied = step.value;
    }
    const result = bytesOfMachine(applied, 'the result of the command');
    // All old values are read first: where one is damaged, the command has changed nothing.
    const difference = new RowSum(this.sum.version);
    let left = READ_AT_ONCE;
    const { changes } = draft;
    for (const { key, value, text } of changes) {
      const before = draft.before(key, text);
      if (before !== undefined) difference.remove({ key, value: before });
      if (value !== undefined) difference.add({ key, value });
      if (left-- > 0) continue;
      left = READ_AT_ONCE;
      yield;
    }
    if (!this.#buffer.takes(draft)) {
      // In this last pause, the command can be made to wait until the disk has space for it.
      draft.toSave = draft.amount;
      yield;
    }
    this.sum.join(difference);
    this.#changedBytes += draft.bytes;
    this.#entry.draft = undefined;
    // Each is let go as the buffer takes it: to hold all of them twice would nearly double the heap that a command needs.
    draft.clear();
    changes.reverse();
    try {
      for (let change = changes.pop(); change !== undefined; change = changes.pop())
        this.#buffer.put(keys.machine(this.#log, change.key), change.value);
    } catch (error) {
      throw new HalfApplied(this.#entry.name, error);
    }
    return result;
  }

  read(question: Uint8Array): Uint8Array {
    const draft = new Draft(this.#rows);
    const read = (): unknown => this.#machine.read(copyOf(question), draft);
    return draft.lend(() => bytesOfMachine(read(), 'the answer of the state machine'));
  }
}

/** Throws FAILED_PRECONDITION for a log that has no state machine. */
export function requireMachine(log: string, machine: StateMachine | undefined): StateMachine {
  if (machine === undefined) throw new SynodError('FAILED_PRECONDITION', `log "${log}" has no state machine`);
  return machine;
}

/** Throws `Damage` unless the rows of a log's state machine have its fingerprint. No checksum shows that a row is missing. */
export function requireWhole(buffer: RowBuffer, { name, number, sum }: LogEntry): void {
  const found = new RowSum(sum.version);
  for (const row of new LogRows(buffer, name, number).range(new Uint8Array(0))) found.add(row);
  if (!found.equals(sum)) throw new Damage(name, ROWS_DIFFER);
}

function isGenerator(given: unknown): given is Generator<void, unknown> {
  return typeof given === 'object' && given !== null && Symbol.iterator in given && 'next' in given;
}

/** So many rows that are passed over count as one that is read: passing is cheaper, but must lead to a pause, too. */
const PASSED_PER_ROW = 10;

type Readable = Pick<RowBuffer, 'get' | 'range' | 'pass' | 'effort'>;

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
    if (key.length > KEY_BYTES_MAX) return undefined;
    const value = this.#buffer.get(keys.machine(this.#log, key));
    return value === undefined ? undefined : this.#sound(key, value);
  }

  range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    if (below === undefined || !isNext(from, below)) return this.#between(from, below);
    // To look up one row is much faster than to go through a range.
    const value = this.get(from);
    return value === undefined ? [] : [{ key: from, value }];
  }

  pass(from: Uint8Array, below: Uint8Array, most: number): Passed {
    const [first, end] = [from, below].map((key) => keys.machine(this.#log, boundOf(key))) as [Uint8Array, Uint8Array];
    const { count, next } = this.#buffer.pass(first, end, most);
    this.#buffer.effort.count += Math.ceil(count / PASSED_PER_ROW);
    return { count, next: next?.subarray(PREFIX_BYTES) };
  }

  isTimeToPause(): boolean {
    return this.#buffer.effort.isMuch();
  }

  *#between(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    const end = below === undefined ? keys.machines(this.#log)[1] : keys.machine(this.#log, boundOf(below));
    for (const row of this.#buffer.range(keys.machine(this.#log, boundOf(from)), end)) {
      const key = partOf(row.key, PREFIX_BYTES);
      yield { key, value: this.#sound(key, row.value) };
    }
  }

  /** Counts a row, and returns its value. An empty one stands for damage on disk. */
  #sound(key: Uint8Array, value: Uint8Array): Uint8Array {
    this.#buffer.effort.add(key, value);
    if (value.length > 0) return value;
    throw new Damage(this.#name, `has a damaged row ${describeKey(key)} in its state machine`);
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
function isNext(key: Uint8Array, next: Uint8Array): boolean {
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

/**
 * The rows as a module sees them: with the changes of its command, which nobody else sees yet. It gets copies, so whatever it does to them
 * changes nothing.
 */
class Draft implements WritableRows {
  /** Set once the command is complete, if the disk may lack the space for it. */
  toSave: Amount | undefined;
  cache: Cache | undefined;
  readonly #rows: LogRows;
  #changes = new Changes();
  readonly #effort = new Effort();
  /** Rows that were looked up, as they were before the command, by the texts of their keys. */
  readonly #read = new Map<string, Uint8Array | undefined>();
  /** The ranges of the store that the module has begun and not finished. Each holds one of the few readers of LMDB. */
  readonly #open = new Set<Iterator<Row>>();
  readonly #bytesMax: number;
  #readBytes = 0;
  #steps = 0;
  #isLent = false;
  #damage: Error | undefined;

  constructor(rows: LogRows, bytesMax = Infinity) {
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
      for (const rows of this.#open) rows.return?.();
      this.#open.clear();
    }
    // R11: other learners can read that row, and come to another result.
    throw this.#damage;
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

  /** The rows as they were before the command. A range that a pause has closed is opened again after its last row. */
  *#stored(givenFrom: Uint8Array, givenBelow?: Uint8Array): Iterable<Row> {
    // The module may use its arrays again before then.
    const [from, below] = [briefCopy(givenFrom), givenBelow === undefined ? undefined : briefCopy(givenBelow)];
    for (let last: Row | undefined; ;) {
      const rows = this.#reading(() =>
        this.#rows.range(last === undefined ? from : after(last.key), below)[Symbol.iterator](),
      );
      const next = (): IteratorResult<Row> => rows.next();
      this.#open.add(rows);
      try {
        while (this.#open.has(rows)) {
          const step = this.#reading(next);
          if (step.done === true) return;
          last = step.value;
          yield last;
        }
      } finally {
        this.#open.delete(rows);
        rows.return?.();
      }
    }
  }

  get changes(): Changes['all'] {
    return this.#changes.all;
  }

  clear(): void {
    this.#changes = new Changes();
  }

  /** The row as it was before the command. */
  before(key: Uint8Array, text: string): Uint8Array | undefined {
    return this.#read.has(text) ? this.#read.get(text) : this.#rows.get(key);
  }

  #lookUp(key: Uint8Array, text: string): Uint8Array | undefined {
    const value = this.before(key, text);
    if ((value?.length ?? 0) <= KEPT_BYTES_MAX && this.#read.size < KEPT_ROWS_MAX) this.#read.set(text, value);
    return value;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    requireKey(key);
    const text = textOfKey(key);
    const change = this.#changes.get(text);
    const value = change === undefined ? this.#reading(() => this.#lookUp(key, text)) : change.value;
    if (value !== undefined) this.#count(key, value);
    return value === undefined ? undefined : copyOf(value);
  }

  *range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    requireKey(from);
    if (below !== undefined) requireKey(below);
    // The module may change rows while it goes through them, and sees them as they were.
    for (const { key, value } of this.#changes.over(this.#stored(from, below), from, below, this.#effort)) {
      this.#count(key, value);
      yield { key: copyOf(key), value: copyOf(value) };
    }
  }

  isTimeToPause(): boolean {
    return this.#effort.isMuch() || this.#rows.isTimeToPause();
  }

  #count(key: Uint8Array, value: Uint8Array): void {
    this.#effort.add(key, value);
    if (this.#steps <= COUNTED_STEPS) this.#readBytes += key.length + value.length + READ_ROW_BYTES;
  }

  set(givenKey: Uint8Array, givenValue: Uint8Array): void {
    const [key, value] = [
      bytesOfMachine(givenKey, 'the key of a row'),
      bytesOfMachine(givenValue, 'the value of a row'),
    ];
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
    requireKey(key);
    if (key.length <= KEY_BYTES_MAX) this.#put(bytesOfMachine(key, 'the key of a row'), undefined);
  }

  #put(key: Uint8Array, value: Uint8Array | undefined): void {
    this.#changes.put(key, value);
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

/** A key for people: as text where it is printable, otherwise in hex digits. */
export function describeKey(key: Uint8Array): string {
  const text = decodeText(key);
  if (/^[\x20-\x7e]+$/.test(text)) return JSON.stringify(text);
  return `0x${[...key].map((byte) => byte.toString(16).padStart(2, '0')).join('')}`;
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
