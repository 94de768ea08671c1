/**
 * Most clients of etcd want a member that knows a leader (the header `hasleader`). Once the cluster does not decide any
 * more, their streams end and their calls are refused, and they go on at another member.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { everyMs } from '../../../shared/base/every.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Call, Stream } from '../../../shared/wire/calls.ts';
import { noLeader } from './errors.ts';
import type { StoreNode } from './node.ts';

export class LeaderCheck {
  readonly #node: StoreNode;
  readonly #deafness: () => string | undefined;
  readonly #streams = new Set<Stream<never>>();
  #stopTimer: (() => void) | undefined;
  #isAsking = false;
  /** The last question found no quorum. */
  #isLeaderless = false;

  /** `deafness`: why this learner hears no quorum of acceptors, if so. */
  constructor(node: StoreNode, deafness: () => string | undefined) {
    this.#node = node;
    this.#deafness = deafness;
  }

  add(stream: Stream<never>): void {
    if (!wantsLeader(stream)) return;
    const { clock, timing } = this.#node.ports;
    this.require(stream);
    this.#streams.add(stream);
    this.#stopTimer ??= everyMs(clock, timing.tickMs, () => void this.#ask());
    stream.onCancelled(() => {
      this.#streams.delete(stream);
      if (this.#streams.size > 0) return;
      this.#stopTimer?.();
      this.#stopTimer = undefined;
    });
  }

  /**
   * Throws if the caller wants a leader and there is none. That no quorum is heard is not enough: it is so for a moment
   * after every pause of this process.
   */
  require(call: Call): void {
    if (!wantsLeader(call)) return;
    const why = this.#deafness();
    if (why === undefined) this.#isLeaderless = false;
    else if (this.#isLeaderless) throw noLeader(why);
    else void this.#ask();
  }

  /** Whether the cluster decides. It has three ticks to show that, and time in which this process did not run is not counted. */
  async hasLeader(): Promise<boolean> {
    const { clock, timing } = this.#node.ports;
    const patienceMs = 3 * timing.tickMs;
    let runningMs = 0;
    const stop = everyMs(clock, timing.heartbeatMs, () => (runningMs += timing.heartbeatMs));
    const lostMs = (): number => clock.now() - runningMs;
    for (;;) {
      const lostBefore = lostMs();
      const decides = await this.#decides(patienceMs);
      if (!decides && runningMs < patienceMs && lostMs() - lostBefore > timing.roundMs) continue;
      stop();
      this.#isLeaderless = !decides;
      return decides;
    }
  }

  async #decides(timeoutMs: number): Promise<boolean> {
    try {
      await this.#node.barrier(timeoutMs);
      return true;
    } catch (error) {
      // A learner that is late or busy may still hear of everything.
      return !(error instanceof SynodError) || error.code !== 'UNAVAILABLE';
    }
  }

  /** One question serves all streams. */
  async #ask(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    if (!(await this.hasLeader())) for (const stream of [...this.#streams]) stream.fail(new Refusal('no leader'));
    this.#isAsking = false;
  }
}

export function wantsLeader(call: Call): boolean {
  return call.metadata('hasleader') === 'true';
}
