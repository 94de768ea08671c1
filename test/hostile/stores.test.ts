/**
 * Goal: no message to a store harms a learner, another store or a log. Method: the caller of `cluster.test.ts` calls every method of a store
 * at both learners with wrong messages, by gRPC and as JSON. It may do to that store what its root may. Meanwhile, others use the default
 * store and a log. harm.ts says how to make other calls, or more.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { built, eventually, Harness, synodctl } from '../support/cluster.ts';
import { Peer } from '../support/etcd-peer.ts';
import { utf8 } from '../support/store.ts';
import { attackAll } from './campaign.ts';
import { budget, FROM, harmed, isWhole, startBystander, TEST_MS } from './harm.ts';
import { Keeper } from './keeper.ts';
import { learn } from './known.ts';
import { JSON_METHODS, STORE_METHODS } from './message.ts';

const METHODS = [...STORE_METHODS, ...JSON_METHODS];
/** Synod has no such thing, or takes the request only by luck: the member must be marked as a learner, and have started. */
const EXCUSED = [
  ...['Cluster/MemberPromote', 'Maintenance/MoveLeader', 'Maintenance/Downgrade'].map(
    (name) => `/etcdserverpb.${name}`,
  ),
  ...['cluster/member/promote', 'maintenance/transfer-leadership', 'maintenance/downgrade'].map(
    (name) => `/v3/${name}`,
  ),
];
/** The attack goes on until every other method has taken a request, or for so many calls: mere refusals would show little. */
const CALLS_MAX = 50_000;

const unexcused = (deaf: Iterable<string>): string[] => [...deaf].filter((name) => !EXCUSED.includes(name));

let harness: Harness;
let addresses: string[];
let keeper: Keeper;
beforeAll(async () => {
  await built();
  harness = await Harness.start();
  const { out } = await synodctl(harness.cluster.portBase, ['store', 'create', 'hostile', '--json']);
  addresses = (JSON.parse(out) as { urls: string[] }).urls.map((url) => url.replace('http://', ''));
  keeper = await Keeper.start(addresses);
  harness.onStop(() => keeper.close());
});
afterAll(() => harness.stop());

/** Writes to the default store at one learner, and reads at the other. Resolves to the first answers that are not as they must be. */
async function useOtherStore(goesOn: () => boolean): Promise<unknown[]> {
  const peers = [1, 2].map((id) => new Peer(harness.member('learner', id).etcd!));
  let wrong: unknown[] = [];
  let revision = 1;
  const step = async (): Promise<boolean> => {
    const [writer, reader] = peers.reverse() as [Peer, Peer];
    const value = String(++revision);
    // The attack uses this key, too.
    const put = await writer.call(
      rpc.KVService.put,
      rpc.PutRequest.fromPartial({ key: utf8('a'), value: utf8(value) }),
    );
    const all = rpc.RangeRequest.fromPartial({ key: utf8('\0'), rangeEnd: utf8('\0') });
    const read = (await reader.call(rpc.KVService.range, all)) as { kvs?: { value: string; modRevision: string }[] };
    const [kv, ...more] = read.kvs ?? [];
    if (kv?.value !== value || kv.modRevision !== value || more.length > 0) wrong = [{ value, put, read }];
    return wrong.length > 0 || !goesOn();
  };
  await eventually('the attack ends', step, TEST_MS);
  for (const peer of peers) peer.close();
  return wrong;
}

test(
  `hostile clients of a store harm only that store, from call ${FROM} on`,
  async () => {
    const members = addresses.map((address, at) => ({ role: 'learner', id: at + 1, address }) as const);
    const known = { ...(await learn(harness)), members, store: keeper.store };
    const bystanderFaults = await startBystander(harness);
    let isOver = false;
    const others = useOtherStore(() => !isOver);
    const kept = eventually('the attack ends', () => keeper.mend().then(() => isOver), TEST_MS);
    const hasMore = budget(3_000);
    const outcome = await attackAll({
      known,
      from: FROM,
      methods: METHODS,
      favours: (calls, deaf) => (hasMore(calls) ? [] : unexcused(deaf)),
      goesOn: (calls, deaf) =>
        isWhole(harness) && (hasMore(calls) || (unexcused(deaf).length > 0 && calls < CALLS_MAX)),
    });
    isOver = true;
    await kept;
    expect({ ...outcome, deaf: unexcused(outcome.deaf), harmed: harmed(harness), others: await others }).toEqual({
      calls: outcome.calls,
      faults: [],
      deaf: [],
      harmed: [],
      others: [],
    });

    expect(await bystanderFaults()).toEqual([]);
  },
  TEST_MS,
);

test('afterwards, the store that was attacked takes writes at both learners, and they have the same keys', async () => {
  expect(isWhole(harness)).toBe(true);
  // Leases still end, and calls whose callers have left.
  const isSame = async (): Promise<boolean> => {
    await keeper.mend();
    const hashes = await keeper.hashesAfterWrites();
    return hashes[0] !== undefined && hashes[0] === hashes[1];
  };
  await eventually('both learners have the same hash', isSame);
  expect(harmed(harness)).toEqual([]);
});
