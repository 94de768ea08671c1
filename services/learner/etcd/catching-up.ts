/**
 * After a restart, a learner serves a store only once it has caught up, which takes long with an empty data directory.
 * This class turns clients away meanwhile, because one that waited here would lose its leases although other learners
 * could serve it.
 */
import { everyMs } from '#shared/base/every.ts';
import { sleep } from '#shared/base/retry.ts';
import { Unserved } from './errors.ts';
import type { StoreNode } from './node.ts';

export class CatchingUp {
  readonly #node: StoreNode;
  readonly #isBehindOthers: () => boolean;
  /** True once a call has waited for a round without success. Later calls are then rejected at once. */
  #isSlow = false;

  /** `isBehindOthers` returns whether this learner lacks slots of the store that another learner may have. */
  constructor(node: StoreNode, isBehindOthers: () => boolean) {
    this.#node = node;
    this.#isBehindOthers = isBehindOthers;
  }

  /**
   * Resolves once clients should be accepted: when this learner has caught up, or when no other learner could serve
   * them instead. It waits at most about `stallMs`, because liveness probes use the same port, and the other learners
   * may be behind too.
   */
  async untilUseful(): Promise<void> {
    const { clock, timing } = this.#node.ports;
    // Two ticks are enough for a learner that has just started to connect to the acceptors and the other learners.
    const lookMs = 2 * timing.tickMs;
    const latest = clock.now() + timing.stallMs;
    do {
      const end = clock.now() + lookMs;
      try {
        await this.#node.ready(lookMs);
        return;
      } catch {
        if (this.#node.isStopped) return;
        await sleep(clock, end - clock.now());
      }
    } while (clock.now() < latest && this.#isBehindOthers());
  }

  /**
   * Like `StoreNode.ready`, but rejects early if other learners are ahead, with an error that makes clients fail over
   * to them.
   */
  ready(timeoutMs: number): Promise<void> {
    const { clock, timing } = this.#node.ports;
    if (this.#isSlow && this.#isBehindOthers()) return Promise.reject(behind());
    return new Promise((resolve, reject) => {
      const stop = everyMs(clock, timing.roundMs, () => {
        if (!this.#isBehindOthers()) return;
        this.#isSlow = true;
        reject(behind());
      });
      this.#node.ready(timeoutMs).finally(stop).then(resolve, reject);
    });
  }
}

function behind(): Unserved {
  // This is the only error text after which etcd's Go client retries even a write, at its next endpoint.
  return new Unserved('there is no connection available', 'this learner is catching up since its start: use another');
}
