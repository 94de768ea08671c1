/** Request ids, ordered streams, typed machines and the two helpers, through the client on a whole cluster. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { startTestCluster } from '../../../services/local/embedded/testing.ts';
import type { TestCluster } from '../../../services/local/embedded/testing.ts';
import { claimPortBase } from '../../../services/local/layout.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { defineMachine } from '#shared/client/machine/index.ts';
import { until } from '../../support/until.ts';

const PATIENT = { timeoutMs: 120_000 };
let isOpen = true;

const till = defineMachine({
  name: 'till',
  tables: { totals: z.int() },
  events: { schema: z.int(), keep: 5 },
  commands: {
    add: {
      input: z.object({ to: z.string(), padding: z.int().default(0) }).refine(() => isOpen, 'closed'),
      apply(tx, { to, padding }) {
        const total = (tx.totals.get(to) ?? 0) + 1;
        tx.totals.set(to, total);
        return padding === 0 ? total : 'x'.repeat(padding);
      },
    },
    ring: { input: z.int(), apply: (tx, number) => tx.emit(number) },
  },
  queries: { total: (tx, of) => tx.totals.get(of) ?? 0 },
});
const fragile = defineMachine({
  name: 'fragile',
  tables: {},
  commands: {
    drop: {
      input: z.null(),
      apply: function dropTheVase() {
        throw new Error('it broke');
      },
    },
  },
});

let cluster: TestCluster;
let synod: SynodClient;
const lines: string[] = [];

beforeAll(async () => {
  cluster = await startTestCluster({ machines: { till, fragile }, onLog: (line) => lines.push(line) });
  synod = cluster.connect(PATIENT);
});
afterEach(async () => {
  await cluster.heal();
  await cluster.restart();
  await cluster.ready(PATIENT);
});
afterAll(() => cluster.close());

/** A client for each member of a role, which knows no other. */
function clientsOf(role: string): SynodClient[] {
  const addresses = cluster.endpoints.split(',').flatMap((each) => (each.startsWith(role) ? each.split('=')[1]! : []));
  return addresses.map((address) => connect({ ...PATIENT, [`${role}s`]: [address] }));
}
async function atEach<T>(role: string, call: (client: SynodClient) => Promise<T>): Promise<T[]> {
  const clients = clientsOf(role);
  return Promise.all(clients.map(call)).finally(() => clients.forEach((client) => client.close()));
}
async function restartAll(): Promise<void> {
  await cluster.kill(...cluster.members);
  await cluster.restart();
}
const textsOf = async (log: string): Promise<string[]> => {
  const texts = [];
  for (let page = { next: 0, applied: 1 }; page.next < page.applied;) {
    page = await synod.read(log, { from: page.next });
    texts.push(...page.entries.map(({ text }) => text));
  }
  return texts;
};

describe('request ids', () => {
  test.each(['multi', 'fast'])(
    'a %s proposal has one slot at all proposers, also after a restart of all members',
    async (protocol) => {
      const propose = async (client, value = 'tea') =>
        (await client.propose(protocol, value, { requestId: 'x', protocol })).slot;
      const slots = await atEach('proposer', (client) => propose(client));
      await restartAll();
      slots.push(...(await atEach('proposer', (client) => propose(client))));
      expect(new Set(slots).size).toBe(1);
      for (const error of await atEach('proposer', (client) => propose(client, 'coffee').catch((thrown) => thrown)))
        expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', reason: 'request-id-reused' });
      expect(await textsOf(protocol)).toEqual(['tea']);
    },
  );

  test('a command has one result at all learners, after a restart, and when its check would refuse it by now', async () => {
    const add = (client, to = 'once') => client.machine(till).add({ to }, { requestId: 'x' });
    expect(await atEach('learner', (client) => add(client))).toEqual([1, 1]);
    await expect(add(synod, 'other')).rejects.toMatchObject({ reason: 'request-id-reused', outcome: 'none' });
    await restartAll();
    isOpen = false;
    try {
      expect(await atEach('learner', (client) => add(client))).toEqual([1, 1]);
      await expect(add(synod, 'other')).rejects.toMatchObject({ reason: 'request-id-reused' });
      await expect(synod.machine(till).add({ to: 'once' })).rejects.toMatchObject({ reason: 'invalid-command' });
    } finally {
      isOpen = true;
    }
    expect(await synod.machine(till).total('once')).toBe(1);
  });

  test('the retry of a command with a large result gets its slot and an error', async () => {
    const execute = () => synod.execute('till', '{"add":{"to":"large","padding":5000}}', { requestId: 'large' });
    const { slot, result } = await execute();
    expect(result.length).toBeGreaterThan(5_000);
    await expect(execute()).rejects.toMatchObject({ reason: 'result-not-kept', slot, outcome: 'unknown' });
    expect(await synod.machine(till).total('large')).toBe(1);
  });
});

