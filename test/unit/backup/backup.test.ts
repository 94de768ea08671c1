/**
 * Goal: every point of a backup is restored as it was, whatever happens to the follower; and what cannot be restored is
 * refused with its cause. Method: the real follower and the learner's real source of copies on data in memory, a directory
 * as the target, and synodctl.
 */
import { existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { Follower } from '../../../services/backup/follower.ts';
import { parseTime } from '../../../services/cli/time.ts';
import { isoTime, readCatalog } from '#shared/backup/catalog.ts';
import { AHEAD_BYTES, AHEAD_FILES, fetchAhead } from '#shared/backup/fetch-ahead.ts';
import { readFile, writeFile } from '#shared/backup/file.ts';
import type { Frame } from '#shared/backup/file.ts';
import { reachedRevisions } from '#shared/backup/reached.ts';
import { rebuild } from '#shared/backup/restore.ts';
import { routeTo } from '#shared/backup/route.ts';
import type { Point } from '#shared/backup/route.ts';
import { withStoreAt } from '#shared/backup/store-at.ts';
import { openTarget } from '#shared/backup/target.ts';
import type { Target } from '#shared/backup/target.ts';
import { verify } from '#shared/backup/verify.ts';
import { SynodError } from '#shared/base/errors.ts';
import { storeLog } from '#shared/kv/log.ts';
import { WriteFailure } from '#shared/replica/disk.ts';
import { LmdbDisk } from '#shared/replica/lmdb/disk.ts';
import { readReplica } from '#shared/replica/lmdb/open.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { BEGIN, Followed, putOf, STORE } from '../../support/followed.ts';
import { synodctl } from '../../support/synodctl.ts';
import { bytesOf } from '../../support/targets.ts';

let root: string;
let folder: string;
let target: Target;
let cluster: Followed;
let follower: Follower;

/** The backup begins with the key `a`, at revision 2. */
beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'synod-backup-test-'));
  folder = join(root, 'backup');
  target = await openTarget(folder);
  cluster = await Followed.open();
  follower = cluster.follower(target);
  cluster.put('a');
  await cluster.rounds(follower, 2);
});
afterEach(() => {
  jest.restoreAllMocks();
  rmSync(root, { recursive: true, force: true });
});

async function keysAt(point: Point, store?: string): Promise<string> {
  return withStoreAt(await readCatalog(target), { point, store, scratch: root }, async (found) =>
    [...found.keys()].map(({ key }) => Buffer.from(key).toString()).join(' '),
  );
}

function digestsOf(store: Replica): Record<string, string> {
  const digests = [...store.logs()].map(({ log, next }) => [
    log,
    Buffer.from(store.digestAt(log, next)!).toString('hex'),
  ]);
  return Object.fromEntries(digests) as Record<string, string>;
}

async function restoredDigests(): Promise<Record<string, string>> {
  const catalog = await readCatalog(target);
  return rebuild(catalog, { route: await routeTo(catalog, 'newest', STORE) }, ({ store }) => digestsOf(store));
}

async function backup(command: string, ...args: string[]): Promise<{ code: number; said: string }> {
  const { code, out, err } = await synodctl('', ['backup', command, folder, ...args]);
  return { code, said: [...out, ...err].join('\n') };
}

/** One segment for each key. Returns their times. */
async function write(...keys: string[]): Promise<number[]> {
  const times = [];
  for (const key of keys) {
    cluster.put(key);
    await cluster.rounds(follower);
    times.push(cluster.now);
  }
  return times;
}

const fileOf = (number: number): string => readdirSync(folder).find((name) => Number(name.split('-')[0]) === number)!;

