/** Large proposals enter the machine a few at a time, whatever their logs (R14). */
import { describe, expect, test } from '@jest/globals';
import { STORE_LOG_PREFIX } from '../../../shared/machine/stores.ts';
import { Intake } from '../../../services/proposer/intake.ts';
import { Pacing } from '../../../services/proposer/pacing.ts';
import type { Answer } from '../../../shared/paxos/peers.ts';

const MIB = 1024 * 1024;
const LARGE = new Uint8Array(1.5 * MIB);
const DAY_MS = 86_400_000;
const CHOSEN: Answer = { kind: 'chosen', slot: 0, ballot: undefined, entry: undefined, leader: 1 };
const LATE: Answer = { kind: 'refused', code: 'DEADLINE_EXCEEDED', message: '', outcome: 'unknown', leader: undefined };

function rig() {
  let now = 0;
  const posted: { token: number; log: string; timeoutMs: number }[] = [];
  const answers: Answer[] = [];
  const pacing = new Pacing({ now: () => now }, 16 * MIB);
  const intake = new Intake({
    post: (event) => {
      if (event.kind === 'propose') posted.push(event);
    },
    stoppedBecause: () => undefined,
    pacing,
  });
  const propose = (log: string, bytes = LARGE.length, timeoutMs = DAY_MS, retry = false): number =>
    intake.submit(
      { log, entry: LARGE.subarray(0, bytes), protocol: 'multi', retry, timeoutMs },
      { onAnswer: (_token, answer) => answers.push(answer) },
    );
  const burst = (logs: number, bytes = LARGE.length): number[] =>
    Array.from({ length: logs }, (_, i) => propose(`burst-${i}`, bytes));
  const pass = (ms: number): void => {
    for (let left = ms; left > 0; left -= 100) {
      now += 100;
      pacing.tick();
    }
  };
  return { pacing, intake, posted, answers, propose, burst, pass };
}

