/** Goal: what a role outlives does not end its supervisor, which would take all roles with it. */
import { EventEmitter } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { findAcceptors, addressLines, checkPortBase, isRemoved } from '../../../services/local/acceptors.ts';
import { isGone } from '../../../services/local/data-directory.ts';
import { memberOf } from '../../../services/local/layout.ts';
import { decidersOf, suffices } from '../../../services/local/ready.ts';
import { RoleProcess } from '../../../services/local/role-process.ts';
import { outliveErrors, stopRequest } from '../../../services/local/signals.ts';
import { inodeOf } from '#shared/process/files.ts';
import { openDiskIdentity, readConfigurations, writeConfigurations } from '#shared/journal/index.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { successorOf } from '#shared/membership/configuration.ts';
import { diskOf, firstOf } from '../../support/configurations.ts';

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
    logDirectory: folder,
    say: () => undefined,
    onRefused: () => undefined,
  });
  role.start();
  try {
    await expect(role.whyNotReady()).resolves.toMatch(/ENOENT.*ca\.crt/);
  } finally {
    await role.stop();
    rmSync(folder, { recursive: true });
  }
});

test('a role that got no log is not quoted from the file of that name', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
  const logDirectory = join(folder, 'logs');
  writeFileSync(logDirectory, '');
  const refused = new Promise<RoleProcess>((onRefused) => {
    new RoleProcess({
      member: memberOf('acceptor', 1, 7000, folder),
      command: () => ({ command: 'sh', arguments: ['-c', 'exit 78'] }),
      arguments: [],
      env: {},
      ca: undefined,
      restart: false,
      logDirectory,
      say: () => undefined,
      onRefused,
    }).start();
  });
  rmSync(logDirectory);
  mkdirSync(logDirectory);
  writeFileSync(join(logDirectory, 'acceptor-1.log'), 'an earlier reason\n');
  const { refusal } = await refused;
  rmSync(folder, { recursive: true });
  expect(refusal).toContain('it could not say why');
});

test('a role that is about to be stopped is not started again, unless that changes', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
  const events: string[] = [];
  const answers = ['later', 'later', 'now'] as ('later' | 'now')[];
  await new Promise<void>((resolve) => {
    const role = new RoleProcess({
      member: memberOf('acceptor', 4, 7000, folder),
      command: () => ({ command: 'sh', arguments: ['-c', 'exit 1'] }),
      arguments: [],
      env: {},
      ca: undefined,
      restart: true,
      logDirectory: folder,
      say: (line) => {
        events.push(line);
        if (line.includes('now has pid')) resolve(role.stop());
      },
      onRefused: () => undefined,
      whenToRestart: () => answers.shift() ?? 'now',
    });
    role.start();
  });
  rmSync(folder, { recursive: true });
  expect(answers).toEqual([]);
  expect(events).toEqual([
    expect.stringMatching(/^acceptor 4 ended with code 1 \(log /),
    expect.stringContaining('now has pid'),
  ]);
});

test('a directory that cannot be listed is an error, not a folder without acceptors', async () => {
  await expect(findAcceptors(join(tmpdir(), 'synod-no-such-folder'), 3, 7000)).rejects.toMatchObject({
    code: 'ENOENT',
  });
});