describe.each(['segment', 'snapshot'])('the replay of a large %s', (kind) => {
  const KEYS = 40;

  beforeEach(async () => {
    for (let at = 0; at < KEYS; at++) {
      const value = PutRequest.fromPartial({ key: Buffer.from(`large/${at}`), value: Buffer.alloc(1_000_000) });
      cluster.command({ requests: [{ request: { $case: 'put', value } }] });
    }
    if (kind === 'snapshot') {
      folder = join(root, 'later');
      target = await openTarget(folder);
      follower = cluster.follower(target);
    }
    await cluster.rounds(follower, 2);
  });

  test('is saved in parts', async () => {
    const commit = jest.spyOn(LmdbDisk.prototype, 'commit');
    expect((await keysAt('newest')).split(' ')).toHaveLength(KEYS + 1);
    const sizes = commit.mock.calls.map(([changes]) =>
      changes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0),
    );
    expect(Math.max(...sizes)).toBeLessThan(20_000_000);
  });

  test('does not blame the backup for a full disk', async () => {
    const { commit } = LmdbDisk.prototype;
    jest.spyOn(LmdbDisk.prototype, 'commit').mockImplementation(function (this: LmdbDisk, changes) {
      const isLarge = changes.some(({ value }) => (value?.length ?? 0) >= 1_000_000);
      return isLarge ? Promise.reject(new WriteFailure('the disk is full')) : commit.call(this, changes);
    });
    await expect(keysAt('newest')).rejects.toThrow(/could not be written: the disk is full$/);
    await expect(verify(await readCatalog(target), { scratch: root })).rejects.toThrow('the disk is full');
  });
});

describe('segments are fetched ahead', () => {
  /** Counts the reads that have begun and not ended. */
  function counting(inner: Target): Target & { now: number; most: number } {
    const counted = {
      ...inner,
      now: 0,
      most: 0,
      async *get(name: string): AsyncIterable<Uint8Array> {
        counted.most = Math.max(counted.most, ++counted.now);
        try {
          yield* inner.get(name);
        } finally {
          counted.now--;
        }
      },
    };
    return counted;
  }

  test('by a restore, by verify, and by the search for the newest revisions', async () => {
    const keys = Array.from({ length: AHEAD_FILES + 8 }, (_, at) => `k${10 + at}`);
    await write(...keys);
    const counted = counting(target);
    target = counted;
    const catalog = await readCatalog(target);
    for (const read of [
      async () => expect(await keysAt('newest')).toBe(['a', ...keys].join(' ')),
      async () => expect((await verify(catalog, { scratch: root })).faults).toEqual([]),
      async () => expect((await reachedRevisions(catalog)).get(STORE)).toBeGreaterThanOrEqual(2 + keys.length),
    ]) {
      counted.most = 0;
      await read();
      expect(counted).toMatchObject({ most: AHEAD_FILES, now: 0 });
    }
  });

  test('and one that is gone beyond the wanted revision neither fails the restore nor leaves a read open', async () => {
    await write('b', 'c', 'd');
    const counted = counting(target);
    const catalog = await readCatalog(counted);
    rmSync(join(folder, catalog.chains[0]!.segments.at(-1)!.name));
    const revision = await withStoreAt(catalog, { point: { revision: 3 }, scratch: root }, async (at) => at.revision);
    expect([revision, counted.now]).toEqual([3, 0]);
  });

  test('only as far as they fit into memory, and a larger one is streamed', async () => {
    const files = [0.5, 0.5, 0.5, 2, 0.1].map((part, at) => ({ name: String(at), bytes: part * AHEAD_BYTES }));
    for (const { name } of files) await target.put(name, [Buffer.from(name)]);
    const get = jest.spyOn(target, 'get');
    const seen = [];
    for await (const [{ name }, from] of fetchAhead(target, files))
      seen.push(`${get.mock.calls.length} begun at ${String(await bytesOf(from.get(name)))}`);
    expect(seen).toEqual(['2 begun at 0', '3 begun at 1', '3 begun at 2', '3 begun at 3', '5 begun at 4']);
  });
});

