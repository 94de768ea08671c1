/** `synod/embedded`: clusters in memory and on disk, and what they leave to the process around them. */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, describe, expect, jest, test } from '@jest/globals';
import { startCluster } from '../../services/local/embedded/index.ts';
import type { Cluster, ClusterOptions } from '../../services/local/embedded/index.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { connect } from '#shared/client/index.ts';
import { defaultAddresses } from '#shared/client/addresses.ts';
import { MissingLogs } from '../../services/learner/copy/missing.ts';
import { connect as connectTo } from '#shared/rpc/connection.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { eventually } from '../support/cluster.ts';
import { untilKnown } from '../support/refusal.ts';
import { ROOT } from '../support/source.ts';

jest.setTimeout(180_000);
const PATIENT = { timeoutMs: 60_000 };
const SMALL = { proposers: 1, learners: 1 };

const temporary = mkdtempSync(join(tmpdir(), 'synod-embedded-'));
const newFolder = (): string => mkdtempSync(join(temporary, 'data-'));
const clusters: Cluster[] = [];

async function start(options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster(options);
  clusters.push(cluster);
  return cluster;
}

/** Empty where the system does not tell. */
function openFiles(): string[] {
  const FOLDER = '/proc/self/fd';
  return (existsSync(FOLDER) ? readdirSync(FOLDER) : []).flatMap((fd) => {
    try {
      return [readlinkSync(join(FOLDER, fd))];
    } catch {
      // It was closed meanwhile.
      return [];
    }
  });
}

afterEach(async () => {
  jest.restoreAllMocks();
  for (const cluster of clusters.splice(0)) await cluster.close();
});

afterAll(() => {
  rmSync(temporary, { recursive: true, force: true });
});

describe('in memory', () => {
  test('two clusters run at once, share nothing, and are found by their endpoints', async () => {
    const lines: string[] = [];
    const [one, other] = await Promise.all([start(SMALL), start({ ...SMALL, onLog: (line) => lines.push(line) })]);
    await untilKnown(() => one.connect(PATIENT).store.put('colour', 'blue'));
    expect(await other.connect(PATIENT).store.get('colour')).toBeUndefined();
    expect(lines.map((line) => JSON.parse(line) as unknown)).toContainEqual(
      expect.objectContaining({ role: 'acceptor', id: 3, msg: 'the acceptor serves' }),
    );

    const { proposers, learners, stores } = defaultAddresses({ SYNOD_ENDPOINTS: one.endpoints });
    const stranger = connect({ proposers, learners, stores, ...PATIENT });
    try {
      expect((await stranger.store.get('colour'))?.text).toBe('blue');
      expect((await stranger.propose('orders', 'tea')).slot).toBeGreaterThanOrEqual(0);
    } finally {
      stranger.close();
    }

    expect(() => one.connect({ stores } as object)).toThrow('cluster.connect has no option "stores"');
    await one[Symbol.asyncDispose]();
    expect(() => one.connect()).toThrow('the cluster is closed');
  });

  test('a CommonJS program hears nothing of it, keeps its signals and its directory, and ends after close, also amid faults', async () => {
    const cwd = newFolder();
    const program = `
      const own = require('node:module').createRequire(${JSON.stringify(join(ROOT, 'package.json'))});
      const seen = () => ({
        listeners: process.eventNames().map((name) => [String(name), process.listenerCount(name)]),
        metrics: own('prom-client').register.getMetricsAsArray().length,
      });
      const before = seen();
      let observers = 0;
      const { prototype } = require('node:perf_hooks').PerformanceObserver;
      prototype.observe = () => observers++;
      own('synod/embedded');
      own('synod/testing').startTestCluster().then(async (cluster) => {
        const synod = cluster.connect({ timeoutMs: 60000 });
        const put = () => synod.store.put('colour', 'blue').catch((error) => (error.outcome === 'unknown' ? put() : Promise.reject(error)));
        await put();
        // Calls of members that cannot end are in progress at the close.
        await cluster.delay(['acceptor-1', 'learner-2'], 60000);
        await cluster.partition(['acceptor-2']);
        await cluster.restart('learner-2');
        await synod.store.get('colour', { timeoutMs: 500 }).catch(() => undefined);
        const during = seen();
        const isKeptAlive = process.getActiveResourcesInfo().includes('TCPServerWrap');
        await cluster.close();
        console.log(JSON.stringify({ before, during, observers, isKeptAlive }));
      });`;
    const env = { ...process.env, TMPDIR: cwd };
    const { stdout, stderr } = await promisify(execFile)(process.execPath, ['-e', program], {
      cwd,
      env,
      timeout: 150_000,
    });
    const { before, during, ...rest } = JSON.parse(stdout) as Record<string, unknown>;
    expect(during).toEqual(before);
    expect(rest).toEqual({ observers: 0, isKeptAlive: true });
    expect(stderr).toBe('');
    expect(readdirSync(cwd)).toEqual([]);
  });
});

