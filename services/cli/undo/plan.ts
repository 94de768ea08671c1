/**
 * Computes the writes that return keys to a past state, by comparing two sorted streams of keys: the past and the
 * present.
 */
import { bytesEqual, compareBytes } from '#shared/base/batch.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { keyToText } from '#shared/kv/bounds.ts';
import { encoded } from '#shared/wire/encoded.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';

/** A stream of keys, sorted by their bytes. */
export type Keys = AsyncIterable<KeyValue> | Iterable<KeyValue>;

/**
 * A key that differs between past and present. `past` or `present` is undefined if the key does not exist at that time.
 */
interface Difference {
  readonly key: Uint8Array;
  readonly past: KeyValue | undefined;
  readonly present: KeyValue | undefined;
}

export interface Step extends Difference {
  /**
   * What to do with the key. Two types leave it unchanged: `skip`, because its past lease has ended, and `keep`,
   * because it was written again later.
   */
  readonly type: 'create' | 'change' | 'delete' | 'skip' | 'keep';
  /** Whether the lease that the key had in the past has ended. */
  readonly hasLeaseEnded: boolean;
}

/** Maximum size of one transaction, well below the limits of both Synod and etcd. */
const BATCH = { keys: 100, bytes: 512 * 1024 };

export interface Lists {
  readonly past: Keys;
  readonly present: AsyncIterable<KeyValue>;
  /**
   * If `present` was read at an earlier revision than the current one, the keys that were written since. These are left
   * unchanged.
   */
  readonly rewritten?: ReadonlySet<string>;
}

/**
 * Yields the steps of an undo in batches that each fit into a transaction. With `withoutLease`, a key whose lease has
 * ended is restored without a lease instead of being skipped.
 */
export async function* planSteps(
  client: StoreClient,
  lists: Lists,
  withoutLease: boolean,
): AsyncGenerator<Step[], void, undefined> {
  for await (const batch of batchesOf(differencesOf(lists.past, lists.present))) {
    const ended = await endedLeases(client, batch);
    yield batch.flatMap((difference): Step[] => {
      const { past, present } = difference;
      if (lists.rewritten?.has(keyToText(difference.key)) === true)
        return [{ ...difference, type: 'keep', hasLeaseEnded: false }];
      if (past === undefined) return [{ ...difference, type: 'delete', hasLeaseEnded: false }];
      const hasLeaseEnded = ended.has(past.lease);
      // The key differs only in its lease, and an ended lease cannot be restored, so there is nothing to do.
      if (hasLeaseEnded && present !== undefined && bytesEqual(past.value, present.value)) return [];
      // Skip the key by default: restored without its lease, a lock would be held forever, and a dead service would
      // stay registered.
      if (hasLeaseEnded && !withoutLease) return [{ ...difference, type: 'skip', hasLeaseEnded }];
      return [{ ...difference, type: present === undefined ? 'create' : 'change', hasLeaseEnded }];
    });
  }
}

async function* differencesOf(
  pasts: Keys,
  presents: AsyncIterable<KeyValue>,
): AsyncGenerator<Difference, void, undefined> {
  const rest = presents[Symbol.asyncIterator]() as AsyncIterator<KeyValue, undefined>;
  let present = (await rest.next()).value;
  for await (const past of pasts) {
    for (; present !== undefined && compareBytes(present.key, past.key) < 0; present = (await rest.next()).value)
      yield differenceOf(present.key, undefined, present);
    if (present === undefined || !bytesEqual(present.key, past.key)) {
      yield differenceOf(past.key, past, undefined);
      continue;
    }
    if (past.lease !== present.lease || !bytesEqual(past.value, present.value))
      yield differenceOf(past.key, past, present);
    present = (await rest.next()).value;
  }
  for (; present !== undefined; present = (await rest.next()).value)
    yield differenceOf(present.key, undefined, present);
}

/**
 * Builds a difference from copies of the bytes. The originals are views that would keep their whole response in memory.
 */
function differenceOf(key: Uint8Array, past: KeyValue | undefined, present: KeyValue | undefined): Difference {
  const copyOf = (kv: KeyValue): KeyValue => KeyValue.decode(encoded(KeyValue, kv));
  return { key: Buffer.from(key), past: past && copyOf(past), present: present && copyOf(present) };
}

async function* batchesOf(all: AsyncIterable<Difference>): AsyncGenerator<Difference[], void, undefined> {
  let batch: Difference[] = [];
  let bytes = 0;
  for await (const each of all) {
    // The key is sent twice, in the condition and in the write. The present value is not sent, but counts because it
    // occupies memory.
    const size = 2 * each.key.length + Math.max(each.past?.value.length ?? 0, each.present?.value.length ?? 0);
    if (batch.length === BATCH.keys || (batch.length > 0 && bytes + size > BATCH.bytes)) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(each);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}

async function endedLeases(client: StoreClient, batch: readonly Difference[]): Promise<Set<bigint>> {
  const leases = [...new Set(batch.map(({ past }) => past?.lease ?? 0n))].filter((id) => id !== 0n);
  const answers = await Promise.all(
    leases.map((ID) => client.call(LeaseService.leaseTimeToLive, { ID, keys: false }, { repeatable: true })),
  );
  return new Set(answers.filter(({ TTL }) => TTL < 0n).map(({ ID }) => ID));
}
