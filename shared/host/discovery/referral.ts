/**
 * Decides when a member that is no longer ready asks its clients to connect again. A Service of Kubernetes, like other balancers, chooses a member
 * only for a new connection.
 *
 * It asks once, and again only after it was ready in between: a client that connects after that has no other member, or wants this one.
 */
import type { ArrivalOptions } from './arrival.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';

/** Longer than a balancer takes to notice, or the clients would come back here. Milliseconds. */
const NOT_READY_MS = 10_000;

export interface ReferralOptions extends Pick<ArrivalOptions, 'role' | 'others' | 'clock' | 'timing'> {
  readonly refer: () => void;
}

export class Referral {
  readonly #options: ReferralOptions;
  /** When to ask the others; undefined: not before it is ready. */
  #dueAt: number | undefined;

  constructor(options: ReferralOptions) {
    this.#options = options;
  }

  /** Call it about once a second. Never rejects. */
  async look(isReady: boolean): Promise<void> {
    const { clock, refer } = this.#options;
    const now = clock.now();
    if (!isReady && now < (this.#dueAt ?? Infinity)) return;
    const dueAt = now + NOT_READY_MS;
    this.#dueAt = dueAt;
    if (isReady || !(await this.#isBetterElsewhere()) || this.#dueAt !== dueAt) return;
    this.#dueAt = undefined;
    refer();
  }

  /**
   * Without a quorum nobody is ready, and a balancer takes no connection at all: clients would lose what they can still read here. If none of
   * the others answers, it is probably this member that is partitioned.
   */
  async #isBetterElsewhere(): Promise<boolean> {
    const { role, others, timing = DEFAULT_TIMING } = this.#options;
    const asked = (others() ?? []).filter((other) => other.role === role);
    const answers = await Promise.allSettled(asked.map((other) => other.status(timing.callMs / 2)));
    const said = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
    return said.length === 0 ? asked.length > 0 : said.some(({ process }) => process?.notReady.length === 0);
  }
}
