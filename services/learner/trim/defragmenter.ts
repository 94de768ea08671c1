/** Gives the free part of the learner's file back to the system: when somebody asks, and when most of it has been free for a while. */
import type { Clock } from '../../../shared/base/clock.ts';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import { Shortage } from '../../../shared/base/shortage.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { SWEPT_ROWS } from '../apply/disk.ts';
import type { Retention } from './retention.ts';

interface Parts {
  readonly replica: Replica;
  readonly retention: Pick<Retention, 'dropAll'>;
}

interface Ports {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  readonly log: Log;
}

/** Less is not worth a copy of the file unless somebody asks. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;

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
    const { used, free } = this.#parts.replica.fileUse;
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

  /** Drops the entries of a store, which are most of a file whose keys were deleted, and shrinks the file. */
  async defragment(log: string): Promise<void> {
    const { replica, retention } = this.#parts;
    retention.dropAll(log);
    for (let hasMore = true; hasMore;) {
      await this.#pause();
      hasMore = replica.sweep(SWEPT_ROWS);
      await replica.save();
    }
    // One that is under way may have copied what is removed now.
    await this.#running?.catch(() => undefined);
    await this.#shrink();
  }

  #shrink(): Promise<void> {
    const { replica } = this.#parts;
    const { used, free } = replica.fileUse;
    return (this.#running ??= replica
      .shrink(this.#pause)
      .then(() => this.#ports.log.info({ usedBytes: used, freedBytes: free }, 'data.mdb was shrunk'))
      .finally(() => (this.#running = undefined)));
  }

  readonly #pause = (): Promise<void> =>
    new Promise((resolve) => {
      this.#ports.scheduler.do('background', 'defragment', resolve);
    });
}
