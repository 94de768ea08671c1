/** Callers that wait for their transaction only while the disk is not full. */
export class Impatient {
  readonly #waiting = new Set<() => void>();

  /** Settles as `written` does, or rejects with `noSpace` at the next `dismiss`. */
  wait(written: Promise<void>, noSpace: () => Error): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        reject(noSpace());
      };
      this.#waiting.add(leave);
      written.finally(() => this.#waiting.delete(leave)).then(resolve, reject);
    });
  }

  /** The disk is full. Resolves after `ms`, so that they can give up what they have written. */
  dismiss(ms: number): Promise<void> {
    for (const leave of this.#waiting) leave();
    return new Promise((resolve) => setTimeout(resolve, ms));
  }
}