test('a stream keeps its order while leaders die and values are cut off on their way', async () => {
  const values = Array.from({ length: 12_000 }, (_, at) => String(at));
  const stream = synod.proposeStream('ordered', PATIENT);
  for (let at = 0; at < values.length; at += 2_000) {
    await stream.write(values.slice(at, at + 1_500));
    await cluster.delay(['acceptor-1', 'acceptor-2'], 20);
    const writing = stream.write(values.slice(at + 1_500, at + 2_000));
    const leader = await cluster.leader('ordered', PATIENT);
    if (at % 4_000 === 0) await cluster.restart(leader);
    else await cluster.partition([leader], ['acceptor-1', 'acceptor-2', 'acceptor-3']);
    await writing;
    await cluster.heal();
  }
  await stream.finish();
  expect(await textsOf('ordered')).toEqual(values);
});

describe('consumers', () => {
  test('one follows events in order from its position, and gets an error once it has missed some', async () => {
    const ring = async (...numbers: number[]) => {
      for (const number of numbers) await synod.machine(till).ring(number);
    };
    const consumer = synod.consumer('bell', { events: till });
    const heard = [];
    const ringing = ring(10, 11, 12);
    for await (const emitted of consumer) {
      heard.push([emitted.number, emitted.event]);
      if (emitted.number === 2) break;
      expect(await consumer.commit(emitted)).toBe(true);
    }
    await ringing;
    expect(heard).toEqual([
      [0, 10],
      [1, 11],
      [2, 12],
    ]);
    await ring(13, 14, 15, 16);
    const first = async (each) => {
      for await (const { event } of each) return event;
    };
    expect(await first(consumer)).toBe(12);
    await ring(17);
    for (const late of [consumer, synod.consumer('new', { events: till })])
      await expect(first(late)).rejects.toMatchObject({ code: 'OUT_OF_RANGE', reason: 'values-dropped' });
    expect(await first(synod.consumer('new', { events: till, from: 3 }))).toBe(13);
  });

  test('a position from another cluster is refused', async () => {
    await synod.store.put('consumers/synod.events.till/moved', '1000 writer_12345');
    await expect(Array.fromAsync(synod.consumer('moved', { events: till }))).rejects.toThrow('is from another log');
  });

  test('a new consumer of a trimmed log does not begin later in silence', async () => {
    const stream = synod.proposeStream('trimmed', PATIENT);
    await stream.write(Array.from({ length: 600 }, String));
    await stream.finish();
    await synod.execute('retention', JSON.stringify({ trim: 'trimmed', below: 300 }));
    while (
      (await atEach('learner', (client) => client.read('trimmed', { limit: 1 }))).some(({ first }) => first === 0)
    );
    const entries = synod.consumer('new', { log: 'trimmed' })[Symbol.asyncIterator]();
    await expect(entries.next()).rejects.toMatchObject({ reason: 'values-dropped' });
  });
});

