/**
 * Goal: a learner learns what acceptors voted for, applies it in order and once, and serves it, through losses on the way.
 * Method: real gRPC in one process; acceptors are the real machine behind a fake server with faults to plant; every wait is for
 * a condition.
 */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { ClientReadableStream } from '@grpc/grpc-js';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header as WireHeader } from '#shared/wire/gen/synod/v1/common.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { RunningLearner } from '../../../services/learner/grpc/start.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import { LearnerServiceService as service } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { ReadRequest, SubscribeResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { CLIENT, LearnerCluster, command, noOp, open } from '../../support/learner.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { refusal, refusalSaying } from '../../support/refusal.ts';
import { until } from '../../support/until.ts';
import { getPage } from '../../support/page.ts';

let cluster: LearnerCluster;
let learner: RunningLearner;
let client: Connection;
const call = { timeoutMs: 60_000 };

beforeEach(async () => {
  cluster = await LearnerCluster.start();
  learner = await cluster.startLearner();
  client = cluster.client(learner);
  await until(() => cluster.acceptors.every((a) => a.followers === 1));
});
afterEach(async () => {
  await cluster.end();
  expect(cluster.fatals).toEqual([]);
});

/** The header of a proposer of this cluster. */
const proposer = (): WireHeader => {
  const ids = cluster.acceptors.map(({ id }) => id);
  const configuration = configurationId('test', ids, 'majority');
  return writeHeader({ cluster: 'test', configuration, role: 'proposer', id: 1, incarnation: '00'.repeat(8) });
};
const applied = (log = 'x'): number => learner.replica.progress(log)?.next ?? 0;
const read = (changes: Partial<ReadRequest> = {}): Promise<string[]> =>
  client
    .unary(
      service.read,
      { header: undefined, log: 'x', from: 0, limit: 0, linearizable: false, all: false, ...changes },
      call,
    )
    .then(({ entries }) => entries.map((e) => `${e.slot}:${Buffer.from(e.payload).toString()}`));

class Subscriber {
  readonly seen: string[] = [];
  next: number;
  readonly #stream: ClientReadableStream<SubscribeResponse>;

  constructor(from: number, on = client) {
    this.next = from;
    this.#stream = on.serverStream(service.subscribe, { header: undefined, log: 'x', from, all: false });
    this.#stream.on('data', (message: SubscribeResponse) => {
      for (const e of message.entries) this.seen.push(`${e.slot}:${Buffer.from(e.payload).toString()}`);
      this.next = message.next;
    });
    this.#stream.on('error', () => undefined);
  }

  stop(): void {
    this.#stream.cancel();
  }
}

const untilReady = (): Promise<void> => until(() => learner.host.notReady().length === 0);