describe('the acceptors of a changed cluster', () => {
  const OURS = 'a'.repeat(32);
  let data: string;
  beforeEach(() => {
    data = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
    writeFileSync(join(data, 'init.json'), JSON.stringify({ cluster: OURS, local: { acceptors: 3 } }));
  });
  afterEach(() => rmSync(data, { recursive: true }));

  /** The folder of an acceptor that knows a configuration with members at these ports. */
  async function store(id: number, cluster: string, ports: Record<number, number>, pinned = 0): Promise<void> {
    const disk = await openDirectoryDisk(join(data, `acceptor-${id}`));
    await openDiskIdentity(disk, { cluster, configuration: 'c', role: 'acceptor', id }, () => diskOf(id));
    const members = Object.entries(ports).map(([each, port]) => ({
      acceptor: Number(each),
      disk: diskOf(Number(each)),
      address: `127.0.0.1:${port}`,
      isPinned: Number(each) === pinned,
    }));
    const next = successorOf(firstOf(), { members, quorum: 'majority', by: 'a test', change: 'others', atMs: 5 });
    await writeConfigurations(disk, { ...(await readConfigurations(disk)), history: [firstOf(), next] });
    await disk.close();
  }

  test.each([
    ['this', [3, 4, 5], OURS],
    ['another', [4], 'b'.repeat(32)],
  ])('a directory of %s cluster makes %j run', async (_, ids, cluster) => {
    await store(4, cluster, { 3: 7103, 4: 7104, 5: 7105 });
    const found = await findAcceptors(data, 3, 7000);
    expect([found.ids, found.later !== undefined]).toEqual([ids, cluster === OURS]);
  });

  test('only a further one that is no member and has no folder is leaving', () => {
    mkdirSync(join(data, 'acceptor-5'));
    const leaving = [3, 4, 5, 6].filter((id) => isRemoved(memberOf('acceptor', id, 7000, data), 3, [1, 2, 4]));
    expect(leaving).toEqual([6]);
  });

  test.each([7555, 7124])('a member at port %i without a folder here is left alone', async (port) => {
    await store(1, OURS, { 1: 7101, 2: 7102, 4: port });
    const found = await findAcceptors(data, 3, 7000);
    expect(found).toMatchObject({ ids: [1, 2], elsewhere: [4] });
    checkPortBase(found, 3, 7000, data);
    expect(addressLines(found, 3, 7000, data)).toEqual([expect.stringContaining(`:${port}, and is not run here`)]);
  });

  test('a first member that was given another address is left alone, unless its disk is here', async () => {
    const ports = { 1: 7101, 2: 7102, 3: 17103 };
    await store(1, OURS, ports, 3);
    mkdirSync(join(data, 'acceptor-3'));
    const found = await findAcceptors(data, 3, 7000);
    checkPortBase(found, 3, 7000, data);
    expect(addressLines(found, 3, 7000, data)).toEqual([expect.stringContaining('127.0.0.1:7103 is a standby')]);
    await store(3, OURS, ports, 3);
    const moved = await findAcceptors(data, 3, 7000);
    expect(() => checkPortBase(moved, 3, 7000, data)).toThrow('--port-base 17000');
  });

  test('a member that somebody else runs counts for the quorum', () => {
    const roles = ['acceptor', 'proposer', 'learner'] as const;
    const running = roles.map((role) => ({ member: memberOf(role, 1, 7000, data) }) as unknown as RoleProcess);
    const deciders = decidersOf([1, 2, 4], 'majority');
    expect([suffices(deciders, running), suffices({ ...deciders, elsewhere: [4] }, running)]).toEqual([false, true]);
  });

  test('a folder without its identity, as during a copy, names no members', async () => {
    await store(4, OURS, { 3: 7103, 4: 7104, 5: 7105 });
    for (const name of ['identity.json', 'identity.copy.json']) rmSync(join(data, 'acceptor-4', name));
    expect((await findAcceptors(data, 3, 7000)).ids).toEqual([4]);
  });

  test('a member with a folder here names the port base that it needs (negative control)', async () => {
    await store(4, OURS, { 1: 7101, 2: 7102, 4: 7124 });
    const found = await findAcceptors(data, 3, 7000);
    expect(() => checkPortBase(found, 3, 7000, data)).toThrow('--port-base 7020');
    // No port base that would be refused is advised.
    await store(4, OURS, { 1: 7101, 2: 7102, 4: 7555 });
    checkPortBase(await findAcceptors(data, 3, 7000), 3, 7000, data);
  });
});

test('a directory that stays counts as gone once it is emptied', () => {
  const data = mkdtempSync(join(tmpdir(), 'synod-supervisor-'));
  const empty = isGone(data, inodeOf(data));
  writeFileSync(join(data, 'init.json'), '');
  expect([empty, isGone(data, inodeOf(data)), isGone(data, 'another')]).toEqual([true, false, true]);
  rmSync(data, { recursive: true });
});
