/**
 * Goal: `synodctl cluster restore` writes nothing where anything is wrong, changes nothing that it reads, and says what it is about to
 * do before it does it. Method: a learner's folder made by its store; the command as it is, with a terminal that the test plays.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { open as openLmdb } from 'lmdb';
import { atOnce } from '#shared/kv/steps.ts';
import { commandOf, requestOf } from '../support/store.ts';
import { dump, verify } from '../../services/cli/commands/journal.ts';
import type { Io } from '../../services/cli/io.ts';
import { seal } from '#shared/replica/checksums.ts';
import { run } from '../../services/cli/program.ts';
import { Batch } from '#shared/base/batch.ts';
import { tombstoneOf } from '#shared/base/tombstone.ts';
import { readRoster, readDiskIdentity, verifyJournal, writeConfigurations } from '#shared/journal/index.ts';
import { counters } from '#shared/machine/counters.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { machineLog } from '#shared/machine/machines.ts';
import { retention } from '#shared/machine/retention.ts';
import { stores } from '#shared/machine/stores.ts';
import { CLASSIC, type Ballot } from '#shared/paxos/ballot.ts';
import { NO_CHANGE } from '#shared/membership/successor.ts';
import { openDirectoryDisk, readDirectoryDisk } from '#shared/process/disk.ts';
import { lockDirectory } from '#shared/process/directory-lock.ts';
import type { DirectoryLock } from '#shared/process/directory-lock.ts';
import { openReplica, readReplica } from '#shared/replica/lmdb/open.ts';
import { WriteFailure } from '#shared/replica/disk.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import { keys } from '#shared/replica/keys.ts';
import { firstRevisionAfter } from '#shared/kv/first-revision.ts';
import { storeLog } from '#shared/kv/log.ts';
import { learnersIn } from '../../services/local/data-directory.ts';
import { shellText } from '#shared/ops/text.ts';
import { built, main, runToEnd } from '../support/cluster.ts';
import { CLIENT, command, open } from '../support/learner.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../services/local/embedded/memory-replica.ts';
import { sessionTable } from '../support/session-table.ts';
import { Cluster } from '../support/reconfiguring-cluster.ts';
import { createOutput } from '../../services/cli/output.ts';

const SLOTS = 400;
const OLD = 'old-cluster';
const BALLOT: Ballot = { round: 3, proposer: 1, incarnation: '00000000000000aa', kind: CLASSIC };

let root: string;
let source: string;
let into: string;
beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'synod-restore-'));
  [source, into] = [join(root, 'learner-2'), join(root, 'new')];
  const store = await openReplica({
    directory: source,
    identity: { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) },
  });
  const entries = [open(), ...Array.from({ length: SLOTS - 1 }, (_, i) => command(0, i + 1, `value ${i + 1}`, i))];
  for (const [i, entry] of entries.entries())
    await applyAll(store, [{ log: 'orders', first: i, ballot: BALLOT, batch: Batch.of([entry]) }]);
  await applyAll(store, [{ log: 'synod.probe.1', first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
  store.known.remember(1, { start: 4, draw: 77, position: 900 });
  await store.close();
});
afterEach(() => {
  rmSync(root, { recursive: true, force: true });
});

interface Ran {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** `typed`: what a person at a terminal types, after `meanwhile`; undefined: there is no terminal. */
async function restore(args: readonly string[], typed?: string, meanwhile?: () => Promise<void>): Promise<Ran> {
  const [out, err]: [string[], string[]] = [[], []];
  const code = await run(['cluster', 'restore', ...args], {
    out: (line) => out.push(line),
    err: (line) => err.push(line),
    env: {},
    input: (async function* () {
      await meanwhile?.();
      if (typed !== undefined) yield `${typed}\n`;
    })(),
    piped: typed === undefined,
    listens: async () => false,
    signal: new AbortController().signal,
  });
  return { code, out: out.join('\n'), err: err.join('\n') };
}

const whole = (): string[] => [source, '--into', into, '--cluster', 'new-cluster', '--yes'];

/** Every file under the folder with a hash of its bytes; the reader's own lock file of LMDB apart. */
function contents(): string[] {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((each) => each.isFile() && each.name !== 'lock.mdb')
    .map((each) => {
      const path = join(each.parentPath, each.name);
      return `${path} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`;
    })
    .sort();
}

/** The rows of the learner's folder as LMDB has them. */
const openRows = () =>
  openLmdb<Uint8Array, Uint8Array>({
    path: source,
    noSubdir: false,
    encoding: 'binary' as const,
    keyEncoding: 'binary' as const,
  });

