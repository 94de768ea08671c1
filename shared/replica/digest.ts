/**
 * The running digest of a log, which learners compare (R11). It is stored at each checkpoint:
 *
 *   D(0)    = 32 zero bytes
 *   D(next) = H( D(last) ‖ the framed entries in between ‖ one byte for each outcome ‖ fingerprint of the state after
 *   them )
 *
 * A checkpoint is taken at every multiple of 256 slots, and after 4 MiB of entries. Checkpoints and digests depend only
 * on the entries. Each learner groups entries into batches differently, but an entry's framing is the same in any
 * batch.
 */

/** A hash whose digest can be read without finishing it, like that of `node:crypto`. */
export interface Hash {
  update(bytes: Uint8Array): unknown;
  copy(): Hash;
  digest(): Uint8Array;
}

/**
 * The maximum distance between checkpoints, which must be equal at all learners. The simulator uses less, because its
 * logs are short.
 */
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
  /**
   * A run of entries that is not hashed yet. Adjacent entries of a batch are hashed in one call, which is much faster
   * for small entries.
   */
  #pending: { readonly bytes: Uint8Array; readonly from: number; to: number } | undefined;

  /** Starts the chain after the checkpoint that has `digest`. */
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

  /** Hashes the pending entries. Call this at the end of each batch, to release the reference to the batch's bytes. */
  hashPending(): void {
    const pending = this.#pending;
    if (pending !== undefined) this.#hash.update(pending.bytes.subarray(pending.from, pending.to));
    this.#pending = undefined;
  }

  /** Returns the digest of all entries so far and of the state with this fingerprint. */
  digest(fingerprint: Uint8Array): Uint8Array {
    this.hashPending();
    const hash = this.#hash.copy();
    hash.update(Uint8Array.from(this.#outcomes));
    hash.update(fingerprint);
    return hash.digest();
  }

  /** Returns the same as `digest`, and restarts the chain from that value. */
  checkpoint(fingerprint: Uint8Array): Uint8Array {
    const digest = this.digest(fingerprint);
    this.#hash = this.#newHash();
    this.#hash.update(digest);
    this.#outcomes = [];
    this.bytes = 0;
    return digest;
  }
}
