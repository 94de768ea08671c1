/**
 * Goal: the demonstrations do on a real cluster what they tell, and say where they do not.
 * Method: the command plays each on one cluster of real processes; every claim that it prints must hold. That events which contradict
 * a claim are found has its controls in test/unit/cli/demo.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { faults } from '#shared/client/faults.ts';
import { Harness, ROOT, built, eventually, main, runToEnd } from '../../support/cluster.ts';
import type { Ended } from '../../support/cluster.ts';

jest.setTimeout(180_000);

/** Each of them tries four times by itself. */
const TRIES_MAX = 10;

const folder = mkdtempSync(join(tmpdir(), 'synod-pictures-'));
let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start({ faults: true });
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
  rmSync(folder, { recursive: true, force: true });
});

const envOf = ({ cluster }: Harness) => ({ SYNOD_PORT_BASE: String(cluster.portBase) });

/** Each demonstration has races to win. On a busy machine it may lose them time and again; it says so, and is played anew. */
async function demoOn(on: Harness, ...args: string[]): Promise<Ended> {
  for (let tries = 1; ; tries++) {
    const ended = await runToEnd([main('cli'), 'demo', ...args, '--fast'], { env: envOf(on) });
    const last = ended.err.trim().split('\n').at(-1) ?? '';
    if (ended.code === 0 || tries === TRIES_MAX || !last.includes('this machine is busy')) return ended;
  }
}
const demo = (...args: string[]) => demoOn(harness, ...args);
const faultsOn = async (on: Harness): Promise<string> =>
  (await runToEnd([main('cli'), 'fault', 'list', '--timeout', '120'], { env: envOf(on) })).out;

interface Told {
  readonly claim?: string;
  readonly holds?: boolean;
  readonly done?: boolean;
  readonly claims?: number;
  readonly event?: { readonly kind: string };
}

/** Plays it as JSON on a cluster: all of its claims must hold. Resolves to what it told. */
async function play(on: Harness, name: string, count: number): Promise<readonly Told[]> {
  const { code, out, err } = await demoOn(on, name, '--json');
  // Only what went wrong is of interest; the events are thousands of lines.
  const told = out
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Told);
  const claims = told.filter(({ claim }) => claim !== undefined);
  expect({ code, wrong: claims.filter(({ holds }) => holds !== true), err: code === 0 ? '' : err }).toEqual({
    code: 0,
    wrong: [],
    err: '',
  });
  // One that lost a race is begun anew, and its claims are told as well.
  expect(claims.length).toBeGreaterThanOrEqual(count);
  expect(told.at(-1)).toMatchObject({ done: true, claims: count });
  expect(await faultsOn(on)).toContain('No faults are in force.');
  return told;
}

describe('each demonstration', () => {
  test.each([
    ['basic', 9],
    ['multi', 9],
    ['partition', 5],
  ])('%s: its claims hold, and no fault is left in force', async (name, count) => {
    const told = await play(harness, name, count);
    expect(told.filter(({ event }) => event?.kind === 'voted').length).toBeGreaterThan(0);
  });

  test('learner: as text for people, of at most 80 columns and with every claim marked, and as a picture', async () => {
    const file = join(folder, 'learner.svg');
    const { code, out, err } = await demo('learner', '--svg', file);
    const lines = out.split('\n');
    expect({ code, err }).toEqual({ code: 0, err: '' });
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
    expect(lines.filter((line) => line.startsWith(' ✓'))).toHaveLength(8);
    expect(out).toContain('All 8 statements match');
    expect(out).toContain('votes');
    const [, ...scenes] = readFileSync(file, 'utf8').split('<rect class="band"');
    expect(scenes).toHaveLength(3);
    expect(scenes[0]).not.toContain('class="shade"');
    expect(scenes[1]).toContain('class="shade"');
    expect(scenes[2]).toMatch(/l2: applied slot/);
  });
});

describe('Fast Paxos', () => {
  test.each([4, 5])(
    'on %d acceptors: its claims hold, no fault is left, and the proposers count what was shown',
    async (acceptors) => {
      const on = await Harness.start({ faults: true, acceptors });
      try {
        const told = await play(on, 'fast', 19);
        const kinds = new Set(told.map(({ event }) => event?.kind));
        for (const kind of ['collision', 'opened', 'recovering']) expect(kinds).toContain(kind);
        expect(told.filter(({ claim }) => claim !== undefined).at(-1)?.claim).toBe(
          "The proposers' metrics confirm it.",
        );
      } finally {
        await on.stop();
      }
    },
  );

  test('on three acceptors it is refused, with how to start what it takes', async () => {
    const { code, err } = await demo('fast');
    expect(code).toBe(1);
    expect(err).toContain('demo fast takes 4 or 5 acceptors, and there are 3');
    expect(err).toContain('npm run demo -- fast --alone');
    expect(err).toContain('npm start -- --faults --acceptors 5');
  });
});

test('a demonstration that is ended in the middle leaves no fault behind', async () => {
  const child = spawn(process.execPath, [main('cli'), 'demo', 'basic'], {
    cwd: ROOT,
    env: { ...process.env, ...envOf(harness) },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  const ended = new Promise((resolve) => child.once('close', resolve));
  await eventually('a fault of the demonstration is in force', async () => {
    if (child.exitCode !== null) throw new Error(`it ended by itself, with ${child.exitCode}`);
    const all = await Promise.all(harness.cluster.members.map(({ grpc }) => faults.list(grpc, 60_000)));
    return all.some((each) => each.faults.some(({ id }) => id.startsWith('demo-')));
  });
  child.kill('SIGINT');
  await ended;
  expect(await faultsOn(harness)).toContain('No faults are in force.');
});
