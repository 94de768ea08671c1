/** Runs the state machine of a log on its rows, and keeps their fingerprint up to date (R16). */
import { copyOf } from '#shared/base/bytes.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import { copyMachineBytes } from '#shared/machine/state-machine.ts';
import type { ReadableRows, StateMachine } from '#shared/machine/state-machine.ts';
import { Damage, damagedRow, ROWS_DIFFER } from './damage.ts';
import { Draft } from './draft.ts';
import { keys, KINDS, PREFIX_BYTES } from './keys.ts';
import type { Progress } from './progress.ts';
import { DAMAGED } from './rows.ts';
import type { Rows } from './rows.ts';

/** While it updates the fingerprint after a command, `apply` yields after this many changed rows. */
const READ_AT_ONCE = 1_000;

type Machine = Pick<StateMachine, 'apply'> & Partial<StateMachine>;

export class StoredMachine {
  readonly #machine: Machine;
  readonly #rows: Rows;
  readonly #log: Progress;
  readonly #commandBytesMax: number;
  #draft: Draft | undefined;

  constructor(machine: Machine, rows: Rows, log: Progress, commandBytesMax = Infinity) {
    this.#machine = machine;
    this.#rows = rows;
    this.#log = log;
    this.#commandBytesMax = commandBytesMax;
  }

  /** Bytes of memory held by the command in progress, or 0 if there is none. */
  get commandBytes(): number {
    return this.#draft === undefined ? 0 : this.#draft.memoryBytes + this.#draft.handedOutBytes;
  }

  /** Runs a command. Its changes become visible together, in the last step. If the machine throws, nothing changes. */
  *apply(command: Uint8Array): Generator<void, Uint8Array> {
    const draft = (this.#draft = new Draft(this.#rows, this.#log, this.#commandBytesMax));
    try {
      let applied: unknown = draft.lend(() => this.#machine.apply(copyOf(command), draft));
      if (isGenerator(applied)) {
        const next = applied.next.bind(applied);
        let step = draft.lend(next);
        for (; step.done !== true; step = draft.lend(next)) yield;
        applied = step.value;
      }
      const result = copyMachineBytes(applied, 'the result of the command');
      const changes = draft.changes.all();
      const difference = new RowSum(this.#log.sum.version);
      for (const [at, { key, value }] of changes.entries()) {
        const before = this.#rows.get(key);
        if (before === DAMAGED) throw damagedRow(this.#log.name, key);
        if (before !== undefined) difference.count(key, PREFIX_BYTES, before, -1);
        if (value !== undefined) difference.count(key, PREFIX_BYTES, value, 1);
        if (at % READ_AT_ONCE === READ_AT_ONCE - 1) yield;
      }
      this.#rows.putAll(changes);
      this.#log.sum.join(difference);
      return result;
    } finally {
      this.#draft = undefined;
    }
  }

  ask(question: Uint8Array): Uint8Array {
    const read = (rows: ReadableRows): unknown => this.#machine.read?.(copyOf(question), rows);
    return viewMachine(this.#rows, this.#log, (rows) =>
      copyMachineBytes(read(rows), 'the answer of the state machine'),
    );
  }
}

/** Calls `read` with the rows of a log's state machine, which are valid only during the call. */
export function viewMachine<T>(rows: Rows, log: Progress, read: (rows: ReadableRows) => T): T {
  const draft = new Draft(rows, log);
  return draft.lend(() => read(draft));
}

/**
 * Reads all rows of a state machine, and throws `Damage` unless they match its fingerprint. This finds missing rows,
 * which per-row checksums cannot. If `renewed` is given, the rows are also added to that sum.
 */
export function* verifyMachineRows(rows: Rows, log: Progress, renewed?: RowSum): Steps<void> {
  const found = new RowSum(log.sum.version);
  yield* rows.scan(...keys.ofLog(KINDS.machine, log.number), ({ key, value }) => {
    if (value === DAMAGED) throw damagedRow(log.name, key);
    found.count(key, PREFIX_BYTES, value, 1);
    renewed?.count(key, PREFIX_BYTES, value, 1);
  });
  if (!found.equals(log.sum)) throw new Damage(log.name, ROWS_DIFFER);
}

function isGenerator(given: unknown): given is Generator<void, unknown> {
  return typeof given === 'object' && given !== null && Symbol.iterator in given && 'next' in given;
}