describe('points', () => {
  test('each revision can be asked for, also within a command, and within a batch', async () => {
    cluster.put('b', 'c', 'd');
    cluster.put('e');
    await cluster.rounds(follower);
    const found = [];
    for (let revision = 2; revision <= 6; revision++) found.push(await keysAt({ revision }));
    expect(found).toEqual(['a', 'a b', 'a b c', 'a b c d', 'a b c d e']);
    await expect(keysAt({ revision: 1 })).rejects.toThrow('the backup begins at revision 2');
    await expect(keysAt({ revision: 7 })).rejects.toThrow('as far as revision 6, and the backup ends there');
    expect(readdirSync(root)).toEqual(['backup']);
  });

  test('and between two leases that end in one command', async () => {
    const grant = (ID: bigint) => ({ request: { $case: 'leaseGrant', value: { ID, TTL: 2n } } }) as const;
    cluster.command({ requests: [grant(1n), grant(2n), putOf('one', 1n), putOf('two', 2n)] });
    while (cluster.revision === 4)
      cluster.command({ clock: BigInt(cluster.store.store(STORE)!.head.clock), elapsedMs: 1_000n });
    await cluster.rounds(follower);
    expect([cluster.revision, await keysAt({ revision: 5 }), await keysAt({ revision: 6 })]).toEqual([6, 'a two', 'a']);
  });

  test('a time has nothing that was applied after it, not even what came while its segment was fetched', async () => {
    cluster.onCopy = () => cluster.put('late');
    const [time = 0] = await write('b');
    cluster.onCopy = () => undefined;
    await write('c');
    expect([await keysAt({ time: time - 1 }), await keysAt({ time: time + 999 })]).toEqual(['a', 'a b']);
    expect(await keysAt('newest')).toBe('a b c late');
    await expect(keysAt({ time: BEGIN })).rejects.toThrow('the backup begins later');
    await expect(keysAt({ time: cluster.now + 1 })).rejects.toThrow(
      `The nearest that can: --at ${isoTime(cluster.now)}`,
    );
  });

  test('a clock that is set back hides no point, and a time that it showed twice is refused', async () => {
    const [b = 0, c = 0, d = 0] = await write('b', 'c', 'd');
    cluster.now = b;
    await write('e');
    await expect(keysAt({ time: c })).rejects.toThrow('showed that time twice');
    cluster.now = BEGIN - 3_600_000;
    const [f = 0] = await write('f');
    expect([await keysAt({ time: b }), await keysAt({ time: d })]).toEqual(['a b', 'a b c d']);
    expect(await keysAt({ time: f })).toBe('a b c d e f');
  });

  test('a store is found by the name that it had, also if it is in no snapshot', async () => {
    cluster.execute('stores', { create: 'orders' });
    cluster.command({ requests: [putOf('x'), putOf('y')] }, storeLog(2));
    await cluster.rounds(follower);
    const time = cluster.now;
    cluster.execute('stores', { delete: 'orders' });
    await cluster.rounds(follower);
    expect([await keysAt({ time }, 'orders'), await keysAt({ revision: 2 }, '2')]).toEqual(['x y', 'x']);
    await expect(keysAt('newest', 'orders')).rejects.toThrow('there was no store "orders"');
  });

  test('a new cluster goes on above the newest revision of the backup, not only above its own', async () => {
    const far = 2 ** 50;
    cluster.command({ requests: [{ request: { $case: 'begin', value: BigInt(far) } }] });
    await write('b');
    await expect(keysAt({ revision: 3 })).rejects.toThrow(`skipped it, and went on at revision ${far}`);
    cluster.execute('retention', { keep: 'orders', slots: 1_000 });
    await cluster.rounds(follower);
    const into = join(root, 'new');
    expect(await backup('restore', '--revision', '2', '--into', into)).toMatchObject({ code: 0 });
    const restored = await readReplica(join(into, 'learner-1'));
    const revision = restored.storeRevision(STORE);
    await restored.close();
    expect(revision).toBeGreaterThan(far + 1);
  });
});

