/** Background work on a learner's disk: saving applied changes, and periodically scanning all rows for damage. */
import type { Clock } from '#shared/base/clock.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import { beatOf } from '#shared/base/ticker.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { Replica } from '#shared/replica/replica.ts';

/** Maximum number of obsolete rows deleted before one save. */
export const SWEPT_ROWS = 4_000;

/** Save early once this many bytes are unsaved, because a transaction is handed to LMDB in one blocking step. */
const EARLY_SAVE_BYTES = 512 * 1024;

interface Node {
  readonly replica: Replica;
  readonly retention: { boundMachineLogs(): void };
}

/** Decides when to save the replica. It runs one transaction at a time, and none while nothing changes. */
export class Saving {
  readonly #replica: Replica;
  readonly #node: Node;
  readonly #clock: Clock;
  readonly #onSaved: (slots: number, ms: number) => void;
  /** When the running save began; undefined if there is none. */
  #since: number | undefined;
  readonly #intervalMs: number;
  /** The index of the interval (see `beatOf`) in which the last save began. */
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

  /** How many milliseconds the running save has taken so far, or 0 if there is none. */
  get ms(): number {
    return this.#since === undefined ? 0 : this.#clock.now() - this.#since;
  }

  /**
   * Saves once per interval, or sooner if much is unsaved, because even a tiny transaction costs milliseconds. Returns
   * false if all is on disk.
   */
  tick(): boolean {
    const bytes = this.#replica.unsavedBytes;
    const isDue = beatOf(this.#clock.now(), this.#intervalMs) > this.#beat;
    return isDue || this.#isSweeping || bytes >= EARLY_SAVE_BYTES ? this.save() : bytes > 0;
  }

  /** Starts a save unless one is running. Returns false if everything is already on disk. */
  save(): boolean {
    if (this.#since !== undefined) return true;
    // Delete rows only just before a save. Deletions take memory until they are saved, and a full disk may delay saves
    // for a long time.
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
      // Ignore the error here: the replica also emits it as a `failed` event.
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

/**
 * R16: scans the whole replica for damage in the background. It sleeps between steps, to use little disk and CPU time.
 */
export class DiskCheck {
  readonly #node: CheckedNode;
  readonly #ports: DiskCheckPorts;
  #steps: Generator<void, void> | undefined;
  /** True if another scan was requested during this one, which may already have passed the damaged log. */
  #isAskedAgain = false;
  #cancelRest = (): void => undefined;

  constructor(node: CheckedNode, ports: DiskCheckPorts) {
    this.#node = node;
    this.#ports = ports;
  }

  get isRunning(): boolean {
    return this.#steps !== undefined;
  }

  /** Starts a scan now, or after the running one has finished. */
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

/**
 * Scans the logs, and then the key order. The logs come first because that scan finds most damage and stops only the
 * affected log.
 */
function* checkAll({ replica, applier }: CheckedNode): Generator<void, void> {
  // Wait until all stores are loaded: clients are waiting for that, and loading verifies every row anyway.
  while (applier.isLoadingStore) yield;
  yield* replica.check();
  yield* replica.checkKeys();
}
