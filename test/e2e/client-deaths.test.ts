/**
 * Goal: what a client holds, waits for and watches outlasts the store's leader and the learner that it talks to. Method: real roles in this
 * process. The controls are clients that know only the learner that dies, and effects that are not part of a commit.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { connect as connectTo, createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { startTestCluster } from '../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../services/local/embedded/testing.ts';
import { ClientError, connect } from '#shared/client/index.ts';
import type { Stream, SynodClient } from '#shared/client/index.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { HeldLease } from '#shared/client/store/held.ts';
import { spanFor } from '#shared/client/store/requests.ts';
import { nextChange } from '#shared/client/store/watching.ts';
import { realClock, realRandom } from '#shared/process/clock.ts';
import { Connection } from '#shared/rpc/connection.ts';
import { FOR_VALUES } from '#shared/rpc/tuning.ts';
import { ClusterService, KVService, WatchService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { until } from '../support/until.ts';

const LONG_MS = 240_000;
const PATIENT = { timeoutMs: LONG_MS };
const HOLD = { ttlMs: 2 * LONG_MS };

let cluster: TestCluster;
/** It talks to learner 2, which no test touches. Other clients begin at learner 1. */
let witness: SynodClient;
const clients: SynodClient[] = [];

beforeAll(async () => {
  cluster = await startTestCluster({ proposers: 2, learners: 2 });
  witness = connect({ ...PATIENT, stores: cluster.stores.slice(1) });
}, LONG_MS);
afterEach(async () => {
  await cluster.heal();
  await cluster.restart();
  await cluster.ready(PATIENT);
  await Promise.all(clients.splice(0).map((each) => each[Symbol.asyncDispose]()));
}, LONG_MS);
afterAll(async () => {
  witness.close();
  await cluster.close();
}, LONG_MS);

function client(made = cluster.connect(PATIENT)): SynodClient {
  clients.push(made);
  return made;
}

const onlyLearner1 = (): SynodClient => client(connect({ ...PATIENT, stores: cluster.stores.slice(0, 1) }));

async function killBoth(): Promise<void> {
  await cluster.kill(await cluster.leader(undefined, PATIENT), 'learner-1');
}

/** What a stream has told so far. */
function told<T>(stream: Stream<T>, show: (item: T) => string): string[] {
  const all: string[] = [];
  const run = async (): Promise<void> => {
    for await (const item of stream) all.push(show(item));
  };
  run().catch((error: unknown) => all.push(String(error)));
  return all;
}

/** Writes a key once, also if a slow change of leaders leaves the outcome of an attempt unknown. */
async function writeVersion(key: string, version: number): Promise<void> {
  try {
    await witness.store.transaction({
      if: [{ key, version: version - 1 }],
      then: [{ put: key, value: String(version) }],
    });
  } catch (error) {
    if (!(error instanceof ClientError) || error.outcome !== 'unknown') throw error;
    await writeVersion(key, version);
  }
}

async function untilKeys(prefix: string, count: number): Promise<void> {
  const found = await witness.store.list(prefix);
  let missing = count - found.length;
  if (missing === 0) return;
  for await (const _ of witness.watch(prefix, { prefix: true, from: found.revision + 1 })) if (--missing === 0) return;
}

test.each([
  ['the leader and its learner die', 'a', killBoth],
  ['its learner is cut off', 'b', () => cluster.partition(['learner-1'])],
])(
  'a client keeps its lock, its places in line and its watches when %s',
  async (_, name, fault) => {
    const synod = client();
    const [key, election] = [`${name}-key`, synod.election(`${name}-election`, HOLD)];
    const { revision: from } = await synod.store.put(key, '1');
    const changes = told(synod.watch(key, { from }), ({ text }) => text);
    const control = told(onlyLearner1().watch(key, { from }), ({ text }) => text);
    const values = told(synod.latest(key), (now) => String(now?.text));
    const [lock, lead] = [await synod.lock(name, HOLD), await election.campaign('first')];
    const leaders = told(election.observe(), (leader) => String(leader?.text));
    const [nextLock, nextLead] = [synod.lock(name, HOLD), election.campaign('second')];
    await Promise.all([untilKeys(`${name}/`, 2), untilKeys(`${name}-election/`, 2)]);
    await until(() => [changes, control, values, leaders].every(({ length }) => length === 1));
    const { revision } = await witness.store.list('');

    await fault();
    for (const version of [2, 3]) await writeVersion(key, version);
    await until(() => changes.length >= 3 && values.length >= 3);
    expect([changes, values, control]).toEqual([['1', '2', '3'], ['1', '2', '3'], ['1']]);
    expect((await witness.store.transaction({ if: [lock.held, lead.held] })).succeeded).toBe(true);
    expect([lock.signal.aborted, lead.signal.aborted]).toEqual([false, false]);

    await Promise.all([lock.release(), lead.resign()]);
    // Their keys are those from before the fault.
    for (const { token } of [await nextLock, await nextLead]) expect(token).toBeLessThanOrEqual(revision);
    await until(() => leaders.length >= 2);
    expect(leaders).toEqual(['first', 'second']);
  },
  LONG_MS,
);