describe('the follower', () => {
  test('keeps logs that begin, are trimmed, and end, also while a snapshot is taken', async () => {
    follower = cluster.follower(target, { snapshotMs: 3_000 });
    cluster.append('brief', 'one');
    cluster.append('trimmed', 'one');
    await cluster.rounds(follower);
    cluster.append('trimmed', ...Array.from({ length: 600 }, String));
    cluster.store.retain('trimmed', { below: 512 });
    cluster.execute('counters', { add: 'visits', by: 1 });
    await cluster.rounds(follower);
    expect(await restoredDigests()).toEqual(digestsOf(cluster.store));
    cluster.onCopy = (log, isWhole) => {
      if (log === 'brief' && isWhole) cluster.execute('retention', { end: 'brief' });
      if (log === STORE && isWhole) cluster.put('meanwhile');
    };
    await cluster.rounds(follower, 2);
    expect([follower.counts, cluster.store.isGone('brief')]).toMatchObject([
      { snapshots: 1, failures: 0, gaps: 0 },
      true,
    ]);
    expect(await restoredDigests()).toEqual(digestsOf(cluster.store));
    expect(await backup('verify')).toMatchObject({ code: 0 });
  });

  test.each([
    ['crashes before', false, true],
    ['crashes after', true, true],
    ['hears of a failure after', true, false],
  ])('loses nothing if it %s any write', async (_, isWritten, restarts) => {
    for (let failing = 1; failing <= 7; failing++) {
      let puts = 0;
      const put: Target['put'] = async (name, content) => {
        const fails = ++puts === failing;
        if (!fails || isWritten) await target.put(name, content);
        if (fails) throw new SynodError('UNAVAILABLE', 'the target is gone');
      };
      follower = cluster.follower({ ...target, put }, { snapshotMs: 1 });
      while (follower.counts.failures === 0) await write(`${failing}-${puts}`);
      if (restarts) follower = cluster.follower(target);
      await write(`${failing}-after`);
    }
    expect(await restoredDigests()).toEqual(digestsOf(cluster.store));
    const listed = JSON.parse((await backup('list', '--json')).said) as object;
    expect(listed).toMatchObject({ spans: [{ from: isoTime(BEGIN + 2_000), to: isoTime(cluster.now) }], missing: [] });
    expect(await backup('verify')).toMatchObject({ code: 0 });
  });

  test('after an absence, fetches what the learners still have; no time within it is restored', async () => {
    cluster.put('b', 'c');
    cluster.now += 3_600_000;
    await cluster.rounds(cluster.follower(target));
    expect(await keysAt({ revision: 3 })).toBe('a b');
    await expect(keysAt({ time: cluster.now - 1 })).rejects.toThrow('only --revision finds a point');
  });

  test('records a gap if they have dropped it, and takes a new snapshot', async () => {
    const [before = 0] = await write('b');
    for (let count = 0; count < 300; count++) cluster.put('c');
    cluster.store.retain(STORE, { below: 256 });
    follower = cluster.follower(target);
    await cluster.rounds(follower);
    expect([follower.counts.gaps, follower.restorableAt]).toEqual([1, before]);
    await expect(keysAt('newest')).rejects.toThrow(`The nearest that can: --at ${isoTime(before)}`);
    await write('d');
    expect([await keysAt('newest'), await keysAt({ time: before })]).toEqual(['a b c d', 'a b']);
    await expect(keysAt({ revision: 100 })).rejects.toThrow('as far as revision 3, and the follower was away');
    expect(await backup('list')).toEqual({ code: 0, said: expect.stringContaining('GAP: the follower was away') });
  });

  test('removes only what the time to keep does not need, even if its clock jumps', async () => {
    follower = cluster.follower(target, { snapshotMs: 2_000, keepMs: 64_000 });
    const times = await write(...'bcdefghijklm');
    expect(await keysAt({ revision: 2 })).toBe('a');
    cluster.now += 365 * 24 * 3_600_000;
    await write('n', 'o');
    expect(await keysAt({ time: times[9]! })).toBe('a b c d e f g h i j k');
    await expect(keysAt({ time: times[0]! })).rejects.toThrow('the backup begins later');
    expect(fileOf(3)).toBeUndefined();
    expect(await backup('verify')).toMatchObject({ code: 0 });
  });

  test('refuses the backup of another cluster, and changes nothing', async () => {
    const label = readFileSync(join(folder, 'backup.json'));
    cluster.cluster = 'other';
    await expect(cluster.follower(target).round()).rejects.toThrow('holds the backup of cluster followed');
    expect(readFileSync(join(folder, 'backup.json'))).toEqual(label);
  });

  test('stops the one before it first, and only then looks where the backup ends', async () => {
    const list: Target['list'] = async () => {
      const files = await target.list();
      await expect(write('b', 'c')).rejects.toThrow('another follower has taken over');
      return files;
    };
    await cluster.rounds(cluster.follower({ ...target, list }));
    expect(await keysAt('newest')).toBe('a b');
  });

  test("does not write over somebody else's backup.json", async () => {
    const path = join(root, 'backup.json');
    writeFileSync(path, '{"photos":[]}');
    await expect(cluster.follower(await openTarget(root)).round()).rejects.toThrow('choose another place');
    expect(readFileSync(path, 'utf8')).toBe('{"photos":[]}');
  });

  test('ends if another one has taken over, or the target is gone', async () => {
    const second = cluster.follower(target);
    await cluster.rounds(second);
    cluster.put('b');
    await expect(follower.round()).rejects.toThrow('another follower has taken over');
    rmSync(folder, { recursive: true });
    await expect(second.round()).rejects.toThrow('the backup is no longer there');
  });
});

