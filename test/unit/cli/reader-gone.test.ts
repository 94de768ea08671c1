/**
 * Goal: a reader that goes away, such as head, ends no command that changes something, and output that is cut off by a full disk is a
 * failure; a change that is interrupted is not called undone. Method: the real synodctl against a fake proposer.
 */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { closeSync, existsSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { FakeLog, fakeProposer } from '../../support/fake-roles.ts';
import type { FakeProposer } from '../../support/fake-roles.ts';

const SYNODCTL = fileURLToPath(new URL('../../../bin/synodctl.mjs', import.meta.url));
const SYNOD = fileURLToPath(new URL('../../../bin/synod.mjs', import.meta.url));
const VALUES = 5_000;

let log: FakeLog;
let proposer: FakeProposer;
beforeEach(async () => {
  log = new FakeLog();
  proposer = await fakeProposer(log);
});
afterEach(() => {
  proposer.stop();
});

test('all values are proposed, whoever reads what became of them', async () => {
  const child = spawn(process.execPath, [SYNODCTL, 'propose', '--endpoints', `proposer=${proposer.address}`], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  child.stdin.on('error', () => undefined);
  child.stdin.end(Array.from({ length: VALUES }, (_, at) => `value ${at}\n`).join(''));
  await once(child.stdout, 'data');
  child.stdout.destroy();
  const [code] = (await once(child, 'exit')) as [number | null];
  expect([code, log.values.length]).toEqual([0, VALUES]);
});

(process.platform === 'linux' ? test : test.skip)('SIGTERM ends a command that waits for a pipe', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-pipe-'));
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const args = ['propose', '--file', pipe, '--endpoints', `proposer=${proposer.address}`];
  const child = spawn(process.execPath, [SYNODCTL, ...args], { stdio: 'ignore' });
  // It opens once the command has opened the other end.
  const writer = await open(pipe, 'w');
  child.kill('SIGTERM');
  const [code] = (await once(child, 'exit')) as [number | null];
  await writer.close();
  rmSync(folder, { recursive: true });
  expect(code).toBe(143);
});

test('a proposal that Ctrl-C comes into may have taken effect, and the command says so', async () => {
  proposer.silent = true;
  const child = spawn(process.execPath, [SYNODCTL, 'propose', 'x', '--endpoints', `proposer=${proposer.address}`], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let said = '';
  child.stderr.on('data', (text: Buffer) => (said += text.toString()));
  while (proposer.requests.length === 0) await new Promise(setImmediate);
  child.kill('SIGINT');
  const [code] = (await once(child, 'close')) as [number | null];
  expect([code, said]).toEqual([3, expect.stringMatching(/^synodctl: interrupted .* may have taken effect.*\n$/)]);
});

test.each([
  ['synodctl', [SYNODCTL]],
  ['synod ctl', [SYNOD, 'ctl']],
])('%s ends in order at SIGTERM, and says what may have taken effect', async (_, program) => {
  proposer.silent = true;
  const child = spawn(process.execPath, [...program, 'propose', 'x', '--endpoints', `proposer=${proposer.address}`], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  let said = '';
  child.stderr.on('data', (text: Buffer) => (said += text.toString()));
  while (proposer.requests.length === 0) await new Promise(setImmediate);
  child.kill('SIGTERM');
  const [code] = (await once(child, 'close')) as [number | null];
  expect([code, said]).toEqual([3, expect.stringContaining('may have taken effect')]);
});

test('a command for a state machine that Ctrl-C comes into is not called undone either', async () => {
  const learner = new Server();
  const isAsked = new Promise((execute) => {
    learner.addService({ execute: LearnerServiceService.execute }, { execute });
  });
  const port = await promisify(learner.bindAsync.bind(learner))('127.0.0.1:0', ServerCredentials.createInsecure());
  const child = spawn(
    process.execPath,
    [SYNODCTL, 'counter', 'add', 'x', '--endpoints', `learner=127.0.0.1:${port}`, '--timeout', '600'],
    {
      stdio: 'ignore',
    },
  );
  await isAsked;
  child.kill('SIGINT');
  expect(await once(child, 'exit')).toEqual([3, null]);
  learner.forceShutdown();
});

test('a command for a state machine is not sent if Ctrl-C comes before its connection stands', async () => {
  // It takes the connection, and says nothing.
  const learner = createServer().listen(0, '127.0.0.1');
  await once(learner, 'listening');
  const { port } = learner.address() as AddressInfo;
  const child = spawn(process.execPath, [SYNODCTL, 'counter', 'add', 'x', '--endpoints', `learner=127.0.0.1:${port}`], {
    stdio: 'ignore',
  });
  const [socket] = (await once(learner, 'connection')) as [Socket];
  socket.on('error', () => undefined);
  child.kill('SIGINT');
  expect(await once(child, 'exit')).toEqual([130, null]);
  socket.destroy();
  learner.close();
});

const FULL = '/dev/full';
const testWithFullDevice = existsSync(FULL) ? test : test.skip;

testWithFullDevice('a command that prints nothing misses no output on a full disk', () => {
  const full = openSync(FULL, 'w');
  const { status, stderr } = spawnSync(process.execPath, [SYNODCTL, 'no-command'], {
    stdio: ['ignore', full, 'pipe'],
    encoding: 'utf8',
  });
  closeSync(full);
  expect([status, stderr]).toEqual([2, expect.not.stringContaining('standard output')]);
});

testWithFullDevice('output that a full disk cuts off is a failure, and the same output elsewhere is none', () => {
  const full = openSync(FULL, 'w');
  const run = (stdout: number | 'ignore') =>
    spawnSync(process.execPath, [SYNODCTL, '--help'], { stdio: ['ignore', stdout, 'pipe'], encoding: 'utf8' });
  const cut = run(full);
  closeSync(full);
  expect([cut.status, cut.stderr]).toEqual([1, expect.stringContaining('so some of it is missing')]);
  expect(run('ignore').status).toBe(0);
});