test(
  'a subscription leaves a learner that is cut off, unless it knows no other, and the first write of a new client goes past it',
  async () => {
    const learners = [...cluster.endpoints.matchAll(/learner=([^,]+)/g)].map(([, address = '']) => address);
    const random = jest.spyOn(realRandom, 'next').mockReturnValue(0);
    const [both, one] = [learners, learners.slice(0, 1)].map((each) => client(connect({ ...PATIENT, learners: each })));
    random.mockRestore();
    const writer = client();
    await writer.propose('news', 'before');
    const [moving, control] = [both!, one!].map((each) => told(each.subscribe('news'), ({ text }) => text));
    await until(() => moving!.length === 1 && control!.length === 1);
    await cluster.partition(['learner-1']);
    await writer.propose('news', 'after');
    await until(() => moving!.length === 2);
    expect([moving, control]).toEqual([['before', 'after'], ['before']]);

    const change = jest.spyOn(Connection.prototype, 'unary');
    // A slow machine may leave the outcome unknown at the other learner, too.
    await client()
      .store.put('first write', '')
      .catch(() => undefined);
    const sentTo = change.mock.contexts.filter((_, at) => change.mock.calls[at]?.[0] === KVService.txn);
    change.mockRestore();
    expect(sentTo.map((connection) => (connection as Connection).address)).toEqual([cluster.stores[1]]);
  },
  LONG_MS,
);

test(
  'a watch moves to the learner that the other calls of its client have moved to',
  async () => {
    const store = new StoreClient({ ...PATIENT, addresses: cluster.stores, tls: undefined, user: undefined });
    const bidi = jest.spyOn(Connection.prototype, 'bidi');
    const watchedAt = (): string[] =>
      bidi.mock.contexts.flatMap((connection, at) =>
        bidi.mock.calls[at]?.[0] === WatchService.watch ? [(connection as Connection).address] : [],
      );
    try {
      const { revision } = await witness.store.list('moved');
      const change = nextChange(store, spanFor('moved'), BigInt(revision), new AbortController().signal);
      await until(() => watchedAt().length > 0);
      store.skip();
      await until(() => new Set(watchedAt()).size === 2);
      await writeVersion('moved', 1);
      expect((await change)?.kv?.version).toBe(1n);
    } finally {
      bidi.mockRestore();
      await store.end();
    }
  },
  LONG_MS,
);

