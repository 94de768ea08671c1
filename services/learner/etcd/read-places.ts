import { Turns } from '../../../shared/base/shares.ts';

/** Places for long reads. A read may take minutes, so callers that have many places give some up for those that have few (R14). */
export class ReadPlaces {
  readonly #turns: Turns;
  /** The reads of each caller that have a place, the oldest first. */
  readonly #reads = new Map<string, object[]>();

  constructor(max: number) {
    this.#turns = new Turns(max);
  }

  hasWaiting(caller: string): boolean {
    return this.#turns.hasWaiting(caller);
  }

  /** `isNeeded` says whether the read is to give its place up. It is always the newest of its caller, so the older ones come to an end. */
  run<T>(caller: string, read: (isNeeded: () => boolean) => Promise<T>): Promise<T> {
    return this.#turns.run(caller, async () => {
      const place = {};
      const own = this.#reads.get(caller) ?? [];
      own.push(place);
      this.#reads.set(caller, own);
      try {
        return await read(() => own.at(-1) === place && this.#turns.isCrowding(caller));
      } finally {
        own.splice(own.indexOf(place), 1);
        if (own.length === 0) this.#reads.delete(caller);
      }
    });
  }
}