describe('a file that is not as it was written', () => {
  const change = (path: string, how: (bytes: Buffer) => Uint8Array): void =>
    writeFileSync(path, how(readFileSync(path)));

  test.each<[string, (path: string) => void]>([
    ['missing', (path) => rmSync(path)],
    ['cut off', (path) => change(path, (bytes) => bytes.subarray(0, -1))],
    ['changed', (path) => change(path, (bytes) => bytes.map((byte, at) => (at === 40 ? byte ^ 1 : byte)))],
    ['of another time', (path) => renameSync(path, path.replace('.000Z', '.001Z'))],
  ])('%s: it is named, and nothing is restored past it', async (_, hurt) => {
    const [before = 0] = await write('b', 'c', 'd');
    hurt(join(folder, fileOf(4)));
    const named = { code: 1, said: expect.stringContaining('000000000004-') };
    const into = join(root, 'new');
    const verified = await backup('verify');
    expect(verified).toEqual(named);
    expect(verified.said).not.toContain('nothing can be restored');
    expect(await backup('restore', '--into', into)).toEqual(named);
    expect(existsSync(join(into, 'learner-1'))).toBe(false);
    await expect(keysAt({ revision: 5 })).rejects.toThrow('000000000004-');
    expect(await keysAt({ time: before })).toBe('a b');
    // A follower that starts makes the backup whole again from there on.
    await cluster.rounds(cluster.follower(target), 2);
    expect(await keysAt('newest')).toBe('a b c d');
  });

  test('no byte of a snapshot or a segment can change, and none can be cut off, unnoticed', async () => {
    await write('b');
    const noticed = async (name: string, bytes: Uint8Array): Promise<boolean> => {
      const get = async function* (): AsyncGenerator<Uint8Array> {
        yield bytes;
      };
      try {
        for await (const _frame of readFile({ ...target, get }, name, 'followed'));
        return false;
      } catch (error) {
        return error instanceof SynodError && error.code === 'DATA_LOSS' && error.message.includes(name);
      }
    };
    for (const name of ['000000000001.snapshot', fileOf(3)]) {
      const bytes = readFileSync(join(folder, name));
      const unnoticed = [];
      for (let at = 0; at < bytes.length; at++)
        for (const hurt of [bytes.subarray(0, at), bytes.map((byte, i) => (i === at ? byte ^ 2 : byte))])
          if (!(await noticed(name, hurt))) unnoticed.push(at);
      expect([await noticed(name, bytes), unnoticed]).toEqual([false, []]);
    }
  });

  test.each<[string, (path: string) => void]>([
    ['missing', (path) => rmSync(path)],
    ['cut off', (path) => change(path, (bytes) => bytes.subarray(0, 9))],
  ])('a label that is %s is named, costs no point, and is written anew', async (_, hurt) => {
    await write('b');
    hurt(join(folder, 'backup.json'));
    expect(await keysAt('newest')).toBe('a b');
    expect(await backup('verify')).toEqual({ code: 1, said: expect.stringContaining('backup.json') });
    cluster.cluster = 'other';
    await expect(cluster.follower(target).round()).rejects.toThrow('holds the backup of cluster followed');
    cluster.cluster = 'followed';
    await cluster.rounds(cluster.follower(target));
    expect(await backup('verify')).toMatchObject({ code: 0 });
  });

  test('a wrong number in the label removes no file', async () => {
    follower = cluster.follower(target, { snapshotMs: 1_000 });
    await write('b');
    const files = readdirSync(folder);
    change(join(folder, 'backup.json'), (bytes) => Buffer.from(String(bytes).replace('"first":1', '"first":9')));
    await write('c');
    expect(follower.counts.snapshots).toBe(1);
    expect(readdirSync(folder)).toEqual(expect.arrayContaining(files));
  });

  test('damage to the segment that completes a snapshot hides neither the list nor earlier revisions', async () => {
    follower = cluster.follower(target, { snapshotMs: 1_000 });
    await write('b', 'c');
    change(join(folder, fileOf(4)), (bytes) => bytes.subarray(0, -1));
    expect(await keysAt({ revision: 3 })).toBe('a b');
    await expect(keysAt({ revision: 4 })).rejects.toThrow('000000000004-');
    expect(await backup('list')).toEqual({ code: 1, said: expect.stringMatching(/Snapshots:.*000000000004-/s) });
    change(join(folder, fileOf(2)), (bytes) => bytes.subarray(0, -1));
    await expect(keysAt({ revision: 3 })).rejects.toThrow('000000000002-');
  });

  test('a missing snapshot is named, and an earlier one takes its place', async () => {
    follower = cluster.follower(target, { snapshotMs: 1_000 });
    await write('b', 'c');
    rmSync(join(folder, '000000000003.snapshot'));
    expect(await backup('list')).toEqual({
      code: 1,
      said: expect.stringContaining('000000000003.snapshot is missing'),
    });
    expect(await keysAt('newest')).toBe('a b c');
  });

  test('verify finds entries with right checksums that do not lead to the next snapshot', async () => {
    follower = cluster.follower(target, { snapshotMs: 1_000 });
    await write('b', 'c');
    const frames: Frame[] = [];
    for await (const frame of readFile(target, fileOf(3), 'followed')) frames.push(frame);
    for (const { $case, value } of frames)
      if ($case === 'batch') value.values.set(Buffer.from('OF'), Buffer.from(value.values).indexOf('of b'));
    await writeFile(target, fileOf(3), frames);
    const said = expect.stringContaining('do not lead to the digest that it has in 000000000003.snapshot');
    expect(await backup('verify')).toEqual({ code: 1, said });
  });
});

