/** `synodctl` as a user runs it: real processes against a real cluster; exit codes and JSON are what scripts rely on. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { writeFileSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { LIMITS } from '#shared/base/limits.ts';
import { Harness, built, runToEnd, main, synodctl } from '../support/cluster.ts';
import type { Ended } from '../support/cluster.ts';

jest.setTimeout(120_000);

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start();
});
beforeEach(() => harness.allBack());
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

const ctl = (...args: string[]): Promise<Ended> => synodctl(harness.cluster.portBase, args);

/** The JSON objects that a command prints, one a line, after it ended with code 0. */
async function json(...args: string[]): Promise<Record<string, unknown>[]> {
  const ended = await ctl(...args, '--json');
  // What it said comes first, so that a failure shows why.
  expect({ err: ended.code === 0 ? '' : ended.err, code: ended.code }).toEqual({ err: '', code: 0 });
  return ended.out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
}

describe('every command, as JSON', () => {
  test('propose, from the command line, a file and standard input; log and subscribe show it', async () => {
    const [one] = await json('propose', '--log', 'ctl', 'one');
    expect(one).toMatchObject({ log: 'ctl', slot: expect.any(Number), ballot: expect.any(String), value: 'one' });
    const file = join(harness.folder, 'values.txt');
    writeFileSync(file, 'two\nthree\n');
    expect(await json('propose', '--log', 'ctl', '--file', file)).toMatchObject([{ value: 'two' }, { value: 'three' }]);
    const piped = await synodctl(harness.cluster.portBase, ['propose', '--log', 'ctl', '--json'], 'four\nfive\n');
    expect(piped.code).toBe(0);
    const log = await json('log', '--log', 'ctl');
    expect(log.map(({ value }) => value)).toEqual(['one', 'two', 'three', 'four', 'five']);
    expect(log[0]).toMatchObject({ slot: one?.['slot'], kind: 'proposal', effect: 'applied', ballot: one?.['ballot'] });
    expect((await json('log', '--log', 'ctl', '--from', String(log[2]?.['slot']), '--limit', '1'))[0]).toEqual(log[2]);
    expect(await json('subscribe', '--log', 'ctl', '--from', '0', '--limit', '5')).toEqual(log);
    // Between the values are slots that opened sessions.
    for (const count of [1, 3, 5, 9])
      expect(await json('log', '--log', 'ctl', '--tail', String(count))).toEqual(log.slice(-count));
  });

  test('subscribe shows only what comes after its start, also of a log that is not there yet', async () => {
    for (const [value, notice] of [
      ['first', /there is no log "followed" yet/],
      // A retry on a busy machine takes more slots.
      ['second', /waiting for values from slot \d+ on/],
    ] as const) {
      const base = String(harness.cluster.portBase);
      const flags = ['--log', 'followed', '--limit', '1', '--timeout', '60', '--port-base', base];
      const child = spawn(process.execPath, [main('cli'), 'subscribe', ...flags], { timeout: 100_000 });
      const printed = text(child.stdout);
      expect(String(await once(child.stderr, 'data'))).toMatch(notice);
      expect(await ctl('propose', '--quiet', '--log', 'followed', value)).toMatchObject({ code: 0, out: '' });
      expect(await printed).toMatch(new RegExp(`^slot \\d+ .* ${value}\\n$`));
    }
  });

  test('propose --protocol basic decides once; the second is told the first value', async () => {
    const [first] = await json('propose', '--protocol', 'basic', '--log', 'primary', 'node-1');
    const [second] = await json('propose', '--protocol', 'basic', '--log', 'primary', 'node-2');
    expect(first).toMatchObject({ slot: 0, value: 'node-1', own: true });
    expect(second).toMatchObject({ slot: 0, value: 'node-1', own: false });
    const quiet = await ctl('propose', '--quiet', '--protocol', 'basic', '--log', 'primary', 'node-3');
    expect(quiet.out).toContain('node-1  (this value was chosen before yours)');
  });

  test('trace --propose shows what happened to a proposal, from its taking to its applying at every learner', async () => {
    const events = await json('trace', '--log', 'traced', '--propose', 'hello');
    const told = new Set(
      events.map((event) => `${event['kind'] as string} ${(event['message'] as string | undefined) ?? ''}`.trim()),
    );
    for (const each of [
      'sent accept',
      'received accept',
      'voted',
      'received accepted',
      'chosen',
      'received votes',
      'learned',
    ])
      expect(told).toContain(each);
    expect(events.find(({ message }) => message === 'accept')).toMatchObject({
      log: 'traced',
      ballot: expect.any(String),
    });
    const learners = events.filter(({ kind }) => kind === 'applied').map(({ member }) => member);
    expect(new Set(learners)).toEqual(new Set(['learner 1', 'learner 2']));
    const at = (kind: string, message?: string): number =>
      events.findIndex((event) => event['kind'] === kind && event['message'] === message);
    expect(at('sent', 'accept')).toBeLessThan(at('received', 'accept'));
    expect(at('received', 'votes')).toBeLessThan(at('learned'));
  });

  test('status, logs and leader move', async () => {
    await json('propose', '--log', 'moved', 'one');
    const [status] = await json('status');
    const members = status?.['members'] as { role: string; id: number; state: string }[];
    expect(members.map(({ role, id, state }) => `${role} ${id} ${state}`)).toEqual(
      harness.cluster.members.map(({ role, id }) => `${role} ${id} ready`),
    );
    for (const [command, first] of [
      ['status', /^OK: clients can read and write/],
      ['logs', /^\d+ logs: \d+ with a leader, none stopped\n/],
    ] as const) {
      const { out } = await ctl(command, '--all');
      expect(out).toMatch(first);
      expect(out).not.toMatch(/^.{81}/m);
      expect(out).not.toContain('\u001b');
    }
    expect((await ctl('logs', '--all', '--limit', '1')).out).toMatch(/^1 log shown: /);
    const leader = await harness.leads('moved');
    const [moved] = await json('leader', 'move', 'moved', String(3 - leader));
    const other = 3 - leader;
    const at = (proposer: number): unknown => expect.stringMatching(new RegExp(`^\\d+\\.p${proposer}\\.`));
    expect(moved).toMatchObject({ log: 'moved', from: leader, leader: other, ballot: at(other) });
    expect(await harness.leads('moved')).toBe(other);
    await json('propose', '--log', 'moved', 'two');
    const row = (await json('logs')).find(({ log }) => log === 'moved');
    expect(row).toMatchObject({ state: 'led', leader: other, ballot: moved?.['ballot'] });
    // Back again: whichever proposer the command asks first, it finds the one that leads.
    const [back] = await json('leader', 'move', 'moved', String(leader));
    expect(back).toMatchObject({ from: other, leader, ballot: at(leader) });
  });

  test('journal verify and dump, beside the acceptor that writes it', async () => {
    const data = harness.member('acceptor', 1).data ?? '';
    const [report] = await json('journal', 'verify', data);
    expect(report).toMatchObject({
      identity: { acceptor: 1, cluster: harness.cluster.id },
      records: expect.any(Number),
    });
    expect((report?.['verdict'] as { kind: string }).kind).not.toBe('refused');
    const items = await json('journal', 'dump', data);
    expect(items.filter(({ kind }) => kind === 'entry').length).toBeGreaterThan(0);
    expect(items[0]).toMatchObject({ kind: 'segment' });
  });
});

