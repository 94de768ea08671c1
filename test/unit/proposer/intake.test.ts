/**
 * Goal: what goes into the machine stays within the window, and what waits is served fairly or refused (R14). Method:
 * the test plays the machine.
 */
import { expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { Intake } from '../../../services/proposer/intake.ts';
import type { Demand } from '../../../services/proposer/intake.ts';
import { LOG_COST, WINDOW_BYTES } from '../../../services/proposer/window.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const LARGE = Batch.of([new Uint8Array(1024 * 1024)]);
const STORE = 'synod.machine.store.1';

function rig(proposalsMax = 10_000) {
  const clock = new ManualClock();
  const posted: ProposerEvent[] = [];
  const intake = new Intake({
    clock,
    post: (event) => posted.push(event),
    stoppedBecause: () => undefined,
    proposalsMax,
  });
  const submit = (log: string, count = 1, more: Partial<Demand> = {}): void => {
    const demand = { log, entries: LARGE, protocol: 'multi', retry: false, timeoutMs: 8_000, ...more } as const;
    for (let i = 0; i < count; i++) intake.submit(demand, () => undefined);
  };
  const take = () => posted.splice(0).filter((event) => event.kind === 'propose');
  const choose = (token: number): void =>
    intake.settle(token, { kind: 'chosen', slot: 0, ballot: undefined, entry: undefined, leader: 1 });
  return { clock, intake, posted, submit, take, choose };
}

test('one log gets half of the window, and its clients are served round robin, each in its order', () => {
  const { submit, take, choose } = rig();
  submit('a', 7, { origin: { source: 'greedy', isCancelled: false } });
  submit('a', 1, { origin: { source: 'modest', isCancelled: false } });
  expect(take()).toHaveLength(4);
  for (const token of [1, 2, 3, 4]) choose(token);
  expect(take().map(({ token }) => token)).toEqual([5, 8, 6, 7]);
});

test('each busy log costs a part of the window, and the small values of a log that waited start together', () => {
  const { submit, take, choose } = rig();
  const small = { entries: Batch.of([Uint8Array.of(1)]) };
  for (let i = 0; i < WINDOW_BYTES / LOG_COST; i++) submit(`log-${i}`, 1, small);
  for (const log of ['next', 'last']) submit(log, 50, small);
  expect(take()).toHaveLength(WINDOW_BYTES / LOG_COST);
  choose(1);
  expect(take().map(({ log }) => log)).toEqual(Array<string>(50).fill('next'));
});

test('stuck logs hold up others only for a moment, and a store not at all', () => {
  const { clock, intake, submit, take } = rig();
  for (const log of ['a', 'b']) submit(log, 9);
  take();
  for (const log of ['other', STORE]) submit(log);
  const after = (ms: number): string[] => {
    clock.advance(ms);
    intake.tick(1_000);
    return take().map(({ log }) => log);
  };
  expect([after(999), after(1)]).toEqual([[STORE], ['other']]);
});

test('busy stores have the limit of one log each, and leave the window to the others', () => {
  const { submit, take } = rig();
  for (const log of [STORE, 'synod.machine.store.2', 'other']) submit(log, 9);
  expect(take()).toHaveLength(12);
});

test('what waits is refused when its client leaves or its time is nearly over, and leaves the window as it was', () => {
  const { clock, intake, submit, take, choose } = rig();
  const origin = { source: 'ann', isCancelled: false };
  submit('a', 5);
  submit('a', 1, { origin });
  take();
  origin.isCancelled = true;
  intake.tick(60_000);
  expect(take()).toMatchObject([{ token: 6, refusal: { outcome: 'none' } }]);
  clock.advance(6_000);
  intake.tick(60_000);
  expect(take()).toMatchObject([{ token: 5, refusal: { code: 'DEADLINE_EXCEEDED', outcome: 'none' } }]);
  for (const token of [5, 6]) choose(token);
  submit('a');
  expect([take(), intake.waiting]).toEqual([[], 1]);
});

test('proposals above the limit are refused with outcome none, and stores get a quarter more', () => {
  const { submit, take } = rig(8);
  submit('a', 9, { entries: Batch.of([Uint8Array.of(1)]) });
  submit(STORE, 2);
  const refusal = expect.objectContaining({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' });
  expect(
    take()
      .slice(7)
      .map((event) => event.refusal),
  ).toEqual([undefined, refusal, undefined, refusal]);
});

test('a proposal with a long deadline is cancelled when its caller has gone, and not before', () => {
  const { intake, posted, submit } = rig();
  const origin = { source: 'ann', isCancelled: false };
  submit('a', 1, { timeoutMs: 86_400_000, origin });
  intake.tick(1_000);
  expect(posted).toHaveLength(1);
  origin.isCancelled = true;
  intake.tick(1_000);
  intake.tick(1_000);
  expect(posted.map(({ kind }) => kind)).toEqual(['propose', 'cancel']);
});

test('at a shutdown, nothing stays in the window', () => {
  const { intake, submit, take } = rig();
  submit('a', 9);
  intake.flush();
  expect([take().length, intake.waiting]).toEqual([9, 0]);
});

test('payloads go together as far as one Accept and the limit of proposals allow, and count one by one', () => {
  const { intake, submit } = rig(1_200);
  const of = (count: number, bytes: number) => new Array<Uint8Array>(count).fill(new Uint8Array(bytes));
  const together = (payloads: Uint8Array[]): number => intake.countForProposal('a', payloads, 1);
  expect([of(1_024, 1), of(5, 1), of(5, 400_000), of(5, 1_500_000)].map(together)).toEqual([1_000, 4, 2, 1]);
  submit('a', 1, { entries: Batch.of(of(1_000, 1)) });
  expect(together(of(1_024, 1))).toBe(200);
});