describe('the command line', () => {
  test.each([
    [[], 'give either --into DIR'],
    [['--into-store', 'x', '--at', '1m', '--revision', '2'], 'not both'],
    [['--into-store', 'x', '--at', '2027-02-30 10:00'], '--at must be a time'],
    [['--into-store', 'x', '--acceptors', '5'], '--acceptors has no effect here'],
  ])('restore %j is refused', async (args, text) => {
    expect(await backup('restore', ...args)).toEqual({ code: 2, said: expect.stringContaining(text) });
  });

  test('a time has a zone, is local, or is so long ago', () => {
    const times = ['2027-01-05T10:00:00+01:00', '2027-01-05 09:00', '10m'].map((text) =>
      parseTime(text, '--at', BEGIN),
    );
    expect(times).toEqual([BEGIN, new Date(2027, 0, 5, 9).getTime(), BEGIN - 600_000]);
  });

  test.each([
    '2027-01-05 09:00:00 UTC',
    '2027-01-05 10:00:00 +0100',
    '2027-01-05 10:00:00.000 +0100 CET',
    '2027-01-05t09:00z',
    '2027-01-05T10:00+01',
    '2027-01-05T10:00:00+01:00[Europe/Berlin]',
    '2027-01-05[Pacific/Gambier]',
    '1 hour ago',
  ])('%s is a time', (text) => {
    expect(parseTime(text, '--at', BEGIN + 3_600_000)).toBe(BEGIN);
  });

  test.each(['2027-01-05 09:00 CET', '2027-01-05T09:00+05:00[Europe/Berlin]', '05/01/2027', '0', '1736067600'])(
    '%s is no time',
    (text) => expect(() => parseTime(text, '--at', BEGIN)).toThrow('--at must be a time'),
  );

  test('a duration may have several parts, and a time may name its zone', () => {
    const times = ['1h30m5s', '2026-10-25 01:59[Europe/Berlin]', '2026-10-25 03:00[Europe/Berlin]'];
    expect(times.map((text) => isoTime(parseTime(text, '--at', BEGIN)))).toEqual([
      '2027-01-05T07:29:55.000Z',
      '2026-10-24T23:59:00.000Z',
      '2026-10-25T02:00:00.000Z',
    ]);
  });

  test.each([
    ['2026-10-25 02:30', 'Europe/Berlin', /occurs twice .* 2026-10-25T02:30:00\+02:00 or 2026-10-25T02:30:00\+01:00$/],
    ['2026-03-29 02:30', 'Europe/Berlin', /does not exist in the time zone Europe.Berlin/],
    ['2026-07-01 12:00', 'Berlin', /the time zone "Berlin" is not known/],
  ])('%s is refused in %s, as a local time and with the zone in brackets', (time, zone, cause) => {
    expect(() => parseTime(`${time}[${zone}]`, '--at', BEGIN)).toThrow(cause);
    jest.replaceProperty(process, 'env', { ...process.env, TZ: zone });
    expect(() => parseTime(time, '--at', BEGIN)).toThrow(cause);
  });

  test('a dry run shows the point and writes nothing, and finds what would make the restore fail', async () => {
    const [b = 0, c = 0] = await write('b', 'c');
    const dryRun = (...args: string[]) => backup('restore', '--dry-run', '--json', '--scratch', root, ...args);
    const { code, said } = await dryRun('--at', isoTime(b + 500), '--into', join(root, 'new'));
    expect([code, JSON.parse(said)]).toEqual([0, { cluster: 'followed', at: isoTime(b + 500), time: isoTime(b) }]);
    expect(readdirSync(root)).toEqual(['backup']);
    const refused = (cause: string): object => ({ code: 1, said: expect.stringContaining(cause) });
    expect(await dryRun('--at', isoTime(c + 1))).toEqual(refused('the backup ends earlier'));
    expect(await dryRun('--revision', '9')).toEqual(refused('as far as revision 4'));
    writeFileSync(join(folder, fileOf(4)), 'damaged');
    expect(await dryRun()).toEqual(refused('000000000004-'));
  });
});
