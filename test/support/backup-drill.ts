/**
 * An end-to-end test of backup and restore. Clients write to a cluster and members are killed while `synod backup`
 * follows it. At 20 points the test records the expected state from the cluster's own snapshots of the store. Then it
 * destroys the cluster and restores each of those states from the backup.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { resume } from '../../services/backup/resume.ts';
import { isShown } from '../../services/learner/serve/entries.ts';
import { readCatalog } from '#shared/backup/catalog.ts';
import { unlessLost } from '#shared/backup/file.ts';
import { rebuild } from '#shared/backup/restore.ts';
import { storeIn, wayTo } from '#shared/backup/store-at.ts';
import { openTarget } from '#shared/backup/target.ts';
import { SynodError } from '#shared/base/errors.ts';
import { isTransient } from '#shared/base/retry.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { storeLog } from '#shared/kv/log.ts';
import { SnapshotReader } from '#shared/kv/snapshot.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { listens } from '#shared/rpc/listens.ts';
import {
  AuthService,
  AuthUserAddRequest,
  KVService,
  LeaseService,
  MaintenanceService,
  PutRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { SnapshotResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { SnapshotRecord } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { built, eventually, Harness, ROOT, runToEnd, scratch } from './cluster.ts';
import { synodctl } from './synodctl.ts';
import { HANGS_MS } from './until.ts';

const POINTS = 20;
/** The number of writes that each writer makes around each recorded point and each fault. */
const WRITES = 10;
const STORE = storeLog(1);
const CALL = { timeoutMs: HANGS_MS };
const SYNOD = join(ROOT, 'bin', 'synod.mjs');

/** The member to kill after a given point. The member is restarted two points later. */
const FAULTS = new Map<number, readonly ['acceptor' | 'proposer' | 'learner', number]>([
  [2, ['learner', 1]],
  [6, ['acceptor', 2]],
  [10, ['proposer', 1]],
  [15, ['learner', 2]],
]);

interface State {
  /** Keys with their revisions, leases, users and roles. */
  readonly store: readonly string[];
  /**
   * The values in a log and in single decrees. These are written only between points, so their state at a point is
   * exact.
   */
  readonly values: readonly string[];
}

/**
 * Defines the tests. `started` lists the points (from 0) whose restored cluster is really started. The other points are
 * checked only by replaying the backup.
 */