/** Passes bytes on to an address. While it is silent, it keeps the answers back. */
async function relayTo(address: string): Promise<{ address: string; silence: (is: boolean) => void } & Disposable> {
  const [host = '', port = ''] = address.split(':');
  const callers: Socket[] = [];
  const server = createServer((caller) => {
    const learner = connectTo(Number(port), host);
    callers.push(caller);
    caller.pipe(learner).pipe(caller);
    for (const end of [caller, learner])
      end.on('error', () => undefined).on('close', () => [caller, learner].map((each) => each.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    silence(is) {
      for (const caller of callers) caller[is ? 'cork' : 'uncork']();
    },
    [Symbol.dispose]() {
      for (const caller of callers) caller.destroy();
      server.close();
    },
  };
}

test(
  'a client that only watches leaves a silent learner without the help of pings',
  async () => {
    const relays = await Promise.all(cluster.stores.map(relayTo));
    const pings = jest.replaceProperty(FOR_VALUES, 'silenceMsMax', LONG_MS);
    try {
      const synod = client(connect({ ...PATIENT, stores: relays.map(({ address }) => address) }));
      const values = told(synod.latest('quiet'), (now) => String(now?.text));
      await until(() => values.length === 1);
      await writeVersion('quiet', 1);
      await until(() => values.length === 2);
      relays[0]!.silence(true);
      await writeVersion('quiet', 2);
      await until(() => values.length === 3, LONG_MS / 8);
      expect(values).toEqual(['undefined', '1', '2']);
    } finally {
      pings.restore();
      for (const relay of relays) relay[Symbol.dispose]();
    }
  },
  LONG_MS,
);

test(
  'calls that fail together at one address all go on to the next',
  async () => {
    await cluster.kill('learner-1');
    const store = new StoreClient({ ...PATIENT, addresses: cluster.stores, tls: undefined, user: undefined });
    try {
      const calls = [1, 2, 3, 4].map(() => store.call(ClusterService.memberList, { linearizable: false }));
      expect((await Promise.allSettled(calls)).filter(({ status }) => status === 'rejected')).toEqual([]);
    } finally {
      await store.end();
    }
  },
  LONG_MS,
);

/** A lease that outlasts any test. `renew` ends the wait for its first renewal, which is a third of its time. */
async function renewedByHand(store: StoreClient): Promise<{ lease: HeldLease; renew: () => void }> {
  const after = jest.spyOn(realClock, 'after');
  try {
    const lease = await HeldLease.take(store, 36_000);
    const [, renew] = after.mock.calls.findLast(([ms]) => ms > 11_000_000 && ms <= 12_000_000)!;
    return { lease, renew };
  } finally {
    after.mockRestore();
  }
}

/** A lock with a lease of two seconds, or of more if this machine needs more to take it. */
async function briefLock(synod: SynodClient, name: string, ttlMs = 2_000): ReturnType<SynodClient['lock']> {
  try {
    return await synod.lock(name, { ttlMs, timeoutMs: ttlMs });
  } catch (error) {
    if (ttlMs > LONG_MS / 4) throw error;
    return briefLock(synod, name, 2 * ttlMs);
  }
}

test(
  'a lease is renewed at another learner, and a holder that knows no other hears of its loss before the next one has the lock',
  async () => {
    const store = new StoreClient({ ...PATIENT, addresses: cluster.stores, tls: undefined, user: undefined });
    try {
      const { lease, renew } = await renewedByHand(store);
      const stranded = await briefLock(onlyLearner1(), 'c');
      await killBoth();
      const { endsAt } = lease;
      renew();
      const successor = await client().lock('c', HOLD);
      expect(stranded.signal.reason).toMatchObject({ code: 'ABORTED' });
      expect(successor.token).toBeGreaterThan(stranded.token);
      expect((await witness.store.transaction({ if: [stranded.held] })).succeeded).toBe(false);
      await until(() => lease.endsAt > endsAt || lease.isLost);
      expect(lease.isLost).toBe(false);
    } finally {
      await store.end();
    }
  },
  LONG_MS,
);

test(
  'two consumers of one name have one effect for each entry, and a counter counts nothing twice, while the leader and a learner die',
  async () => {
    const [JOBS, KILL_AT] = [20, 5];
    const feeder = client();
    const slots: number[] = [];
    for (let job = 0; job < JOBS; job++) slots.push((await feeder.propose('jobs', String(job))).slot);
    const leader = await cluster.leader(undefined, PATIENT);
    const seen: number[] = [];
    let killed: Promise<void> | undefined;
    const done = new AbortController();
    const work = async (synod: SynodClient): Promise<void> => {
      const consumer = synod.consumer('workers', { log: 'jobs', signal: done.signal });
      for await (const entry of consumer) {
        seen.push(entry.slot);
        // Both have the first entry before one commits it.
        await until(() => seen.length >= 2);
        const commit = consumer.commit(entry, { then: [{ put: `done/${entry.slot}`, value: '' }] });
        if (entry.slot === slots[KILL_AT]) killed ??= cluster.kill(leader, 'learner-1');
        if ((await commit) && entry.slot === slots.at(-1)) done.abort();
      }
    };
    const counter = feeder.counter('c');
    const [values, unknown] = [[await counter.add()], [] as ClientError[]];
    const count = async (): Promise<void> => {
      // The last one begins after the deaths.
      for (let isLast = false; !isLast;) {
        isLast = done.signal.aborted;
        try {
          values.push(await counter.add());
        } catch (error) {
          if (!(error instanceof ClientError) || error.outcome !== 'unknown') throw error;
          unknown.push(error);
          isLast = false;
        }
      }
    };
    await Promise.all([work(client()), work(client()), count()]);
    await killed;

    expect(cluster.running).not.toContain('learner-1');
    expect((await witness.store.list('done/')).map(({ version }) => version)).toEqual(slots.map(() => 1));
    // The control: an effect in the loop itself would have happened twice.
    expect(seen.length).toBeGreaterThan(JOBS);
    expect(new Set(values).size).toBe(values.length);
    const total = await counter.get();
    expect(total).toBeGreaterThanOrEqual(values.length);
    expect(total).toBeLessThanOrEqual(values.length + unknown.length);
  },
  LONG_MS,
);

/** Uses everything, and leaves it open. Its last timer runs only in a process that something else keeps alive. */
const PROGRAM = `
const { connect } = await import(process.argv[1]);
const synod = connect({ timeoutMs: ${String(LONG_MS)} });
const name = process.argv[2];
await synod.propose(name, 'x');
await synod.counter(name).add();
await synod.lock(name, { ttlMs: ${HOLD.ttlMs} });
synod.lock(name).catch(() => {});
const changes = synod.latest('k');
await changes.next();
await Promise.all([synod.store.put('k', name), changes.next()]);
await synod.consumer('c', { log: name })[Symbol.asyncIterator]().next();
if (name === 'closed') synod.close();
setTimeout(() => process.exit(7), name === 'closed' ? ${LONG_MS / 2} : 500).unref();
`;

test(
  'a program finds the cluster in SYNOD_ENDPOINTS, and after close() it gives its lock back and exits',
  async () => {
    const entry = new URL('../../dist/shared/client/index.js', import.meta.url).href;
    const env = { ...process.env, SYNOD_ENDPOINTS: cluster.endpoints };
    const run = (name: string): Promise<unknown> =>
      promisify(execFile)(process.execPath, ['--input-type=module', '-e', PROGRAM, entry, name], { env });
    await run('closed');
    expect(await witness.store.list('closed/')).toEqual([]);
    await expect(run('open')).rejects.toMatchObject({ code: 7 });
    expect(await witness.store.list('open/')).not.toEqual([]);
  },
  LONG_MS,
);
