/**
 * Decides when a member that has stopped being ready asks its clients to reconnect. A Kubernetes Service, like other
 * load balancers, picks a member only for a new connection, so the clients would otherwise stay here.
 *
 * The member asks once, and not again until it has been ready in between. A client that connects after that either has
 * no other member or wants this one.
 */
import type { ArrivalOptions } from './arrival.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';

/**
 * How long a member must be not ready before it sends clients away, in milliseconds. This must be longer than a load
 * balancer takes to notice, or the clients would be routed back here.
 */
const NOT_READY_MS = 10_000;

export interface ReferralOptions extends Pick<ArrivalOptions, 'role' | 'others' | 'clock' | 'timing'> {
  readonly refer: () => void;
}

export class Referral {
  readonly #options: ReferralOptions;
  /** The time at which to check the other members. Undefined if no check is due until this member has been ready. */
  #dueAt: number | undefined;

  constructor(options: ReferralOptions) {
    this.#options = options;
  }

  /**
   * Takes the current readiness, and calls `refer` if clients should move. Call this about once a second. Never
   * rejects.
   */
  async update(isReady: boolean): Promise<void> {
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
   * Whether clients would be better off at another member. Without a quorum no member is ready and the load balancer
   * accepts no connections, so clients would lose even the reads that still work here. If no other member responds,
   * this one is probably partitioned, and clients should move.
   */
  async #isBetterElsewhere(): Promise<boolean> {
    const { role, others, timing = DEFAULT_TIMING } = this.#options;
    const peers = (others() ?? []).filter((other) => other.role === role);
    const answers = await Promise.allSettled(peers.map((other) => other.status(timing.callMs / 2)));
    const statuses = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
    return statuses.length === 0 ? peers.length > 0 : statuses.some(({ process }) => process?.notReady.length === 0);
  }
}
