/** `synod/machine`: typed machines, run by `testMachine`. */
import { randomUUID } from 'node:crypto';
import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineMachine, testMachine } from '#shared/client/machine/index.ts';

/** Defines a machine whose only command, `run`, calls `apply`. */
const doing = (apply, more = {}) =>
  defineMachine({
    name: 'trial',
    tables: { numbers: z.int(), anything: z.any() },
    events: { schema: z.string(), keep: 3 },
    commands: { run: { input: z.any(), apply } },
    queries: { all: (tx, range) => tx.numbers.entries(range).toArray() },
    ...more,
  });

const nested = (levels) => JSON.parse('['.repeat(levels) + ']'.repeat(levels));

describe('a refusal changes nothing', () => {
  test.each([
    ['tx.refuse', (tx) => tx.refuse('no'), 'no'],
    ['tx.refuse that is caught', (tx) => void Promise.try(() => tx.refuse('no')).catch(() => undefined), 'no'],
    ['a value against the schema', (tx) => tx.numbers.set('b', 0.5), 'a value of the table numbers is not valid'],
    ['a value that is no JSON', (tx) => tx.anything.set('b', { at: new Map() }), 'holds Map at "at"'],
    ['a long key', (tx) => tx.numbers.set('ü'.repeat(901), 1), 'has more than 1800 bytes'],
    ['half a surrogate pair in a key', (tx) => tx.numbers.get('\ud800'), 'well-formed string'],
    ['an event against the schema', (tx) => tx.emit(5), 'an event is not valid'],
    ['a large event', (tx) => tx.emit('x'.repeat(2 ** 20)), 'the limit is 1048576'],
    ['a deep value', (tx) => tx.anything.set('b', nested(65)), 'nested more than 64 levels'],
    ['a result that is no JSON', () => 0 / 0, 'the result must be JSON, and holds NaN'],
  ])('%s', async (_, end, message) => {
    const events = [];
    const apply = (tx, isFirst) => {
      tx.numbers.set(isFirst ? 'kept' : 'added', 1);
      tx.emit('changed');
      if (isFirst) return;
      tx.numbers.delete('kept');
      return end(tx);
    };
    const machine = testMachine(doing(apply), { now: () => 17, onEvent: (each) => events.push(each) });
    await machine.run(true);
    await expect(machine.run(false)).rejects.toMatchObject({
      reason: 'refused',
      outcome: 'none',
      message: expect.stringContaining(message),
    });
    await machine.run(true);
    expect(await machine.all()).toEqual([['kept', 1]]);
    expect(events).toEqual([0, 1].map((number) => ({ number, time: 17, event: 'changed' })));
  });
});

test('entries come in order, by prefix and after a key, and only from their table', async () => {
  const machine = testMachine(
    doing((tx, keys) => keys.forEach((key, at) => [tx.numbers.set(key, at), tx.anything.set(key, 'other')])),
  );
  await machine.run(['b/2', 'a', 'b/1', 'b/é', 'c', '']);
  const keysOf = async (range) => (await machine.all(range)).map(([key]) => key);
  expect(await keysOf(undefined)).toEqual(['', 'a', 'b/1', 'b/2', 'b/é', 'c']);
  expect(await keysOf({ prefix: 'b/' })).toEqual(['b/1', 'b/2', 'b/é']);
  expect(await keysOf({ prefix: 'b/', after: 'b/1' })).toEqual(['b/2', 'b/é']);
  expect(await keysOf({ prefix: 'b/', after: '' })).toEqual(['b/1', 'b/2', 'b/é']);
});

test('the input is checked, and the defaults of its schema are settled before the command enters the log', async () => {
  const input = z.object({ id: z.string().default(randomUUID), cents: z.int() });
  const machine = testMachine(doing(undefined, { commands: { run: { input, apply: (_, { id }) => id } } }));
  expect(await machine.run({ cents: 1 })).toHaveLength(36);
  await expect(machine.run({ cents: 'x' })).rejects.toMatchObject({
    reason: 'invalid-command',
    message: expect.stringContaining('at cents'),
  });
  await expect(machine.run({ cents: new Date() })).rejects.toThrow(TypeError);
});