describe('learning', () => {
  test('counts votes, applies in order, and shows each proposal once', async () => {
    cluster.vote('x', 0, [open(), command(0, 1, 'a'), noOp(), command(0, 1, 'a'), command(0, 2, 'b')]);
    await until(() => applied() === 5);
    expect(await read()).toEqual(['1:a', '4:b']);
    expect(await read({ all: true })).toEqual(['0:', '1:a', '2:', '3:a', '4:b']);
    expect(await read({ from: 2 })).toEqual(['4:b']);
    expect(await read({ from: 1, to: 2 })).toEqual(['1:a']);
  });

  test('learns nothing from one vote, nor from the same vote twice', async () => {
    cluster.vote('x', 0, [open()], cluster.acceptors.slice(0, 1));
    cluster.vote('x', 0, [open()], cluster.acceptors.slice(0, 1));
    cluster.vote('y', 0, [open()]);
    await until(() => applied('y') === 1);
    expect(applied()).toBe(0);
    cluster.vote('x', 0, [open()], cluster.acceptors.slice(1, 2));
    await until(() => applied() === 1);
  });

  test('closes a gap by asking again for what was lost on the way', async () => {
    for (const acceptor of cluster.acceptors) acceptor.losesVotes = true;
    cluster.vote('x', 0, [open(), command(0, 1, 'a')]);
    for (const acceptor of cluster.acceptors) acceptor.losesVotes = false;
    cluster.vote('x', 2, [command(0, 2, 'b')]);
    await until(() => applied() === 3);
    expect(await read()).toEqual(['1:a', '2:b']);
    expect(cluster.acceptors.some((a) => a.fetches > 0)).toBe(true);
  });

  test('asks another acceptor for a value that its source never voted for', async () => {
    expect(cluster.acceptors.map((a) => a.valueFollowers)).toEqual([1, 0, 0]);
    cluster.vote('x', 0, [open(), command(0, 1, 'a')], cluster.acceptors.slice(1));
    await until(() => applied() === 2);
    expect(await read()).toEqual(['1:a']);
  });

  test('takes its values from another acceptor when its source is gone, and from the source again when it is back', async () => {
    const [source] = cluster.acceptors;
    const address = source?.address ?? '';
    await source?.close();
    await until(() => cluster.acceptors[1]?.valueFollowers === 1);
    cluster.vote('x', 0, [open()], cluster.acceptors.slice(1));
    await until(() => applied() === 1);
    await source?.listen(address);
    await until(() => source?.valueFollowers === 1 && cluster.acceptors[1]?.valueFollowers === 0);
  });

  test('ignores an acceptor whose disk is older than what it once sent (R5), and asks for no quorum of it', async () => {
    cluster.vote('x', 0, [open()]);
    await until(() => applied() === 1);
    const [first, second] = cluster.acceptors;
    if (first === undefined || second === undefined) throw new Error('two acceptors are needed');
    const address = first.address;
    await first.close();
    // Another process on a copy of the disk: the same start with another draw.
    first.draw = 2;
    await first.listen(address);
    await until(() => first.followers === 1);
    second.losesVotes = true;
    cluster.vote('x', 1, [command(0, 1, 'a')], [first]);
    cluster.vote('x', 1, [command(0, 1, 'a')], cluster.acceptors.slice(2));
    cluster.vote('y', 0, [open()], cluster.acceptors.slice(1));
    second.losesVotes = false;
    cluster.vote('y', 0, [open()], cluster.acceptors.slice(1));
    await until(() => applied('y') === 1);
    expect(applied()).toBe(1);
    expect(learner.replica.known.remembered(1)).toMatchObject({ start: 1, draw: 1 });
  });

  test('goes on after a restart from what its disk holds, and reports it to the acceptors', async () => {
    cluster.vote('x', 0, [open(), command(0, 1, 'a')]);
    await until(() => applied() === 2);
    await cluster.stopLearner(1);
    cluster.vote('x', 2, [command(0, 2, 'b')]);
    learner = await cluster.startLearner();
    client = cluster.client(learner);
    await until(() => applied() === 3);
    expect(await read()).toEqual(['1:a', '2:b']);
    await until(() => cluster.acceptors.every((a) => [...a.held.values()].some((logs) => logs.get('x')?.held === 3)));
  });

  test('holds nothing of a damaged log, says so to the acceptors, and still gives readers what stands below the damage', async () => {
    const disk = new MemoryDisk();
    const identity = { cluster: 'test', learner: '1', disk: 'ab'.repeat(16) };
    const held = (): (number | undefined)[] =>
      cluster.acceptors.map((acceptor) => acceptor.held.get(identity.disk)?.get('x')?.held);
    await cluster.stopLearner(1);
    learner = await cluster.startLearner(1, {}, await openMemoryReplica(disk, { identity }));
    cluster.vote('x', 0, [open(), command(0, 1, 'a')]);
    await until(() => applied() === 2);
    cluster.vote('x', 2, [command(0, 2, 'b')]);
    await until(() => held().every((slot) => slot === 3));
    await cluster.stopLearner(1);
    /** Of rows that hold batches; the slot is at the end of the key. */
    const BATCH_KEY = 2;
    disk.damage((key, value) => (key[0] === BATCH_KEY && key.at(-1) === 2 ? value.subarray(0, 9) : value));
    learner = await cluster.startLearner(1, {}, await openMemoryReplica(disk, { identity }));
    client = cluster.client(learner);
    expect(await read()).toEqual(['1:a']);
    expect(await refusal(() => read({ from: 2 }))).toMatchObject({
      message: expect.stringContaining('stopped at slot 2') as unknown,
    });
    await until(() => held().every((slot) => slot === 0));
  });
});

