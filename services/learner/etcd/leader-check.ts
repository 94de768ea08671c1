/**
 * Implements etcd's `hasleader` header, with which most clients ask to be served only by a member that has a leader.
 * Here that means a reachable quorum of acceptors. Without one, such streams are ended and such calls refused, so that
 * clients move to another member.
 */
import { SynodError } from '#shared/base/errors.ts';
import { everyMs } from '#shared/base/every.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Call, Stream } from '#shared/wire/calls.ts';
import { noLeader } from './errors.ts';
import type { StoreNode } from './node.ts';

export class LeaderCheck {
  readonly #node: StoreNode;
  readonly #whyNoQuorum: () => string | undefined;
  readonly #streams = new Set<Stream<never>>();
  #stopTimer: (() => void) | undefined;
  #isAsking = false;
  /** True if the last check found no quorum. */
  #isLeaderless = false;

  /** `whyNoQuorum` returns a message while this learner lacks a quorum of acceptors. */
  constructor(node: StoreNode, whyNoQuorum: () => string | undefined) {
    this.#node = node;
    this.#whyNoQuorum = whyNoQuorum;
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
   * Throws if the call requires a leader and a check has confirmed that there is no quorum. Silent acceptors alone only
   * trigger that check, because they seem silent for a moment after every pause of this process.
   */
  require(call: Call): void {
    if (!wantsLeader(call)) return;
    const why = this.#whyNoQuorum();
    if (why === undefined) this.#isLeaderless = false;
    else if (this.#isLeaderless) throw noLeader(why);
    else void this.#ask();
  }

  /** Whether a quorum responds within three ticks. The check is repeated if it failed while this process was paused. */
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
      // Only UNAVAILABLE means that there is no quorum. Other errors just show that this learner is busy or behind.
      return !(error instanceof SynodError) || error.code !== 'UNAVAILABLE';
    }
  }

  /** Runs one check for all streams, and ends them if there is no quorum. */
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
