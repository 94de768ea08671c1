/**
 * Strangers at many addresses must not take all time of this process with long chains of certificates. So after one that was not valid, all
 * long chains rest for as long as it took, at every port and also those of servers.
 *
 * A valid chain cannot be told from the others before it is checked. So the line keeps its order, and an address that causes a rest loses all its
 * places: a chain waits for one check and one rest of each address before it.
 */

/** Above what any chain costs. Processor time also counts the other threads. Milliseconds. */
export const REST_MS_MAX = 250;

export class LongChains {
  /** With the address of each. */
  readonly #line = new Map<() => void, string>();
  #isResting = false;

  get isResting(): boolean {
    return this.#isResting;
  }

  /** Calls `check` once, after a rest. One that is in the line keeps its place. */
  join(check: () => void, address: string): void {
    this.#line.set(check, address);
  }

  leave(check: () => void): void {
    this.#line.delete(check);
  }

  /** The address loses its places here. Its own wait would not see to that: it can end before their turn comes. */
  rest(ms: number, address: string): void {
    for (const [check, each] of this.#line) if (each === address) this.leave(check);
    if (this.#isResting) return;
    this.#isResting = true;
    setTimeout(this.#goOn, Math.min(ms, REST_MS_MAX)).unref();
  }

  readonly #goOn = (): void => {
    this.#isResting = false;
    for (const check of this.#line.keys()) {
      if (this.isResting) return;
      this.leave(check);
      check();
    }
  };
}
