/**
 * A read-write lock between lease renewals, at all learners, and advances of the virtual clock. An advance takes
 * several steps, and must appear atomic to renewals.
 */
export class Renewals {
  readonly #underWay = new Set<Promise<unknown>>();
  /** Set while an advance is running or waiting to run. Resolves when that advance ends. */
  #advancing: Promise<unknown> | undefined;

  /** Runs a renewal, after waiting for any advance to end. */
  readonly renewing = async <T>(renew: () => Promise<T>): Promise<T> => {
    while (this.#advancing !== undefined) await this.#advancing;
    const renewal = renew().finally(() => this.#underWay.delete(renewal));
    this.#underWay.add(renewal);
    return renewal;
  };

  /**
   * Runs an advance after the renewals in progress have ended, and blocks new ones meanwhile. Calls must not overlap.
   */
  without(advance: () => Promise<void>): Promise<void> {
    const done = Promise.allSettled(this.#underWay)
      .then(advance)
      .finally(() => (this.#advancing = undefined));
    this.#advancing = done.catch(() => undefined);
    return done;
  }
}