describe('what is wrong is said, and nothing is written', () => {
  beforeEach(() => {
    mkdirSync(join(root, 'empty'));
    mkdirSync(join(root, 'learner-2b'));
    writeFileSync(join(root, 'learner-2b', 'data.mdb'), '');
  });
  const cases: readonly [string, () => readonly string[], number, string | RegExp][] = [
    [
      'no folder',
      () => [join(root, 'nowhere'), ...whole().slice(1)],
      2,
      'is not a directory: give the data directory of a stopped',
    ],
    [
      'a folder without a store',
      () => [join(root, 'empty'), ...whole().slice(1)],
      1,
      "holds no learner's replica: there is no data.mdb in it",
    ],
    ['no --into', () => [source, '--cluster', 'x', '--yes'], 2, '--into DIR is needed'],
    ['no --cluster', () => [source, '--into', into, '--yes'], 2, '--cluster ID is needed'],
    ['a name that is no id', () => [source, '--into', into, '--cluster', 'a b', '--yes'], 2, 'must be 1 to 64 letters'],
    [
      'the id of the old cluster',
      () => [source, '--into', into, '--cluster', OLD, '--yes'],
      1,
      'is the id of the old cluster',
    ],
    ['two acceptors', () => [...whole(), '--acceptors', '2'], 2, '--acceptors must be a whole number from 3 to 7'],
    ['an acceptor twice', () => [...whole(), '--acceptors', '1,2,2'], 2, 'names an id twice: 1,2,2'],
    ['eight acceptors', () => [...whole(), '--acceptors', '1,2,3,4,5,6,7,8'], 2, 'names 8; a cluster has 3 to 7'],
    ['quorums that miss each other', () => [...whole(), '--quorum', 'sizes:1,2'], 1, 'are not safe'],
    ['no quorum system', () => [...whole(), '--quorum', 'most'], 2, '--quorum must be'],
    ['learner 0', () => [...whole(), '--learner', '0'], 2, '--learner must be a whole number from 1'],
    ['nobody to ask', () => whole().slice(0, -1), 2, 'there is no terminal to confirm in'],
    [
      'a target below a file',
      () => [source, '--into', join(root, 'learner-2b', 'data.mdb', 'new'), '--cluster', 'x', '--yes'],
      1,
      /the new cluster could not be written: .*ENOTDIR.*outcome none/,
    ],
    [
      'the folder itself as the target',
      () => [source, '--into', source, '--cluster', 'x', '--yes'],
      2,
      "is in the learner's directory",
    ],
    [
      'a target in the directory',
      () => [source, '--into', `${source}/./new`, '--cluster', 'x', '--yes'],
      2,
      "is in the learner's directory",
    ],
  ];
  test.each(cases)('%s', async (_, args, code, text) => {
    const before = contents();
    const ran = await restore(args());
    expect([ran.code, ran.err]).toEqual([code, expect.stringMatching(text)]);
    expect(contents()).toEqual(before);
    expect(existsSync(into)).toBe(false);
  });

  test.each([['init.json'], ['acceptor-2/identity.json'], ['learner-2/data.mdb']])(
    'a target that holds %s already',
    async (name) => {
      mkdirSync(join(into, name, '..'), { recursive: true });
      writeFileSync(join(into, name), 'mine');
      const before = contents();
      const ran = await restore(whole());
      expect([ran.code, ran.err]).toEqual([1, expect.stringContaining('is not empty')]);
      expect(contents()).toEqual(before);
    },
  );

  test('a learner that runs', async () => {
    const lock = await lockDirectory(source);
    const ran = await restore(whole());
    expect([ran.code, ran.err]).toEqual([1, expect.stringContaining('another process uses the data directory')]);
    await lock.release();
    expect((await restore(whole())).code).toBe(0);
  });

  test('a person who types something else', async () => {
    const ran = await restore(whole().slice(0, -1), 'yes');
    expect([ran.code, ran.err]).toEqual([1, expect.stringContaining('not the id of the new cluster')]);
    expect(ran.out).toContain('What may be missing in it:');
    expect(ran.out).toContain('no revision or fencing token comes twice');
    expect(existsSync(into)).toBe(false);
  });

  test('a target that another restore fills while a person is asked; what that made stays', async () => {
    const copy = join(root, 'copy');
    cpSync(source, copy, { recursive: true });
    const ran = await restore(whole().slice(0, -1), 'new-cluster', async () => {
      expect(await restore([copy, ...whole().slice(1)])).toMatchObject({ code: 0 });
    });
    expect([ran.code, ran.err]).toEqual([1, expect.stringContaining('is not empty')]);
    for (const id of [1, 2, 3])
      expect(await readDiskIdentity(readDirectoryDisk(join(into, `acceptor-${id}`)))).toMatchObject({
        cluster: 'new-cluster',
        id,
      });
    expect(existsSync(join(into, 'learner-2', 'data.mdb'))).toBe(true);
  });

  test('a target in which somebody starts while a person is asked; nothing of it is removed', async () => {
    const folder = join(into, 'acceptor-2');
    let lock: DirectoryLock | undefined;
    const ran = await restore(whole().slice(0, -1), 'new-cluster', async () => {
      mkdirSync(folder, { recursive: true, mode: 0o700 });
      lock = await lockDirectory(folder);
    });
    expect([ran.code, ran.err]).toEqual([1, expect.stringContaining('another process uses the data directory')]);
    expect(readdirSync(folder).filter((name) => name.endsWith('.sock'))).toHaveLength(1);
    await lock?.release();
  });

  test.each<[string, boolean, RegExp]>([
    ['a damaged value', false, /log "orders" .*holds a damaged/],
    ['a value that its digests do not cover, although its checksum is right', true, /are not those that its digest/],
  ])('a store with %s; what was begun is removed', async (_, isChecked, why) => {
    const db = openRows();
    const [row] = [...db.getRange()].filter(({ value }) => Buffer.from(value).includes('value 17'));
    if (row === undefined) throw new Error('value 17 is not there');
    const changed = Buffer.from(row.value);
    changed.write('value 71', changed.indexOf('value 17'));
    await db.put(row.key, isChecked ? seal(row.key, changed.subarray(0, -4)) : changed);
    await db.close();
    const ran = await restore(whole());
    expect([ran.code, ran.err]).toEqual([1, expect.stringMatching(why)]);
    expect(readdirSync(into)).toEqual([]);
  });

  test('a new disk that fills while a log is copied; the log is not blamed', async () => {
    const commit = jest.spyOn(LmdbDisk.prototype, 'commit');
    commit.mockImplementation((changes) => {
      // The first transactions, of the store's identity and of what it knows of acceptors, are small.
      if (changes.length < SLOTS / 2) return Promise.resolve();
      return Promise.reject(new WriteFailure('the disk is full'));
    });
    const ran = await restore(whole()).finally(() => {
      commit.mockRestore();
    });
    expect([ran.code, ran.err]).toEqual([1, expect.stringMatching(/new cluster could not be written: .*disk is full/)]);
    expect(readdirSync(into)).toEqual([]);
  });
});

