/** Measures how much a running backup slows a cluster down, and how long it takes to restore a large store. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageFile } from '#shared/process/package-files.ts';
import type { Cluster } from '../../services/local/cluster.ts';
import { pointsOf, readCatalog } from '#shared/backup/catalog.ts';
import { openTarget } from '#shared/backup/target.ts';
import { SynodError } from '#shared/base/errors.ts';
import { bytesText } from '#shared/ops/text.ts';
import { KVService, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/until.ts';
import { prepareStore, PUT, storeLoad } from './loads.ts';
import type { BenchOptions } from './options.ts';
import { cpuUsOf, usageOf } from './resources.ts';
import { at, CALL, startSynod } from './sides.ts';
import type { Started } from './sides.ts';

type Say = (line: string) => void;

const SYNOD = packageFile('bin/synod.mjs');
const IN_FLIGHT = 100;
const VALUE_BYTES = 4_000;
const PUTS_AT_ONCE = 100;
const BACKUP_MS_MAX = 3_600_000;

/** Runs both measurements, and returns their tables as lines of Markdown. */
export async function measureBackup(
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: Say,
): Promise<string[]> {
  const lines: string[] = [];
  for (const [name, measure] of [
    ['puts', measurePuts],
    ['restore', measureRestore],
  ] as const) {
    if (options.only?.test(name) === false) continue;
    say('Starting a cluster …');
    const side = await startSynod(join(directory, name, 'data'), false, signal);
    let stopped: Promise<void> | undefined;
    const stop = (): Promise<void> => (stopped ??= side.stop());
    lines.push(
      ...(await measure({ ...side, stop }, join(directory, name), { ...options, signal }, say).finally(stop)),
      '',
    );
    rmSync(join(directory, name), { recursive: true });
  }
  return lines;
}

type Options = BenchOptions & { readonly signal: AbortSignal };

async function measurePuts(side: Started<Cluster>, directory: string, options: Options, say: Say): Promise<string[]> {
  const store = await side.store();
  await prepareStore(store);
  const run = async (follower?: number): Promise<{ rate: number; membersUs: number; followerUs: number }> => {
    const used = () => ({
      members: side.pids().reduce<number>((sum, pid) => sum + cpuUsOf(pid), 0),
      own: cpuUsOf(follower),
    });
    let answers = 0;
    let result = { rate: 0, membersUs: 0, followerUs: 0 };
    const hold = async (): Promise<void> => {
      await sleep(options.warmUpSeconds * 1_000, undefined, options);
      const [before, began, first] = [used(), performance.now(), answers];
      await sleep(options.seconds * 1_000, undefined, options);
      const [after, puts] = [used(), answers - first];
      const rate = (1_000 * puts) / (performance.now() - began);
      result = {
        rate,
        membersUs: (after.members - before.members) / puts,
        followerUs: (after.own - before.own) / puts,
      };
    };
    const faults = await storeLoad(store, PUT, IN_FLIGHT, { answered: () => answers++, hold });
    if (faults.length > 0) throw new SynodError('DATA_LOSS', faults.join('; '));
    return result;
  };
  await run();
  const pairs = [];
  for (let pair = 0; pair < options.pairs; pair++) {
    say(`Pair ${pair + 1} of ${options.pairs} …`);
    // Alternate which run comes first, because the store grows from run to run.
    const early = pair % 2 === 0 ? await run() : undefined;
    const followed = await withFollower(side.cluster!, join(directory, 'backup'), run);
    pairs.push({ followed, alone: early ?? (await run()) });
  }
  const median = (values: number[]): number => {
    const sorted = values.toSorted((a, b) => a - b);
    return (sorted[(sorted.length - 1) >> 1]! + sorted[sorted.length >> 1]!) / 2;
  };
  const row = (name: string, runs: readonly Awaited<ReturnType<typeof run>>[]): string =>
    `| ${name} | ${(['rate', 'membersUs', 'followerUs'] as const).map((key) => median(runs.map((each) => each[key])).toFixed(key === 'rate' ? 0 : 1)).join(' | ')} |`;
  const ratios = pairs.map(({ followed, alone }) => followed.rate / alone.rate);
  return [
    `| ${IN_FLIGHT} puts in flight | puts/s | members, µs a put | follower, µs a put |`,
    '| --- | --: | --: | --: |',
    row(
      'without a backup',
      pairs.map(({ alone }) => alone),
    ),
    row(
      'with one',
      pairs.map(({ followed }) => followed),
    ),
    '',
    `Rate with to rate without: median ${median(ratios).toFixed(2)}, of ${ratios.map((ratio) => ratio.toFixed(2)).join(', ')}`,
  ];
}

/**
 * Starts `synod backup`, waits until it has caught up, and calls `use`. Rejects if the backup is more than 10 s behind
 * afterwards.
 */
