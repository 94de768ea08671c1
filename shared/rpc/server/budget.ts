/** Memory that callers by HTTP/1 share: for their connections, or for bodies that have arrived in part (R14). */
import { whoGivesWay } from './giving-way.ts';
import type { Holder } from './giving-way.ts';

export interface Share extends Holder {
  /** Frees the memory: refuses the request, or ends the connection. */
  readonly end: () => void;
}

export class Budget {
  readonly #bytesMax: number;
  /** Least recently active first. */
  readonly #sizes = new Map<Share, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** More has come, and the share has this many bytes now. If there is no room, the caller that gives way loses its slowest ones. */
  hold(share: Share, bytes: number): void {
    this.forget(share);
    this.#sizes.set(share, bytes);
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) {
      const [slowest = share] = whoGivesWay(this.#sizes.keys(), (each) => this.#sizes.get(each) ?? 0, this.#bytesMax);
      this.forget(slowest);
      slowest.end();
    }
  }

  forget(share: Share): void {
    this.#bytes -= this.#sizes.get(share) ?? 0;
    this.#sizes.delete(share);
  }
}
