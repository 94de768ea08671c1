/** Goal: a learner that must copy many logs copies one after the other, whatever happens to each. Method: copies that the test ends. */
import { createHash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { Copier } from '../../../services/learner/copy/copier.ts';
import type { CopierPorts } from '../../../services/learner/copy/copier.ts';
import type { ReceivingNode } from '../../../services/learner/copy/receive.ts';
import { FollowedLog } from '../../../services/learner/followed-log.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Copy, CopyQuery } from '#shared/replica/parts.ts';
import { silentLog } from '../../support/silent-log.ts';
import { ungrouped } from '../../support/placement.ts';

/** The copier of a learner that has no log yet, unless `replica` says otherwise. */
function copierOf(ports: Omit<CopierPorts, 'log'>, replica: object = { progress: () => undefined }) {
  const logs = new Map<string, FollowedLog>();
  const of = (name: string): FollowedLog => logs.getOrInsertComputed(name, () => new FollowedLog(name));
  const node = { replica, placement: ungrouped(), followed: { find: of }, newHash: () => createHash('sha256') };
  const copier = new Copier(node as unknown as ReceivingNode, { ...ports, log: silentLog });
  return { of, ask: (log: string) => copier.ask(of(log)), isLost: copier.isLost.bind(copier) };
}

/** A copy that breaks off when `fail` is called. */
function openCopy(fails: (() => void)[]): Copy {
  const broken = new Promise<never>((_resolve, reject) => {
    fails.push(() => {
      reject(new Error('broke off'));
    });
  });
  return { from: 'learner 2', parts: { next: () => broken }, close: () => undefined };
}

test('logs that are asked for once are all copied, a few at a time, although some copies fail', async () => {
  const opened: string[] = [];
  const fails: (() => void)[] = [];
  let failed = 0;
  const copying = copierOf({
    learners: () => [2],
    copy: (_learner: number, { log }: CopyQuery) => {
      opened.push(log);
      return openCopy(fails);
    },
    onCopied: () => failed++,
  });
  const logs = Array.from({ length: 10 }, (_, i) => `log-${i}`);
  for (const log of logs) copying.ask(log);
  expect(opened).toEqual(logs.slice(0, 4));
  // It was asked again, and still has one turn.
  copying.ask('log-9');
  while (failed < logs.length) {
    for (const fail of fails.splice(0)) fail();
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(opened).toEqual(logs);
});

test.each([
  ['DEADLINE_EXCEEDED', [2, 3, 3, 3, 3]],
  // The control.
  ['UNAVAILABLE', [2, 3, 2, 3, 2]],
] as const)('after a copy from learner 2 has failed with %s, further logs are asked of %j', async (code, expected) => {
  const asked: number[] = [];
  const copying = copierOf({
    learners: () => [2, 3],
    copy: (learner: number): Copy => {
      asked.push(learner);
      throw new SynodError(learner === 2 ? code : 'UNAVAILABLE', 'it stood still');
    },
    onCopied: () => undefined,
  });
  for (const log of ['a', 'b', 'c', 'd', 'e']) {
    copying.ask(log);
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(asked).toEqual(expected);
});

test('a log is lost once every other learner said that it has no more of it, not while a copy is yet to be applied', async () => {
  const ends = new Map([
    [2, 0],
    [3, 5],
  ]);
  let done = 0;
  const copying = copierOf({
    learners: () => [2 + (done % 2)],
    copy: (learner: number, { log }: CopyQuery): Copy => ({
      from: `learner ${learner}`,
      parts: (async function* () {
        const to = ends.get(learner) ?? 0;
        yield { $case: 'header', value: { log, from: 0, to, layout: 0, digest: new Uint8Array(0) } };
        yield { $case: 'end', value: { sum: createHash('sha256').digest() } };
      })(),
      close: () => undefined,
    }),
    onCopied: () => done++,
  });
  const copyFromBoth = async (): Promise<void> => {
    for (const target of [done + 1, done + 2]) {
      copying.ask('x');
      while (done < target) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await copyFromBoth();
  expect([copying.isLost('x', [2]), copying.isLost('x', [2, 3])]).toEqual([true, false]);
  ends.set(3, 0);
  await copyFromBoth();
  expect(copying.isLost('x', [2, 3])).toBe(true);
});

test('a learner that sends rows up to the same slot may replace a damaged log, so the log is not lost', async () => {
  let done = 0;
  const copying = copierOf(
    {
      learners: () => [2],
      copy: (_learner: number, { log }: CopyQuery): Copy => ({
        from: 'learner 2',
        parts: (async function* () {
          yield { $case: 'header', value: { log, from: 5, to: 5, layout: 1, digest: new Uint8Array(32) } };
        })(),
        close: () => undefined,
      }),
      onCopied: () => done++,
    },
    {
      progress: () => ({ next: 5 }),
      copyIn: () => {
        throw new Error('the disk is slow');
      },
    },
  );
  copying.of('x').fault = { log: 'x', slot: 5, reason: 'a damaged row', isDamaged: true };
  copying.ask('x');
  while (done === 0) await new Promise((resolve) => setImmediate(resolve));
  expect(copying.isLost('x', [2])).toBe(false);
});

test.each([1, 2, 3, 4])('each of %i logs whose copies fail in step is asked of every other learner', async (count) => {
  const asked = new Set<string>();
  const fails: (() => void)[] = [];
  let failed = 0;
  const copying = copierOf({
    learners: () => [2, 3],
    copy: (learner: number, { log }: CopyQuery) => {
      asked.add(`${log} at ${learner}`);
      return openCopy(fails);
    },
    onCopied: () => failed++,
  });
  for (const round of [1, 2]) {
    for (let log = 0; log < count; log++) copying.ask(String(log));
    for (const fail of fails.splice(0)) fail();
    while (failed < round * count) await new Promise((resolve) => setImmediate(resolve));
  }
  expect(asked.size).toBe(2 * count);
});
