/** The rows of one log's state machine: in the learner's store, with a fingerprint that every command updates (R16). */
import { after } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import { RowSum } from '../machine/row-sum.ts';
import { bytesOfMachine } from '../machine/state-machine.ts';
import type { StateMachine } from '../machine/state-machine.ts';
import type { RowBuffer } from './buffer.ts';
import { ROWS_DIFFER } from './contents.ts';
import { Damage, HalfApplied } from './damage.ts';
import { Draft } from './draft.ts';
import type { LogEntry } from './head.ts';
import { LogRows } from './log-rows.ts';
import { PREFIX_BYTES } from './rows.ts';

/** Rows that a command changed and that are read before others get their turn. */
const READ_AT_ONCE = 1_000;
/** After commands have changed this much, the next one begins with a pause, in which it can be made to wait for a save (R14). */
const CHANGED_BYTES_AT_ONCE = 4 * 1024 * 1024;

export class MachineState {
  readonly #machine: StateMachine;
  readonly #buffer: RowBuffer;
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
    this.#rows = new LogRows(buffer.cached, name, number);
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
    const draft = new Draft(this.#rows, this.#machine, this.#commandBytesMax);
    draft.cache = this.#entry.cache ??= {};
    this.#entry.draft = draft;
    let applied: unknown = draft.lend(() => this.#machine.apply(draft.handedOut(command), draft));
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
    for (const { key, value, hash } of changes) {
      const before = this.#rows.stored(key, hash, false);
      if (before !== undefined) difference.count(key, PREFIX_BYTES, before, -1);
      if (value !== undefined) difference.count(key, PREFIX_BYTES, value, 1);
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
    try {
      for (const { key, value, hash } of changes) this.#buffer.put(key, value, hash);
    } catch (error) {
      throw new HalfApplied(this.#entry.name, error);
    }
    return result;
  }

  read(question: Uint8Array): Uint8Array {
    const draft = new Draft(this.#rows, this.#machine);
    const read = (): unknown => this.#machine.read(draft.handedOut(question), draft);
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