export function drill(started: readonly number[]): void {
  const directory = scratch();
  const backup = join(directory.path, 'backup');
  const noted: (State & { readonly revision: number })[] = [];
  let busy: string[] = [];
  let running: Harness | undefined;
  let follower: ChildProcess | undefined;

  const endFollower = async (): Promise<void> => {
    if (follower?.kill('SIGKILL') === true) await once(follower, 'exit');
  };
  const follow = ({ cluster }: Harness): string[] => [
    ...[SYNOD, 'backup', '--to', backup, '--port-base', String(cluster.portBase), '--secret', cluster.secret],
    ...['--interval', '50ms', '--snapshot-interval', '2s'],
  ];
  const ctl = async (of: Harness | undefined, ...args: string[]): Promise<string> => {
    const env = { SYNOD_PORT_BASE: String(of?.cluster.portBase), SYNOD_SECRET: of?.cluster.secret };
    const { code, out, err } = await synodctl('', ['backup', ...args], { env, listens });
    expect({ code, err, out }).toMatchObject({ code: 0, err: [] });
    return out.join('\n');
  };

  beforeAll(async () => {
    await built();
    const old = (running = await Harness.start());
    const client = clientOf(old);
    old.onStop(() => client.close());
    const target = await openTarget(backup);
    const startFollower = (): void => {
      follower = spawn(process.execPath, follow(old), { stdio: ['ignore', 'ignore', 'inherit'] });
    };
    const backedUp = async (log: string): Promise<void> => {
      const { end } = await client.end(log);
      await eventually(`the backup has log ${log}`, async () => {
        if (follower?.exitCode !== null) throw new Error('the follower has ended');
        const catalog = await readCatalog(target).catch(unlessLost);
        if (catalog === undefined) return false;
        const { ends, base } = await resume(catalog, () => undefined);
        return base !== undefined && (ends?.get(log) ?? 0) >= end;
      });
    };
    startFollower();
    const values: string[] = [];
    for (let point = 0; point < POINTS; point++) {
      await client.propose('notes', `note ${point}`);
      await client.decide(`decree-${point}`, `decided ${point}`);
      values.push(`note ${point}`, `decided ${point}`);
      for (const log of ['notes', `decree-${point}`]) await backedUp(log);
      await changeLeasesAndUsers(old, point);
      const records = await underLoad(client, point, () => recordsAt(old, etcdOf(old)));
      const revision = records[0]?.$case === 'origin' ? Number(records[0].value.revision) : 0;
      noted.push({ revision, store: textsOf(records), values: values.toSorted() });
      await backedUp(STORE);
      const [killed, back] = [FAULTS.get(point), FAULTS.get(point - 2)];
      if (killed !== undefined) await underLoad(client, point, () => old.end(...killed));
      if (back !== undefined) await old.back(...back);
      if (point % 7 === 5) await underLoad(client, point, endFollower).then(startFollower);
    }
    busy = await valuesAt(client, 'busy');
    // Restoring into another store must leave the default store unchanged.
    const output = await ctl(
      old,
      'restore',
      backup,
      '--revision',
      String(noted[7]?.revision),
      '--into-store',
      'beside',
      '--json',
    );
    const { endpoint } = JSON.parse(output.split('\n')[0] ?? '') as { endpoint: string };
    const beside = textsOf(await recordsAt(old, endpoint.replace(/^http:..|,.*/g, '')));
    expect([beside, (await client.store.get(`leased/${POINTS - 1}`))?.text]).toEqual([noted[7]?.store, 'held']);
    await endFollower();
    await old.stop();
    running = undefined;
  });

  afterAll(async () => {
    await endFollower();
    await running?.stop();
    directory.remove();
  });

  test('the backup is sound, and has several snapshots', async () => {
    const { sound } = JSON.parse((await ctl(undefined, 'verify', backup, '--json')).split('\n').at(-1) ?? '') as {
      sound: unknown[];
    };
    expect(sound.length).toBeGreaterThan(1);
  });

  test.each(Array.from({ length: POINTS }, (_, point) => point))('point %i is replayed as it was', async (point) => {
    const { revision, ...state } = noted[point]!;
    const catalog = await readCatalog(await openTarget(backup));
    await rebuild(catalog, await wayTo(catalog, { revision }, STORE), ({ store }) => {
      const logs = [...store.names()].filter((log) => log === 'notes' || log.startsWith('decree-'));
      const values = logs.flatMap((log) => valuesIn(store, log)).sort();
      expect({ store: textsOf(storeIn(store, STORE).records()), values }).toEqual(state);
      const sofar = valuesIn(store, 'busy');
      expect(sofar).toEqual(busy.slice(0, sofar.length));
    });
  });

  test.each(started)('a new cluster goes on from point %i', async (point) => {
    const { revision, ...state } = noted[point]!;
    const data = join(directory.path, `restored-${point}`);
    await ctl(undefined, 'restore', backup, '--revision', String(revision), '--into', data);
    const restored = (running = await Harness.start({ data, proposers: 1 }));
    const client = clientOf(restored);
    try {
      const logs = ['notes', ...Array.from({ length: point + 1 }, (_, at) => `decree-${at}`)];
      const values = (await Promise.all(logs.map((log) => valuesAt(client, log)))).flat().sort();
      // Check both learners: the second one started with no data and had to copy it.
      for (const id of [1, 2])
        expect({
          store: textsOf(await recordsAt(restored, restored.member('learner', id).etcd ?? '')),
          values,
        }).toEqual(state);
      expect((await client.store.put('after', 'all')).revision).toBeGreaterThan(noted.at(-1)!.revision);
      await client.propose('notes', 'after all');
      expect((await valuesAt(client, 'notes')).slice(point)).toEqual([`note ${point}`, 'after all']);
      if (point !== started[0]) return;
      const refused = await runToEnd(follow(restored));
      expect(refused).toMatchObject({ code: 78, err: expect.stringContaining('holds the backup of cluster') });
    } finally {
      client.close();
      await restored.stop();
      running = undefined;
    }
  });
}

