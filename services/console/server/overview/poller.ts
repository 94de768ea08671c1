/**
 * Polls the status of all members without waiting for one that hangs. That member's previous response is used until its
 * request ends.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { pollMember, gather } from '#shared/ops/gather.ts';
import type { Member } from '#shared/ops/gather.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { UNHEARD_MS } from '#shared/ops/member.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';

/** The maximum number of logs requested from each member, the first by name. The logs of stores are always included. */
export const LOGS_MAX = 100;
/** How long a poll waits for a request that it has started. */
const WAIT_MS = 3 * DEFAULT_TIMING.heartbeatMs;

export class StatusPoller {
  readonly #ask: typeof pollMember;
  /** The members with a request in flight, as `ROLE ADDRESS`. */
  readonly #asking = new Set<string>();
  readonly #answers = new Map<string, { readonly member: Member; readonly at: number }>();

  constructor(ask = pollMember) {
    this.#ask = ask;
  }

  async gather(reach: Reach): Promise<Member[]> {
    for (const [key, { at }] of this.#answers)
      if (!this.#asking.has(key) && performance.now() - at > UNHEARD_MS) this.#answers.delete(key);
    return gather(reach, { all: true, logsMax: LOGS_MAX, stores: true }, async (place, ...how) => {
      const key = `${place.role} ${place.address}`;
      if (!this.#asking.has(key)) {
        this.#asking.add(key);
        const answered = this.#ask(place, ...how).then((member) => {
          this.#asking.delete(key);
          this.#answers.set(key, { member, at: performance.now() });
        });
        await Promise.race([answered, sleep(WAIT_MS)]);
      }
      return (
        this.#answers.get(key)?.member ?? {
          place,
          id: place.id,
          response: 'no answer yet',
          absent: 'not asked',
          isPending: true,
        }
      );
    });
  }
}
