/**
 * A state machine gives the commands of a log a meaning: rows, and a result for each command. Every learner applies the same commands in
 * the same order, so all of them reach the same rows (R11), and they compare fingerprints of the rows (R16). A log without a state machine
 * keeps its values and nothing else.
 */

import { briefCopy } from '../base/bytes.ts';

/** Key and value of a row. Keys are ordered byte by byte. */
export interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The rows of one state machine. The arrays that it returns are copies. */
export interface ReadableRows {
  get(key: Uint8Array): Uint8Array | undefined;
  /** Rows with from ≤ key < below, ascending. Without `below`, to the last row. Leave the loop before the next `yield`, unless the rows are those of a command. */
  range(from: Uint8Array, below?: Uint8Array): Iterable<Row>;
  /**
   * Whether many or large rows were read since this was last true. It differs
   * between learners, so it may decide only whether to `yield`.
   */
  isTimeToPause?(): boolean;
}

export interface WritableRows extends ReadableRows {
  /** The key may have up to `KEY_BYTES_MAX` bytes. The value has from 1 to `ROW_VALUE_BYTES_MAX`. */
  set(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
}

export const KEY_BYTES_MAX = 1_900;
/** A learner that copies a row holds all of it in memory. Not a setting: all learners must refuse the same rows (R11). */
export const ROW_VALUE_BYTES_MAX = 64 * 1024 * 1024;

export interface StateMachine {
  /** The newest version of commands that it understands, from 1. Raise it with every new kind of command. Default 1. */
  readonly version?: number;

  /**
   * Turns what a client sent into the command that enters the log, at the learner that was asked. Everything that must not differ between
   * learners is settled here: limits that are settings, random ids, the time. Throws INVALID_ARGUMENT for a command that it does not
   * understand, so that the log never holds one.
   *
   * `version`: what all learners understand. It rises while they are updated one by one; until then, newer commands are refused here.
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

  /** Answers a question about the rows, and changes nothing. Throws INVALID_ARGUMENT for a question that it does not understand. */
  read(question: Uint8Array, rows: ReadableRows): Uint8Array;
}

/** A copy of the bytes that a state machine gave: it may use its array again. Throws as `requireBytes`. */
export function bytesOfMachine(given: unknown, what: string): Uint8Array {
  requireBytes(given, what);
  return briefCopy(given);
}

/** Throws if a state machine gave something else, such as the promise of an `async` method, which no log can wait for. */
export function requireBytes(given: unknown, what: string): asserts given is Uint8Array {
  if (given instanceof Uint8Array) return;
  const isPromise = given instanceof Promise;
  // Nobody else hears it if that promise is rejected.
  if (isPromise) given.catch(() => undefined);
  throw new TypeError(`${what} is ${isPromise ? 'a promise' : typeof given}, not a Uint8Array`);
}

/** The state machine of a log, undefined for a log without one. It must be the same at all learners. */
export type MachineOf = (log: string) => StateMachine | undefined;