describe('a restore', () => {
  test('tells what the learner holds, and changes nothing', async () => {
    const before = contents();
    const { code, out } = await restore([source, '--dry-run']);
    expect(code).toBe(0);
    expect(out).toContain(`learner 2 of cluster ${OLD}, disk ${'ab'.repeat(16)}`);
    expect(out).toMatch(new RegExp(`^orders +${SLOTS}$`, 'm'));
    const json = JSON.parse((await restore([source, '--dry-run', '--json'])).out) as object;
    expect(json).toMatchObject({ from: { cluster: OLD, learner: '2' }, logs: { orders: SLOTS, 'synod.probe.1': 1 } });
    expect(contents()).toEqual(before);
  });

  test('shows how far state machines are, and the logs that it does not list, since learners are compared by it', async () => {
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf: () => counters() });
    const batch = Batch.of([open(), command(0, 1, '{"add":"a"}', 0)]);
    const logs = [machineLog('counters'), ...Array.from({ length: 42 }, (_, i) => `z${i}`)];
    await applyAll(
      store,
      logs.map((log) => ({ log, first: 0, ballot: BALLOT, batch })),
    );
    await store.close();
    const { out } = await restore([source, '--dry-run']);
    expect(out).toMatch(/^synod\.machine\.counters +2$/m);
    expect(out).toContain('and 3 logs more, with 6 slots in all');
    expect(out).toContain("and 1 of Synod's own");
    expect(out).not.toContain('synod.probe');
  });

  test('makes folders for all acceptors and the learner once its id is typed, and leaves the source as it was', async () => {
    const before = contents();
    const ran = await restore([...whole().slice(0, -1), '--acceptors', '2,5,9', '--learner', '7'], 'new-cluster');
    expect([ran.code, ran.err]).toEqual([0, '']);
    expect(contents()).toEqual(expect.arrayContaining(before));
    expect(readdirSync(into).sort()).toEqual(['acceptor-2', 'acceptor-5', 'acceptor-9', 'init.json', 'learner-7']);
    // The ids are not such as npm start gives, so the record makes no claim that it could start this.
    expect(JSON.parse(readFileSync(join(into, 'init.json'), 'utf8'))).not.toHaveProperty('local');
    for (const id of [2, 5, 9]) {
      const disk = readDirectoryDisk(join(into, `acceptor-${id}`));
      expect(await readDiskIdentity(disk)).toMatchObject({ cluster: 'new-cluster', role: 'acceptor', id, begun: true });
      expect((await verifyJournal(disk)).verdict.kind).toBe('clean');
    }
    const store = await readReplica(join(into, 'learner-7'));
    expect(store.identity).toMatchObject({ cluster: 'new-cluster', learner: '7' });
    expect(store.identity.disk).not.toBe('ab'.repeat(16));
    expect(store.progress('orders')?.next).toBe(SLOTS);
    expect(sessionTable(store, 'orders').lookup(CLIENT, 0, SLOTS - 1)).toMatchObject({
      kind: 'known',
      slot: SLOTS - 1,
    });
    // R5: were the new acceptors wiped, it would know; of the old ones, of which one had a number too, it knows nothing.
    for (const id of [2, 5, 9]) {
      const { start, roster } = await readRoster(readDirectoryDisk(join(into, `acceptor-${id}`)));
      expect(roster.kind).toBe('pending');
      expect(store.known.remembered(id)).toEqual({ start, draw: 0, position: 3 });
    }
    expect(store.known.remembered(1)).toBeUndefined();
    await store.close();
  });

  test.each([
    ['far above its last revision, even if the clock is behind', '1999-01-01T00:00:00Z', 1_000_000_002],
    ['by the clock, and so above an earlier restore', '2027-01-01T00:00:01Z', 31_538_001_000_000],
  ])('lets a store go on %s, as if all before were compacted', async (_, time, revision) => {
    const log = storeLog(1);
    const options = {
      identity: { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) },
    };
    const old = await openReplica({ ...options, directory: source });
    const payload = commandOf({ requests: [requestOf('put', { key: Buffer.from('k'), value: Buffer.from('v') })] });
    const entry = encodeEntry({ kind: 'command', client: CLIENT, session: 0, sequence: 1, acknowledged: 0, payload });
    await applyAll(old, [{ log, first: 0, ballot: BALLOT, batch: Batch.of([open(), entry]) }]);
    await old.close();
    const clock = jest.spyOn(Date, 'now').mockReturnValue(Date.parse(time));
    expect(await restore(whole()).finally(() => clock.mockRestore())).toMatchObject({ code: 0 });
    const identity = { ...options.identity, cluster: 'new-cluster' };
    const store = await openReplica({ ...options, identity, directory: join(into, 'learner-2') });
    atOnce(store.loadStore(log));
    expect(store.store(log)?.head).toMatchObject({ revision, compacted: revision });
    expect(store.store(log)?.live.newest('k')).toMatchObject({ revision: 2 });
    // R10: the slots that the restore added are below the floor, too.
    const lines: string[] = [];
    await dump(
      join(into, 'acceptor-1'),
      createOutput({ json: true }, { out: (line: string) => lines.push(line) } as unknown as Io),
    );
    expect(lines.find((line) => line.includes(log))).toContain(`"floor":${store.progress(log)?.held}`);
    await store.close();
  });

  test('reads a directory that is mounted read-only, unless its learner runs', async () => {
    const mounted = join(root, 'mounted');
    mkdirSync(mounted);
    if (spawnSync('mount', ['--bind', '-o', 'ro', source, mounted]).status !== 0) {
      process.stderr.write('skipped: a read-only mount takes root\n');
      return;
    }
    try {
      const args = [mounted, ...whole().slice(1)];
      const lock = await lockDirectory(source);
      const refused = await restore(args);
      await lock.release();
      expect(refused.err).toContain('another process uses the data directory');
      // What a learner leaves when it is killed.
      writeFileSync(join(source, 'lock.0123.sock'), '');
      expect(await restore(args)).toMatchObject({ code: 0, err: '' });
    } finally {
      spawnSync('umount', ['-l', mounted]);
    }
  });

  test('does not keep a limit above the end of a log: what comes there is new', async () => {
    const machineOf = (log: string) => (log === machineLog('retention') ? retention : undefined);
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf });
    const trim = command(0, 1, JSON.stringify({ trim: 'orders', below: SLOTS + 500 }), 0);
    const end = command(0, 2, JSON.stringify({ end: 'old' }), 1);
    const batch = Batch.of([open(), trim, end]);
    await applyAll(store, [{ log: machineLog('retention'), first: 0, ballot: BALLOT, batch }]);
    await store.close();
    expect(await restore(whole())).toMatchObject({ code: 0 });
    const restored = await openReplica({
      directory: join(into, 'learner-2'),
      identity: { ...identity, cluster: 'new-cluster' },
      machineOf,
    });
    const kept = JSON.parse(Buffer.from(restored.ask(machineLog('retention'), Buffer.from('{}'))).toString()) as object;
    expect(kept).toEqual({ logs: [{ log: 'orders', below: SLOTS }], more: false, ended: 1, changes: 0 });
    // No learner can apply the old command again.
    expect(restored.progress(machineLog('retention'))).toMatchObject({ first: 256, held: 256 });
    for (const _pause of restored.check());
    expect([...restored.stopped()]).toEqual([]);
    // The name of an ended log stays taken in the new cluster.
    expect([...restored.tombstones()]).toEqual([tombstoneOf('old')]);
    await restored.close();
  });

  test('is not made with a limit whose name changed on disk: another log would lose its values', async () => {
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf: () => retention });
    const batch = Batch.of([open(), command(0, 1, JSON.stringify({ trim: 'Orders', below: 300 }), 0)]);
    await applyAll(store, [{ log: machineLog('retention'), first: 0, ballot: BALLOT, batch }]);
    await store.close();
    const file = join(source, 'data.mdb');
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll(/(?<!")Orders/g, 'orders'), 'latin1');
    expect(await restore(whole())).toMatchObject({
      code: 1,
      err: expect.stringContaining('has a damaged row') as unknown,
    });
    // With a checksum that fits the changed key, as in format 1, only the fingerprint shows the change.
    const db = openRows();
    for (const { key, value } of [...db.getRange()]) await db.put(key, seal(key, value.subarray(0, -4)));
    await db.close();
    const ran = await restore(whole());
    expect([ran.code, ran.err]).toEqual([1, expect.stringContaining('lacks rows of its state')]);
  });

  test('is not made with stores but without their list, unless they are given up', async () => {
    const [list, created] = ['synod.machine.stores', 'synod.machine.store.2'];
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf: () => retention });
    for (const log of [list, created, 'synod.machine.store.1'])
      await applyAll(store, [{ log, first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
    await store.close();
    expect(await restore([...whole(), '--without', list])).toMatchObject({
      code: 1,
      err: expect.stringContaining(`give them up: --without ${created}`) as unknown,
    });
    expect(await restore([...whole(), '--without', list, '--without', created])).toMatchObject({ code: 0 });
    // An empty list takes its place, and knows how far revisions may have come. Two more slots record the restore.
    const restored = await readReplica(join(into, 'learner-2'));
    const slots = restored.progress(list)?.next;
    await restored.close();
    expect(slots).toBe(5);
  });

  test.each([
    ['#5', true],
    ['##5', false],
  ])('with --without %s has the log that is named #5: %s', async (flag, isRestored) => {
    const store = await openReplica({
      directory: source,
      identity: { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) },
    });
    await applyAll(store, [{ log: '#5', first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
    await store.close();
    expect(await restore([...whole(), '--without', flag])).toMatchObject({ code: 0 });
    const restored = await readReplica(join(into, 'learner-2'));
    const hasIt = restored.progress('#5') !== undefined;
    await restored.close();
    expect(hasIt).toBe(isRestored);
  });

  test('without the log of limits says that these are gone', async () => {
    const store = await openReplica({
      directory: source,
      identity: { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) },
      machineOf: () => retention,
    });
    await applyAll(store, [{ log: 'synod.machine.retention', first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
    await store.close();
    const { out } = await restore([...whole(), '--without', 'synod.machine.retention']);
    expect(out).toContain('no limit of log keep holds any more');
  });

  test('is not made if a log that is to be left out does not exist', async () => {
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    await (await openReplica({ directory: source, identity })).close();
    const { code, err } = await restore([...whole(), '--without', 'typo']);
    expect([code, err]).toEqual([2, expect.stringContaining('--without "typo": this learner has no such log')]);
    // A name in the quoted form of the tables stands for that name.
    const quoted = String.raw`"typo\u0000"`;
    expect((await restore([...whole(), '--without', quoted])).err).toContain(`--without ${quoted}: this learner`);
  });

  test('is not made with a store that was created after the end of the list, and a dry run says so', async () => {
    const [list, listed, unlisted] = ['synod.machine.stores', 'synod.machine.store.2', 'synod.machine.store.3'];
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf: () => stores });
    const batch = Batch.of([open(), command(0, 1, JSON.stringify({ create: 'a' }), 0)]);
    await applyAll(store, [{ log: list, first: 0, ballot: BALLOT, batch }]);
    for (const log of [listed, unlisted])
      await applyAll(store, [{ log, first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
    await store.close();
    for (const args of [[source, '--dry-run'], whole()]) {
      const { code, err } = await restore(args);
      expect([code, err]).toEqual([1, expect.stringContaining(`give them up: --without ${unlisted} [`)]);
      expect(await restore([...args, '--without', unlisted])).toMatchObject({ code: 0 });
    }
    // A list that cannot be read is damage like any other.
    rmSync(into, { recursive: true });
    const file = join(source, 'data.mdb');
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('"last":2', '"last":3'), 'latin1');
    expect((await restore([source, '--dry-run'])).out).toContain(`DAMAGED: ${list}`);
    expect((await restore(whole())).err).toContain('make a new list of the stores: --relist-stores');
  });

  test('has all stores of a damaged list in a new one, if that is asked for', async () => {
    const list = machineLog('stores');
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf: () => stores });
    const batch = Batch.of([open(), command(0, 1, JSON.stringify({ create: 'marked' }), 0)]);
    await applyAll(store, [{ log: list, first: 0, ballot: BALLOT, batch }]);
    for (const log of [1, 2, 10].map(storeLog))
      await applyAll(store, [{ log, first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
    await store.close();
    const file = join(source, 'data.mdb');
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('marked', 'marker'), 'latin1');
    expect(await restore(whole())).toMatchObject({ code: 1 });
    const { out } = await restore([...whole(), '--relist-stores', '--without', storeLog(1), '--without', storeLog(2)]);
    expect(out).toMatch(/store\.1", that store begins empty.*\n.*store\.2", that store is gone/);
    rmSync(into, { recursive: true });
    for (const args of [[source, '--dry-run'], whole()]) {
      const { code, out } = await restore([...args, '--relist-stores']);
      expect([code, out]).toEqual([0, expect.stringMatching(/store-2 +\+10\nstore-10 +\+90/)]);
    }
    const restored = await readReplica(join(into, 'learner-2'));
    const listed = restored.view(list, (rows) => decodeJson(stores.read(encodeJson({}), rows)));
    const past = restored.view(list, (rows) => decodeJson(rows.get(Buffer.from('~'))!) as { revision: number });
    const ends = [list, storeLog(2), storeLog(10)].map((log) => restored.progress(log)?.next);
    await restored.close();
    expect(listed).toMatchObject({
      stores: [
        { name: 'store-10', number: 10, port: 90 },
        { name: 'store-2', number: 2, port: 10 },
      ],
      last: 11,
    });
    expect(ends).toEqual([7, 3, 3]);
    // A later store gives no revision of a deleted one again, even if that was just restored.
    expect(past.revision).toBeGreaterThan(firstRevisionAfter(1, Date.now()));
    // No slot of the new list is decided again.
    const lines: string[] = [];
    await dump(
      join(into, 'acceptor-1'),
      createOutput({}, { out: (line: string) => lines.push(line) } as unknown as Io),
    );
    expect(lines).toContainEqual(expect.stringMatching(/log=synod\.machine\.stores .* floor=7/));
  });

  test('keeps a private store private in a new list, and names the stores of which that cannot be known', async () => {
    const list = machineLog('stores');
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf: () => stores });
    const settings = { owner: 'ann', ca: 'authority', rate: 7 };
    const created = [{ create: 'marked' }, { create: 'deleted', ...settings }];
    const batch = Batch.of([open(), ...created.map((each, at) => command(0, at + 1, JSON.stringify(each), at))]);
    await applyAll(store, [{ log: list, first: 0, ballot: BALLOT, batch }]);
    for (const log of [2, 3].map(storeLog))
      await applyAll(store, [{ log, first: 0, ballot: BALLOT, batch: Batch.of([open()]) }]);
    await store.close();
    const file = join(source, 'data.mdb');
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('marked', 'marker'), 'latin1');
    const { code, out } = await restore([...whole(), '--relist-stores']);
    expect([code, out]).toEqual([0, expect.stringMatching(/NOT PRIVATE: .* of store-2 cannot be read/)]);
    const restored = await readReplica(join(into, 'learner-2'));
    const listed = restored.view(list, (rows) => decodeJson(stores.read(encodeJson({}), rows)));
    await restored.close();
    expect(listed).toMatchObject({ stores: [{ name: 'deleted', number: 3, ...settings }, { name: 'store-2' }] });
  });

  test('leaves out a log that was ended, where the learner stopped before it removed it', async () => {
    const machineOf = (log: string) => (log === machineLog('retention') ? retention : undefined);
    const other = await openMemoryReplica(new MemoryDisk(), {
      identity: { cluster: OLD, learner: '1', disk: 'cd'.repeat(16) },
      machineOf,
    });
    const end = command(0, 1, JSON.stringify({ end: 'orders' }), 0);
    const batch = Batch.of([open(), end]);
    await applyAll(other, [{ log: machineLog('retention'), first: 0, ballot: BALLOT, batch }]);
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    const store = await openReplica({ directory: source, identity, machineOf });
    const given = other.copyOut(machineLog('retention'));
    const taken = store.copyIn(given.header);
    taken.add([...given.rows()]);
    atOnce(store.complete(taken));
    store.adopt(taken);
    given.close();
    expect(store.progress('orders')?.next).toBe(SLOTS);
    await store.close();
    expect(await restore(whole())).toMatchObject({ code: 0 });
  });

  test('leaves out a damaged log where it is told to, and names it before', async () => {
    const db = openRows();
    const [row] = [...db.getRange()].filter(({ value }) => Buffer.from(value).includes('value 17'));
    await db.put(row?.key ?? Buffer.alloc(0), Buffer.from('lost'));
    await db.close();
    expect(await restore([source, '--dry-run'])).toMatchObject({
      code: 1,
      out: expect.stringContaining('DAMAGED: orders') as unknown,
    });
    expect(await restore(whole())).toMatchObject({
      code: 1,
      err: expect.stringContaining('--without orders') as unknown,
    });
    expect(await restore([...whole(), '--without', 'orders'])).toMatchObject({ code: 0 });
    const store = await readReplica(join(into, 'learner-2'));
    expect([...store.logs()].map(({ log }) => log)).toEqual(['synod.probe.1', 'synod.machine.stores']);
    await store.close();
  });

  test('takes the rows of a state machine whose old entries are damaged', async () => {
    const [log, identity] = [machineLog('counters'), { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) }];
    const machineOf = (name: string) => (name === log ? counters() : undefined);
    const store = await openReplica({ directory: source, identity, machineOf, saveSlots: 1 });
    const adds = Array.from({ length: 300 }, (_, i) => command(0, i + 1, `{"add":"${i === 17 ? 'early' : 'a'}"}`, i));
    const batches = [open(), ...adds].map((entry, first) => ({ log, first, ballot: BALLOT, batch: Batch.of([entry]) }));
    await applyAll(store, batches);
    await store.close();
    const file = join(source, 'data.mdb');
    writeFileSync(file, readFileSync(file, 'latin1').replaceAll('"early"', '"EARLY"'), 'latin1');
    expect(await restore([source, '--dry-run'])).toMatchObject({ code: 0 });
    expect(await restore(whole())).toMatchObject({ code: 0, err: '' });
    const folder = join(into, 'learner-2');
    const restored = await openReplica({
      directory: folder,
      identity: { ...identity, cluster: 'new-cluster' },
      machineOf,
    });
    expect(restored.progress(log)).toMatchObject({ first: 19, next: 301 });
    expect(Buffer.from(restored.ask(log, Buffer.from('{"get":"early"}'))).toString()).toContain('"value":1');
    await restored.close();
  });

  test.each([
    ['damaged', Buffer.from('lost')],
    ['damaged so that it looks like one without checksums', Buffer.from('lost}')],
    ['missing', undefined],
  ])('takes a store whose identity is %s, under an id that it draws', async (_, value) => {
    const db = openRows();
    await (value === undefined ? db.remove(keys.identity()) : db.put(keys.identity(), value));
    await db.close();
    const identity = { cluster: OLD, learner: '2', disk: 'ab'.repeat(16) };
    await expect(openReplica({ directory: source, identity })).rejects.toThrow(/identity .* is damaged/);
    expect(await restore([source, '--dry-run'])).toMatchObject({
      code: 0,
      out: expect.stringContaining('its identity is damaged') as unknown,
    });
    // R7: nobody can tell whether this is the id of the old cluster.
    expect(await restore(whole())).toMatchObject({ code: 1, err: expect.stringContaining('--cluster new') as unknown });
    expect(await restore([source, '--into', into, '--cluster', 'new', '--yes'])).toMatchObject({ code: 0 });
    const store = await readReplica(join(into, 'learner-1'));
    expect(store.progress('orders')?.next).toBe(SLOTS);
    await store.close();
  });

  test('takes folders that are there and empty, wherever it is run from', async () => {
    for (const name of ['acceptor-1', 'learner-2']) mkdirSync(join(into, name), { recursive: true, mode: 0o700 });
    const dotted = `${root}/./new`;
    expect(await restore([source, '--into', dotted, '--cluster', 'new-cluster', '--yes'])).toMatchObject({ code: 0 });
  });

  test('takes folders that are there and empty, such as new file systems', async () => {
    for (const name of ['acceptor-1', 'acceptor-2', 'acceptor-3', 'learner-2'])
      mkdirSync(join(into, name, 'lost+found'), { recursive: true, mode: 0o700 });
    expect((await restore(whole())).code).toBe(0);
  });

  test('says how to start it with the restored learner, and what to do for TLS and subscribers', async () => {
    const { out } = await restore([source, '--into', into, '--cluster', 'new', '--learner', '3', '--yes']);
    expect(out).toContain(`npm start -- --data ${shellText(into)} --acceptors 3\n`);
    expect(learnersIn(into)).toBe(3);
    expect(out).toContain(`Next: synodctl init --dir DIR --restored ${shellText(into)} --no-wait`);
    expect(out).toContain('add --tls');
    expect(out).toContain('set back the slots that subscribers have saved');
  });

  test.each([
    ['--acceptors', '6'],
    ['--learner', '11'],
  ])('does not send anybody to npm start with %s %s, which it refuses', async (...flags) => {
    const { out } = await restore([source, '--into', into, '--cluster', 'new', ...flags, '--yes']);
    expect(out).toContain('Next: ');
    expect(out).not.toContain('npm start');
  });

  test('draws an id that npm start takes, and says it in JSON with the ends of all logs', async () => {
    const ran = await restore([source, '--into', into, '--cluster', 'new', '--acceptors', '5', '--yes', '--json']);
    const said = JSON.parse(ran.out) as { readonly cluster: string };
    expect(said).toMatchObject({
      from: { cluster: OLD },
      acceptors: [1, 2, 3, 4, 5],
      quorum: 'majority',
      learner: 2,
      into,
      logs: { orders: SLOTS, 'synod.probe.1': 1 },
      cluster: expect.stringMatching(/^[0-9a-f]{32}$/),
    });
    expect(JSON.parse(readFileSync(join(into, 'init.json'), 'utf8'))).toEqual({
      cluster: said.cluster,
      disks: Object.fromEntries([1, 2, 3, 4, 5].map((id) => [id, expect.stringMatching(/^[0-9a-f]{32}$/)])),
      isFinished: true,
      quorum: 'majority',
      local: { acceptors: 5, learners: 4 },
    });
  });
});