describe('bad input', () => {
  const cases: [string, string[], number, RegExp][] = [
    ['an unknown flag', ['propose', '--lgo', 'x', 'v'], 2, /unknown option '--lgo'/],
    ['a log without a name', ['propose', '--log', '', 'v'], 1, /log.*INVALID_ARGUMENT, outcome none/s],
    ['an empty value', ['propose', ''], 1, /INVALID_ARGUMENT, outcome none/],
    ['a negative slot', ['log', '--from', '-1'], 2, /--from must be a whole number from 0 on, not "-1"/],
    ['an unknown command', ['propsoe', 'v'], 2, /unknown command 'propsoe'/],
    ['a folder without a journal', ['journal', 'verify', '.'], 1, /holds no journal/],
    ['no folder at all', ['journal', 'verify', 'no-such-folder'], 2, /no-such-folder is not a directory/],
    ['a proposer that there is not', ['leader', 'move', 'moved', '9'], 1, /9.*outcome none/s],
  ];

  test.each(cases)('%s is refused and changes nothing', async (_, args, code, why) => {
    const ended = await ctl(...args);
    expect(ended.err).toMatch(why);
    expect(ended).toMatchObject({ code, out: '' });
  });

  test('a value over the limit is refused with the limit', async () => {
    const ended = await synodctl(
      harness.cluster.portBase,
      ['propose', '--file', '-', '--log', 'big'],
      'x'.repeat(LIMITS.valueBytesMax + 1),
    );
    expect(ended.err).toMatch(/the limit is 1572864 bytes \(1\.5 MiB\); it is fixed.*nothing was sent/);
    expect(ended.code).toBe(1);
  });

  test('dead ports and a member that is named wrongly', async () => {
    const dead = await runToEnd([main('cli'), 'propose', '--endpoints', 'proposer=127.0.0.1:1', 'v']);
    expect(dead).toMatchObject({ code: 4, out: '' });
    expect(dead.err).toMatch(/nobody answers at 127\.0\.0\.1:1: the connection is refused \[UNAVAILABLE, outcome none/);
    const nobody = await synodctl(1_024, ['status', '--json']);
    expect(nobody.code).toBe(4);
    const wrong = await ctl('propose', '--endpoints', 'proposr=127.0.0.1:1', 'v');
    expect(wrong).toMatchObject({ code: 2, out: '' });
  });

  test('an address that swallows packets is told, and the command ends once it has printed', async () => {
    // It listens and takes no connection: once its queue is full, the next ones get no answer at all.
    const script = `const s = require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {
      require('node:fs').writeSync(1, String(s.address().port));
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`;
    const blocked = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
    const [port] = (await once(blocked.stdout, 'data')) as [Buffer];
    const fillers = Array.from({ length: 8 }, () =>
      connect(Number(port.toString()), '127.0.0.1').on('error', () => {}),
    );
    try {
      const address = `127.0.0.1:${port.toString()}`;
      const args = [main('cli'), 'status', '--timeout', '1', '--endpoints', `learner=${address}`];
      // TCP itself gives up after two minutes.
      const ended = await runToEnd(args, { msMax: 90_000 });
      expect(ended).toMatchObject({ code: 4, out: '' });
      expect(ended.err).toContain(`no status from any of ${address}`);
    } finally {
      for (const socket of fillers) socket.destroy();
      blocked.kill('SIGKILL');
    }
  });

  test('without a majority a proposal is not chosen, says what may have become of it, and status says who is down', async () => {
    await harness.end('acceptor', 2);
    await harness.end('acceptor', 3);
    const ended = await ctl('propose', '--log', 'ctl', '--timeout', '2', 'six');
    // It depends on whether the leader had noticed before it sent the value to the acceptor that is left.
    const unknown = ended.err.includes('outcome unknown: it may have taken effect, or still may');
    if (!unknown) expect(ended.err).toMatch(/outcome none: nothing was changed/);
    expect(ended).toMatchObject({ code: unknown ? 3 : 1, out: '' });
    const said = await ctl('status', '--json');
    expect(said.code).toBe(1);
    const status = JSON.parse(said.out) as { summary: string; members: { role: string; id: number; state: string }[] };
    expect(status.summary).toMatch(
      /^NO QUORUM: clients cannot read or write, because 1 of 3 acceptors can vote, and it takes 2; /,
    );
    const { members } = status;
    expect(members.filter(({ state }) => state === 'down').map(({ role, id }) => `${role} ${id}`)).toEqual([
      'acceptor 2',
      'acceptor 3',
    ]);
    await Promise.all([harness.cluster.restart('acceptor', 2), harness.cluster.restart('acceptor', 3)]);
    await harness.cluster.ready();
    await json('propose', '--log', 'ctl', 'seven');
    const values = (await json('log', '--log', 'ctl')).map(({ value }) => value);
    expect(values.filter((value) => value === 'six').length).toBeLessThanOrEqual(unknown ? 1 : 0);
    expect(values.at(-1)).toBe('seven');
  });
});
