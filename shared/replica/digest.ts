/**
 * The running digest of a log, which learners compare (R11). It is stored at each checkpoint:
 *
 *   D(0)    = 32 zero bytes
 *   D(next) = H( D(last) ‖ the framed entries in between ‖ one byte for each outcome ‖ fingerprint of the state after them )
 *
 * A checkpoint comes at every multiple of 256 slots, and after 4 MiB of entries. Both follow from the log alone: batches cut the
 * log differently at every learner, but the framing of an entry is its own.
 */

/** A hash whose digest can be read without finishing it, like that of `node:crypto`. */
export interface Hash {
  update(bytes: Uint8Array): unknown;
  copy(): Hash;
  digest(): Uint8Array;
}

/** The distance between two checkpoints. It must be the same at all learners. The simulator's logs are short, so it uses less. */
export interface CheckpointSpacing {
  readonly slots: number;
  readonly bytes: number;
}

export const CHECKPOINT_SPACING: CheckpointSpacing = { slots: 256, bytes: 4 * 1024 * 1024 };

/** The digest of a log without entries. */
export const DIGEST_OF_NOTHING = new Uint8Array(32);

export class DigestChain {
  /** Bytes of the entries since the last checkpoint. */
  bytes = 0;
  readonly #newHash: () => Hash;
  #outcomes: number[] = [];
  #hash: Hash;
  /** Entries that are not hashed yet. Neighbours in a batch are hashed together, which is much faster for small ones. */
  #pending: { readonly bytes: Uint8Array; readonly from: number; to: number } | undefined;

  /** Continues after the checkpoint with this digest. */
  constructor(newHash: () => Hash, digest: Uint8Array) {
    this.#newHash = newHash;
    this.#hash = newHash();
    this.#hash.update(digest);
  }

  /** Adds the entry of the next slot, which is framed in `bytes` at [from, to). */
  add(bytes: Uint8Array, from: number, to: number, outcome: number): void {
    if (this.#pending?.bytes === bytes && this.#pending.to === from) this.#pending.to = to;
    else {
      this.hashPending();
      this.#pending = { bytes, from, to };
    }
    this.#outcomes.push(outcome);
    this.bytes += to - from;
  }

  /** Call it at the end of a batch, whose bytes are kept until then. */
  hashPending(): void {
    const pending = this.#pending;
    if (pending !== undefined) this.#hash.update(pending.bytes.subarray(pending.from, pending.to));
    this.#pending = undefined;
  }

  /** The digest over all entries so far, for a state with this fingerprint. */
  digest(fingerprint: Uint8Array): Uint8Array {
    this.hashPending();
    const hash = this.#hash.copy();
    hash.update(Uint8Array.from(this.#outcomes));
    hash.update(fingerprint);
    return hash.digest();
  }

  /** Returns the same, and continues after it. */
  checkpoint(fingerprint: Uint8Array): Uint8Array {
    const digest = this.digest(fingerprint);
    this.#hash = this.#newHash();
    this.#hash.update(digest);
    this.#outcomes = [];
    this.bytes = 0;
    return digest;
  }
}