async function withFollower<T>(cluster: Cluster, to: string, use: (pid: number | undefined) => Promise<T>): Promise<T> {
  const args = [SYNOD, 'backup', '--to', to, '--log-level', 'warn'];
  const follower = spawn(process.execPath, args, { env: envOf(cluster), stdio: ['ignore', 2, 2] });
  const ended = once(follower, 'exit');
  const caughtUp = async (): Promise<void> => {
    const [now, target] = [Date.now(), await openTarget(to)];
    const hasPresent = async (): Promise<boolean> => {
      if (follower.exitCode !== null) throw new SynodError('UNAVAILABLE', 'the follower has ended');
      const catalog = await readCatalog(target).catch(() => undefined);
      return (catalog?.chains.flatMap(pointsOf).at(-1)?.time ?? 0) >= now;
    };
    await eventually('the backup has a point of the present', hasPresent, BACKUP_MS_MAX, 200);
  };
  try {
    await caughtUp();
    const result = await use(follower.pid);
    const { chains } = await readCatalog(await openTarget(to));
    const behindMs = Date.now() - (chains.flatMap(pointsOf).at(-1)?.time ?? 0);
    if (behindMs > 10_000) throw new SynodError('UNAVAILABLE', `the follower is ${behindMs} ms behind`);
    return result;
  } finally {
    follower.kill('SIGKILL');
    await ended;
  }
}

async function measureRestore(
  side: Started<Cluster>,
  directory: string,
  options: Options,
  say: Say,
): Promise<string[]> {
  const { megabytes, etcdutl, signal } = options;
  const cluster = side.cluster!;
  const [backup, file] = [join(directory, 'backup'), join(directory, 'etcd.snapshot')];
  say(`Writing ${megabytes} MB …`);
  const [address = ''] = (await side.store()).addresses;
  await at(address, undefined, async (store) => {
    for (let key = 0; key * VALUE_BYTES < megabytes * 1e6 && !signal.aborted;) {
      const success = Array.from({ length: PUTS_AT_ONCE }, () => {
        const value = { key: Buffer.from(`large/${String(key++).padStart(9, '0')}`), value: randomBytes(VALUE_BYTES) };
        return { request: { $case: 'requestPut', value } } as const;
      });
      await store.unary(KVService.txn, TxnRequest.fromPartial({ success }), CALL);
    }
  });
  say('Backing up …');
  await withFollower(cluster, backup, () => Promise.resolve());
  const ctl = (...args: string[]): Promise<string> =>
    timed(process.execPath, [SYNOD, 'ctl', ...args], envOf(cluster), signal);
  if (etcdutl !== undefined) await ctl('snapshot', 'save', file, '--format', 'etcd');
  await side.stop();
  rmSync(join(directory, 'data'), { recursive: true });
  say('Restoring …');
  const ours = await ctl('backup', 'restore', backup, '--into', join(directory, 'restored'));
  const theirs = ['snapshot', 'restore', file, '--data-dir', join(directory, 'etcd')];
  return [
    `| ${megabytes} MB in values of ${VALUE_BYTES} B | seconds | peak memory, without mapped files | with them |`,
    '| --- | --: | --: | --: |',
    `| synodctl backup restore | ${ours} |`,
    ...(etcdutl === undefined
      ? []
      : [`| etcdutl snapshot restore | ${await timed(etcdutl, theirs, process.env, signal)} |`]),
  ];
}

function envOf({ portBase, secret }: Cluster): NodeJS.ProcessEnv {
  return { ...process.env, SYNOD_PORT_BASE: String(portBase), SYNOD_SECRET: secret };
}

/** Runs a program and returns three table cells: elapsed time, peak anonymous memory and peak resident memory. */
async function timed(program: string, args: string[], env: NodeJS.ProcessEnv, signal: AbortSignal): Promise<string> {
  const began = performance.now();
  const child = spawn(program, args, { env, signal, stdio: ['ignore', 'ignore', 'pipe'] });
  let [stderr, anonymous, resident] = ['', 0, 0];
  child.stderr.on('data', (bytes) => (stderr += String(bytes)));
  const timer = setInterval(() => {
    const { anonymousBytes, rssBytes } = usageOf(child.pid);
    [anonymous, resident] = [Math.max(anonymous, anonymousBytes), Math.max(resident, rssBytes)];
  }, 20);
  const [code] = (await once(child, 'close').finally(() => clearInterval(timer))) as [number | null];
  if (code !== 0) throw new SynodError('FAILED_PRECONDITION', `${program} ${args.join(' ')} has failed: ${stderr}`);
  return `${((performance.now() - began) / 1_000).toFixed(2)} | ${bytesText(anonymous)} | ${bytesText(resident)}`;
}