describe('subscriptions', () => {
  test('deliver each proposal once, wait for the future, and resume without duplicates', async () => {
    const first = new Subscriber(0);
    cluster.vote('x', 0, [open(), command(0, 1, 'a'), command(0, 1, 'a'), noOp()]);
    await until(() => first.next === 4);
    expect(first.seen).toEqual(['1:a']);
    first.stop();
    cluster.vote('x', 4, [command(0, 1, 'a'), command(0, 2, 'b')]);
    const second = new Subscriber(first.next);
    await until(() => second.next === 6);
    expect(second.seen).toEqual(['5:b']);
    cluster.vote('x', 6, [command(0, 3, 'c')]);
    await until(() => second.seen.length === 2);
    expect(second.seen).toEqual(['5:b', '6:c']);
    // Negative control: who resumes from the beginning does see the first one again.
    const again = new Subscriber(0);
    await until(() => again.next === 7);
    expect(again.seen).toEqual(['1:a', '5:b', '6:c']);
    again.stop();
    second.stop();
  });
});

describe('linearizable reads', () => {
  test('wait for what a quorum of acceptors holds, and have it fetched', async () => {
    for (const acceptor of cluster.acceptors) acceptor.losesVotes = true;
    cluster.vote('x', 0, [open(), command(0, 1, 'a')]);
    // Negative control: a read that is not linearizable knows of nothing.
    await expect(read()).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'none' });
    expect(await read({ linearizable: true })).toEqual(['1:a']);
    const { end } = await client.unary(service.end, { header: undefined, log: 'x' }, call);
    expect(end).toBe(2);
  });

  test('end with UNAVAILABLE and name the quorum that is missing', async () => {
    for (const acceptor of cluster.acceptors.slice(1)) acceptor.losesQuestions = true;
    const request = { header: undefined, log: 'x' };
    const error = await refusalSaying(/1 of 3 acceptors answered and 3 are connected; .*any 2 of 3/, (timeoutMs) =>
      client.unary(service.end, request, { timeoutMs }),
    );
    expect(error.code).toBe('UNAVAILABLE');
    // Negative control: one more answer is enough.
    for (const acceptor of cluster.acceptors) acceptor.losesQuestions = false;
    await expect(client.unary(service.end, request, call)).resolves.toMatchObject({ end: 0 });
  });

  test('end with DEADLINE_EXCEEDED where votes are no quorum and nobody finishes them', async () => {
    cluster.vote('x', 0, [open()], cluster.acceptors.slice(0, 1));
    for (const acceptor of cluster.acceptors.slice(1, 2)) await acceptor.close();
    const request = { header: undefined, log: 'x', from: 0, limit: 0, linearizable: true, all: false };
    const error = await refusalSaying(/slot 0 has 1 of 3 votes/, (timeoutMs) =>
      client.unary(service.read, request, { timeoutMs }),
    );
    expect(error.code).toBe('DEADLINE_EXCEEDED');
  });

  test('end with what keeps chosen slots from being applied', async () => {
    const apply = learner.replica.apply.bind(learner.replica);
    let isHeld = true;
    learner.replica.apply = function* (chosen) {
      while (isHeld) yield;
      yield* apply(chosen);
    };
    cluster.vote('x', 0, [open()]);
    const request = { header: undefined, log: 'x', from: 0, limit: 0, linearizable: true, all: false };
    const error = await refusalSaying(/did not come in time: applying slot 0 has taken/, (timeoutMs) =>
      client.unary(service.read, request, { timeoutMs }),
    );
    expect(error.code).toBe('DEADLINE_EXCEEDED');
    isHeld = false;
    expect(await read({ linearizable: true, all: true })).toEqual(['0:']);
  });
});

