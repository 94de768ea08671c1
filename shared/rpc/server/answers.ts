/** Answers that their callers have not taken (R14). */

interface Share {
  bytes: number;
  /** At most half of the limit, or a single large answer would leave no room for other callers. */
  counted: number;
  wasRefused: boolean;
}

/** One caller gets half of the room. The answer that goes beyond a limit is still let in, or a large one could never be sent. */
export class Answers {
  readonly #shares = new Map<string, Share>();
  #bytes = 0;
  #counted = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** So many more bytes wait for a caller, or fewer. */
  add(caller: string, bytes: number, bytesMax: number): void {
    const share = this.#shares.get(caller) ?? { bytes: 0, counted: 0, wasRefused: false };
    this.#bytes += bytes;
    this.#counted -= share.counted;
    share.bytes += bytes;
    share.counted = Math.min(share.bytes, bytesMax / 2);
    this.#counted += share.counted;
    if (share.bytes > 0) this.#shares.set(caller, share);
    else this.#shares.delete(caller);
  }

  /** Why no further answer may wait for this caller; undefined if one may. Trusted callers have as much room again. */
  refusal(caller: string, bytesMax: number, isTrusted = false): string | undefined {
    const share = this.#shares.get(caller);
    if (share !== undefined && share.bytes >= bytesMax / 2) {
      share.wasRefused = true;
      return `${share.bytes} bytes of answers wait here for this caller to take them; requests.size.max is ${bytesMax}, of which one caller gets half`;
    }
    if (this.#counted < (isTrusted ? 2 : 1) * bytesMax) return undefined;
    return `${this.#bytes} bytes of answers wait here to be taken; requests.size.max is ${bytesMax}`;
  }

  /** Whether what waits for this caller keeps other answers out: those of everybody, or its own, perhaps on other connections. */
  isInTheWay(caller: string, bytesMax: number): boolean {
    const share = this.#shares.get(caller);
    return share !== undefined && (this.#counted >= bytesMax || (share.wasRefused && share.bytes >= bytesMax / 2));
  }
}
