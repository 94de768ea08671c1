/**
 * After its start, a learner serves a store only once it has caught up. With an empty data directory that takes long,
 * and a client that waited here would lose its leases while other learners are ready for it.
 */
import { everyMs } from '../../../shared/base/every.ts';
import { sleep } from '../../../shared/base/retry.ts';
import { Unserved } from './errors.ts';
import type { StoreNode } from './node.ts';

export class CatchingUp {
  readonly #node: StoreNode;
  readonly #isBehindOthers: () => boolean;
  /** A call has waited in vain, so the next ones need not. */
  #isSlow = false;

  /** `isBehindOthers`: whether slots of the store are missing here while another learner may have them. */
  constructor(node: StoreNode, isBehindOthers: () => boolean) {
    this.#node = node;
    this.#isBehindOthers = isBehindOthers;
  }

  /**
   * Resolves once clients should be let in: when this learner has caught up, or when no other one can serve them instead. It
   * waits no longer than `stallMs`, because liveness probes ask the same port, and the others may be behind as well.
   */
  async untilUseful(): Promise<void> {
    const { clock, timing } = this.#node.ports;
    // In this time, a learner that has just started hears the acceptors and the other learners.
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

  /** As `StoreNode.ready`, but rejects early, and so that clients go on at another learner. */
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
  // The only words after which etcd's Go client repeats even a write, at its next endpoint.
  return new Unserved('there is no connection available', 'this learner is catching up since its start: use another');
}
