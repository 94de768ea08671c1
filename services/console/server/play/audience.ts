/** Notices that no page looks any more, so that nothing goes on for nobody. */
export class Audience {
  readonly #graceMs: number;
  readonly #onGone: () => void;
  #pages = 0;
  #timer: NodeJS.Timeout | undefined;

  /** `graceMs`: time for a reload, or for a look at another view. */
  constructor(graceMs: number, onGone: () => void) {
    this.#graceMs = graceMs;
    this.#onGone = onGone;
  }

  /** The same feed, counted while it is open. */
  async *of<T>(feed: AsyncIterable<T>): AsyncGenerator<T> {
    this.#pages++;
    this.expect();
    try {
      yield* feed;
    } finally {
      this.#pages--;
      this.expect();
    }
  }

  /** If no page looks now, one has the grace to come. */
  expect(): void {
    clearTimeout(this.#timer);
    if (this.#pages === 0) this.#timer = setTimeout(this.#onGone, this.#graceMs).unref();
  }
}