function clientOf({ cluster }: Harness): SynodClient {
  const stores = cluster.members.flatMap(({ etcd }) => etcd ?? []);
  return connect({ stores, proposers: cluster.addresses('proposer'), learners: cluster.addresses('learner'), ...CALL });
}

/** Returns the etcd address of any running learner. */
function etcdOf({ cluster }: Harness): string {
  return (
    cluster.members.find(({ role, id, etcd }) => etcd !== undefined && cluster.pid(role, id) !== undefined)?.etcd ?? ''
  );
}

/**
 * Runs `act` halfway through a fixed number of writes, so that a slow machine does not end up with more data. The
 * writers run concurrently, so that commands contain several transactions. A write may fail if its member is killed.
 */
async function underLoad<T>(client: SynodClient, point: number, act: () => Promise<T>): Promise<T> {
  const writes: ((count: number) => Promise<unknown>)[] = [
    (count) => client.propose('busy', `value ${count}`),
    (count) => client.store.put(`key/${count % 50}`, `value ${count}`),
    (count) => client.store.delete(`key/${count % 5}`, { prefix: true }),
    (count) => client.store.transaction({ then: ['left', 'right'].map((put) => ({ put, value: String(count) })) }),
  ];
  let acted: Promise<T> | undefined;
  await Promise.all(
    [...writes, ...writes].map(async (write) => {
      for (let count = 0; count < WRITES; count++) {
        if (count === WRITES / 2) acted ??= act();
        await write(point * WRITES + count).catch((error: unknown) => {
          if (!(error instanceof SynodError) || !isTransient(error)) throw error;
        });
      }
    }),
  );
  return acted!;
}

/**
 * Changes leases and users. Such changes do not advance the revision, so a final put makes a revision that includes
 * them all.
 */
async function changeLeasesAndUsers(harness: Harness, point: number): Promise<void> {
  const store = harness.at(etcdOf(harness));
  const ID = BigInt(100 + point);
  await store.unary(LeaseService.leaseGrant, { ID, TTL: 3_600n }, CALL);
  if (point % 3 === 2) await store.unary(LeaseService.leaseRevoke, { ID: ID - 2n }, CALL);
  if (point % 4 === 0)
    await store.unary(
      AuthService.userAdd,
      AuthUserAddRequest.fromPartial({ name: `user-${point}`, password: 'secret' }),
      CALL,
    );
  if (point % 8 === 6) await store.unary(AuthService.userDelete, { name: `user-${point - 2}` }, CALL);
  const put = { key: Buffer.from(`leased/${point}`), value: Buffer.from('held'), lease: ID };
  await store.unary(KVService.put, PutRequest.fromPartial(put), CALL);
}

async function recordsAt(harness: Harness, address: string): Promise<Recorded[]> {
  const reader = new SnapshotReader();
  const records: Recorded[] = [];
  const stream = harness.at(address).serverStream(MaintenanceService.snapshot, {});
  for await (const { blob } of stream as AsyncIterable<SnapshotResponse>) records.push(...reader.read(blob));
  return records;
}

/**
 * Formats snapshot records for comparison, omitting what a restore changes: the store's revision and each lease's
 * remaining time.
 */
function textsOf(records: Iterable<Recorded>): string[] {
  return [...records].flatMap((record) => {
    if (record.$case === 'origin') return [];
    const kept = record.$case === 'lease' ? { ...record, value: { ...record.value, ttl: 0n } } : record;
    return JSON.stringify(SnapshotRecord.toJSON({ record: kept }));
  });
}

async function valuesAt(client: SynodClient, log: string): Promise<string[]> {
  const values: string[] = [];
  for (let from = 0; ;) {
    const { entries, next } = await client.read(log, { from });
    if (next === from) return values;
    values.push(...entries.map(({ value }) => Buffer.from(value).toString()));
    from = next;
  }
}

function valuesIn(store: Replica, log: string): string[] {
  return store
    .read(log, 0, { slots: Infinity, bytes: Infinity })
    .filter(isShown)
    .flatMap(({ entry }) => ('payload' in entry ? Buffer.from(entry.payload).toString() : []));
}
