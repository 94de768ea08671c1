/**
 * Goal: a process that knows the secret passes for no other member where that would last: it moves no floor, and bars no acceptor.
 * Method: real acceptors on loopback. The impostor repeats all that `Status` tells. Learners are servers that only answer `Status`.
 */
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { afterEach, describe, expect, test } from '@jest/globals';
import type { AcceptorConfig } from '../../services/acceptor/config.ts';
import type { Io } from '../../services/cli/io.ts';
import { run } from '../../services/cli/program.ts';
import type { Introduction } from '../../shared/paxos/membership/introduction.ts';
import { realClock } from '../../shared/platform/clock.ts';
import { configurationId } from '../../shared/platform/configuration.ts';
import { hashOfKey } from '../../shared/platform/follow-key.ts';
import type { Clock } from '../../shared/ports/clock.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import { readIntroduceResponse, writeIntroduction } from '../../shared/wire/codec/introduction.ts';
import { AcceptorServiceService } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';
import { LearnerServiceService, LearnerServiceStatusResponse } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { MemoryDisk } from '../../services/embedded/memory-disk.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/until.ts';
import {
  accept,
  callAccept,
  cleanUp,
  cleanups,
  CLUSTER,
  configOf,
  follow,
  proposer,
  start,
  to,
} from './acceptor-support.ts';
import type { Started, TestFollower } from './acceptor-support.ts';

afterEach(cleanUp);

