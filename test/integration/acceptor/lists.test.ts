/**
 * Goal: a process that was started by mistake does no lasting harm: it moves no floor, and bars no acceptor.
 * Method: real acceptors on loopback, and callers that are not where `--learners` and `--acceptors` say.
 */
import { afterEach, describe, expect, test } from '@jest/globals';
import type { AcceptorConfig } from '../../../services/acceptor/config.ts';
import type { Introduction } from '#shared/membership/introduction.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { readIntroduceResponse, writeIntroduction } from '#shared/wire/codec/introduction.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import {
  accept,
  callAccept,
  cleanUp,
  CLUSTER,
  configOf,
  create,
  follow,
  proposer,
  start,
  to,
} from '../../support/grpc-acceptors.ts';
import type { Started, TestFollower } from '../../support/grpc-acceptors.ts';

afterEach(cleanUp);

describe('a stream of a learner', () => {
  const headerOf = (id: number): Header => proposer({ role: 'learner', id });
  const diskOf = (id: number): string => `0${id}`.repeat(16);

  /** An acceptor with two values, which one holder is enough to drop. It lists learner 1. */
  async function acceptorWithValues(): Promise<Started> {
    const [port] = await freePorts(1);
    const started = await start(configOf({ learners: `1=127.0.0.1:${port}`, 'trim.holders': '1' }));
    await callAccept(to(started.acceptor), accept(1, 0, ['x', 'y']));
    return started;
  }

  const floorOf = ({ acceptor }: Started): number | undefined => [...acceptor.core.machine.state.status()][0]?.floor;

  /** Says that it holds both values. Resolves when the acceptor has read that. */
  async function holder({ acceptor }: Started, id: number): Promise<TestFollower> {
    const learner = follow(to(acceptor), { header: headerOf(id), learnerDisk: diskOf(id) });
    learner.send({ kind: 'held', log: 'a', held: 2, agreed: 2 }, { kind: 'tip?', log: 'a', id: 1 });
    await until(() => learner.errors.length > 0 || learner.received.some((m) => m.kind === 'tip'));
    return learner;
  }

  test('is refused with the remedy if it is not listed, and its report counts for nothing', async () => {
    const started = await acceptorWithValues();
    expect((await holder(started, 2)).errors).toMatchObject([
      {
        code: 'FAILED_PRECONDITION',
        message: expect.stringMatching(/^learner 2 is not on the list.*synodctl host add/),
      },
    ]);
    expect([...started.acceptor.core.machine.state.status()]).toMatchObject([{ log: 'a', floor: 0, holders: [] }]);
    // The control.
    await holder(started, 1);
    await until(() => floorOf(started) === 2);
  });

  test('ends the one before, so that a learner has one window', async () => {
    const started = await acceptorWithValues();
    const first = await holder(started, 1);
    await until(() => floorOf(started) === 2);
    await holder(started, 1);
    await until(() => first.errors.length === 1);
    expect(started.acceptor.followers.size).toBe(1);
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
    await create([first, second]);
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

  test('of a second process on a copy of a disk is not stored, whether the listed one runs or not', async () => {
    const { second, config, disk, introduce } = await two();
    const { present } = second.acceptor.core.membership;
    const { start: number, draw, position } = present;
    const copy = { ...present, start: number + 1, draw: draw + 1 };
    expect(await introduce(copy)).toEqual({ start: number, draw, position });
    await second.acceptor.stop(100);
    expect(await introduce(copy)).toEqual({ start: number, draw, position });
    const again = await start(config, disk);
    await until(() => speaks(again));
  });

  test('of a second process with the id of the acceptor that hears it does not end that one', async () => {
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
