/**
 * A stream of renewals. Those that come together are one request in the log, and are answered together. They go on at
 * once, but their answers leave in the order of the requests, and so does a failure.
 */
import { ID_BYTES, packIds } from '../../../shared/kv/leases.ts';
import { putVarint } from '../../../shared/machine/bytes.ts';
import type { Listener, Stream } from '../../../shared/wire/calls.ts';
import { LeaseKeepAliveResponse, LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveRequest, ResponseHeader } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { Renewing, ServedStore } from './served-store.ts';

/** Of one request. */
const IDS_MAX = 4_096;
/** The permit of one message covers the memory of so many ids in a list (R14). */
const IDS_PER_PERMIT = 8;
const AT_ONCE: Renewing = (renew) => renew();

interface Renewed {
  readonly header: ResponseHeader;
  readonly ids: readonly bigint[];
  /** The seconds that each lease lives again. */
  readonly ttls: readonly number[];
}

export class KeepAlive implements Listener<LeaseKeepAliveRequest> {
  readonly #store: ServedStore;
  readonly #stream: Stream<LeaseKeepAliveResponse>;
  /** Those that have come in this tick. */
  #gathered: bigint[] | undefined;
  /** A user needs the right to each lease, and a refusal must not cost the others their renewals. */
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
    // Its failure is told in its turn.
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
    // A learner that has just started may be behind what it showed before. The rest of this tick's messages come first.
    await this.#store.catchUp(this.#stream, 'serializable').finally(() => (this.#gathered = undefined));
    this.#isOneByOne = this.#store.node.state.live.users.isOn;
    const requests = this.#isOneByOne ? ids.map((ID) => this.#request([ID])) : [this.#request(ids)];
    for (const request of requests) request.catch(() => undefined);
    return requests;
  }

  async #request(ids: readonly bigint[]): Promise<Renewed> {
    const store = this.#store;
    const { renewing = AT_ONCE } = store.ports;
    // As of before the renewal: a lease that ended at revision 3 was not alive at 4.
    const header = store.header();
    const { ttls = [] } = await renewing(() => store.change(this.#stream, { $case: 'renew', value: packIds(ids) }));
    return { header, ids, ttls };
  }

  #answer({ header, ids, ttls }: Renewed): void {
    for (let at = 0; at < ids.length; at++)
      this.#stream.send({ header, ID: ids[at] as bigint, TTL: BigInt(ttls[at] ?? 0) });
  }
}

/** The generated code takes longer to encode an answer than all the rest of a renewal. */
export const KEEP_ALIVE = { ...LeaseService.leaseKeepAlive, responseSerialize: encodeAnswer };

const TAG = { id: 0x10, ttl: 0x18 };
/** Of both numbers with their tags. */
const NUMBERS_BYTES_MAX = 22;
const id = new DataView(new ArrayBuffer(ID_BYTES));
/** Answers that leave together have one header. */
let last: { readonly header: ResponseHeader | undefined; readonly bytes: Uint8Array } | undefined;

function encodeAnswer({ header, ID, TTL }: LeaseKeepAliveResponse): Buffer {
  if (last === undefined || last.header !== header)
    last = { header, bytes: LeaseKeepAliveResponse.encode({ header, ID: 0n, TTL: 0n }).finish() };
  let at = last.bytes.length;
  const bytes = Buffer.allocUnsafe(at + NUMBERS_BYTES_MAX);
  bytes.set(last.bytes);
  id.setBigInt64(0, ID);
  let [high, low] = [id.getUint32(0), id.getUint32(4)];
  // A field that is 0 is left out. In JSON, clients tell by the missing `TTL` that the lease has ended.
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
