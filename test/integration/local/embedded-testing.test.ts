/** `synod/testing`: faults and the virtual clock, seen through the client. */
import { afterAll, afterEach, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { startTestCluster } from '../../../services/local/embedded/testing.ts';
import type { MemberName, TestCluster } from '../../../services/local/embedded/testing.ts';
import { messageOf } from '#shared/base/errors.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { renewOn } from '#shared/client/store/renewals.ts';
import { connect } from '#shared/rpc/connection.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { untilKnown } from '../../support/refusal.ts';
import { until } from '../../support/until.ts';

jest.setTimeout(180_000);
const PATIENT = { timeoutMs: 60_000 };
/** For calls that cannot succeed. A slow machine only makes them fail the more. */
const BRIEF = { timeoutMs: 500 };
/** No client renews such a lease while a test runs. */
const HOUR = 3_600_000;

let cluster: TestCluster;
let synod: SynodClient;

beforeAll(async () => {
  cluster = await startTestCluster({ clock: 'virtual' });
  synod = cluster.connect(PATIENT);
});

afterEach(async () => {
  await cluster.heal();
  await cluster.restart();
  await cluster.ready(PATIENT);
});

afterAll(() => cluster.close());

const valueOf = async (key: string): Promise<string | undefined> => (await synod.store.get(key))?.text;
const isDecided = (log: string, limit: object): Promise<boolean> =>
  synod.propose(log, 'tea', limit).then(
    () => true,
    () => false,
  );

describe('kills', () => {
  test('another proposer takes over from the leader of a log, and from that of the store', async () => {
    await synod.propose('led', 'before');
    const killed = await cluster.killLeader('led', PATIENT);
    expect(cluster.running).toEqual(cluster.members.filter((name) => name !== killed));
    await synod.propose('led', 'after');
    expect(await cluster.leader('led', PATIENT)).not.toBe(killed);

    await cluster.restart();
    await untilKnown(() => synod.store.put('led', 'before'));
    const leader = await cluster.killLeader(undefined, PATIENT);
    await untilKnown(() => synod.store.put('led', 'after'));
    expect(await cluster.leader(undefined, PATIENT)).not.toBe(leader);
    await expect(cluster.leader('unused', { timeoutMs: 1 })).rejects.toThrow('no proposer has led the log "unused"');
  });

  test('one dead acceptor stops nothing, two stop everything, and all members come back with what they had', async () => {
    await cluster.kill('acceptor-1');
    await untilKnown(() => synod.store.put('kept', 'yes'));
    await cluster.kill('acceptor-2');
    expect(await isDecided('kills', BRIEF)).toBe(false);
    let complaint = '';
    await until(() => {
      void cluster.ready({ timeoutMs: 1 }).catch((error: unknown) => (complaint = messageOf(error)));
      return /not ready within 0.001 s:.*proposer-1: acceptors: /s.test(complaint);
    });

    await cluster.kill(...cluster.members);
    expect(cluster.running).toEqual([]);
    await cluster.restart();
    expect(await valueOf('kept')).toBe('yes');
  });
});

describe('the network', () => {
  test('a partition stops the side without a quorum, also after a restart of both sides, until it is healed', async () => {
    await cluster.partition(['acceptor-1']);
    expect(await isDecided('cut', PATIENT)).toBe(true);
    await cluster.partition(['acceptor-2'], ['proposer-1', 'proposer-2']);
    expect(await isDecided('cut', BRIEF)).toBe(false);
    await cluster.restart('acceptor-2');
    await cluster.restart('proposer-1', 'proposer-2');
    expect(await isDecided('cut', { timeoutMs: 1_500 })).toBe(false);
    await cluster.heal();
    expect(await isDecided('cut', PATIENT)).toBe(true);
  });

  test('a delay holds the votes of acceptors', async () => {
    await synod.propose('slow', 'first');
    await cluster.delay(['acceptor-1', 'acceptor-2'], 200);
    const began = performance.now();
    await synod.propose('slow', 'second');
    expect(performance.now() - began).toBeGreaterThan(190);
  });
});

describe('the virtual clock', () => {
  test('a lease lives for its time and ends within a quarter more, with a learner cut off and after a new leader', async () => {
    const [short, long] = [await synod.lease({ ttlMs: HOUR }), await synod.lease({ ttlMs: 24 * HOUR })];
    await untilKnown(() => synod.store.put('short', 'here', { lease: short }));
    await untilKnown(() => synod.store.put('long', 'here', { lease: long }));
    await cluster.killLeader(undefined, PATIENT);
    await untilKnown(() => synod.store.put('led', 'again'));
    await Promise.all([cluster.clock.advance(HOUR / 2), cluster.clock.advance(HOUR / 2 - 1)]);
    expect(await valueOf('short')).toBe('here');

    await cluster.partition(['learner-1']);
    await cluster.clock.advance(HOUR / 4 + 1);
    await cluster.heal();
    expect([await valueOf('short'), await valueOf('long')]).toEqual([undefined, 'here']);
    await long.release();
  });

  test('the lock of a frozen holder goes to the next, and its fence holds', async () => {
    const first = await synod.lock('printer', { ttlMs: HOUR });
    const print = async (): Promise<boolean> =>
      (await synod.store.transaction({ if: [first.held], then: [{ put: 'page', value: '1' }] })).succeeded;
    const next = cluster.connect(PATIENT).lock('printer', { ttlMs: 24 * HOUR });
    expect(await print()).toBe(true);
    await cluster.clock.advance(2 * HOUR);
    expect((await next).token).toBeGreaterThan(first.token);
    expect(await print()).toBe(false);
  });

  test('no renewal falls between the steps of an advance, at either learner', async () => {
    const lease = await unrenewed(cluster, HOUR / 1_000);
    await untilKnown(() => synod.store.put('renewed', 'here', { lease }));
    const connections = cluster.stores.map((address) => connect(address));
    const renew = (at: number): Promise<number[]> => renewOn(connections[at % 2]!, [BigInt(`0x${lease}`)], PATIENT);
    let [count, isOver] = [0, false];
    const renewAlways = async (at: number): Promise<void> => {
      for (; !isOver; count++) await renew(at);
    };
    const holders = [0, 1, 2, 3].map(renewAlways);
    try {
      await until(() => count > 8);
      // The control: renewals between two advances count.
      for (let times = 0; times < 3; times++) {
        await cluster.clock.advance(HOUR / 2);
        await renew(0);
      }
      expect(await valueOf('renewed')).toBe('here');
      await cluster.clock.advance(1.3 * HOUR);
      expect(await valueOf('renewed')).toBeUndefined();
    } finally {
      isOver = true;
      await Promise.allSettled(holders);
      for (const connection of connections) connection.close();
    }
  });

  test('real time ages no lease: one that nobody renews outlives the same in a cluster with the real clock', async () => {
    const real = await startTestCluster({ proposers: 1, learners: 1 });
    try {
      await expect(real.clock.advance(1)).rejects.toThrow("start it with startTestCluster({ clock: 'virtual' })");
      const virtualLease = await unrenewed(cluster, 2);
      await untilKnown(() => synod.store.put('unrenewed', 'here', { lease: virtualLease }));
      const control = real.connect(PATIENT);
      const lease = await unrenewed(real, 4);
      // On a slow machine the lease has ended before the put, which shows the same.
      await control.store.put('unrenewed', 'here', { lease }).catch(() => undefined);
      for await (const now of control.latest('unrenewed')) if (now === undefined) break;
      expect(await valueOf('unrenewed')).toBe('here');
      await cluster.clock.advance(3_000);
      expect(await valueOf('unrenewed')).toBeUndefined();
    } finally {
      await real.close();
    }
    await expect(real.restart()).rejects.toThrow('the cluster is closed');
  });

  test('without a learner no time passes, and the error says so', async () => {
    await cluster.kill('learner-1', 'learner-2');
    await expect(cluster.clock.advance(1)).rejects.toMatchObject({
      message: 'no learner runs, so no time has passed: heal or restart first',
      outcome: 'none',
    });
  });
});

test('arguments that cannot be meant are refused', async () => {
  await expect(cluster.kill('acceptor-4')).rejects.toThrow("'acceptor-4' is no member: this cluster has acceptor-1, ");
  await expect(cluster.kill()).rejects.toThrow('kill needs at least one member');
  await expect(cluster.partition('learner-1' as unknown as MemberName[])).rejects.toThrow('needs an array of members');
  await expect(cluster.partition(['learner-1'], ['learner-1'])).rejects.toThrow('learner-1 is on both sides');
  await expect(cluster.partition(cluster.members)).rejects.toThrow('all members are on one side');
  await expect(cluster.delay(['learner-1'], 0)).rejects.toThrow('must be a whole number from 1 to 60000, not 0');
  await expect(cluster.clock.advance(-1)).rejects.toThrow('the milliseconds of clock.advance must be a whole number');
  await expect(startTestCluster({ clock: 'fake' as 'real' })).rejects.toThrow(
    'must be "real" or "virtual", not "fake"',
  );
  expect(cluster.running).toEqual(cluster.members);
});

/** Grants a lease as a client of etcd does, and never renews it. */
async function unrenewed({ stores }: TestCluster, seconds: number): Promise<string> {
  const connection = connect(stores[0] ?? '');
  try {
    const { ID } = await connection.unary(LeaseService.leaseGrant, { ID: 0n, TTL: BigInt(seconds) }, PATIENT);
    return ID.toString(16);
  } finally {
    connection.close();
  }
}
