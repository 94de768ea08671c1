/**
 * Strangers at many addresses must not take all time of this process with long chains of certificates. So after one that was not valid, all
 * long chains rest for as long as it took, at every port and also those of servers.
 *
 * A valid chain cannot be told from the others before it is checked. So the line keeps its order, and the rest is short: a chain waits about
 * twice as long as it would without it.
 */

/** Above what any chain costs. Processor time also counts the other threads. Milliseconds. */
export const REST_MS_MAX = 250;

export class LongChains {
  readonly #line = new Set<() => void>();
  #isResting = false;

  get isResting(): boolean {
    return this.#isResting;
  }

  /** Calls `check` once, after a rest. One that is in the line keeps its place. */
  join(check: () => void): void {
    this.#line.add(check);
  }

  leave(check: () => void): void {
    this.#line.delete(check);
  }

  rest(ms: number): void {
    if (this.#isResting) return;
    this.#isResting = true;
    setTimeout(this.#goOn, Math.min(ms, REST_MS_MAX)).unref();
  }

  readonly #goOn = (): void => {
    this.#isResting = false;
    for (const check of this.#line) {
      if (this.isResting) return;
      this.leave(check);
      check();
    }
  };
}
