/**
 * A store in the layout of Synod 0.3.0 and earlier. Until it is converted, its rows are stored as those of a state
 * machine.
 */
import { keys, KINDS } from '../keys.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { readHead } from '#shared/kv/upgrade/head.ts';
import { rowKeys } from '#shared/kv/upgrade/rows.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { convert, measure } from '#shared/kv/upgrade/convert.ts';
import { oldStoreMachine } from '#shared/kv/upgrade/machine.ts';
import { indexTooLarge, TooLarge } from '../damage.ts';
import { Draft } from '../draft.ts';
import type { Progress } from '../progress.ts';
import type { Rows } from '../rows.ts';
import { StoredMachine, verifyMachineRows, viewMachine } from '../stored-machine.ts';

/** An amount of memory for indexes, and of disk space. */
export interface Room {
  readonly indexBytes: number;
  readonly diskBytes: number;
}

export interface ConversionLimits {
  /**
   * Returns the memory and disk space available for a store, after subtracting what other running conversions have
   * claimed.
   */
  readonly roomLeft: () => Room;
}

export class OldStore {
  /**
   * While the store is being converted, returns what the conversion still needs. All stores of a learner convert at
   * about the same time, and must not count on the same free space.
   */
  claim: (() => Room) | undefined;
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

  /**
   * Writes the old store's contents into `store`, and leaves the old rows. Throws `Damage`, or `TooLarge` before
   * writing anything.
   */
  *convertInto(store: StoreState, limits: ConversionLimits): Generator<void, void> {
    yield* verifyMachineRows(this.#rows, this.#log);
    const draft = new Draft(this.#rows, this.#log);
    const { indexBytes, diskBytes: allBytes } = yield* lent(draft, measure(draft));
    let diskBytes = allBytes;
    // Rows left by a conversion that crashed are overwritten, so they need no further space.
    yield* this.#rows.scan(...keys.ofLog(KINDS.store, this.#log.number), ({ key, value }) => {
      diskBytes -= key.length + value.length;
    });
    const left = limits.roomLeft();
    const [indexLeft, diskLeft] = [Math.max(0, left.indexBytes), Math.max(0, left.diskBytes)];
    if (indexBytes > indexLeft) throw indexTooLarge(indexBytes, indexBytes - indexLeft);
    if (diskBytes > diskLeft) {
      const lacking = Math.ceil((diskBytes - diskLeft) / 1024 / 1024);
      throw new TooLarge(
        `converting the store to the present format needs ${lacking} MiB more on the disk. Add that, and restart the learner`,
      );
    }
    this.claim = () => ({ indexBytes, diskBytes: Math.min(diskBytes, allBytes - store.live.events.bytes) });
    yield* lent(draft, convert(draft, store));
  }
}

/** Returns an old store's revision if this is its head row, and otherwise undefined. */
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
