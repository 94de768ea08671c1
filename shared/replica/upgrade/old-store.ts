/** A store whose log has had only commands of 0.3.0 and earlier. Its rows are those of a state machine, until it is converted. */
import { bytesEqual } from '../../base/batch.ts';
import { readHead } from '../../kv/upgrade/head.ts';
import { rowKeys } from '../../kv/upgrade/rows.ts';
import type { Row } from '../../machine/state-machine.ts';
import type { StoreState } from '../../kv/state.ts';
import { convert, measure } from '../../kv/upgrade/convert.ts';
import { oldStoreMachine } from '../../kv/upgrade/machine.ts';
import { indexTooLarge, TooLarge } from '../damage.ts';
import { Draft } from '../draft.ts';
import type { Progress } from '../progress.ts';
import type { Rows } from '../rows.ts';
import { StoredMachine, verifyMachineRows, viewMachine } from '../stored-machine.ts';

/** What this learner has left for a store. */
export interface ConversionLimits {
  readonly indexBytesLeft: () => number;
  readonly diskBytesLeft: () => number;
}

export class OldStore {
  readonly #rows: Rows;
  readonly #log: Progress;
  readonly #machine: StoredMachine;

  constructor(rows: Rows, log: Progress, lastRevision: number) {
    this.#rows = rows;
    this.#log = log;
    this.#machine = new StoredMachine(oldStoreMachine(lastRevision), rows, log);
  }

  get revision(): number {
    return viewMachine(this.#rows, this.#log, readHead).revision;
  }

  *apply(command: Uint8Array): Generator<void, void> {
    yield* this.#machine.apply(command);
  }

  /** Throws `Damage`, or `TooLarge` before it has written anything. The old rows stay as they are. */
  *convertInto(store: StoreState, limits: ConversionLimits): Generator<void, void> {
    yield* verifyMachineRows(this.#rows, this.#log);
    const draft = new Draft(this.#rows, this.#log);
    const { indexBytes, diskBytes } = yield* lent(draft, measure(draft));
    const [indexLeft, diskLeft] = [Math.max(0, limits.indexBytesLeft()), Math.max(0, limits.diskBytesLeft())];
    if (indexBytes > indexLeft) throw indexTooLarge(indexBytes, indexBytes - indexLeft);
    if (diskBytes > diskLeft) {
      const lacking = Math.ceil((diskBytes - diskLeft) / 1024 / 1024);
      throw new TooLarge(
        `converting the store to the present format needs ${lacking} MiB more on the disk. Add that, and restart the learner`,
      );
    }
    yield* lent(draft, convert(draft, store));
  }
}

/** The revision of an old store, if this row of its state machine holds it. */
export function oldRevisionIn({ key, value }: Row): number | undefined {
  return bytesEqual(key, rowKeys.head) ? readHead({ get: () => value, range: () => [] }).revision : undefined;
}

function* lent<T>(draft: Draft, steps: Generator<void, T>): Generator<void, T> {
  for (;;) {
    const step = draft.lend(() => steps.next());
    if (step.done === true) return step.value;
    yield;
  }
}