describe('session tables for proposers', () => {
  test('a table comes once the slot is applied', async () => {
    const chunks: Uint8Array[] = [];
    const stream = client.serverStream(service.sessions, { header: proposer(), log: 'x', atLeast: 2 }, call);
    stream.on('data', ({ chunk }: { chunk: Uint8Array }) => chunks.push(chunk));
    const ended = new Promise((resolve) => stream.on('end', resolve));
    cluster.vote('x', 0, [open(), command(0, 1, 'a')]);
    await ended;
    expect(Sessions.import(Buffer.concat(chunks)).lookup(CLIENT, 0, 1)).toEqual({ kind: 'known', slot: 1 });
  });

  test('a new leader of many logs gets the tables of all of them', async () => {
    const logs = Array.from({ length: 100 }, (_, i) => `log-${i}`);
    for (const log of logs) cluster.vote(log, 0, [open()]);
    await until(() => logs.every((log) => applied(log) === 1));
    const errors: string[] = [];
    const table = (log: string): Promise<void> =>
      new Promise((resolve) => {
        const stream = client.serverStream(service.sessions, { header: proposer(), log, atLeast: 1 }, call);
        stream.on('error', (error) => errors.push(error.message));
        stream.on('close', resolve).resume();
      });
    await Promise.all(logs.map(table));
    expect(errors).toEqual([]);
  });
});

describe('a log that holds what cannot be applied', () => {
  const UNKNOWN = Uint8Array.of(8, 99);
  const why = expect.stringMatching(/log "x" is stopped at slot 2 .*entry of kind 99.*newer version/) as unknown;
  const refused = { code: 'FAILED_PRECONDITION', message: why };

  test('stops alone, tells everybody who asks for more, and does so again after a restart', async () => {
    cluster.vote('x', 0, [open(), command(0, 1, 'a'), UNKNOWN, command(0, 2, 'b')]);
    await until(() => applied() === 2);
    for (let start = 0; start < 2; start++) {
      cluster.vote('y', start, start === 0 ? [open()] : [command(0, 1, 'c')]);
      await until(() => applied('y') === start + 1);
      const linearizable = { header: undefined, from: 0, limit: 0, linearizable: true, all: true };
      expect(await refusal(() => client.unary(service.read, { ...linearizable, log: 'x' }, call))).toMatchObject(
        refused,
      );
      await expect(client.unary(service.read, { ...linearizable, log: 'y' }, call)).resolves.toBeDefined();
      // What stands below is read, also by subscribers; then they are told.
      expect(await read()).toEqual(['1:a']);
      const seen: number[] = [];
      const subscribed = client.serverStream(service.subscribe, { header: undefined, log: 'x', from: 0, all: true });
      subscribed.on('data', ({ next }: { next: number }) => seen.push(next));
      const ended = await new Promise<Error>((resolve) => subscribed.on('error', resolve));
      expect([seen.at(-1), ended.message]).toEqual([2, why]);
      const table = client.serverStream(service.sessions, { header: proposer(), log: 'x', atLeast: 1 }, call);
      expect((await new Promise<Error>((resolve) => table.on('error', resolve).resume())).message).toEqual(why);
      const status = await client.unary(service.status, { header: undefined }, call);
      expect(status).toMatchObject({ trusted: true, stoppedLogs: 1, stopped: [{ log: 'x', slot: 2 }] });
      await untilReady();
      if (start === 0) {
        await cluster.stopLearner(1);
        learner = await cluster.startLearner(1);
        client = cluster.client(learner);
      }
    }
    expect([cluster.refusals, cluster.fatals]).toEqual([[], []]);
  });
});

