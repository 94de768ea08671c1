import { FairQueue } from '#shared/base/fair-queue.ts';

/**
 * A counting semaphore, for resources that are limited by number instead of bytes, such as threads. Waiting clients are
 * served round robin.
 */
export class Semaphore {
  readonly #waiting = new FairQueue<() => void>();
  #free: number;

  constructor(count: number) {
    this.#free = count;
  }

  get waiting(): number {
    return this.#waiting.length;
  }

  async acquire(client: string): Promise<void> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(client, resolve));
  }

  release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#free++;
    else next();
  }
}
