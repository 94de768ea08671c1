/** Changes of keys, and how many go into one transaction, for `writer.ts`. */
import type { PutRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';

/** Of one key. */
export interface Change {
  readonly key: Uint8Array;
  /** Undefined: the key is deleted. */
  readonly put: PutRequest | undefined;
  /** The revision at which the key was last written, as it was read; 0 if it was not there. */
  readonly seen: bigint;
}

/** A transaction has at most 128 conditions, in etcd and in Synod. One is for the marker. */
const OPS_MAX = 127;
const TXN_BYTES_MAX = 1024 * 1024;

/** Gathers operations up to the size of a transaction. */
export class Operations {
  readonly #write: (changes: readonly Change[]) => Promise<void>;
  #changes: Change[] = [];
  #bytes = 0;

  constructor(write: (changes: readonly Change[]) => Promise<void>) {
    this.#write = write;
  }

  async add(change: Change): Promise<void> {
    // The key is in the condition, too.
    const size = 2 * change.key.length + (change.put?.value.length ?? 0);
    if (this.#bytes + size > TXN_BYTES_MAX) await this.end();
    this.#bytes += size;
    this.#changes.push(change);
    if (this.#changes.length === OPS_MAX) await this.end();
  }

  async end(): Promise<void> {
    const changes = this.#changes;
    this.#changes = [];
    this.#bytes = 0;
    if (changes.length > 0) await this.#write(changes);
  }
}
