/** Goal: what a role outlives does not end its supervisor, which would take all roles with it. */
import { EventEmitter } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { acceptorsIn } from '../../../deploy/local/acceptors.ts';
import { hasLostAll, noteRun } from '../../../deploy/local/folder.ts';
import { memberOf } from '../../../deploy/local/layout.ts';
import { RoleProcess } from '../../../deploy/local/role-process.ts';
import { outliveErrors, stopRequest } from '../../../deploy/local/signals.ts';

test.each([
  ['SIGHUP', false, false],
  ['SIGUSR1', false, false],
  ['SIGUSR2', true, false],
  ['SIGHUP', true, true],
  ['SIGTERM', false, true],
])('%s is heard; with a terminal: %s; it stops the cluster: %s', (signal, hasTerminal, stops) => {
  const [abort, signals] = [new AbortController(), new EventEmitter()];
  void stopRequest(abort, signals, hasTerminal);
  expect(signals.emit(signal)).toBe(true);
  expect(abort.signal.aborted).toBe(stops);
});

test.each(['uncaughtException', 'unhandledRejection'])('an %s is reported', (event) => {
  const signals = new EventEmitter();
  const written: string[] = [];
  outliveErrors(signals, (text) => void written.push(text));
  signals.emit(event, new TypeError('a mistake'));
  expect(written).toEqual([expect.stringMatching(/The cluster goes on\.\nTypeError: a mistake/)]);
});

test('authorities that cannot be read are the reason why a role is not known to be ready', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
  const role = new RoleProcess({
    member: memberOf('acceptor', 1, 7000, folder),
    command: () => ({ command: 'cat', arguments: [] }),
    arguments: [],
    env: {},
    ca: join(folder, 'ca.crt'),
    restart: false,
    logFolder: folder,
    say: () => undefined,
    onRefused: () => undefined,
  });
  role.start();
  try {
    await expect(role.whyNotReady()).resolves.toMatch(/ENOENT.*ca\.crt/);
  } finally {
    await role.stop(60_000);
    rmSync(folder, { recursive: true });
  }
});

test('a role that got no log is not quoted from the file of that name', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
  const logFolder = join(folder, 'logs');
  writeFileSync(logFolder, '');
  const refused = new Promise<RoleProcess>((onRefused) => {
    new RoleProcess({
      member: memberOf('acceptor', 1, 7000, folder),
      command: () => ({ command: 'sh', arguments: ['-c', 'exit 78'] }),
      arguments: [],
      env: {},
      ca: undefined,
      restart: false,
      logFolder,
      say: () => undefined,
      onRefused,
    }).start();
  });
  rmSync(logFolder);
  mkdirSync(logFolder);
  writeFileSync(join(logFolder, 'acceptor-1.log'), 'an earlier reason\n');
  const { refusal } = await refused;
  rmSync(folder, { recursive: true });
  expect(refusal).toContain('it could not say why');
});

test('a folder that cannot be listed is an error, not a folder without acceptors', async () => {
  await expect(acceptorsIn(join(tmpdir(), 'synod-no-such-folder'))).rejects.toMatchObject({ code: 'ENOENT' });
});

test('a cluster has lost all if it was ready once, and the folders of its members hold nothing', () => {
  const data = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
  const members = [memberOf('acceptor', 1, 7000, data)];
  const seen = [hasLostAll(data, members)];
  noteRun(data);
  mkdirSync(join(data, 'acceptor-1'));
  for (const name of ['.DS_Store', 'roster']) {
    writeFileSync(join(data, 'acceptor-1', name), '');
    seen.push(hasLostAll(data, members));
  }
  rmSync(data, { recursive: true });
  expect(seen).toEqual([false, true, false]);
});
