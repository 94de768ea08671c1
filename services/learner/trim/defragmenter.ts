/** Gives the free part of the learner's file back to the system: when somebody asks, and when most of it has been free for a while. */
import type { Clock } from '../../../shared/base/clock.ts';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import type { Log } from '../../../shared/base/log.ts';
import { sleep } from '../../../shared/base/retry.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import { Shortage } from '../../../shared/base/shortage.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { SWEPT_ROWS } from '../apply/disk.ts';
import type { Retention } from './retention.ts';

interface Parts {
  readonly store: Replica;
  readonly retention: Pick<Retention, 'dropBelow'>;
}

interface Ports {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  readonly log: Log;
}

/** Less is not worth a copy of the file unless somebody asks. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;
/** The entries of a log stay if they are no more than this. */
const KEPT_BYTES_MAX = 1024 * 1024;

export class Defragmenter {
  readonly #parts: Parts;
  readonly #ports: Ports;
  readonly #shortage: Shortage;
  #running: Promise<void> | undefined;
  /** Since when most of the file is free. Space that is soon used again should stay. */
  #freeSince: number | undefined;

  constructor(parts: Parts, ports: Ports) {
    this.#parts = parts;
    this.#ports = ports;
    this.#shortage = new Shortage('disk space to shrink data.mdb', ports.log, ports.clock);
  }

  tick(): void {
    const { clock, timing, log } = this.#ports;
    const { used, free } = this.#parts.store.fileUse;
    const isMostlyFree = free >= Math.max(used, FREE_BYTES_MIN);
    if (!isMostlyFree) this.#shortage.end();
    this.#freeSince = isMostlyFree && this.#running === undefined ? (this.#freeSince ?? clock.now()) : undefined;
    if (this.#freeSince === undefined || clock.now() - this.#freeSince < timing.idleMs) return;
    this.#freeSince = undefined;
    this.#shrink().catch((error: unknown) => {
      if (error instanceof SynodError && error.code === 'RESOURCE_EXHAUSTED')
        this.#shortage.begin({ cause: error.message, advice: 'its free pages are still used for new values' });
      else log.warn({ cause: messageOf(error) }, 'data.mdb keeps its size for now');
    });
  }

  /**
   * Drops the entries of a log with a state machine, which are most of a file whose keys were deleted, and shrinks the file.
   * `skipSlot`: proposes a command that does nothing.
   */
  async defragment(log: string, skipSlot: () => Promise<void>): Promise<void> {
    const { store } = this.#parts;
    await this.#dropEntries(log, skipSlot);
    for (let hasMore = true; hasMore;) {
      await this.#pause();
      hasMore = store.sweep(SWEPT_ROWS);
      await store.save();
    }
    // One that is under way may have copied what is removed now.
    await this.#running?.catch(() => undefined);
    await this.#shrink();
  }

  /** A learner that is cut off from the others keeps them, and shrinks its file all the same. */
  async #dropEntries(log: string, skipSlot: () => Promise<void>): Promise<void> {
    const { store, retention } = this.#parts;
    const { clock, timing } = this.#ports;
    const progress = store.progress(log);
    if (progress === undefined || progress.bytes <= KEPT_BYTES_MAX) return;
    // The entries since the last stored digest cannot go, so the log is taken to the next one.
    const below = Math.ceil(progress.next / store.checkpointSlots) * store.checkpointSlots;
    await Promise.allSettled(Array.from({ length: below - progress.next }, skipSlot));
    // They go only once another learner has the same state on its disk.
    const endsAt = clock.now() + timing.callMs;
    while (clock.now() < endsAt) {
      retention.dropBelow(log, below);
      if ((store.progress(log)?.first ?? below) >= below) return;
      await sleep(clock, timing.heartbeatMs);
    }
  }

  #shrink(): Promise<void> {
    const { store } = this.#parts;
    const { used, free } = store.fileUse;
    return (this.#running ??= store
      .shrink(this.#pause)
      .then(() => this.#ports.log.info({ usedBytes: used, freedBytes: free }, 'data.mdb was shrunk'))
      .finally(() => (this.#running = undefined)));
  }

  readonly #pause = (): Promise<void> =>
    new Promise((resolve) => {
      this.#ports.scheduler.do('background', 'defragment', resolve);
    });
}
