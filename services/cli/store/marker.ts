/**
 * The key that is in a store while a copy adds keys to it, for `writer.ts`. A deleted key looks like one that was never there, so its own
 * revision cannot stop a late request that adds it. Such a request also demands the marker, which never comes back once its lease has ended.
 */
import { ClientError } from '../../../shared/client/index.ts';
import { isRefusal } from '../../../shared/client/store/client.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { nameOf } from '../../../shared/client/store/keys.ts';
import { leaseText } from '../../../shared/view/store/lease.ts';
import { KVService, LeaseService, PutRequest, RangeRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';

/** The id of its lease follows. */
export const MARKER_PREFIX = 'synodctl-copy/';
/** The lease is not renewed: a longer copy makes another marker. Seconds. */
const TTL = 60n;
export const NO_LEASE = 'requested lease not found';

/** Does a request again until it is answered. */
type Insist = <T>(run: () => Promise<T>) => Promise<T>;

export class Marker {
  readonly #client: StoreClient;
  readonly #insist: Insist;
  /** Of all markers that were not removed yet: their leases, by the names of their keys. */
  readonly #leases = new Map<string, bigint>();
  #key: Promise<Uint8Array | undefined> | undefined;

  constructor(client: StoreClient, insist: Insist) {
    this.#client = client;
    this.#insist = insist;
  }

  /** Its key. The first call writes it. Undefined if this user may not write it. */
  key(): Promise<Uint8Array | undefined> {
    return (this.#key ??= this.#write());
  }

  /** Whether a key, by its name, is a marker of this copy. */
  has(name: string): boolean {
    return this.#leases.has(name);
  }

  /** Whether this key has gone, with its lease or by a client. Then `key` writes another one. */
  async isLost(key: Uint8Array): Promise<boolean> {
    const present = this.#key;
    if ((await present) !== key) return true;
    const request = RangeRequest.fromPartial({ key });
    const { kvs } = await this.#insist(() => this.#client.call(KVService.range, request, { repeatable: true }));
    if (kvs.length > 0) return false;
    if (this.#key === present) this.#key = undefined;
    return true;
  }

  /** Once this resolves, no request that demands a marker of this copy changes anything. Rejects if the store does not answer. */
  async remove(): Promise<void> {
    for (const [name, ID] of this.#leases) {
      await this.#insist(() => this.#client.call(LeaseService.leaseRevoke, { ID })).catch((error: unknown) => {
        if (!isRefusal(error, NO_LEASE)) throw error;
      });
      this.#leases.delete(name);
    }
  }

  async #write(): Promise<Uint8Array | undefined> {
    // The store chooses the id, so a late grant does not bring this lease back.
    const { ID } = await this.#insist(() => this.#client.call(LeaseService.leaseGrant, { ID: 0n, TTL }));
    const key = Buffer.from(MARKER_PREFIX + leaseText(ID));
    this.#leases.set(nameOf(key), ID);
    try {
      await this.#insist(() => this.#client.call(KVService.put, PutRequest.fromPartial({ key, lease: ID })));
    } catch (error) {
      if (error instanceof ClientError && error.code === 'PERMISSION_DENIED') return undefined;
      // The lease has ended already. The next condition fails, and `isLost` says why.
      if (!isRefusal(error, NO_LEASE)) throw error;
    }
    return key;
  }
}
