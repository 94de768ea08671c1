import { Shares } from '../../../shared/base/shares.ts';

/** The parts of all stores together are this much of the common places, but each has one at least. They take memory, too. */
const FURTHER_PART = 1 / 8;

/**
 * What one store has of places that all stores of a learner share. Beyond the common ones, each has a small part of its own: the callers
 * of one store must not have those of all refused (R14).
 */
export class StorePlaces {
  readonly common: Shares;
  readonly #further = new Shares(Infinity);
  readonly #stores: () => number;

  /** `stores`: how many the learner has. */
  constructor(common: Shares, stores: () => number) {
    this.common = common;
    this.#stores = stores;
  }

  /** Whether there are so many places for this caller; then they are taken. */
  take(caller: string, count = 1): boolean {
    if (this.common.take(caller, count)) return true;
    const [further, stores] = [this.#further, this.#stores()];
    const part = stores > 1 ? Math.ceil((this.common.max * FURTHER_PART) / stores) : 0;
    const hasRoom = further.taken + count <= part && further.takenBy(caller) + count <= Math.ceil(part / 2);
    return hasRoom && further.take(caller, count);
  }

  giveBack(caller: string, count = 1): void {
    const further = Math.min(count, this.#further.takenBy(caller));
    this.#further.giveBack(caller, further);
    this.common.giveBack(caller, count - further);
  }
}
