/** What brings keys back to what they were: two lists in the order of their keys, compared as they pass. */
import { bytesEqual, compareBytes } from '../../../shared/base/batch.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { keyToText } from '../../../shared/kv/bounds.ts';
import { encoded } from '../../../shared/wire/encoded.ts';
import { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';

/** In the order of their bytes. */
export type Keys = AsyncIterable<KeyValue> | Iterable<KeyValue>;

/** One key that differs. Undefined: it is not there. */
interface Difference {
  readonly key: Uint8Array;
  readonly past: KeyValue | undefined;
  readonly present: KeyValue | undefined;
}

export interface Step extends Difference {
  /** The key stays as it is with `skip`, because its lease has ended, and with `keep`, because it was written again later. */
  readonly type: 'create' | 'change' | 'delete' | 'skip' | 'keep';
  /** Whether the lease that it had is gone. */
  readonly hasLeaseEnded: boolean;
}

/** Of one transaction, well within the limits of a store and of etcd. */
const BATCH = { keys: 100, bytes: 512 * 1024 };

export interface Lists {
  readonly past: Keys;
  readonly present: AsyncIterable<KeyValue>;
  /** If `present` is of an earlier revision, this has the keys that were written since. */
  readonly rewritten?: ReadonlySet<string>;
}

/** In batches that fit into a transaction. `withoutLease`: keys whose lease has ended come back without one. */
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
      // Only the lease differs, and that cannot come back.
      if (hasLeaseEnded && present !== undefined && bytesEqual(past.value, present.value)) return [];
      // Without its lease, a lock would be held for ever, and a dead service would stay listed.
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

/** With copies: a view would keep the whole page that it came in. */
function differenceOf(key: Uint8Array, past: KeyValue | undefined, present: KeyValue | undefined): Difference {
  const copyOf = (kv: KeyValue): KeyValue => KeyValue.decode(encoded(KeyValue, kv));
  return { key: Buffer.from(key), past: past && copyOf(past), present: present && copyOf(present) };
}

async function* batchesOf(all: AsyncIterable<Difference>): AsyncGenerator<Difference[], void, undefined> {
  let batch: Difference[] = [];
  let bytes = 0;
  for await (const each of all) {
    // A transaction names each key twice. The present value is not sent, but it is in memory.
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
