/**
 * Streams whose callers want a member that knows a leader, as most clients of etcd do: they end once the cluster does not decide any more, and
 * the client goes on at another member.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import type { StoreNode } from './node.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

const EVERY_MS = 1_000;
const LATE_MS = 3_000;

export class LedStreams {
  readonly #node: StoreNode;
  readonly #open = new Set<Stream<never>>();
  #timer: NodeJS.Timeout | undefined;
  #isAsking = false;

  constructor(node: StoreNode) {
    this.#node = node;
  }

  add(call: Stream<never>): void {
    if (call.metadata('hasleader') !== 'true') return;
    this.#open.add(call);
    this.#timer ??= setInterval(() => {
      void this.#ask();
    }, EVERY_MS);
    call.onCancelled(() => {
      this.#open.delete(call);
      if (this.#open.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
  }

  /** One question serves all of them. */
  async #ask(): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    if (!(await this.isLed())) for (const call of [...this.#open]) call.fail(new Refusal('no leader'));
    this.#isAsking = false;
  }

  /** Whether the cluster decides. */
  async isLed(): Promise<boolean> {
    try {
      await this.#node.look(false, LATE_MS, () => undefined);
      return true;
    } catch (error) {
      // A learner that is late or busy may still hear of everything.
      return !(error instanceof SynodError) || error.code !== 'UNAVAILABLE';
    }
  }
}
