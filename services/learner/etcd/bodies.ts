/** The bodies of requests by HTTP/1 that have arrived in part (R14). */
import { whoGivesWay } from '../../../shared/grpc-server/giving-way.ts';
import type { Holder } from '../../../shared/grpc-server/giving-way.ts';

export interface Body extends Holder {
  /** Refuses the request. */
  readonly end: () => void;
}

export class Bodies {
  readonly #bytesMax: number;
  /** The one whose last bytes came first is the first. */
  readonly #sizes = new Map<Body, number>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** More has come, and the body has so many bytes now. If there is no room, the caller that gives way loses its slowest ones. */
  hold(body: Body, bytes: number): void {
    this.forget(body);
    this.#sizes.set(body, bytes);
    this.#bytes += bytes;
    while (this.#bytes > this.#bytesMax) {
      const [slowest = body] = whoGivesWay(this.#sizes.keys(), (each) => this.#sizes.get(each) ?? 0, this.#bytesMax);
      this.forget(slowest);
      slowest.end();
    }
  }

  forget(body: Body): void {
    this.#bytes -= this.#sizes.get(body) ?? 0;
    this.#sizes.delete(body);
  }
}