describe('store.update', () => {
  test('loses no change among rivals, keeps the lease, and deletes on undefined', async () => {
    await using lease = await synod.lease({ ttlMs: 3_600_000 });
    await synod.store.put('stock', '{"teas":0}', { lease });
    const counts = await Promise.all(
      Array.from({ length: 12 }, () => synod.store.update('stock', ({ teas }) => ({ teas: teas + 1 }))),
    );
    expect(new Set(counts.map(({ teas }) => teas)).size).toBe(12);
    await lease.release();
    expect(await synod.store.update('stock', (stock) => stock ?? 'new')).toBe('new');
    await synod.store.update('stock', () => undefined);
    expect(await synod.store.get('stock')).toBeUndefined();
  });

  test('leaves a value alone that is no JSON', async () => {
    await synod.store.put('note', 'plain text');
    await expect(synod.store.update('note', () => 1)).rejects.toThrow('the key note holds no JSON');
    expect((await synod.store.get('note'))?.text).toBe('plain text');
  });
});

describe('election.run', () => {
  test('a leader that is cut off ends its job, another takes over, and the first runs again later', async () => {
    const steps: string[] = [];
    const [first, second] = [cluster.connect(PATIENT), cluster.connect(PATIENT)];
    const stops = [new AbortController(), new AbortController()];
    const run = (client: SynodClient, name: string, ttlMs: number, { signal }: AbortController) =>
      client.election('job', { ttlMs }).run(
        name,
        async (lead) => {
          steps.push(`${name} begins`);
          await new Promise((resolve) => lead.signal.addEventListener('abort', resolve));
          steps.push(`${name} ends`);
          throw lead.signal.reason;
        },
        { signal },
      );
    const runs = [run(first, 'a', 5_000, stops[0]!)];
    await until(() => steps.length === 1);
    await cluster.cutOff(first);
    runs.push(run(second, 'b', 3_600_000, stops[1]!));
    await until(() => steps.length === 3);
    await cluster.heal();
    stops[1]!.abort();
    await until(() => steps.length === 5);
    stops[0]!.abort();
    await Promise.all(runs);
    expect(steps).toEqual(['a begins', 'a ends', 'b begins', 'b ends', 'a begins', 'a ends']);
    expect(await synod.election('job').leader()).toBeUndefined();
  });

  test('a job that throws while it leads resigns', async () => {
    const election = synod.election('failing');
    await expect(election.run('a', () => Promise.reject(new Error('no paper')))).rejects.toThrow('no paper');
    expect(await election.leader()).toBeUndefined();
  });
});

test('nothing of a client that is cut off arrives', async () => {
  const client = cluster.connect(PATIENT);
  await client.propose('cut', 'before', { requestId: 'before' });
  await cluster.cutOff(client);
  await expect(client.propose('cut', 'during', { requestId: 'during', timeoutMs: 300 })).rejects.toMatchObject({
    outcome: 'none',
  });
  await cluster.heal();
  await client.propose('cut', 'after');
  expect(await textsOf('cut')).toEqual(['before', 'after']);
});

test('a cluster takes a port base, and refuses one that is in use and a machine under another name', async () => {
  const { base, release } = await claimPortBase();
  await expect(startTestCluster({ portBase: base })).rejects.toThrow(`port base ${base} are in use`);
  await release();
  await expect(startTestCluster({ machines: { other: till } })).rejects.toThrow(
    'the machine "till" under the name "other"',
  );
  await using placed = await startTestCluster({ portBase: base, proposers: 1, learners: 1 });
  expect(placed.endpoints).toContain(`proposer=127.0.0.1:${base + 201}`);
});

test("a throw in apply stops the log, and the learner logs the user's stack", async () => {
  await expect(synod.machine(fragile).drop(null, { timeoutMs: 30_000 })).rejects.toMatchObject({
    reason: 'log-stopped',
  });
  expect(lines.map((line) => JSON.parse(line).stack).join()).toMatch(/dropTheVase \(.*requests\.test\.ts/);
});
