/**
 * What each caller has among the pending proposals (R14). Every proposer limits what it takes from a caller, but only the leader sees what
 * the caller sends through all of them. Logs with a reserve count apart, so that a caller's other logs cannot keep these out.
 */
interface Share {
  readonly proposals: number;
  readonly bytes: number;
}

const NONE: Share = { proposals: 0, bytes: 0 };

/** Approximate memory of a proposal, besides its entry. */
export const PROPOSAL_BYTES = 512;

export class CallerShares {
  readonly #withReserve = new Map<string, Share>();
  readonly #others = new Map<string, Share>();

  of(caller: string | undefined, hasReserve: boolean): Share {
    return caller === undefined ? NONE : (this.#all(hasReserve).get(caller) ?? NONE);
  }

  /** A proposal begins to be pending (1), or ends (−1). */
  count({ caller, entry }: { caller?: string | undefined; entry: Uint8Array }, hasReserve: boolean, by: 1 | -1): void {
    if (caller === undefined) return;
    const { proposals, bytes } = this.of(caller, hasReserve);
    if (proposals + by === 0) this.#all(hasReserve).delete(caller);
    else this.#all(hasReserve).set(caller, { proposals: proposals + by, bytes: bytes + by * entry.length });
  }

  #all(hasReserve: boolean): Map<string, Share> {
    return hasReserve ? this.#withReserve : this.#others;
  }
}

/**
 * Proposals that have expired, and whose values leaders still have in flight. They count like pending ones, or a short time limit would
 * get round all limits. Only their memory counts, not their number: many small ones may wait for space for long.
 */
export class Expired {
  readonly #shares = new CallerShares();
  bytes = 0;

  add(proposal: { caller?: string | undefined; entry: Uint8Array }, hasReserve: boolean): void {
    this.bytes += proposal.entry.length + PROPOSAL_BYTES;
    this.#shares.count(proposal, hasReserve, 1);
  }

  bytesOf(caller: string | undefined, hasReserve: boolean): number {
    const { proposals, bytes } = this.#shares.of(caller, hasReserve);
    return bytes + proposals * PROPOSAL_BYTES;
  }
}
