/**
 * Detects clients that still renew leases at the source. A renewal is not a write, so a watch does not show it. After a
 * switch, the copy of such a lease would expire, and a second client could acquire a lock that the first still holds in
 * etcd.
 */
import { idKey } from '#shared/base/id-key.ts';
import { sleep } from '#shared/base/retry.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { isTooLarge } from '#shared/client/store/keys.ts';
import { countText } from '#shared/ops/text.ts';
import { leaseText } from '#shared/ops/values.ts';
import { realClock } from '#shared/process/clock.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreContext } from '../store/place.ts';
import { showKey } from '../store/shown.ts';
import { fetchLeaseIds, LEASES_AT_ONCE } from '../store/source.ts';

/**
 * The longest TTL, in seconds, of a lease that the switch keeps watching for a renewal. Kubernetes attaches one-hour
 * leases to its events and never renews them; waiting for those would keep all clients stopped for too long.
 */
const AWAITED_TTL_MAX = 120;
/** The source reports whole seconds, so a deadline that has moved by less than this may not have moved at all. */
const ROUNDING_MS = 2_000;
const POLL_MS = 1_000;

/** One LeaseTimeToLive response of the source. */
interface Reading {
  readonly id: bigint;
  /** The granted TTL and the remaining TTL, in whole seconds. */
  readonly granted: number;
  readonly left: number;
  /** When the request was sent and when its response arrived, by `performance.now()`. */
  readonly sentAt: number;
  readonly receivedAt: number;
  /** A description of the lease's keys, for messages. Undefined if it has none, or if they were not requested. */
  readonly keys: string | undefined;
}

/**
 * Polls the leases that have keys for at least `quietMs`, and returns a description of each one that is renewed
 * meanwhile. Clients renew a lease after a third or half of its TTL, so a lease with less than half of its TTL left
 * counts as abandoned.
 */
export async function findRenewedLeases(
  source: StoreClient,
  quietMs: number,
  context: StoreContext,
): Promise<string[]> {
  const { io, json } = context;
  const renewed: string[] = [];
  const all = await readLeases(source, await fetchLeaseIds(source), true);
  let watched = all.filter(({ keys }) => keys !== undefined);
  await sleep(realClock, quietMs, io.signal);
  for (let round = 0; ; round++) {
    io.signal.throwIfAborted();
    const ids = watched.map(({ id }) => id);
    const readings = new Map((await readLeases(source, ids, false)).map((each) => [idKey(each.id), each]));
    const undecided: Reading[] = [];
    for (const first of watched) {
      const latest = readings.get(idKey(first.id));
      if (latest === undefined) continue;
      if (wasRenewed(first, latest)) renewed.push(`${leaseText(first.id)} (${first.keys})`);
      else if (latest.granted <= AWAITED_TTL_MAX && latest.left + 1 >= latest.granted / 2) undecided.push(first);
    }
    watched = undecided;
    if (watched.length === 0) return renewed;
    if (round === 0 && !json)
      io.out(`waiting to see whether clients still renew ${countText(watched.length, 'lease')}`);
    await sleep(realClock, POLL_MS, io.signal);
  }
}

function wasRenewed(first: Reading, latest: Reading): boolean {
  return latest.sentAt + 1_000 * latest.left > first.receivedAt + 1_000 * first.left + ROUNDING_MS;
}

/** Reads the remaining time of these leases. Leases that have ended are omitted. */
async function readLeases(source: StoreClient, ids: readonly bigint[], withKeys: boolean): Promise<Reading[]> {
  const readings: Reading[] = [];
  for (let at = 0; at < ids.length; at += LEASES_AT_ONCE) {
    const some = ids.slice(at, at + LEASES_AT_ONCE);
    readings.push(...(await Promise.all(some.map((id) => readLease(source, id, withKeys)))));
  }
  return readings.filter(({ left }) => left >= 0);
}

async function readLease(source: StoreClient, id: bigint, withKeys: boolean): Promise<Reading> {
  const sentAt = performance.now();
  try {
    const answer = await source.call(LeaseService.leaseTimeToLive, { ID: id, keys: withKeys }, { repeatable: true });
    const [key] = answer.keys;
    const more = answer.keys.length > 1 ? ` and ${answer.keys.length - 1} more` : '';
    const keys = key && `key ${showKey(key)}${more}`;
    const [granted, left] = [Number(answer.grantedTTL), Number(answer.TTL)];
    return { id, granted, left, sentAt, receivedAt: performance.now(), keys };
  } catch (error) {
    if (!withKeys || !isTooLarge(error)) throw error;
    return { ...(await readLease(source, id, false)), keys: 'more keys than can be listed' };
  }
}
