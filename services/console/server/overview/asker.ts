/** Asks all members, and does not wait for one that hangs: its last answer stands in until its request has ended. */
import { setTimeout as sleep } from 'node:timers/promises';
import { askPlace, gather } from '../../../../shared/ops/gather.ts';
import type { Member } from '../../../../shared/ops/gather.ts';
import type { Reach } from '../../../../shared/ops/reach.ts';

/** Logs that are looked at: the first by name. */
export const LOGS_MAX = 100;
/** How long a look waits for a request that it began. Milliseconds. */
const WAIT_MS = 300;
/** An older answer is not shown while a new one is awaited. Milliseconds. */
const KEPT_MS = 4_000;

const NO_ANSWER_YET = 'no answer yet';

/** A request is under way and there is no recent answer, so it is neither up nor down. */
export function isPending({ said }: Member): boolean {
  return said === NO_ANSWER_YET;
}

export class Asker {
  readonly #ask: typeof askPlace;
  /** By role and address. */
  readonly #asking = new Set<string>();
  readonly #answers = new Map<string, { readonly member: Member; readonly at: number }>();

  constructor(ask = askPlace) {
    this.#ask = ask;
  }

  async gather(reach: Reach): Promise<Member[]> {
    for (const [key, { at }] of this.#answers)
      if (!this.#asking.has(key) && performance.now() - at > KEPT_MS) this.#answers.delete(key);
    const members = await gather(reach, { all: true, logsMax: LOGS_MAX }, async (place, ...how) => {
      const key = `${place.role} ${place.address}`;
      if (!this.#asking.has(key)) {
        this.#asking.add(key);
        const answered = this.#ask(place, ...how).then((member) => {
          this.#asking.delete(key);
          this.#answers.set(key, { member, at: performance.now() });
        });
        await Promise.race([answered, sleep(WAIT_MS)]);
      }
      return this.#answers.get(key)?.member ?? { place, id: place.id, said: NO_ANSWER_YET, absent: 'not asked' };
    });
    return members;
  }
}
