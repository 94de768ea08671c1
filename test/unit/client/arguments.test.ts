/**
 * Goal: an invalid argument throws a TypeError at once, and nothing is sent or retried. Method: call every method with
 * wrong arguments.
 */
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { connect } from '#shared/client/index.ts';
import { followTrace, mergeTraces } from '#shared/client/trace.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { FakeLog, fakeLearner, fakeProposer } from '../../support/fake-roles.ts';
import type { FakeLearner, FakeProposer } from '../../support/fake-roles.ts';

let log: FakeLog;
let proposer: FakeProposer;
let learner: FakeLearner;
let synod: SynodClient;
beforeEach(async () => {
  log = new FakeLog();
  proposer = await fakeProposer(log);
  learner = await fakeLearner(log);
  synod = connect({ proposers: [proposer.address], learners: [learner.address], timeoutMs: 60_000 });
});
afterEach(() => {
  synod.close();
  proposer.stop();
  learner.stop();
});

/** Calls the client without type checks, as a JavaScript program can. */
const call = async (run: (client: Record<string, (...args: unknown[]) => unknown>) => unknown): Promise<unknown> =>
  run(synod as unknown as Record<string, (...args: unknown[]) => unknown>);

test('text is proposed as UTF-8, in every way of proposing', async () => {
  const value = 'zwei Äpfel 🍎';
  await synod.propose('a', value);
  const stream = synod.proposeStream('a');
  await stream.write([value]);
  await stream.propose(value);
  expect(stream.tryWrite(value)).toBe(true);
  await stream.finish();
  expect(log.texts()).toEqual([value, value, value, value]);
  expect(Buffer.from((await synod.decide('d', value)).value).toString()).toBe(value);
});

test('a value is what it was when it was given, whatever becomes of its memory', async () => {
  const stream = synod.proposeStream('a');
  const reused = Buffer.from('one');
  await stream.write([reused]);
  reused.write('two');
  await stream.write([reused]);
  await stream.finish();
  expect(log.texts()).toEqual(['one', 'two']);
});

describe('a TypeError at once, and nothing is sent', () => {
  test.each<[string, RegExp, Parameters<typeof call>[0]]>([
    ['a value that is a number', /value must be a string or a Uint8Array .*, not 7/, (c) => c['propose']!('a', 7)],
    ['a value that is missing', /not undefined/, (c) => c['propose']!('a')],
    ['a value that is an array', /not an array/, (c) => c['decide']!('a', [1, 2])],
    ['half a surrogate pair', /half a surrogate pair/, (c) => c['propose']!('a', 'x\ud83c')],
    ['a log that is no string', /name of a log must be a string, not 7/, (c) => c['propose']!(7, 'x')],
    ['a log that is missing', /not undefined/, (c) => c['read']!()],
    [
      'a slot below 0',
      /option from of read must be a whole number from 0 on, not -1/,
      (c) => c['read']!('a', { from: -1 }),
    ],
    ['a slot that is NaN', /not NaN/, (c) => c['read']!('a', { to: NaN })],
    ['a slot between slots', /not 1.5/, (c) => c['subscribe']!('a', { from: 1.5 })],
    ['a limit past 32 bits', /limit of read must be .* to 4294967295/, (c) => c['read']!('a', { limit: 2 ** 32 })],
    ['a time that is no number', /timeoutMs of end must be .*, not "5s"/, (c) => c['end']!('a', { timeoutMs: '5s' })],
    ['a time that no timer takes', /not Infinity/, (c) => c['propose']!('a', 'x', { timeoutMs: Infinity })],
    ['an unknown option', /read has no option "form": it takes from, to/, (c) => c['read']!('a', { form: 1 })],
    ['options that are none', /options of read must be an object, not 3/, (c) => c['read']!('a', 3)],
    [
      'a protocol of another call',
      /must be "multi" or "fast", not "basic"/,
      (c) => c['propose']!('a', 'x', { protocol: 'basic' }),
    ],
    ['a signal that is none', /must be an AbortSignal/, (c) => c['subscribe']!('a', { signal: {} })],
    ['a stream without a log', /name of a log/, (c) => c['proposeStream']!()],
    ['a stream with room for nothing', /inFlightMax/, (c) => c['proposeStream']!('a', { inFlightMax: 0 })],
    [
      'an address that is no list',
      /proposers of connect must be an array/,
      () => connect({ proposers: 'a:1' as never }),
    ],
    ['a trace of a wrong queue', /queueEvents of followTrace/, () => followTrace('127.0.0.1:1', { queueEvents: -1 })],
    ['a trace of no address', /mergeTraces takes an array/, () => mergeTraces('127.0.0.1:1' as never)],
  ])('%s', async (_, message, run) => {
    const error = await call(run).then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    expect([(error as Error).name, (error as Error).message]).toEqual(['TypeError', expect.stringMatching(message)]);
    expect([log.sessions, proposer.requests, learner.subscribed]).toEqual([0, [], []]);
  });

  test('a stream takes nothing of a list with a value that is none, and goes on', async () => {
    const stream = synod.proposeStream('a');
    await expect(stream.write(['a', 7 as never])).rejects.toThrow(TypeError);
    await expect(stream.write('abc' as never)).rejects.toThrow(/write takes an array of values/);
    await expect(stream.write(['a', ''])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'none' });
    await stream.write(['b']);
    await stream.finish();
    expect(log.texts()).toEqual(['b']);
  });
});

test('options that are undefined are left out (negative control)', async () => {
  await synod.propose('a', 'x', { timeoutMs: undefined as never, signal: undefined as never });
  expect((await synod.read('a', { from: undefined as never })).next).toBe(1);
});
