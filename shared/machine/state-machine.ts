/**
 * A state machine gives the commands of a log a meaning: rows, and a result for each command. Every learner applies the same commands in
 * the same order, so all of them reach the same rows (R11), and they compare fingerprints of the rows (R16). A log without a state machine
 * keeps its values and nothing else.
 */

import { briefCopy } from '#shared/base/bytes.ts';

/** Key and value of a row. Keys are ordered byte by byte. */
export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Read access to the rows of one state machine. The returned arrays are copies. */
export interface ReadableRows {
  get(key: Uint8Array): Uint8Array | undefined;
  /**
   * Iterates over the rows with from ≤ key < below in ascending order; without `below`, up to the last row. Finish the
   * loop before the next `yield`, unless these are the rows that `apply` received.
   */
  range(from: Uint8Array, below?: Uint8Array): Iterable<Row>;
  /**
   * Returns true if many or large rows were read since it last returned true. The result differs between learners, so
   * use it only to decide whether to `yield`.
   */
  isTimeToPause?(): boolean;
}

export interface WritableRows extends ReadableRows {
  /** The key may have up to `KEY_BYTES_MAX` bytes. The value has from 1 to `ROW_VALUE_BYTES_MAX`. */
  set(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
}

export const KEY_BYTES_MAX = 1_900;
/**
 * Maximum size of a row's value, which a learner holds in memory while it copies the row. This is not a setting,
 * because all learners must refuse the same rows (R11).
 */
export const ROW_VALUE_BYTES_MAX = 64 * 1024 * 1024;

export interface StateMachine {
  /** The newest command version that this machine understands. Raise it with every new kind of command. Default 1. */
  readonly version?: number;

  /**
   * Turns a client's input into the command that enters the log. It runs only at the learner that received the request,
   * so this is the place to fix everything that could differ between learners: configurable limits, random ids, the
   * time. Throw INVALID_ARGUMENT for input that the machine does not understand, so that it never enters the log.
   *
   * `version` is the newest command version that all learners understand. During a rolling upgrade it rises only once
   * all are upgraded; until then, refuse newer commands here.
   */
  check(command: Uint8Array, version: number): Uint8Array;

  /**
   * Applies a command and returns its result. **Only the command and the rows may decide**: no clock, no randomness, no setting, no
   * variable that outlives the call. The changes of a command become visible together, after its end.
   *
   * A command that takes longer than about a millisecond returns a generator, which yields now and then so that other logs go on meanwhile,
   * and returns the result at its end. A command that throws stops its log at this learner, and nothing else.
   */
  apply(command: Uint8Array, rows: WritableRows): Uint8Array | Generator<void, Uint8Array>;

  /** Answers a read-only query about the rows. Throws INVALID_ARGUMENT for a query that it does not understand. */
  read(question: Uint8Array, rows: ReadableRows): Uint8Array;
}

/** Copies bytes that a state machine returned, because the machine may reuse its array. Throws like `requireBytes`. */
export function copyMachineBytes(given: unknown, what: string): Uint8Array {
  requireBytes(given, what);
  return briefCopy(given);
}

/** Throws if a state machine returned anything but bytes, such as the promise of an `async` method. */
export function requireBytes(given: unknown, what: string): asserts given is Uint8Array {
  if (given instanceof Uint8Array) return;
  const isPromise = given instanceof Promise;
  // Nothing awaits this promise, so its rejection would be unhandled.
  if (isPromise) given.catch(() => undefined);
  throw new TypeError(`${what} is ${isPromise ? 'a promise' : typeof given}, not a Uint8Array`);
}

/** Returns the state machine of a log, or undefined if it has none. All learners must use the same mapping. */
export type MachineOf = (log: string) => StateMachine | undefined;