test('journal verify finds what a start refuses beside a sound journal', async () => {
  await restore(whole());
  const verified = async (acceptor: number): Promise<[number, string]> => {
    const lines: string[] = [];
    const say = (line: string): number => lines.push(line);
    const code = await verify(
      join(into, `acceptor-${acceptor}`),
      createOutput({}, { out: say, err: say } as unknown as Io),
    );
    return [code, lines.join('\n')];
  };
  writeFileSync(join(into, 'acceptor-1', 'roster'), 'damaged');
  rmSync(join(into, 'acceptor-2', 'identity.json'));
  expect(await verified(1)).toEqual([5, expect.stringMatching(/verdict: refused.*roster .* is damaged/s)]);
  rmSync(join(into, 'acceptor-3', 'roster'));
  expect(await verified(3)).toEqual([5, expect.stringMatching(/verdict: refused.*roster .* is missing/s)]);
  // A crash while a journal is deleted leaves it without its roster.
  const cluster = await Cluster.formed();
  await cluster.replace(3);
  const state = { ...NO_CHANGE, history: cluster.own(1).history };
  await writeConfigurations(await openDirectoryDisk(join(into, 'acceptor-3')), state);
  expect(await verified(3)).toEqual([0, expect.stringContaining('a start deletes it unread')]);
  // One copy is enough.
  expect(await verified(2)).toEqual([0, expect.stringContaining('verdict: clean')]);
  rmSync(join(into, 'acceptor-2', 'identity.copy.json'));
  expect(await verified(2)).toEqual([5, expect.stringMatching(/verdict: refused.*identity\.json/s)]);
});

test('a damaged page that ends the reader is named as the cause, and nothing is left', async () => {
  await built();
  const file = join(source, 'data.mdb');
  const bytes = readFileSync(file);
  for (let at = bytes.indexOf('value 200'); at >= 0; at = bytes.indexOf('value 200'))
    bytes.fill(0, at - (at % 4_096), at - (at % 4_096) + 4_096);
  writeFileSync(file, bytes);
  // Without the trial scan, the page is met as surely as if that had passed it by chance.
  const { code, err } = await runToEnd([main('cli'), 'cluster', 'restore', ...whole(), '--without', '#0']);
  const why = /^synodctl: .* has a damaged page.*SIG.*Restore from another learner.*DATA_LOSS, outcome none.*\n$/;
  expect([code, err]).toEqual([1, expect.stringMatching(why)]);
  expect(readdirSync(into)).toEqual([]);
});
