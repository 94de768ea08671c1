/** A proposer keeps no values that nobody waits for. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { createAdmission } from '../../../services/proposer/admission.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import { collectGarbage } from '../../support/garbage.ts';
import { Acceptors, converse, ProposerRig } from '../paxos/hearts.ts';
import { LOG, owner, rejected } from '../../support/paxos.ts';

const MIB = 1024 * 1024;
const MANY = ['a', 'b', 'c', 'd'];

test('the session tables of led logs do not each keep the value that they saw last (R14)', async () => {
  const logs = MANY.map(() => {
    const admission = createAdmission(new Sessions());
    const entry = encodeEntry({ kind: 'decree', client: 'ab'.repeat(16), payload: new Uint8Array(MIB) });
    admission.check(entry);
    return { admission, entry: new WeakRef(entry) };
  });
  await nextTurn();
  collectGarbage();
  expect(logs.filter(({ entry }) => entry.deref() !== undefined)).toHaveLength(1);
});

describe('what is answered is not kept (R14)', () => {
  async function isKept(value: WeakRef<object>): Promise<boolean> {
    await nextTurn();
    collectGarbage();
    return value.deref() !== undefined;
  }

  test.each([
    ['leaders that wait for space give their logs up once they hold too much for expired proposals', 100, 32],
    ['they keep them while the proposals wait (control)', 60_000, 70],
  ])('%s', (_, timeoutMs, kept) => {
    const rig = new ProposerRig();
    const logs = Array.from({ length: 70 }, (_, i) => `log-${i}`);
    for (const log of logs) rig.propose('first', { log });
    converse(rig, owner(1), new Acceptors());
    rig.out.length = 0;
    const entry = new Uint8Array(MIB);
    // The last log has only a proposal that waits, so it is kept in any case.
    for (const log of logs)
      rig.propose('', { log, entries: Batch.of([entry]), timeoutMs: log === logs.at(-1) ? 60_000 : timeoutMs });
    const accepts = rig.take('accept').filter(({ first }) => first === 1);
    for (let i = 0; i < 3; i++) {
      for (const { log, ballot } of accepts)
        for (const from of [0, 1]) rig.from(from, rejected(ballot, ballot, { log, first: 1, reason: 'space' }));
      rig.tick(500);
    }
    expect(rig.machine.ledCount).toBe(kept);
  });

  test.each(['basic', 'fast'] as const)(
    'a %s decree goes on without the large value that has expired',
    async (protocol) => {
      const rig = new ProposerRig();
      const value = new WeakRef(Batch.of([new Uint8Array(MIB)]).bytes.buffer);
      rig.propose('', {
        entries: Batch.from(new Uint8Array(value.deref()!), 1),
        protocol,
        decree: true,
        timeoutMs: 100,
      });
      const token = rig.propose('small', { protocol, decree: true });
      expect(await isKept(value)).toBe(true);
      rig.tick(200);
      rig.out.length = 0;
      expect(await isKept(value)).toBe(false);
      const acceptors = new Acceptors();
      for (let i = 0; i < 20 && rig.answerTo(token) === undefined; i++) {
        rig.tick(100);
        converse(rig, owner(1), acceptors);
      }
      expect(rig.answerTo(token)).toMatchObject({ kind: 'chosen' });
    },
  );

  test('a decree that starts over does not do so again for each further value that expires', () => {
    const rig = new ProposerRig();
    const entry = new Uint8Array(MIB);
    for (const timeoutMs of [10, 20, 30, 40, 5_000])
      rig.propose('', { entries: Batch.of([entry]), protocol: 'basic', timeoutMs });
    for (let i = 0; i < 5; i++) rig.tick(10);
    expect(new Set(rig.take('prepare').map(({ ballot }) => ballot.round)).size).toBe(2);
  });

  test('a watched retry that is answered without a vote, after the last tick of its leader', async () => {
    const rig = new ProposerRig();
    rig.propose('first');
    converse(rig, owner(1), new Acceptors());
    rig.tick(100);
    const value = new WeakRef(Batch.of([new TextEncoder().encode('first')]));
    const demand = { token: 9, log: LOG, protocol: 'multi', retry: true, timeoutMs: 5_000, progress: true } as const;
    rig.machine.step({ kind: 'propose', ...demand, entries: value.deref()! }, rig);
    rig.step({ kind: 'tick' });
    expect(rig.answerTo(9)).toMatchObject({ kind: 'chosen' });
    rig.out.length = 0;
    expect(await isKept(value)).toBe(false);
  });

  test('the places of a queue that has run empty', () => {
    const heap = (): number => (collectGarbage(), process.memoryUsage().heapUsed);
    const before = heap();
    const queues = Array.from({ length: 500 }, () => new Fifo<number>());
    for (const queue of queues) {
      for (let i = 0; i < 1_000; i++) queue.push(i);
      while (queue.length > 0) queue.shift();
    }
    expect((heap() - before) / queues.length).toBeLessThan(4_000);
  });
});
