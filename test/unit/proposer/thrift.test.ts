/** Goal: every acceptor gets every Accept, and a quorum that answers gets it at once. Method: the test plays the acceptors. */
import { expect, test } from '@jest/globals';
import { Thrift } from '../../../services/proposer/thrift.ts';
import { Batch } from '../../../shared/base/batch.ts';
import { DEFAULT_TIMING, timingOf } from '../../../shared/base/timing.ts';
import { majority } from '../../../shared/paxos/quorum/quorum.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { accepted, classic } from '../../support/paxos.ts';

const STORE = 'synod.machine.store.1';
const LATE_MS = DEFAULT_TIMING.heartbeatMs / 5;
const ballot = classic(1);

/** Acceptors 0 and 2 have answered slot 0 first. `sent` gives "receiver: first+count" for each message. */
function rig(timing = DEFAULT_TIMING) {
  const clock = new ManualClock();
  const lines: string[] = [];
  const thrift = new Thrift(majority(3), {
    clock,
    timing,
    send: (to, m) => lines.push(`${to ?? 'all'}: ${m.kind === 'accept' ? `${m.first}+${m.batch.count}` : m.kind}`),
    flush: () => undefined,
    isTraced: () => false,
  });
  const accept = (first: number, bytes = 10, log = STORE): void => {
    const batch = Batch.of([new Uint8Array(bytes)]);
    thrift.send(undefined, { kind: 'accept', log, ballot, first, batch, watermark: first }, clock.now());
  };
  const answer = (slot: number, ...from: number[]): void => {
    for (const each of from) thrift.heard(each, { ...accepted(ballot, slot, 1), log: STORE });
  };
  const sent = (): string[] => lines.splice(0);
  accept(0);
  answer(0, 2, 0, 1);
  expect(sent()).toEqual(['all: 0+1']);
  return { clock, thrift, accept, answer, sent };
}

test('the quorum that answered first gets Accepts at once, and the other acceptor later, with neighbours joined', () => {
  const { clock, accept, sent } = rig();
  for (const slot of [1, 2, 7]) accept(slot);
  expect(sent()).toEqual(['0: 1+1', '2: 1+1', '0: 2+1', '2: 2+1', '0: 7+1', '2: 7+1']);
  clock.advance(LATE_MS);
  expect(sent()).toEqual(['1: 1+2', '1: 7+1']);
});

test('rare heartbeats do not make an Accept later', () => {
  const { clock, accept, sent } = rig(timingOf(2_000));
  accept(1);
  clock.advance(LATE_MS);
  expect(sent()).toContain('1: 1+1');
});

test('an acceptor that does not answer costs one delay, and is replaced', () => {
  const { clock, accept, answer, sent } = rig();
  accept(1);
  answer(1, 0);
  clock.advance(LATE_MS);
  answer(1, 1);
  sent();
  accept(2);
  expect(sent()).toEqual(['0: 2+1', '1: 2+1']);
});

test('now and then all get the same chance', () => {
  const { clock, accept, answer, sent } = rig();
  clock.advance(DEFAULT_TIMING.tickMs);
  accept(1);
  answer(1, 1, 2);
  accept(2);
  expect(sent()).toEqual(['all: 1+1', '1: 2+1', '2: 2+1']);
});

test('large values, other logs and other messages go to all at once, behind what was held', () => {
  const { clock, thrift, accept, sent } = rig();
  const others = [
    () => accept(2, 10_000),
    () => accept(2, 10, 'orders'),
    () => thrift.send(undefined, { kind: 'resign', log: STORE, ballot }, clock.now()),
  ];
  for (const other of others) {
    accept(1);
    other();
    expect(sent().slice(2)).toEqual(['1: 1+1', expect.stringMatching(/^all/)]);
  }
});

test('what is held for one configuration never reaches the next (R17)', () => {
  const { clock, thrift, accept, sent } = rig();
  accept(1);
  sent();
  thrift.stop();
  clock.advance(LATE_MS);
  expect(sent()).toEqual([]);
});
