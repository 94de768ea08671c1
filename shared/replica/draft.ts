/**
 * The rows as a state machine sees them. Its writes are buffered until its command ends, and it receives only copies of
 * values. So a machine that throws, or that modifies an array it was given, cannot corrupt the replica.
 */
import { after, copyOf } from '#shared/base/bytes.ts';
import { messageOf } from '#shared/base/errors.ts';
import { copyMachineBytes, KEY_BYTES_MAX, requireBytes, ROW_VALUE_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { Row, WritableRows } from '#shared/machine/state-machine.ts';
import { Changes } from './changes.ts';
import { Damage, damagedRow, ReplicaDamage, TooLarge } from './damage.ts';
import { keys, KINDS, PREFIX_BYTES } from './keys.ts';
import type { Progress } from './progress.ts';
import { DAMAGED } from './rows.ts';
import type { RowView } from './rows.ts';

/** `isTimeToPause` returns true after this many bytes were read. Each row counts as `ROW_BYTES` more than its size. */
const PAUSE_BYTES = 4 * 1024 * 1024;
const ROW_BYTES = 1024;
/** Extra bytes of memory that a changed row needs until it is saved, beyond what `Changes` counts. */
const SAVING_BYTES = 700;
/** Maximum rows in one page of a range. The first page has a single row, because most callers want only that. */
const PAGE_ROWS_MAX = 256;

export class Draft implements WritableRows {
  /** The buffered writes, under their full keys in the replica. */
  readonly changes = new Changes();
  /** Total bytes of the values returned to the machine, which may still hold all of them in memory. */
  handedOutBytes = 0;
  readonly #rows: RowView;
  readonly #log: Progress;
  readonly #bytesMax: number;
  #readBytes = 0;
  #isLent = false;
  /**
   * R11: an error that fails the command even if the machine catches it. Other learners would not get the error, so
   * continuing would make this learner's state diverge.
   */
  #fault: Error | undefined;

  /** `bytesMax` limits the memory of the buffered writes. */
  constructor(rows: RowView, log: Progress, bytesMax = Infinity) {
    this.#rows = rows;
    this.#log = log;
    this.#bytesMax = bytesMax;
  }

  get memoryBytes(): number {
    return this.changes.bytes + this.changes.size * SAVING_BYTES;
  }

  /** Runs machine code up to its end or its next `yield`. The machine may read rows only during such a call. */
  lend<T>(run: () => T): T {
    this.#isLent = true;
    try {
      const result = run();
      if (this.#fault === undefined) return result;
    } catch (error) {
      if (this.#fault === undefined) throw asError(error);
    } finally {
      this.#isLent = false;
    }
    throw this.#fault;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const stored = this.#storedKey(key);
    if (key.length > KEY_BYTES_MAX) return undefined;
    const change = this.changes.get(stored);
    const value = change === undefined ? this.#read(() => this.#rows.get(stored)) : change.value;
    return value && this.#handOut({ key: stored, value });
  }

  /** The machine may change rows during the iteration, which still shows them as they were at the call. */
  range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    const first = this.#storedKey(from);
    const end = below === undefined ? keys.ofLog(KINDS.machine, this.#log.number)[1] : this.#storedKey(below);
    const rows = this.changes.clone().over(this.#storedRows(first, end), first, end);
    return Iterator.from(rows).map((row) => ({
      key: copyOf(row.key.subarray(PREFIX_BYTES)),
      value: this.#handOut(row),
    }));
  }

  isTimeToPause(): boolean {
    if (this.#readBytes < PAUSE_BYTES) return false;
    this.#readBytes = 0;
    return true;
  }

  set(key: Uint8Array, given: Uint8Array): void {
    requireBytes(key, 'the key of a row');
    const value = copyMachineBytes(given, 'the value of a row');
    if (key.length > KEY_BYTES_MAX || value.length === 0)
      throw new Error(
        `a row has a key of ${key.length} bytes and a value of ${value.length}; up to ${KEY_BYTES_MAX} and at least 1 are allowed`,
      );
    if (value.length > ROW_VALUE_BYTES_MAX)
      this.#fail(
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
    this.changes.put({ key: this.#storedKey(key), value });
    if (this.memoryBytes <= this.#bytesMax) return;
    const what = `its changes of ${this.changes.size} rows need more than ${this.#bytesMax} bytes of memory`;
    this.#fail(new TooLarge(`${what}. The log goes on if this learner is started with a higher --max-old-space-size`));
  }

  /** Reads one page at a time, so that no LMDB cursor stays open if the machine yields or abandons its loop. */
  *#storedRows(first: Uint8Array, below: Uint8Array): Iterable<Row> {
    for (
      let [from, most]: [Uint8Array | undefined, number] = [first, 1];
      from !== undefined;
      most = Math.min(4 * most, PAGE_ROWS_MAX)
    ) {
      const page: Row[] = [];
      const start: Uint8Array = from;
      from = this.#read(() => {
        let bytes = 0;
        for (const row of this.#rows.range(start, below))
          if (page.push(row) === most || (bytes += row.value.length) >= PAUSE_BYTES) return after(row.key);
        return undefined;
      });
      yield* page;
    }
  }

  #read<T>(read: () => T): T {
    if (!this.#isLent) throw new Error('a state machine used its rows after the call that got them had returned');
    try {
      return read();
    } catch (error) {
      if (error instanceof Damage || error instanceof ReplicaDamage) this.#fail(error);
      throw error;
    }
  }

  #handOut({ key, value }: Row): Uint8Array {
    if (value.length === DAMAGED.length) this.#fail(damagedRow(this.#log.name, key));
    this.handedOutBytes += value.length;
    this.#readBytes += ROW_BYTES + key.length + value.length;
    return copyOf(value);
  }

  /**
   * Converts a machine's key to its key in the replica. An overlong key is shortened to a bound that selects the same
   * rows in a range. A plain array of numbers is accepted as a key too.
   */
  #storedKey(key: Uint8Array): Uint8Array {
    if (!(key instanceof Uint8Array) && !Array.isArray(key))
      throw new TypeError(`the key of a row is ${typeof key}, not a Uint8Array`);
    return keys.content(
      KINDS.machine,
      this.#log.number,
      key.length <= KEY_BYTES_MAX ? key : after(key.slice(0, KEY_BYTES_MAX)),
    );
  }

  #fail(error: Error): never {
    throw (this.#fault ??= error);
  }
}

/**
 * Converts a thrown value to an Error. A machine may throw anything, even a revoked proxy, on which `instanceof`
 * throws.
 */
function asError(thrown: unknown): Error {
  try {
    if (thrown instanceof Error) return thrown;
  } catch {
    // Fall through: `messageOf` can describe such a value.
  }
  return new Error(messageOf(thrown));
}
