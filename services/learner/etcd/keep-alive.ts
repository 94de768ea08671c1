/**
 * Serves one LeaseKeepAlive stream. Renewals that arrive in the same tick become one request in the log. Requests are
 * proposed without waiting for one another, but responses and errors are sent in the order of the requests.
 */
import { ID_BYTES, packIds } from '#shared/kv/leases.ts';
import { putVarint } from '#shared/machine/bytes.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import { LeaseKeepAliveResponse, LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveRequest, ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Renewing, ServedStore } from './served-store.ts';

/** Maximum number of lease ids in one request to the log. */
const IDS_MAX = 4_096;
/**
 * R14: only one message in this many keeps its memory permit until the response. One permit covers that many ids in a
 * list.
 */
const IDS_PER_PERMIT = 8;
const AT_ONCE: Renewing = (renew) => renew();

interface Renewed {
  readonly header: ResponseHeader;
  readonly ids: readonly bigint[];
  /** The new TTL of each lease, in seconds. */
  readonly ttls: readonly number[];
}

export class KeepAlive implements Listener<LeaseKeepAliveRequest> {
  readonly #store: ServedStore;
  readonly #stream: Stream<LeaseKeepAliveResponse>;
  /** The lease ids received in this tick, which will be renewed together. */
  #gathered: bigint[] | undefined;
  /**
   * True while authentication is on. Each lease then gets its own request, so that a denied permission does not fail
   * the other renewals.
   */
  #isOneByOne = true;
  #answered = Promise.resolve();

  constructor(store: ServedStore, stream: Stream<LeaseKeepAliveResponse>) {
    this.#store = store;
    this.#stream = stream;
  }

  onMessage({ ID }: LeaseKeepAliveRequest): Promise<void> | undefined {
    if (this.#gathered !== undefined && this.#gathered.length < IDS_MAX)
      return this.#gathered.push(ID) % IDS_PER_PERMIT === 1 || this.#isOneByOne ? this.#answered : undefined;
    const renewed = this.#renew((this.#gathered = [ID]));
    // Avoid an unhandled rejection. The failure is reported below, after the earlier responses.
    renewed.catch(() => undefined);
    return this.#inOrder(async () => {
      for (const each of await renewed) this.#answer(await each);
    });
  }

  onEnd(): void {
    void this.#inOrder(() => this.#stream.end());
  }

  #inOrder(send: () => void | Promise<void>): Promise<void> {
    return (this.#answered = this.#answered.then(send).catch((error: unknown) => this.#stream.fail(error)));
  }

  async #renew(ids: readonly bigint[]): Promise<Promise<Renewed>[]> {
    // Catch up first, because a restarted learner may be behind what it served before. The await also lets the rest of
    // this tick's messages join `ids`.
    await this.#store.catchUp(this.#stream, 'serializable').finally(() => (this.#gathered = undefined));
    this.#isOneByOne = this.#store.node.state.live.users.isOn;
    const requests = this.#isOneByOne ? ids.map((ID) => this.#request([ID])) : [this.#request(ids)];
    for (const request of requests) request.catch(() => undefined);
    return requests;
  }

  async #request(ids: readonly bigint[]): Promise<Renewed> {
    const store = this.#store;
    const { renewing = AT_ONCE } = store.ports;
    // Take the header before renewing. With a later revision, the response could claim that a lease which expired at
    // revision 3 was alive at 4.
    const header = store.header();
    const { ttls = [] } = await renewing(() => store.change(this.#stream, { $case: 'renew', value: packIds(ids) }));
    return { header, ids, ttls };
  }

  #answer({ header, ids, ttls }: Renewed): void {
    for (let at = 0; at < ids.length; at++)
      this.#stream.send({ header, ID: ids[at] as bigint, TTL: BigInt(ttls[at] ?? 0) });
  }
}

/**
 * The LeaseKeepAlive method with a handwritten response encoder. The generated one takes longer than all the rest of a
 * renewal.
 */
export const KEEP_ALIVE = { ...LeaseService.leaseKeepAlive, responseSerialize: encodeAnswer };

const TAG = { id: 0x10, ttl: 0x18 };
/** Maximum encoded size of the fields `ID` and `TTL`, with their tags. */
const NUMBERS_BYTES_MAX = 22;
const id = new DataView(new ArrayBuffer(ID_BYTES));
/** The most recently encoded header. Responses to the same batch share one header. */
let last: { readonly header: ResponseHeader | undefined; readonly bytes: Uint8Array } | undefined;

function encodeAnswer({ header, ID, TTL }: LeaseKeepAliveResponse): Buffer {
  if (last === undefined || last.header !== header)
    last = { header, bytes: LeaseKeepAliveResponse.encode({ header, ID: 0n, TTL: 0n }).finish() };
  let at = last.bytes.length;
  const bytes = Buffer.allocUnsafe(at + NUMBERS_BYTES_MAX);
  bytes.set(last.bytes);
  id.setBigInt64(0, ID);
  let [high, low] = [id.getUint32(0), id.getUint32(4)];
  // Omit fields that are 0. JSON clients recognize an expired lease by the missing `TTL`.
  if (ID !== 0n) bytes[at++] = TAG.id;
  for (; high > 0; high >>>= 7) {
    bytes[at++] = low | 128;
    low = ((low >>> 7) | (high << 25)) >>> 0;
  }
  if (ID !== 0n) at = putVarint(bytes, at, low);
  if (TTL === 0n) return bytes.subarray(0, at);
  bytes[at++] = TAG.ttl;
  return bytes.subarray(0, putVarint(bytes, at, Number(TTL)));
}
