/** The work on a learner's disk that no caller waits for: saving what is applied, and reading everything now and then to find damage. */
import type { Clock } from '../../../shared/base/clock.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import { beatOf } from '../../../shared/base/ticker.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import type { Replica } from '../../../shared/replica/replica.ts';

/** Rows that nobody needs any more are removed a few at a time. */
export const SWEPT_ROWS = 4_000;

/** This much is saved without waiting for the interval, because all of a transaction is handed to LMDB without a pause. */
const MUCH_BYTES = 512 * 1024;

interface Node {
  readonly replica: Replica;
  readonly retention: { boundMachineLogs(): void };
}

/** One transaction at a time, and none while nothing changes. */
export class Saving {
  readonly #replica: Replica;
  readonly #node: Node;
  readonly #clock: Clock;
  readonly #onSaved: (slots: number, ms: number) => void;
  /** When the save under way began. */
  #since: number | undefined;
  readonly #intervalMs: number;
  /** The number of the interval with the last save. */
  #beat: number;
  #isSweeping = false;

  constructor(node: Node, clock: Clock, intervalMs: number, onSaved: (slots: number, ms: number) => void) {
    this.#intervalMs = intervalMs;
    this.#beat = beatOf(clock.now(), intervalMs);
    this.#replica = node.replica;
    this.#node = node;
    this.#clock = clock;
    this.#onSaved = onSaved;
  }

  /** How long the disk has taken for the save under way, 0 if there is none. */
  get ms(): number {
    return this.#since === undefined ? 0 : this.#clock.now() - this.#since;
  }

  /** A transaction costs milliseconds however small it is, so a few changes wait for the interval. Returns as `save`. */
  tick(): boolean {
    const bytes = this.#replica.unsavedBytes;
    const isDue = beatOf(this.#clock.now(), this.#intervalMs) > this.#beat;
    return isDue || this.#isSweeping || bytes >= MUCH_BYTES ? this.save() : bytes > 0;
  }

  /** False if all is on disk. */
  save(): boolean {
    if (this.#since !== undefined) return true;
    // Rows are removed only right before a save, because the removal waits in memory, and a full disk may delay the save for long.
    this.#node.retention.boundMachineLogs();
    this.#isSweeping = this.#replica.sweep(SWEPT_ROWS);
    this.#beat = beatOf(this.#clock.now(), this.#intervalMs);
    if (this.#replica.unsavedBytes === 0) return false;
    this.#since = this.#clock.now();
    this.#replica.save().then(
      (slots) => {
        const { ms } = this;
        this.#since = undefined;
        this.#onSaved(slots, ms);
      },
      // The replica reports its failure itself.
      () => undefined,
    );
    return true;
  }
}

interface CheckedNode {
  readonly replica: Replica;
  readonly applier: { readonly isLoadingStore: boolean };
}

interface DiskCheckPorts {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
}

/** R16. It rests between its steps, so that it takes little of the disk and of the processor. */
export class DiskCheck {
  readonly #node: CheckedNode;
  readonly #ports: DiskCheckPorts;
  #steps: Generator<void, void> | undefined;
  /** Another check was asked for since this one began, which may have passed the log that has damage. */
  #isAskedAgain = false;
  #cancelRest = (): void => undefined;

  constructor(node: CheckedNode, ports: DiskCheckPorts) {
    this.#node = node;
    this.#ports = ports;
  }

  get isRunning(): boolean {
    return this.#steps !== undefined;
  }

  /** Now, or after the check that is under way. */
  begin(): void {
    this.#isAskedAgain = this.isRunning;
    if (this.isRunning) return;
    this.#steps = checkAll(this.#node);
    this.#rest();
  }

  stop(): void {
    this.#cancelRest();
    this.#steps?.return();
    this.#steps = undefined;
  }

  #rest(): void {
    const { clock, timing, scheduler } = this.#ports;
    this.#cancelRest = clock.after(timing.heartbeatMs / 10, () => {
      scheduler.do('background', 'disk check', this.#step);
    });
  }

  readonly #step = (): void => {
    if (this.#steps === undefined) return;
    if (this.#steps.next().done !== true) return this.#rest();
    this.#steps = undefined;
    if (this.#isAskedAgain) this.begin();
  };
}

/** Keys last: the check of the logs finds most damage, and stops only the log that has it. */
function* checkAll({ replica, applier }: CheckedNode): Generator<void, void> {
  // A load verifies every row of its store, and clients wait for it.
  while (applier.isLoadingStore) yield;
  yield* replica.check();
  yield* replica.checkKeys();
}