describe('for operators', () => {
  test('pages, metrics and status say what is kept and what is waited for', async () => {
    cluster.vote('x', 0, [open()]);
    cluster.vote('x', 1, [command(0, 1, 'a')], cluster.acceptors.slice(0, 1));
    cluster.vote('synod.probe-1', 0, [noOp()]);
    await until(() => applied() === 1 && applied('synod.probe-1') === 1);
    const logs = await client.unary(
      service.logs,
      { header: undefined, log: '', after: '', limit: 0, all: false },
      call,
    );
    expect(logs.logs).toMatchObject([{ log: 'x', applied: 1, seen: 2, sessions: 1 }]);
    expect(logs.logs[0]?.waitsFor).toMatch(/slot 1 has 1 of 3 votes at ballot/);
    const all = await client.unary(service.logs, { header: undefined, log: '', after: '', limit: 1, all: true }, call);
    expect(all).toMatchObject({ logs: [{ log: 'synod.probe-1' }], more: true });
    await untilReady();
    const status = await client.unary(service.status, { header: undefined }, call);
    expect(status).toMatchObject({ trusted: true, logs: 2 });
    expect(status.acceptors.map((a) => a.sendsValues)).toEqual([true, false, false]);
    const metrics = await (await getPage(`http://${learner.http}/metrics`)).text();
    expect(metrics).toMatch(/synod_learner_lag_slots\{[^}]*\} 1/);
    expect((await getPage(`http://${learner.http}/readyz`)).status).toBe(200);
    expect(await (await getPage(`http://${learner.http}/status.json`)).json()).toMatchObject({
      role: 'learner',
      id: 1,
    });
  });

  test('a report of a backup is required, and is not passed on while no backup is expected', async () => {
    const report = { target: '/backup', ageMs: 2_000, bytes: 77, spans: [], failure: '', missing: '' };
    const empty = client.unary(service.reportBackup, { header: undefined, report: undefined }, call);
    await expect(empty).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await client.unary(service.reportBackup, { header: undefined, report }, call);
    const { backup, backupExpected } = await client.unary(service.status, { header: undefined }, call);
    expect([backup, backupExpected]).toEqual([undefined, false]);
  });

  test('ForgetLearner goes on to the next acceptor while one is unavailable, but not after a refusal', async () => {
    await untilReady();
    await until(() => cluster.acceptors.every(({ followers }) => followers === 1));
    const request = { header: undefined, learnerDisk: Buffer.alloc(0), learner: 2, force: true };
    const forget = (...codes: ('UNAVAILABLE' | 'NOT_FOUND' | undefined)[]) => {
      for (const [at, acceptor] of cluster.acceptors.entries())
        acceptor.onForget = ({ learnerDisk, learner: id, force }) => {
          if (codes[at] !== undefined) throw new SynodError(codes[at], 'no');
          return {
            learnerDisk,
            acceptors: [acceptor.id],
            missing: [],
            freed: [],
            lost: [`${id} ${force}`],
            keptBecause: '',
          };
        };
      return client.unary(service.forgetLearner, request, call);
    };
    expect(await forget('UNAVAILABLE')).toMatchObject({ acceptors: [2], lost: ['2 true'] });
    await expect(forget('NOT_FOUND')).rejects.toMatchObject({ code: 'NOT_FOUND', outcome: 'none' });
    await expect(forget('UNAVAILABLE', 'UNAVAILABLE', 'UNAVAILABLE')).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      outcome: 'unknown',
    });
  });

  test('an error for a log that is not known says so of the cluster only where a quorum was asked', async () => {
    await expect(read({ log: 'none', linearizable: true })).rejects.toThrow(
      /no log "none": a quorum of acceptors knows/,
    );
    await expect(read({ log: 'none', linearizable: false })).rejects.toThrow(/not known at this learner.*linearizable/);
  });

  test.each([
    ['a log without a name', { log: '' }, 'INVALID_ARGUMENT', /no name/],
    ['a log with too long a name', { log: 'x'.repeat(LIMITS.logNameBytesMax + 1) }, 'INVALID_ARGUMENT', /257 bytes/],
    ['a range that ends before it begins', { from: 5, to: 4 }, 'INVALID_ARGUMENT', /to is 4, below from/],
    ['a log that nobody made', { log: 'none' }, 'NOT_FOUND', /made by its first proposal/],
  ])('%s is refused', async (_, changes, code, message) => {
    await expect(read(changes)).rejects.toMatchObject({ code, message: expect.stringMatching(message) as unknown });
  });

  test('another cluster is refused', async () => {
    const header = {
      cluster: 'other',
      configuration: Buffer.alloc(0),
      role: 4,
      id: 0,
      incarnation: Buffer.alloc(0),
    } as const;
    await expect(read({ header })).rejects.toMatchObject({ code: 'FAILED_PRECONDITION' });
  });
});
