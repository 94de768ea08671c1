/**
 * Goal: what a new user does works, and what can go wrong at a start is said in one clear sentence. Method: the very script behind
 * `npm start`, as a process, with signals; afterwards no process of it is left.
 */
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, jest, test } from '@jest/globals';
import { isFree } from '../../services/local/layout.ts';
import { send } from '../support/console-http.ts';
import { eventually, isAlive, runToEnd, synodctl } from '../support/cluster.ts';
import type { Ended } from '../support/cluster.ts';
import { SCRIPT, data, flags, folder, portBase, ready, start } from '../support/started.ts';

jest.setTimeout(120_000);

async function logged(): Promise<{ slot: number; value: string }[]> {
  const { out, err, code } = await synodctl(portBase, ['log', '--json']);
  expect({ err, code }).toEqual({ err: '', code: 0 });
  return out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { slot: number; value: string });
}

describe('npm start', () => {
  test('on a fresh folder gets ready, takes a proposal, shows it, and stops all on SIGTERM', async () => {
    const run = start();
    const pids = await ready(run);
    const [address, url = ''] = await eventually('the console', () => /(http:\S+)#token=\S+/.exec(run.out()) ?? false);
    expect(url).toBe(`http://127.0.0.1:${portBase + 701}/`);
    expect((await send(url, '')).body).toContain('<title>Synod</title>');
    expect((await send(url, 'api/session')).status).toBe(401);
    expect((await send(address, 'api/session')).body).toContain('"rights":["write","operate"]');
    expect(run.out()).toContain(`synodctl propose hello --port-base ${portBase}`);
    const proposed = await synodctl(portBase, ['propose', 'hello']);
    expect(proposed).toMatchObject({ code: 0, err: '' });
    expect(proposed.out).toMatch(/slot \d+ .*ballot \S+ .*hello/);
    expect((await logged()).map(({ value }) => value)).toEqual(['hello']);

    // Its folder and its ports are in use; what is told is what that means.
    const second = await runToEnd(flags());
    expect(second).toMatchObject({ code: 1, out: '' });
    expect(second.err).toMatch(
      new RegExp(`^This cluster already runs \\(process \\d+, .*synodctl status --port-base ${portBase}, or stop it`),
    );

    run.child.kill('SIGTERM');
    expect(await run.ended).toMatchObject({ code: 0, err: '' });
    expect(run.out()).toContain('Stopped. The data is kept.');
    await expect(send(url, 'healthz')).rejects.toThrow('ECONNREFUSED');
    expect(run.out()).not.toMatch(/starting it again|TLS IS OFF/);
    expect(pids.filter(isAlive)).toEqual([]);
  });

  test('starts again, and leaves no role behind when it is killed itself', async () => {
    const run = start();
    const pids = await ready(run);
    run.child.kill('SIGKILL');
    await run.ended;
    await eventually('the roles have ended', () => !pids.some(isAlive));
    await eventually('the console has ended', () => isFree(portBase + 701));
  });

  test('goes on with the same data after that, and stops all on Ctrl-C', async () => {
    mkdirSync(join(data, 'tls'));
    const run = start('--no-console');
    const pids = await ready(run);
    await eventually('the last line', () => run.out().includes('Press Ctrl-C'));
    expect(run.out()).toContain('TLS IS OFF');
    expect(await synodctl(portBase, ['propose', 'again'])).toMatchObject({ err: '', code: 0 });
    const [hello, again, ...more] = await logged();
    expect([hello?.value, again?.value, more]).toEqual(['hello', 'again', []]);
    await expect(send(`http://127.0.0.1:${portBase + 701}/`, 'healthz')).rejects.toThrow('ECONNREFUSED');
    // No role died on the way.
    expect(run.out()).not.toContain('starting it again');
    expect(run.out()).not.toContain('VALUES ARE MISSING');
    expect(again!.slot).toBeGreaterThan(hello!.slot);
    run.child.kill('SIGINT');
    expect((await run.ended).code).toBe(0);
    expect(pids.filter(isAlive)).toEqual([]);
  });
});

describe('a start that cannot work says why in one sentence and changes nothing:', () => {
  /** One line on standard error, code 1. */
  function expectRefused({ code, err }: Ended, why: RegExp): void {
    expect(err).toMatch(why);
    expect(err.trim().split('\n')).toHaveLength(1);
    expect(code).toBe(1);
  }

  test('a port in use', async () => {
    const port = portBase + 1_202;
    const taken = createServer();
    await once(taken.listen({ host: '127.0.0.1', port }), 'listening');
    try {
      const fresh = join(folder, 'never-made');
      const ended = await runToEnd([...SCRIPT, '--data', fresh, '--port-base', String(portBase)]);
      expectRefused(ended, new RegExp(`The port of 127\\.0\\.0\\.1:${port}, for proposer 2, is in use`));
      expect(existsSync(fresh)).toBe(false);
    } finally {
      taken.close();
    }
  });

  test('a directory that holds other things', async () => {
    const foreign = join(folder, 'foreign');
    mkdirSync(foreign);
    writeFileSync(join(foreign, 'letter.txt'), 'dear');
    const ended = await runToEnd([...SCRIPT, '--data', foreign, '--port-base', String(portBase)]);
    expectRefused(
      ended,
      /foreign holds other things \(letter\.txt\) and no cluster; choose an empty or new one with --data\./,
    );
    expect(readdirSync(foreign)).toEqual(['letter.txt']);
  });

  test('a directory that cannot be made', async () => {
    const ended = await runToEnd([...SCRIPT, '--data', '/proc/synod', '--port-base', String(portBase)]);
    expectRefused(ended, /The directory \/proc\/synod \(--data\) cannot be used: /);
  });

  test('another number of acceptors than the folder was made with', async () => {
    const ended = await runToEnd(flags('--acceptors', '5'));
    expectRefused(ended, /is that of a cluster with 3 acceptors, not 5; start it with --acceptors 3 or choose another/);
  });

  test('a wrong flag, with every fault and the limits', async () => {
    const { code, err } = await runToEnd([...SCRIPT, '--acceptors', '8', '--port-base', '80', '--lerners', '2']);
    expect(code).toBe(1);
    expect(err).toMatch(/--acceptors must be a whole number from 3 to 7, not "8"/);
    expect(err).toMatch(/--port-base must be a whole number from 1024 to 63900, not "80"/);
    expect(err).toMatch(/--lerners is not a setting; did you mean --learners\?/);
  });
});