describe('a stream of a learner', () => {
  const headerOf = (id: number): Header => proposer({ role: 'learner', id });
  const diskOf = (id: number): string => `0${id}`.repeat(16);
  const KEY = 'ee'.repeat(16);

  /** The address of a learner. It answers once `isOpen` is set. */
  async function listed(id: number, keys = [KEY]) {
    const status = {
      ...LearnerServiceStatusResponse.decode(Buffer.alloc(0)),
      header: writeHeader(headerOf(id)),
      disk: Buffer.from(diskOf(id), 'hex'),
      keyHashes: keys.map((key, at) => hashOfKey(key, at + 1)),
    };
    const learner = { address: '', calls: 0, isOpen: true };
    const server = new Server();
    const answer = (_call: unknown, done: sendUnaryData<LearnerServiceStatusResponse>): void => {
      learner.calls++;
      done(learner.isOpen ? null : new Error('not now'), status);
    };
    server.addService({ status: LearnerServiceService.status }, { status: answer });
    const port = await new Promise<number>((resolve) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => {
        resolve(bound);
      });
    });
    cleanups.push(() => {
      server.forceShutdown();
    });
    learner.address = `127.0.0.1:${port}`;
    return learner;
  }

  /** An acceptor with two values, which one holder is enough to drop. */
  async function acceptorOf(learners: string): Promise<Started> {
    const started = await start(configOf({ learners, 'trim.holders': '1' }));
    await callAccept(to(started.acceptor), accept(1, 0, ['x', 'y']));
    return started;
  }

  const floorOf = ({ acceptor }: Started): number | undefined => [...acceptor.core.machine.status()][0]?.floor;

  /** Says that it holds both values. Resolves when the acceptor has read that. */
  async function holder(
    { acceptor }: Started,
    id: number,
    key: string | undefined,
    disk = diskOf(id),
  ): Promise<TestFollower> {
    const learner = follow(to(acceptor), { header: headerOf(id), learnerDisk: disk, key });
    learner.send({ kind: 'held', log: 'a', held: 2, agreed: 2 }, { kind: 'tip?', log: 'a', id: 1 });
    await until(() => learner.errors.length > 0 || learner.received.some((m) => m.kind === 'tip'));
    return learner;
  }

  test('counts for nothing with the disk and incarnation of the listed learner, a wrong key or none, or at the address of another', async () => {
    const [one, two] = [await listed(1), await listed(2)];
    const started = await acceptorOf(`1=${one.address},3=${two.address}`);
    const streams = [
      await holder(started, 1, 'ff'.repeat(16)),
      await holder(started, 1, undefined),
      await holder(started, 3, KEY, diskOf(2)),
    ];
    // The acceptor has judged the first answers when it asks again.
    const [first, second] = [one.calls, two.calls];
    await until(() => one.calls > first + 1 && two.calls > second + 1);
    for (const each of streams) each.send({ kind: 'ended', log: 'a' }, { kind: 'tip?', log: 'a', id: 2 });
    await until(() => streams.every(({ received }) => received.some((m) => m.kind === 'tip' && m.id === 2)));
    expect(floorOf(started)).toBe(0);
    // The control.
    await holder(started, 1, KEY);
    await until(() => floorOf(started) === 2);
  });

  test('counts for nothing with the key that the learner has sent to another acceptor', async () => {
    const one = await listed(1, [KEY, 'ff'.repeat(16)]);
    const started = await acceptorOf(`1=${one.address}`);
    await holder(started, 1, 'ff'.repeat(16));
    const { calls } = one;
    await until(() => one.calls > calls + 1);
    expect(floorOf(started)).toBe(0);
  });

  test('ends the oldest of its learner when it is the third, so that the queues of one learner are bounded', async () => {
    const started = await acceptorOf(`1=${(await listed(1)).address}`);
    const first = await holder(started, 1, KEY);
    await until(() => floorOf(started) === 2);
    await holder(started, 1, KEY);
    expect(first.errors).toEqual([]);
    await holder(started, 1, KEY);
    await until(() => first.errors.length === 1);
    expect(started.acceptor.followers.size).toBe(2);
  });

  test('is refused while sixteen others are not confirmed, unless it is confirmed itself', async () => {
    const started = await acceptorOf(`1=${(await listed(1)).address}`);
    for (let id = 2; id < 18; id++) expect((await holder(started, id, undefined, diskOf(2))).errors).toEqual([]);
    expect((await holder(started, 18, undefined, diskOf(2))).errors).toMatchObject([{ code: 'RESOURCE_EXHAUSTED' }]);
    while ((await holder(started, 1, KEY)).errors.length > 0);
  });

  test('is served while its address does not answer, and what it reported meanwhile counts afterwards', async () => {
    const one = await listed(1);
    one.isOpen = false;
    const started = await acceptorOf(`1=${one.address}`);
    const { errors } = await holder(started, 1, KEY);
    await until(() => one.calls > 0);
    expect(floorOf(started)).toBe(0);
    one.isOpen = true;
    await until(() => floorOf(started) === 2);
    expect(errors).toEqual([]);
  });

  test('is named by synodctl status once it has not been confirmed for a while', async () => {
    const one = await listed(1);
    one.isOpen = false;
    const hasty: Clock = { now: () => realClock.now(), after: (ms, then) => realClock.after(Math.min(ms, 20), then) };
    const started = await start(configOf({ learners: `1=${one.address}` }), undefined, hasty);
    await holder(started, 1, KEY);
    await until(() => started.logged.some((line) => line.startsWith('a learner is not confirmed')));
    const out: string[] = [];
    const io = { out: (line: string) => out.push(line), env: {}, signal: new AbortController().signal };
    await run(['status', '--endpoints', `acceptor=${started.acceptor.address}`], io as unknown as Io);
    expect(out.map((line) => line.trim()).join(' ')).toMatch(
      /learner 1 is NOT CONFIRMED, so its disk does not count: .*not now/,
    );
  });

  test('is ended once it is confirmed if its reports found no room, and the next one counts at once', async () => {
    const one = await listed(1);
    one.isOpen = false;
    const started = await acceptorOf(`1=${one.address}`);
    const first = await holder(started, 1, KEY);
    for (let page = 0; page < 100; page++)
      first.send(
        ...Array.from(
          { length: 1_000 },
          (_, i) => ({ kind: 'held', log: `l${page}-${i}`, held: 1, agreed: 1 }) as const,
        ),
      );
    first.send({ kind: 'tip?', log: 'a', id: 2 });
    await until(() => first.received.some((m) => m.kind === 'tip' && m.id === 2));
    one.isOpen = true;
    await until(() => first.errors.length === 1);
    one.isOpen = false;
    await holder(started, 1, KEY);
    await until(() => floorOf(started) === 2);
  });

  test('of an earlier version, which has no keys, counts by disk and incarnation', async () => {
    const started = await acceptorOf(`1=${(await listed(1, [])).address}`);
    await holder(started, 1, undefined);
    await until(() => floorOf(started) === 2);
  });

  test('takes the place of one that only claims its number', async () => {
    const started = await acceptorOf(`1=${(await listed(1)).address}`);
    const impostor = await holder(started, 1, undefined, diskOf(9));
    while ((await holder(started, 1, KEY)).errors.length > 0);
    await until(() => floorOf(started) === 2 && impostor.errors.length === 1);
  });
});