describe('pacing', () => {
  test.each([
    [LARGE.length, 4],
    [64 * 1024, 96],
  ])('of a burst of values of %i bytes to many logs, %i are under way at once, and all get a turn', (bytes, most) => {
    const { intake, posted, burst } = rig();
    const tokens = burst(200, bytes);
    for (const [answered, token] of tokens.entries()) {
      expect(posted).toHaveLength(Math.min(answered + most, tokens.length));
      intake.settle(token, CHOSEN);
    }
    expect(posted.map(({ token }) => token)).toEqual(tokens);
  });

  test('while the members are overloaded, an eighth is under way, so small values wait behind less', () => {
    const { pacing, posted, burst } = rig();
    pacing.tick(true);
    burst(200, 64 * 1024);
    expect(posted).toHaveLength(12);
    pacing.tick(false);
    expect(posted).toHaveLength(96);
  });

  test('a value whose caller has left before its turn is not proposed', () => {
    const { intake, posted, answers, burst, pass } = rig();
    const first = burst(4);
    const [leaves, stays] = [
      { source: 'ann', isCancelled: false },
      { source: 'bob', isCancelled: false },
    ];
    const demand = { log: 'a', entry: LARGE, protocol: 'multi', retry: false, timeoutMs: DAY_MS } as const;
    for (const origin of [leaves, stays])
      intake.submit({ ...demand, origin }, { onAnswer: (_token, answer) => answers.push(answer) });
    leaves.isCancelled = true;
    pass(100);
    expect(answers).toMatchObject([{ kind: 'refused', outcome: 'none' }]);
    for (const token of first) intake.settle(token, CHOSEN);
    expect(posted.slice(4)).toMatchObject([{ caller: 'bob' }]);
  });

  test.each([
    ['a value does not wait for all logs of another caller', 'bob', 5],
    ['control: it waits for those of its own caller', 'ann', 20],
  ])('%s', (_, last, place) => {
    const { intake, posted } = rig();
    const tokens = [...Array<string>(20).fill('ann'), last].map((source, i) =>
      intake.submit(
        {
          log: `log-${i}`,
          entry: LARGE,
          protocol: 'multi',
          retry: false,
          timeoutMs: DAY_MS,
          origin: { source, isCancelled: false },
        },
        { onAnswer: () => undefined },
      ),
    );
    for (const { token } of posted) intake.settle(token, CHOSEN);
    expect([posted.length, posted.findIndex(({ token }) => token === tokens.at(-1))]).toEqual([21, place]);
  });

  test.each([
    ['a small value does not wait for another caller in its log', LARGE.length, 'bob', 5, 3],
    ['a large value waits for one value of another caller in its log', LARGE.length, 'bob', LARGE.length, 4],
    [
      'a large value gets its turn in a log that another caller fills with smaller ones',
      64 * 1024,
      'bob',
      LARGE.length,
      65,
    ],
    ['control: a small value waits for all of its own caller in its log', LARGE.length, 'ann', 5, 80],
  ])('%s', (_, size, last, lastSize, place) => {
    const { intake, posted } = rig();
    const propose = (source: string, bytes: number): number =>
      intake.submit(
        {
          log: 'a',
          entry: LARGE.subarray(0, bytes),
          protocol: 'multi',
          retry: false,
          timeoutMs: DAY_MS,
          origin: { source, isCancelled: false },
        },
        { onAnswer: () => undefined },
      );
    const backlog = Array.from({ length: 80 }, () => propose('ann', size));
    const own = propose(last, lastSize);
    for (const { token } of posted) intake.settle(token, CHOSEN);
    expect(posted.map(({ token }) => token)).toEqual([...backlog.slice(0, place), own, ...backlog.slice(place)]);
  });

  test('many callers together have no more under way in a log than one, and those that leave give their room back', () => {
    const { intake, posted, burst, pass } = rig();
    const others = burst(4);
    const origins = Array.from({ length: 20 }, (_, i) => ({ source: String(i), isCancelled: false }));
    const demand = { log: 'a', entry: LARGE, protocol: 'multi', retry: false, timeoutMs: DAY_MS } as const;
    for (const origin of origins) intake.submit({ ...demand, origin }, { onAnswer: () => undefined });
    for (const origin of origins.slice(0, 5)) origin.isCancelled = true;
    pass(100);
    for (const token of others) intake.settle(token, CHOSEN);
    expect(posted.slice(4)).toMatchObject([{ caller: '5' }, { caller: '6' }, { caller: '7' }]);
  });

  test('smaller values and writes to a store do not wait behind a burst', () => {
    const { posted, propose, burst } = rig();
    burst(40);
    const tokens = [propose('a', 1), propose('b', 10_000), propose(`${STORE_LOG_PREFIX}c`)];
    expect(posted.slice(4).map(({ token }) => token)).toEqual(tokens);
  });

  test('the proposals of a log keep their order, whatever their sizes', () => {
    const { intake, posted, propose, burst } = rig();
    burst(4);
    const tokens = [propose('a'), propose('a', 1), propose('a', 10_000), propose('a', 1)];
    expect(posted).toHaveLength(4);
    intake.settle(1, CHOSEN);
    expect(posted.slice(4).map(({ token }) => token)).toEqual(tokens);
  });

  test('logs take turns', () => {
    const { intake, posted, propose, burst } = rig();
    const first = burst(4);
    for (const log of ['a', 'a', 'a', 'b']) propose(log);
    for (const token of first) intake.settle(token, CHOSEN);
    expect(posted.slice(4).map(({ log }) => log)).toEqual(['a', 'b', 'a', 'a']);
  });

  test('one stuck log holds up no other, and is given no more', () => {
    const { posted, propose, pass } = rig();
    for (let i = 0; i < 20; i++) propose('stuck');
    propose('other');
    expect(posted.at(-1)?.log).toBe('other');
    pass(60_000);
    expect(posted).toHaveLength(4);
  });

  test('several stuck logs hold up the others for four seconds, which count against their time', () => {
    const { posted, propose, burst, pass } = rig();
    burst(4);
    propose('other', LARGE.length, 5_000);
    pass(4_000);
    expect(posted.slice(4)).toMatchObject([{ log: 'other', timeoutMs: 1_000 }]);
  });

  test('little gathers in the machine while all logs are stuck', () => {
    const { posted, burst, pass } = rig();
    burst(80);
    pass(60_000);
    expect(posted.length).toBeLessThanOrEqual(20);
  });

  test('a value whose time ended in the machine counts a little longer, so short deadlines let no burst through', () => {
    const { intake, posted, burst, pass } = rig();
    for (const token of burst(40).slice(0, 4)) intake.settle(token, LATE);
    expect(posted).toHaveLength(4);
    pass(4_000);
    expect(posted).toHaveLength(8);
  });

  test.each([
    ['in logs of their own', (at: number) => `own-${at}`],
    ['in the log of another caller', () => 'shared'],
  ])('what many callers have given up %s holds up only themselves', (_where, logOf) => {
    const { intake, posted } = rig();
    const propose = (source: string, log: string): void => {
      const demand = { entry: LARGE, protocol: 'multi', retry: false, timeoutMs: DAY_MS } as const;
      void intake.ask({ ...demand, log, origin: { source, isCancelled: false } });
    };
    for (let at = 0; at < 50; at++) propose(`impatient-${at % 5}`, logOf(at));
    // Each that is given up may start another.
    for (const { token } of posted) intake.settle(token, LATE);
    const started = posted.length;
    expect(started).toBeLessThanOrEqual(10);
    propose('patient', 'shared');
    expect(posted).toHaveLength(started + 1);
  });

  test('callers that give up one value each, however many, start no more than the streams hold and a lane', () => {
    const { intake, posted } = rig();
    const demand = { entry: LARGE, protocol: 'multi', retry: false, timeoutMs: DAY_MS } as const;
    for (let at = 0; at < 100; at++)
      void intake.ask({ ...demand, log: String(at), origin: { source: String(at), isCancelled: false } });
    for (const { token } of posted) intake.settle(token, LATE);
    expect(posted).toHaveLength(Math.ceil(((16 + 6) * MIB) / LARGE.length));
  });

  test('what one caller has given up leaves half of the lane to the others', () => {
    const { intake, posted, burst } = rig();
    for (const token of burst(10).slice(0, 4)) intake.settle(token, LATE);
    expect(posted).toHaveLength(4);
    const demand = { entry: LARGE, protocol: 'multi', retry: false, timeoutMs: DAY_MS } as const;
    for (const log of ['a', 'b', 'c'])
      void intake.ask({ ...demand, log, origin: { source: 'other', isCancelled: false } });
    expect(posted.slice(4).map(({ log }) => log)).toEqual(['a', 'b']);
  });

  test('a proposal whose time ends while it waits is refused and never sent, and the next of its log goes on', () => {
    const { intake, posted, answers, propose, burst, pass } = rig();
    const first = burst(4);
    propose('a', LARGE.length, 500);
    propose('a', LARGE.length, 500, true);
    const next = propose('a', 1);
    pass(500);
    expect(answers).toMatchObject([
      { code: 'DEADLINE_EXCEEDED', outcome: 'none' },
      { code: 'DEADLINE_EXCEEDED', outcome: 'unknown' },
    ]);
    for (const token of first) intake.settle(token, CHOSEN);
    expect(posted.slice(4).map(({ token }) => token)).toEqual([next]);
  });
});

test('a proposal that had hardly any time left when it started does not hold up the next one', () => {
  const { intake, posted, propose, burst, pass } = rig();
  const first = burst(4);
  const late = ['a', 'b', 'c', 'd'].map((log) => propose(log, LARGE.length, 1_000));
  const next = propose('e');
  pass(900);
  for (const token of first) intake.settle(token, CHOSEN);
  for (const token of late) intake.settle(token, LATE);
  expect(posted.at(-1)?.token).toBe(next);
});

test('at a shutdown, the machine gets everything that waits, and so its callers get an answer', () => {
  const { pacing, posted, burst } = rig();
  burst(10);
  expect(posted).toHaveLength(4);
  pacing.flush();
  expect(posted).toHaveLength(10);
});
