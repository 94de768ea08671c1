/**
 * Runs the script behind `npm start` as a child process. Importing this module gives a test file a temporary directory
 * and ports, and kills leftover processes after its tests.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from '@jest/globals';
import { claimPortBase } from '../../services/local/layout.ts';
import type { PortClaim } from '../../services/local/layout.ts';
import { ROOT, built, eventually, isAlive, scratch } from './cluster.ts';
import type { Ended } from './cluster.ts';

export const SCRIPT = ['scripts/run.mjs', 'bin/synod.mjs', 'start'];
const { path: folder, remove } = scratch();
export { folder };
export const data = join(folder, 'data');
const started: Started[] = [];
let claim: PortClaim | undefined;
export let portBase = 0;

beforeAll(async () => {
  await built();
  claim = await claimPortBase();
  portBase = claim.base;
});
afterAll(async () => {
  for (const { child, ended } of started) {
    child.kill('SIGKILL');
    await ended;
  }
  remove();
  await claim?.release();
});

interface Started {
  readonly child: ChildProcess;
  readonly ended: Promise<Ended>;
  readonly out: () => string;
}

export const flags = (...more: string[]): string[] => [
  ...SCRIPT,
  '--data',
  data,
  '--port-base',
  String(portBase),
  ...more,
];

export function start(...more: string[]): Started {
  const child = spawn(process.execPath, flags(...more), { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
  let out = '';
  let err = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (err += text));
  const ended = new Promise<Ended>((resolve) => {
    child.on('close', (code) => {
      resolve({ code, out, err });
    });
  });
  const run = { child, ended, out: () => out };
  started.push(run);
  return run;
}

/** Waits until the cluster is ready, and returns the members' pids from the table that it printed. */
export async function ready({ out, ended }: Started, members = 8): Promise<number[]> {
  let early: Ended | undefined;
  void ended.then((how) => (early = how));
  await eventually('Synod is ready', () => {
    if (early !== undefined) throw new Error(`it ended with ${early.code}: ${early.out}${early.err}`);
    return out().includes('Synod is ready');
  });
  const pids = [...out().matchAll(/^ {2}(?:acceptor|proposer|learner) \d .* (\d+)$/gm)].map(([, pid]) => Number(pid));
  expect(pids).toHaveLength(members);
  expect(pids.every(isAlive)).toBe(true);
  return pids;
}
