/**
 * Most clients of etcd want a member that knows a leader (the header `hasleader`). Their streams end once the cluster
 * does not decide any more, and they go on at another member.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { everyMs } from '../../../shared/base/every.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Stream } from '../../../shared/wire/calls.ts';
import type { StoreNode } from './node.ts';

export class LeaderCheck {
  readonly #node: StoreNode;
  readonly #streams = new Set<Stream<never>>();
  #stopTimer: (() => void) | undefined;
  #isAsking = false;

  constructor(node: StoreNode) {
    this.#node = node;
  }

  add(stream: Stream<never>): void {
    if (stream.metadata('hasleader') !== 'true') return;
    const { clock, timing } = this.#node.ports;
    this.#streams.add(stream);
    this.#stopTimer ??= everyMs(clock, timing.tickMs, () => void this.#ask());
    stream.onCancelled(() => {
      this.#streams.delete(stream);
      if (this.#streams.size > 0) return;
      this.#stopTimer?.();
      this.#stopTimer = undefined;
    });
  }

  /** Whether the cluster decides. */
  async hasLeader(): Promise<boolean> {
    try {
      await this.#node.barrier(3 * this.#node.ports.timing.tickMs);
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
