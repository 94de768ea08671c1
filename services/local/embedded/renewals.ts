/**
 * Keeps the renewals of all learners apart from advances of the virtual clock. An advance takes several steps, and must
 * count as one.
 */
export class Renewals {
  readonly #underWay = new Set<Promise<unknown>>();
  /** Resolves at the end of the advance that runs or waits. */
  #held: Promise<unknown> | undefined;

  /** Runs one renewal, while no advance does. */
  readonly renewing = async <T>(renew: () => Promise<T>): Promise<T> => {
    while (this.#held !== undefined) await this.#held;
    const renewal = renew().finally(() => this.#underWay.delete(renewal));
    this.#underWay.add(renewal);
    return renewal;
  };

  /** Runs an advance, once the renewals under way have ended. One call at a time. */
  without(advance: () => Promise<void>): Promise<void> {
    const done = Promise.allSettled(this.#underWay)
      .then(advance)
      .finally(() => (this.#held = undefined));
    this.#held = done.catch(() => undefined);
    return done;
  }
}
