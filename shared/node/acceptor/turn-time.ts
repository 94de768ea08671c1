/**
 * A request of a few bytes can make an acceptor go through thousands of votes, and one frame can hold thousands of requests. So each
 * proposer gets a limited time in a turn (R14). Its further requests in that turn are lost, and a sound proposer sends them again.
 */

/** Nothing is counted until a turn has lasted this long. From then on, each proposer gets the same amount of time. Milliseconds. */
const SHARE_MS = 250;

export class TurnTime {
  #began: number | undefined;
  readonly #spent = new Map<number, number>();
  #last: { readonly proposer: number; readonly at: number } | undefined;

  /** Call before each event. Returns false if it is to be dropped. `proposer`: its sender; undefined for other events, which all pass. */
  admits(proposer: number | undefined, now: number): boolean {
    if (now - (this.#began ??= now) < SHARE_MS) return true;
    const last = this.#last;
    if (last !== undefined) this.#spent.set(last.proposer, (this.#spent.get(last.proposer) ?? 0) + now - last.at);
    this.#last = proposer === undefined ? undefined : { proposer, at: now };
    return proposer === undefined || (this.#spent.get(proposer) ?? 0) < SHARE_MS;
  }

  endTurn(): void {
    this.#began = undefined;
    this.#last = undefined;
    if (this.#spent.size > 0) this.#spent.clear();
  }
}