test('the end of a disk in memory also frees files that were removed just before', async () => {
  const disk = new MemoryDisk({ mayCrash: false });
  const [synced, fresh] = [
    await disk.open('synced', 'create'),
    await disk.syncDirectory().then(() => disk.open('fresh', 'create')),
  ];
  for (const file of [synced, fresh]) await file.write(0, new Uint8Array(100));
  for (const name of await disk.list()) await disk.remove(name);
  disk.wipe();
  expect([await synced.size(), await fresh.size()]).toEqual([0, 0]);
});

describe('on disk', () => {
  test('a start in the same directory has everything, and a member whose file is removed stops alone', async () => {
    const data = join(newFolder(), 'not', 'there');
    const first = await start({ data, acceptors: 4, proposers: 1 });
    const before = first.connect(PATIENT);
    await untilKnown(() => before.store.put('colour', 'blue'));
    await before.propose('orders', 'tea');
    await before.lock('printer', { ttlMs: 3_600_000 });
    await expect(startCluster({ data })).rejects.toThrow(`uses the data directory ${data}`);
    await first.close();

    await expect(startCluster({ data, acceptors: 3 })).rejects.toThrow(
      'has 4 acceptors, and the option acceptors is 3',
    );
    await expect(startCluster({ data, machines: 'missing.mjs' })).rejects.toThrow('missing.mjs cannot be loaded');

    let onError: (error: Error) => void = () => undefined;
    const failure = new Promise<Error>((resolve) => (onError = resolve));
    const second = await start({ data, onError });
    const after = second.connect(PATIENT);
    expect(second.endpoints.match(/acceptor=/g)).toHaveLength(4);
    expect((await after.store.get('colour'))?.text).toBe('blue');
    const { entries } = await after.read('orders', { linearizable: true });
    expect(entries.map(({ value }) => Buffer.from(value).toString())).toEqual(['tea']);
    // The first cluster's client released it at the end.
    await after.lock('printer', { ttlMs: 3_600_000, ...PATIENT });

    rmSync(join(data, 'learner-1', 'data.mdb'));
    expect((await failure).message).toMatch(/^learner-1 has failed and is stopped: .*data\.mdb/);
    expect((await after.store.get('colour'))?.text).toBe('blue');
  });

  test('an acceptor whose directory is lost is replaced at the next start, and a log function that throws stops nobody', async () => {
    const data = newFolder();
    const errors: Error[] = [];
    let lines = 0;
    // It fails in both ways: at once, and as a function that writes in the background.
    const onLog = (): unknown => {
      if (lines++ % 2 === 0) return Promise.reject(new Error('the log is full'));
      throw new Error('the log is full');
    };
    const first = await start({ data, ...SMALL, onLog, onError: (error) => errors.push(error) });
    await untilKnown(() => first.connect(PATIENT).store.put('colour', 'blue'));
    await first.close();
    expect(errors.map(({ message }) => message)).toEqual([expect.stringMatching(/^onLog has thrown.*the log is full/)]);
    for (const lost of ['acceptor-3', 'acceptor-1']) {
      rmSync(join(data, lost), { recursive: true });
      const later = await start({ data, ...SMALL });
      const synod = later.connect(PATIENT);
      await untilKnown(() => synod.store.put(lost, ''));
      expect((await synod.store.get('colour'))?.text).toBe('blue');
      await later.close();
    }
    expect(openFiles().filter((path) => path.startsWith(data))).toEqual([]);
  });

  test('a directory that was replaced is refused without a wait', async () => {
    const [data, aside] = [newFolder(), newFolder()];
    const [place, old] = [join(data, 'acceptor-3'), join(aside, 'old')];
    await (await start({ data, ...SMALL })).close();
    renameSync(place, old);
    await (await start({ data, ...SMALL })).close();
    rmSync(place, { recursive: true });
    renameSync(old, place);
    await expect(startCluster({ data, ...SMALL })).rejects.toMatchObject({
      code: 'FAILED_PRECONDITION',
      message: expect.stringContaining('the directory of acceptor-3 cannot come back'),
    });
    renameSync(place, old);
    await start({ data, ...SMALL });
  });

  test('a cluster that has lost most acceptors or all learners is refused, and starts once their folders are back', async () => {
    const [data, aside] = [newFolder(), newFolder()];
    // A first start that fails leaves no member's folder, and has lost nothing.
    await expect(startCluster({ data, ...SMALL, machines: 'missing.mjs' })).rejects.toThrow('cannot be loaded');
    for (const name of readdirSync(data).filter((each) => /-\d$/.test(each)))
      rmSync(join(data, name), { recursive: true });
    const first = await start({ data, ...SMALL });
    await untilKnown(() => first.connect(PATIENT).store.put('colour', 'blue'));
    await first.close();
    for (const lost of [
      ['acceptor-1', 'acceptor-2', 'acceptor-3', 'learner-1'],
      ['acceptor-1', 'acceptor-3'],
      ['learner-1'],
    ]) {
      for (const name of lost) renameSync(join(data, name), join(aside, name));
      // A fresh volume is as lost as a missing folder.
      mkdirSync(join(data, lost[0]!, 'lost+found'), { recursive: true });
      const refusal = await start({ data, ...SMALL }).then(() => '', String);
      expect(refusal).toContain(`has lost the data of ${lost.join(', ')}:`);
      expect(refusal.includes('After losing a majority')).toBe(!lost.includes('learner-1'));
      rmSync(join(data, lost[0]!), { recursive: true });
      for (const name of lost) renameSync(join(aside, name), join(data, name));
    }
    const [store, storeAside] = [join(data, 'learner-1', 'data.mdb'), join(aside, 'data.mdb')];
    renameSync(store, storeAside);
    writeFileSync(store, '');
    await expect(start({ data, ...SMALL })).rejects.toThrow('has lost the data of learner-1:');
    renameSync(storeAside, store);
    const later = await start({ data, ...SMALL });
    expect((await later.connect(PATIENT).store.get('colour'))?.text).toBe('blue');
  });

  test('a log whose module is gone does not keep the cluster from starting after a learner has lost its directory', async () => {
    const [data, machines] = [newFolder(), join(ROOT, 'docs/examples/seats.mjs')];
    const first = await start({ data, proposers: 1, machines });
    await untilKnown(() => first.connect(PATIENT).store.put('colour', 'blue'));
    await untilKnown(() => first.connect(PATIENT).execute('seats', '{"reserve":"12A","for":"Ada"}'));
    // Without a floor, the empty learner can be ready before it hears of the other one.
    const acceptors = [...first.endpoints.matchAll(/acceptor\w*=([^,]+)/g)].map(([, at = '']) => connectTo(at));
    const look = { header: undefined, log: 'synod.machine.seats', after: '', limit: 0, all: true };
    // The command may have been chosen without any one of them.
    await eventually('an acceptor drops the command', async () => {
      const said = await Promise.all(acceptors.map((each) => each.unary(AcceptorServiceService.logs, look, PATIENT)));
      return said.some(({ logs }) => (logs[0]?.floor ?? 0) > 1);
    }).finally(() => {
      for (const each of acceptors) each.close();
    });
    await first.close();
    rmSync(join(data, 'learner-2'), { recursive: true });
    // Without its own rule for a module, the start would take it for a learner that stays behind.
    const warned = jest.spyOn(process, 'emitWarning').mockReturnValue();
    const later = await start({ data, proposers: 1 });
    expect((await later.connect(PATIENT).store.get('colour'))?.text).toBe('blue');
    expect(JSON.stringify(warned.mock.calls)).not.toContain('modules: ');
  });

  test('the error for a damaged acceptor names it, and a way out that works', async () => {
    const data = newFolder();
    const first = await start({ data, ...SMALL });
    await untilKnown(() => first.connect(PATIENT).store.put('colour', 'blue'));
    await first.close();
    writeFileSync(join(data, 'acceptor-2', 'roster'), 'damaged');
    const message = await startCluster({ data, ...SMALL }).then(String, String);
    expect(message).toMatch(
      /acceptor-2 cannot start: .*roster.*move that acceptor's directory away.*if more than half/s,
    );
    expect(message).not.toMatch(/synodctl acceptor|this data directory|others go on/);
    rmSync(join(data, 'acceptor-2'), { recursive: true });
    const later = await start({ data, ...SMALL });
    expect((await later.connect(PATIENT).store.get('colour'))?.text).toBe('blue');
  });

  test('a quorum is known to be lost although a failed start has made an empty directory', async () => {
    const data = newFolder();
    await (await start({ data, ...SMALL })).close();
    rmSync(join(data, 'acceptor-1'), { recursive: true });
    writeFileSync(join(data, 'acceptor-2', 'roster'), 'damaged');
    await expect(start({ data, ...SMALL })).rejects.toThrow('acceptor-2 cannot start');
    rmSync(join(data, 'acceptor-2'), { recursive: true });
    await expect(start({ data, ...SMALL })).rejects.toThrow(
      /lost the data of acceptor-1, acceptor-2.*After losing a majority/,
    );
  });

  test('a cluster that has run does not begin anew on the empty folders that failed starts have made', async () => {
    const data = newFolder();
    const options = { data, proposers: 1 };
    await (await start(options)).close();
    const names = ['acceptor-1', 'acceptor-2', 'acceptor-3', 'learner-1', 'learner-2'];
    for (const name of names)
      truncateSync(join(data, name, name.startsWith('learner') ? 'data.mdb' : '0000000000.seg'), 4_096);
    // Each start names one member, and says to move its folder away.
    for (const left = new Set(names); left.size > 0;) {
      const [name = ''] = /\w+-\d(?= cannot start)/.exec(await start(options).then(() => '', String)) ?? [];
      expect(left.delete(name)).toBe(true);
      rmSync(join(data, name), { recursive: true });
    }
    await expect(start(options)).rejects.toThrow(/lost the data of acceptor-.*After losing a majority/);
  });

  test('an error of the system for a file in the folder is a SynodError', async () => {
    const data = newFolder();
    await (await start({ data, ...SMALL })).close();
    rmSync(join(data, 'acceptor-1'), { recursive: true });
    symlinkSync('acceptor-1', join(data, 'acceptor-1'));
    await expect(start({ data, ...SMALL })).rejects.toMatchObject({ code: 'FAILED_PRECONDITION' });
  });

  test('a learner that never gets a log does not keep the cluster from starting, and a warning names both', async () => {
    const data = newFolder();
    const first = await start({ data, proposers: 1 });
    await untilKnown(() => first.connect(PATIENT).store.put('colour', 'blue'));
    await first.close();
    const warned = jest.spyOn(process, 'emitWarning').mockReturnValue();
    // As if the log had diverged at one learner: the first that looks.
    const looked: unknown[] = [];
    jest.spyOn(MissingLogs.prototype, 'toCopy').mockImplementation(function (this: unknown) {
      if (looked.length === 0) looked.push(this);
      return this === looked[0] ? ['bad'] : [];
    });
    const later = await start({ data, proposers: 1 });
    expect((await later.connect(PATIENT).store.get('colour'))?.text).toBe('blue');
    const warnings = warned.mock.calls.filter(([, type]) => String(type) === 'SynodWarning').join('\n');
    expect(warnings.match(/learner-\d: copies: .*?log "bad"/g)).toHaveLength(1);
  });

  test('a start warns of logs that no learner has', async () => {
    const warned = jest.spyOn(process, 'emitWarning').mockReturnValue();
    const data = newFolder();
    await (await start({ data, ...SMALL })).close();
    expect(JSON.stringify(warned.mock.calls)).not.toContain('no learner has');
    jest.spyOn(MissingLogs.prototype, 'all').mockReturnValue(['gone']);
    jest.spyOn(MissingLogs.prototype, 'lost').mockReturnValue(['gone', 'synod.probe.1']);
    await start({ data, ...SMALL });
    expect(warned.mock.calls).toContainEqual([expect.stringContaining('all values of log "gone".'), 'SynodWarning']);
  });

  test('a directory of something else is refused', async () => {
    const data = newFolder();
    mkdirSync(join(data, 'acceptor-1'));
    writeFileSync(join(data, 'acceptor-1', 'identity.json'), '{}');
    await expect(startCluster({ data })).rejects.toThrow('(acceptor-1), but no init.json');
    writeFileSync(join(data, 'init.json'), '{}');
    await expect(startCluster({ data })).rejects.toThrow('init.json is damaged (cluster: ');
    writeFileSync(join(data, 'init.json'), '{"cluster":"a","local":{"acceptors":"3"}}');
    await expect(startCluster({ data })).rejects.toThrow(/is damaged \(local: acceptors: .*expected number/);
    writeFileSync(join(data, 'init.json'), '{"cluster":"","local":{"acceptors":3}}');
    await expect(startCluster({ data })).rejects.toThrow('is damaged (cluster: must not be empty');
  });
});

test.each([
  [{ acceptors: 1 }, 'the option acceptors of startCluster must be a whole number from 3 to 7, not 1'],
  [{ learners: '2' }, 'the option learners of startCluster must be a whole number from 1 to 20, not "2"'],
  [{ data: '' }, 'the option data of startCluster must be a path, not ""'],
  [{ dir: 'x' }, 'startCluster has no option "dir": it takes data, acceptors'],
  ['folder', 'the options of startCluster must be an object, not "folder"'],
])('the options %j are refused', async (options, message) => {
  await expect(startCluster(options as ClusterOptions)).rejects.toThrow(message);
});
