/** Goal: a log has one state, and what a learner says of a stopped log is true. Method: events by hand, on a replica in memory. */
import { beforeEach, expect, jest, test } from '@jest/globals';
import { FollowedLogs } from '../../../services/learner/followed-logs.ts';
import type { LogEvent } from '../../../services/learner/followed-logs.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { Learner } from '#shared/paxos/learner.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Stopped } from '#shared/replica/types.ts';
import { silentLog } from '../../support/silent-log.ts';
import { batchesOf, IDENTITY, someLog } from '../replica/support.ts';

let replica: Replica;
let followed: FollowedLogs;
let floor: number;
beforeEach(async () => {
  replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY });
  const machine = new Learner(majority(3), 0);
  floor = 0;
  jest.spyOn(machine, 'floor').mockImplementation(() => floor);
  followed = new FollowedLogs(replica, machine, silentLog, () => undefined);
});

const differs = (slot: number): Stopped => ({ log: 'x', slot, reason: 'digests differ' });
const failed = (slot: number): Stopped => ({ log: 'x', slot, reason: 'a command failed' });
const damaged = (slot: number): Stopped => ({ log: 'x', slot, reason: 'a damaged row', isDamaged: true });
const halt = (stopped: Stopped): void => followed.transition(stopped.log, { kind: 'fault', stopped });
const compared = (stopped: Stopped | undefined, log = 'x'): void =>
  followed.transition(log, { kind: 'compared', stopped });

test('a log goes through every state, and is listed under one at a time', async () => {
  const log = followed.of('x');
  const after = (event: LogEvent): string => {
    followed.transition('x', event);
    for (const state of ['copying', 'out of space', 'stopped'] as const)
      expect(followed.inState(state)).toEqual(state === log.state ? [log] : []);
    return log.state;
  };
  expect(log.state).toBe('following');

  floor = 20;
  expect([after({ kind: 'behind', floor }), after({ kind: 'saved' })]).toEqual(['copying', 'copying']);
  await applyAll(
    replica,
    batchesOf('x', someLog(20), () => 20),
  );
  expect(after({ kind: 'saved' })).toBe('following');

  expect(after({ kind: 'space', isLacking: true })).toBe('out of space');
  expect(after({ kind: 'compared', stopped: differs(0) })).toBe('stopped');
  expect(after({ kind: 'compared', stopped: undefined })).toBe('out of space');
  expect(after({ kind: 'space', isLacking: false })).toBe('following');

  expect(after({ kind: 'fault', stopped: damaged(10) })).toBe('copying');
  // A copy can be read at once, but the log counts as missing until the copy is durable.
  expect([after({ kind: 'copied' }), followed.stopOf('x')]).toEqual(['copying', undefined]);
  expect([after({ kind: 'saved' }), after({ kind: 'saved', isCopy: true })]).toEqual(['copying', 'following']);

  expect(after({ kind: 'fault', stopped: { ...failed(0), isFull: true } })).toBe('stopped');
  expect(after({ kind: 'has a place' })).toBe('following');

  expect(after({ kind: 'two values', slot: 20, why: 'R9' })).toBe('stopped');
  expect([after({ kind: 'ended' }), followed.find('x'), followed.stoppedCount]).toEqual(['ended', undefined, 0]);
});

test('a log that was ended is no longer diverged', () => {
  compared(differs(256));
  expect([followed.stoppedCount, followed.differing.size]).toEqual([1, 1]);
  followed.transition('x', { kind: 'ended' });
  expect([followed.stoppedCount, followed.differing.size]).toEqual([0, 0]);
});

test('of two reasons the one further down counts, but a divergence does not hide damage (R11)', () => {
  halt(failed(500));
  compared(differs(256));
  expect([followed.stopOf('x'), followed.stopped(), followed.stoppedCount]).toEqual([differs(256), [differs(256)], 1]);
  expect(() => followed.requireUnstopped('x', 256)).not.toThrow();
  expect(() => followed.requireUnstopped('x', 257)).toThrow('digests differ');
  halt(failed(700));
  expect(followed.of('x').fault).toEqual(failed(500));
  halt(failed(100));
  expect(followed.stopOf('x')).toEqual(failed(100));
  halt(damaged(50));
  compared(differs(7));
  expect(followed.stopOf('x')).toEqual(damaged(7));
});

test('a log whose digests no longer differ goes on, and one that holds what cannot be applied does not', () => {
  for (const log of ['x', 'y']) compared({ ...differs(0), log }, log);
  halt(failed(3));
  for (const log of ['x', 'y']) compared(undefined, log);
  expect(followed.stopped()).toEqual([failed(3)]);
});

test('a copy makes a damaged log go on, and not one with two values in a slot (R9)', () => {
  halt({ ...damaged(3), log: 'a' });
  followed.transition('x', { kind: 'two values', slot: 3, why: 'R9' });
  halt(damaged(3));
  expect(['a', 'x', 'c'].map((log) => followed.of(log).isReplaceable)).toEqual([true, false, true]);
  halt(damaged(1));
  expect([followed.of('x').isReplaceable, followed.stopOf('x')?.slot]).toEqual([false, 1]);
  expect(followed.stopOf('x')?.reason).toMatch(/^R9.*a damaged row$/);
});

test('the reasons of a thousand stopped logs fit into one status, and a short one stays whole', () => {
  halt({ log: 'a', slot: 3, reason: '\ufffd'.repeat(1_500_000) });
  halt(failed(3));
  expect(Buffer.byteLength(followed.stopOf('a')?.reason ?? '')).toBeLessThan(3_100);
  expect(followed.stopOf('x')?.reason).toBe('a command failed');
});
