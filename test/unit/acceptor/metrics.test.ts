/** What an acceptor counts of its refusals, and what it sees of its disk. */
import { describe, expect, test } from '@jest/globals';
import { acceptorMetrics } from '../../../services/acceptor/metrics.ts';
import { logsResponse } from '../../../services/acceptor/grpc/status.ts';
import { reasonOf } from '../../../services/acceptor/core.ts';
import { SortedNames } from '#shared/base/sorted-names.ts';
import { BALLOT_ZERO, FAST, successor } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Note } from '#shared/paxos/notes.ts';
import { timedDisk } from '../../../services/acceptor/grpc/timed-disk.ts';
import { AcceptorRig } from '../../support/paxos.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { MemoryDisk } from '../../../services/local/embedded/memory-disk.ts';
import { Metrics } from '#shared/process/telemetry/metrics.ts';

function refusal(reason: 'conflict' | 'ballot', ballot: Ballot): Note & { readonly kind: 'rejected' } {
  return { kind: 'rejected', phase: 'accept', log: 'a', reason, ballot, promised: ballot };
}

test('a page of logs costs no more where there are very many of them', () => {
  const { machine, space } = new AcceptorRig();
  const add = (log: string, position: number): void => {
    machine.state.restore({ kind: 'promise', log, ballot: BALLOT_ZERO, lead: false }, position);
  };
  ['d', 'b', 'e', 'a', 'c'].forEach(add);
  let looked = 0;
  const { status } = machine.state;
  machine.state.status = function* (wanted) {
    for (const each of status.call(machine.state, wanted)) {
      looked++;
      yield each;
    }
  };
  const names = new SortedNames();
  const page = (log: string, after: string): string => {
    const request = { header: undefined, log, after, limit: 2, all: true };
    const { logs, more } = logsResponse({ machine, space }, request, [], names);
    return `${logs.map((each) => each.log).join(' ')}${more ? ' …' : ''}`;
  };
  expect([page('', ''), page('', 'b'), page('', 'd'), page('c', ''), page('x', '')]).toEqual([
    'a b …',
    'c d …',
    'e',
    'c',
    '',
  ]);
  expect(looked).toBe(3 + 3 + 1 + 1);
  add('ab', 5);
  expect(page('', 'a')).toBe('ab b …');
});

test('a sync that does not end is seen while it lasts', async () => {
  const clock = new ManualClock();
  const disk = new MemoryDisk();
  let release = (): void => undefined;
  disk.gate = (op) => (op.kind === 'sync' ? new Promise<void>((done) => (release = done)) : undefined);
  const took: number[] = [];
  const timed = timedDisk(
    disk,
    clock,
    () => true,
    (ms) => took.push(ms),
  );
  const file = await timed.open('1.seg', 'create');
  expect(timed.syncingMs).toBe(0);
  const synced = file.sync();
  clock.advance(7_000);
  expect(timed.syncingMs).toBe(7_000);
  release();
  await synced;
  expect([timed.syncingMs, took]).toEqual([0, [7_000]]);
});

test('the time of a sync is the median of the last three, or the age of one that is overdue', async () => {
  const clock = new ManualClock();
  const disk = new MemoryDisk();
  const timed = timedDisk(
    disk,
    clock,
    () => true,
    () => undefined,
  );
  const file = await timed.open('1.seg', 'create');
  const told: (number | undefined)[] = [];
  for (const ms of [500, 2, 3, 400, 300]) {
    const synced = file.sync();
    clock.advance(ms);
    await synced;
    told.push(timed.syncMs);
  }
  expect(told).toEqual([undefined, undefined, 3, 3, 300]);
  const synced = file.sync();
  clock.advance(2_000);
  expect(timed.syncMs).toBe(2_000);
  await synced;
});

describe('a second value at a ballot', () => {
  const fast: Ballot = { round: 3, proposer: 1, incarnation: '00000000000000a1', kind: FAST };
  const classic = successor(fast);

  test('is a conflict at a classic ballot, where no proposer may send two (R2)', () => {
    expect(reasonOf(refusal('conflict', classic))).toBe('conflict');
  });

  test('is a collision at a fast ballot, where several proposers send', () => {
    expect(reasonOf(refusal('conflict', fast))).toBe('collision');
    expect(reasonOf(refusal('conflict', BALLOT_ZERO))).toBe('collision');
    expect(reasonOf(refusal('ballot', fast))).toBe('ballot');
  });

  test('is counted as what it is', async () => {
    const metrics = new Metrics({ role: 'acceptor', id: 1 });
    const counts = acceptorMetrics(metrics);
    counts.note(refusal('conflict', fast));
    counts.note(refusal('conflict', fast));
    const text = await metrics.scrape();
    expect(text).toMatch(/rejects_total\{phase="accept",reason="collision",[^}]*\} 2/);
    expect(text).toMatch(/rejects_total\{phase="accept",reason="conflict",[^}]*\} 0/);
  });
});
