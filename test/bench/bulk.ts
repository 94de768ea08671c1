/** The cases of `bench compare` that list or delete many keys. Responses are checked outside the timed section. */
import { DeleteRangeRequest, KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Run } from './compare-report.ts';
import { KEY_BYTES, VALUE_BYTES } from './key-space.ts';
import { callAll, putAll, requestOf } from './loads.ts';
import type { Store } from './sides.ts';
import { read } from './versions.ts';

/** The number of keys, far more than fit in a learner's cache. */
const KEYS = 100_000;
const KEYS_IN_TXN = 100;
const keyOf = (number: number): Buffer => Buffer.from(`many/${String(number).padStart(6, '0')}`.padEnd(KEY_BYTES, '.'));
const VALUE = Buffer.alloc(VALUE_BYTES, 'a');
const ALL = { key: keyOf(0), rangeEnd: keyOf(KEYS) };

/** Returns 0, step, 2 × step, … up to but excluding `end`. */
function steps(end: number, step = 1): number[] {
  return Array.from({ length: end / step }, (_, i) => i * step);
}

/**
 * Counts the keys at every member. The read is linearizable, so it also waits until each member has applied all
 * acknowledged writes.
 */
function countsAt({ addresses, tls }: Store): Promise<RangeResponse[]> {
  const request = RangeRequest.fromPartial({ ...ALL, countOnly: true });
  return Promise.all(addresses.map((address) => read(address, request, tls)));
}

/** Creates the keys, unless they already exist. */
export async function prepareManyKeys(store: Store): Promise<void> {
  if ((await countsAt(store)).every(({ count }) => Number(count) === KEYS)) return;
  const txns = steps(KEYS, KEYS_IN_TXN).map((from) =>
    putAll(
      steps(KEYS_IN_TXN).map((i) => keyOf(from + i)),
      VALUE,
    ),
  );
  await callAll(store, txns, 20);
  await countsAt(store);
}

/**
 * Lists all keys repeatedly for `seconds`, rotating through the members. All pages are read at one revision, as
 * Kubernetes does.
 */
export async function listMany(store: Store, seconds: number, keysInPage = KEYS): Promise<Run> {
  const [now] = await countsAt(store);
  const paged = keysInPage === KEYS ? {} : { limit: BigInt(keysInPage), revision: now?.header?.revision ?? 0n };
  const pages = steps(KEYS, keysInPage).map((from) =>
    requestOf(KVService.range, RangeRequest.fromPartial({ ...ALL, ...paged, key: keyOf(from) })),
  );
  const began = performance.now();
  for (let lists = 1; ; lists++) {
    const address = store.addresses[lists % store.addresses.length] ?? '';
    const samples = await callAll({ ...store, addresses: [address] }, pages, 1);
    const ms = performance.now() - began;
    if (ms < 1_000 * seconds) continue;
    const wrong = [...samples].filter(([page, answer]) => !isPage(answer, page * keysInPage, keysInPage));
    return { meanMs: ms / lists, faults: wrong.map(([page]) => `page ${page + 1} of a list is wrong`) };
  }
}

/**
 * Whether a response has exactly `length` keys, starting with key number `from`, in order and with the right values.
 */
export function isPage(answer: Buffer, from: number, length: number): boolean {
  const { kvs } = KVService.range.responseDeserialize(answer);
  return kvs.length === length && kvs.every(({ key, value }, i) => keyOf(from + i).equals(key) && VALUE.equals(value));
}

/** Creates the keys, and times one call that deletes them all. */
export async function deleteMany(store: Store): Promise<Run> {
  await prepareManyKeys(store);
  const began = performance.now();
  const samples = await callAll(store, [requestOf(KVService.deleteRange, DeleteRangeRequest.fromPartial(ALL))], 1);
  const meanMs = performance.now() - began;
  const { deleted } = KVService.deleteRange.responseDeserialize(samples.get(0) as Buffer);
  const left = (await countsAt(store)).map(({ count }) => count);
  const isRight = Number(deleted) === KEYS && left.every((count) => count === 0n);
  return { meanMs, faults: isRight ? [] : [`${deleted} keys are said to be deleted, and ${left.join(', ')} are left`] };
}
