/**
 * Goal: a state machine on real processes answers once, keeps its state through every death, and a learner that lost its disk copies it.
 * Method: the built-in counters, and the example of the documentation as a module of its own.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { Harness, ROOT, built, synodctl } from '../../support/cluster.ts';

jest.setTimeout(300_000);

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start({ env: { SYNOD_MACHINES: join(ROOT, 'docs/examples/seats.mjs') } });
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

async function ctl(...args: string[]): Promise<string> {
  const { code, out, err } = await synodctl(harness.cluster.portBase, args);
  expect({ args, code, err }).toEqual({ args, code: 0, err: '' });
  return out.trim();
}

test('the example reserves a seat for the first who asks, and refuses what it does not understand', async () => {
  expect(await ctl('execute', 'seats', '{"reserve":"12A","for":"Ada"}')).toBe('{"seat":"12A","for":"Ada"}');
  expect(await ctl('execute', 'seats', '{"reserve":"12A","for":"Grace"}')).toBe('{"seat":"12A","for":"Ada"}');
  expect(await ctl('ask', 'seats', '{"seat":"12A"}')).toBe('{"seat":"12A","for":"Ada"}');
  for (const args of [
    ['execute', 'seats', 'a window seat'],
    ['execute', 'seats', 'null'],
    ['ask', 'seats', '{'],
  ])
    expect(await synodctl(harness.cluster.portBase, args)).toMatchObject({
      code: 1,
      err: expect.stringMatching(/JSON is expected, such as|a command has "reserve"/) as unknown,
    });
});

test('a counter that would leave its range says so, also if the addition has a condition', async () => {
  await ctl('counter', 'set', 'top', String(Number.MAX_SAFE_INTEGER));
  const { code, err } = await synodctl(harness.cluster.portBase, ['counter', 'add', 'top', '--at-least', '0']);
  expect({ code, err }).toEqual({ code: 1, err: expect.stringContaining('counters go from') as unknown });
});

test('counters survive the death of every process, and a learner with an empty disk takes them from the other', async () => {
  for (let i = 1; i <= 5; i++) expect(await ctl('counter', 'add', 'visits')).toBe(`visits ${i}`);
  const members = harness.cluster.members.map(({ role, id }) => ({ role, id }));
  for (const { role, id } of members) await harness.end(role, id);
  await harness.allBack();
  expect(await ctl('counter', 'add', 'visits', '10')).toBe('visits 15');
  await harness.end('learner', 1);
  rmSync(join(harness.folder, 'learner-1'), { recursive: true });
  await harness.allBack();
  await harness.end('learner', 2);
  expect(await ctl('counter', 'get', 'visits')).toBe('visits 15');
  await harness.allBack();
});

test('a log is trimmed below slots that it has, and not below those that are yet to come', async () => {
  const trim = (log: string, below: number): Promise<{ code: number | null; err: string }> =>
    synodctl(harness.cluster.portBase, ['log', 'trim', log, '--below', String(below)]);
  expect(await trim('orders', 1)).toMatchObject({
    code: 1,
    err: expect.stringContaining('there is no log') as unknown,
  });
  await ctl('propose', 'first', '--log', 'orders');
  expect(await trim('orders', 1_000_000)).toMatchObject({
    code: 1,
    err: expect.stringMatching(/ends before slot \d/) as unknown,
  });
  expect(await trim('orders', 1)).toMatchObject({ code: 0 });
});

test('a log that was ended is gone at all members, and its name is refused, also after all were killed', async () => {
  await ctl('propose', 'first', '--log', 'old');
  await ctl('propose', 'one', '--log', 'old-decree', '--protocol', 'basic');
  for (const log of ['old', 'old-decree']) expect(await ctl('log', 'end', log)).toMatch(/: ended; nothing is kept/);
  const refused = async (...args: string[]): Promise<void> => {
    const { code, err } = await synodctl(harness.cluster.portBase, args);
    expect({ args, code, err }).toEqual({
      args,
      code: 1,
      err: expect.stringMatching(/log "old[^"]*" was ended/) as unknown,
    });
  };
  const all = async (): Promise<void> => {
    for (const protocol of ['multi', 'basic', 'fast'])
      await refused('propose', 'second', '--log', 'old', '--protocol', protocol);
    await refused('propose', 'two', '--log', 'old-decree', '--protocol', 'basic');
    await refused('log', 'keep', 'old', '--slots', '5');
    await refused('log', '--log', 'old');
    expect(await ctl('logs')).not.toContain('old');
  };
  await all();
  const members = harness.cluster.members.map(({ role, id }) => ({ role, id }));
  for (const { role, id } of members) await harness.end(role, id);
  await harness.allBack();
  await all();
  expect(await ctl('log', 'kept')).toContain('2 logs were ended');
});

test('a log without values is ended with --empty, and the log of a machine from a module like any other', async () => {
  const { portBase } = harness.cluster;
  expect(await synodctl(portBase, ['log', 'end', 'never'])).toMatchObject({ code: 1 });
  expect(await ctl('log', 'end', 'never', '--empty')).toMatch(/: ended; nothing is kept/);
  await ctl('execute', 'seats', '{"reserve":"30C","for":"Ada"}');
  expect(await ctl('log', 'end', 'synod.machine.seats')).toMatch(/: ended; nothing is kept/);
  await harness.end('learner', 1);
  await harness.allBack();
  for (const args of [
    ['execute', 'seats', '{"reserve":"30D","for":"Ada"}'],
    ['ask', 'seats', '{"seat":"30C"}'],
  ])
    expect(await synodctl(portBase, args)).toMatchObject({
      code: 1,
      err: expect.stringContaining('was ended') as unknown,
    });
});
