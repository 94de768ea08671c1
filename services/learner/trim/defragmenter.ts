/** Shrinks the learner's database file, on request or when most of it has been free for a while. */
import type { Clock } from '#shared/base/clock.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import { Shortage } from '#shared/base/shortage.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { Replica } from '#shared/replica/replica.ts';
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

/** The file is shrunk automatically only if at least this many bytes are free. */
const FREE_BYTES_MIN = 32 * 1024 * 1024;

export class Defragmenter {
  readonly #parts: Parts;
  readonly #ports: Ports;
  readonly #shortage: Shortage;
  #running: Promise<void> | undefined;
  /** Since when most of the file has been free. Shrinking waits a while, because the space may soon be used again. */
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

  /**
   * Drops a store's retained log entries, and then shrinks the file. After keys are deleted, those entries are most of
   * what is left.
   */
  async defragment(log: string): Promise<void> {
    const { replica, retention } = this.#parts;
    retention.dropAll(log);
    for (let hasMore = true; hasMore;) {
      await this.#pause();
      hasMore = replica.sweep(SWEPT_ROWS);
      await replica.save();
    }
    // Wait for a running shrink and then start another, because it may already have copied the rows that were just
    // deleted.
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
