/**
 * Goal: a learner has acceptors drop what was ended, however it heard of the log and of its end. Method: a replica in memory, and
 * acceptors by hand.
 */
import { expect, jest, test } from '@jest/globals';
import type { Learner } from '#shared/paxos/learner.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { EndedLogs } from '../../../services/learner/trim/ended.ts';
import type { Acceptors } from '../../../services/learner/acceptors.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { retention } from '#shared/machine/retention.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { Batch } from '#shared/base/batch.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { BALLOT, clientOf, IDENTITY, open } from '../replica/support.ts';

/** A learner that has applied the end of a log, and to which acceptors spoke of these logs. */
async function learner(heard: readonly string[]) {
  const machineOf = (log: string) => (log === RETENTION_LOG ? retention : undefined);
  const replica = await openMemoryReplica(new MemoryDisk(), { identity: IDENTITY, machineOf });
  const end = { kind: 'command', client: clientOf(1), session: 0, sequence: 1, acknowledged: 0 } as const;
  const entries = [open(1), { ...end, payload: encodeJson({ end: 'x' }) }].map(encodeEntry);
  await applyAll(replica, [{ log: RETENTION_LOG, first: 0, ballot: BALLOT, batch: Batch.of(entries) }]);
  const told: string[] = [];
  const forgotten: string[] = [];
  const late: (() => void)[] = [];
  const ended = new EndedLogs(
    {
      replica,
      quorum: majority(3),
      acceptors: {
        all: [0, 1, 2].map((position) => ({ position })),
        connected: 0b111,
        send: (acceptor: number, { log }: { log: string }) => told.push(`${log} ${acceptor}`),
      } as unknown as Acceptors,
      machine: { names: () => heard } as unknown as Learner,
      onEnded: (log) => forgotten.push(log),
    },
    { now: () => 0, after: (_ms, callback) => (late.push(callback), () => undefined) },
  );
  return { ended, told, forgotten, late, replica };
}

test('a log that it only heard of is forgotten and told when the commands that ended it came as a copy', async () => {
  const { ended, told, forgotten } = await learner(['x', 'y']);
  ended.dropAll();
  expect([forgotten, told]).toEqual([['x'], ['x 0', 'x 1', 'x 2']]);
});

test('the log of retention stops before tombstones fill the acceptors', () => {
  const ending = (ended: number) => () => {
    const get = (key: Uint8Array) => (key.length === 1 && key[0] === 0xff ? encodeJson({ ended }) : undefined);
    retention.apply(encodeJson({ end: 'x' }), { get, range: () => [], set: jest.fn(), delete: jest.fn() });
  };
  expect(ending(LIMITS.endedLogsMax)).not.toThrow();
  expect(ending(1_100_000)).toThrow('although 1100000 were ended');
});

test('acceptors are told again until all that are heard have dropped it, and then no more', async () => {
  const { ended, told } = await learner([]);
  ended.drop('x');
  ended.dropped(1, 'x');
  told.length = 0;
  ended.tick();
  expect(told).toEqual(['x 0', 'x 2']);
  ended.dropped(0, 'x');
  ended.dropped(2, 'x');
  told.length = 0;
  ended.tick();
  expect(told).toEqual([]);
});

test('an acceptor that was away and still reports the log is told until it has dropped it', async () => {
  const { ended, told } = await learner([]);
  ended.remind(1, 'x');
  ended.tick();
  expect(told).toEqual(['x 1', 'x 1']);
  ended.dropped(1, 'x');
  ended.tick();
  expect(told).toHaveLength(2);
});

test('it is over when no quorum is left without an acceptor that dropped it, and not before', async () => {
  const { ended, late } = await learner([]);
  ended.drop('x');
  const said: string[] = [];
  const over = ended.over('x', 1_000).then(() => said.push('over'));
  ended.dropped(1, 'x');
  await Promise.resolve();
  expect(said).toEqual([]);
  ended.dropped(2, 'x');
  await over;
  expect(said).toEqual(['over']);
  // Control: where time is over first, the caller hears that the outcome is unknown.
  ended.drop('x');
  const tooLate = expect(ended.over('x', 1_000)).rejects.toMatchObject({
    code: 'DEADLINE_EXCEEDED',
    outcome: 'unknown',
  });
  late.at(-1)?.();
  await tooLate;
});