test('a value of 64 levels can be an input, a row and a result, and a deeper input never enters the log', async () => {
  const echo = doing((tx, value) => (tx.anything.set('a', value), tx.anything.get('a')));
  expect(await testMachine(echo).run(nested(64))).toEqual(nested(64));
  const deep = '['.repeat(5_000) + ']'.repeat(5_000);
  const refusal = expect.objectContaining({ code: 'INVALID_ARGUMENT' });
  expect(() => echo.check(Buffer.from(`{"run":${deep}}`), 1)).toThrow(refusal);
  expect(() => echo.read(Buffer.from(`{"all":${deep}}`), undefined)).toThrow(refusal);
});

test.each([
  ['void', z.void(), undefined],
  ['a default', z.int().default(7), 7],
  ['null', z.null(), null],
])('a command whose input is %s is called without an argument', async (_, input, result) => {
  const machine = testMachine(doing(undefined, { commands: { run: { input, apply: (_tx, given) => given } } }));
  expect(await machine.run()).toBe(result);
});

test('a request id gives the first answer again', async () => {
  const machine = testMachine(doing((tx) => tx.numbers.set(String(tx.numbers.entries().toArray().length), 1)));
  for (const requestId of ['x', 'x', undefined, undefined]) await machine.run(1, { requestId });
  expect(await machine.all()).toHaveLength(3);
  await expect(machine.run(2, { requestId: 'x' })).rejects.toMatchObject({ reason: 'request-id-reused' });
});

describe('testMachine finds', () => {
  let calls = 0;
  test.each([
    [() => Date.now() > 0, 'it calls Date.now()'],
    [() => new Date().getFullYear(), 'it calls new Date()'],
    [() => Math.random() < 2, 'it calls Math.random()'],
    [() => crypto.randomUUID(), 'it calls crypto.randomUUID()'],
    [() => void Promise.try(() => performance.now()).catch(() => undefined), 'it calls performance.now()'],
    [(tx) => tx.anything.set('id', randomUUID()), 'run is not deterministic: one learner got "'],
    [() => ++calls, 'one learner got the reply {"result":1}, and another the reply {"result":2}'],
  ])('%s', async (apply, message) => {
    await expect(testMachine(doing(apply)).run()).rejects.toThrow(message);
    expect([Date.now() > 0, Math.random() < 1, performance.now() > 0]).toEqual([true, true, true]);
  });

  test('no fault in a date that is made from tx.now', async () => {
    expect(
      await testMachine(
        doing((tx) => new Date(tx.now).toISOString()),
        { now: () => 0 },
      ).run(),
    ).toBe('1970-01-01T00:00:00.000Z');
  });

  test('a new version that changes a command before all learners have it', async () => {
    const previous = doing((tx) => tx.numbers.set('fee', 1));
    const careless = doing((tx) => tx.numbers.set('fee', 2), { version: 2 });
    const careful = doing((tx) => tx.numbers.set('fee', tx.version >= 2 ? 2 : 1), { version: 2 });
    await expect(testMachine(careless, { previous }).run()).rejects.toThrow(
      'has changed its meaning: one learner got 2 at numbers/fee, and another 1',
    );
    for (const [machine, fee] of [
      [testMachine(careful, { previous }), 1],
      [testMachine(careful), 2],
    ]) {
      await machine.run();
      expect(await machine.all()).toEqual([['fee', fee]]);
    }
  });
});

test('a module that has gone back throws at a newer command, so that its log stops', () => {
  const logged = doing(() => 1, { version: 2 }).check(Buffer.from('{"run":1}'), 2);
  expect(() => doing(() => 1).apply(logged, undefined)).toThrow('a command of version 2');
});

test.each(['{"constructor":1}', '{"run":1,"more":2}', 'null', '{', '"run"'])('%s is no command', (text) => {
  expect(() => doing(() => 1).check(Buffer.from(text), 1)).toThrow(
    expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
  );
});

test.each([
  [{ tables: { now: z.int() } }, 'no table can be named now'],
  [{ tables: { a: 'number' } }, 'the table a needs a Standard Schema'],
  [{ events: { schema: z.string() } }, 'the number to `keep`'],
  [{ queries: { run: () => 1 } }, 'run is both a command and a query'],
  [{ queries: { then: () => 1 } }, 'no command or query can be named then'],
  [{ commands: { run: { input: z.any(), apply: async () => 1 } } }, 'neither async nor a generator'],
  [{ commands: { run: { input: z.any(), since: 2, apply: () => 1 } } }, "from 1 to the machine's version"],
])('a definition with %j is refused', (more, message) => {
  expect(() => doing(() => 1, more)).toThrow(message);
});