describe('an introduction', () => {
  const speaks = ({ acceptor }: Started): boolean => acceptor.core.membership.silentBecause === undefined;

  async function two() {
    const ports = await freePorts(2);
    const acceptors = ports.map((port, i) => `${i + 1}=127.0.0.1:${port}`).join(',');
    const configs = ports.map((port, i) =>
      configOf({ id: String(i + 1), listen: `127.0.0.1:${port}`, http: '127.0.0.1:0', acceptors }),
    );
    const [one, config] = configs as [AcceptorConfig, AcceptorConfig];
    const disk = new MemoryDisk();
    const [first, second] = await Promise.all([start(one), start(config, disk)]);
    await until(() => speaks(first) && speaks(second));
    const configuration = configurationId(CLUSTER, [1, 2], 'majority');
    /** Introduces somebody to the first acceptor, and returns its record. */
    const introduce = async (told: Introduction) => {
      const header = writeHeader(
        proposer({ configuration, role: 'acceptor', id: told.acceptor, incarnation: undefined }),
      );
      const request = { header, introduction: writeIntroduction(told) };
      const answer = await to(first.acceptor).unary(AcceptorServiceService.introduce, request, { timeoutMs: 60_000 });
      return readIntroduceResponse(answer).remembered;
    };
    return { first, second, config, disk, introduce };
  }

  test('in the name of another acceptor is not stored, whether that one runs or not', async () => {
    const { second, config, disk, introduce } = await two();
    const { present } = second.acceptor.core.membership;
    const { start: number, draw, position, seal } = present;
    const lies = [
      { ...present, start: 1e6 },
      { ...present, position: 1e9 },
      { ...present, seal: 1 },
    ];
    for (const lie of lies) expect(await introduce(lie)).toEqual({ start: number, draw, position, seal });
    await second.acceptor.stop(100);
    for (const lie of lies) expect(await introduce(lie)).toEqual({ start: number, draw, position, seal });
    const again = await start(config, disk);
    await until(() => speaks(again));
  });

  test('in the name of the acceptor that hears it does not end that one', async () => {
    const { first, introduce } = await two();
    await introduce({ ...first.acceptor.core.membership.present, start: 1e6 });
    expect(speaks(first)).toBe(true);
  });

  test('of an older disk that cannot be called back is still answered with the record that stops it', async () => {
    const { second, config, disk } = await two();
    await second.acceptor.stop(100);
    const old = disk.clone();
    const again = await start(config, disk);
    await until(() => speaks(again));
    await again.acceptor.stop(100);
    const elsewhere = await start({ ...config, listen: { host: '127.0.0.1', port: 0 } }, old);
    await until(() => elsewhere.refusals.length === 1);
    expect(elsewhere.refusals[0]).toContain('acceptor 1 knows another process');
  });
});
