/** `bench compare`: runs the same loads alternately on Synod and on a real etcd of three members. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { deleteMany, listMany, prepareManyKeys } from './bulk.ts';
import { measureGap } from './gaps.ts';
import type { Death } from './gaps.ts';
import { compareRows } from './compare-report.ts';
import type { CompareResult, Pairs, Run } from './compare-report.ts';
import { EtcdBenchmark } from './etcd-benchmark.ts';
import { Histogram } from './histogram.ts';
import { KeySpace, VALUE_BYTES } from './key-space.ts';
import * as loads from './loads.ts';
import type { Meter, Operation, Pace } from './loads.ts';
import { noCase } from './options.ts';
import type { BenchOptions } from './options.ts';
import { cpuUsOf, proportionalBytesOf } from './resources.ts';
import { benchmarkProgram, etcdProgram, startEtcd, startHosts, startSynod, untilServed } from './sides.ts';
import type { Side, Started, Store } from './sides.ts';
import { Target } from './target.ts';
import type { Claimed } from './target.ts';
import { unlessAborted, wait } from './workers.ts';

interface Case {
  /** The name that `--only` matches. */
  readonly name: string;
  /** If true, the case gets its own clusters, because its large values would distort later cases. */
  readonly isAlone?: boolean;
  readonly byEtcdTool?: boolean;
  /** Called once for each side, before the runs. */
  readonly prepare?: (store: Store) => Promise<void>;
  readonly run: (side: Started, seconds: number) => Promise<Run>;
}

/** What all cases of one comparison share. */
interface Comparison {
  readonly options: BenchOptions;
  readonly signal: AbortSignal;
  readonly keys: KeySpace;
  /** Starts a side in a new directory, which is removed when the side stops. */
  readonly start: (name: SideName) => Promise<Started>;
  /** Records and prints a case's results once all its runs are done. */
  readonly report: (done: Case, runs: Readonly<Record<SideName, readonly Run[]>>, faults?: string[]) => void;
}

const SIDES = ['synod', 'etcd'] as const;
type SideName = (typeof SIDES)[number];

/** The time between a load's first responses and the start of the measurement. */
const SETTLE_MS = 200;
const SILENCE_MS_MAX = 60_000;
/** The fraction of the warm-up time that each side gets. etcd needs little, because Go has no JIT. */
const WARM_UP_PART = { synod: 1, etcd: 0.1 };

/** Runs the comparison. The first argument is an empty directory on the disk to measure. */
export async function measureCompare(
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<CompareResult> {
  const { only, quick, tls, node, seconds, pairs } = options;
  const isWanted = ({ name }: Case): boolean => only?.test(name) ?? !(quick && name.startsWith('gap'));
  const keys = new KeySpace(options.keys);
  const tool = options.generator === 'etcd' ? benchmarkProgram(say) : undefined;
  const fresh = freshCases(options, signal).filter(isWanted);
  const warm = warmCases(keys, tool, signal).filter(isWanted);
  if (fresh.length + warm.length === 0) throw noCase(only);
  const { path, version } = etcdProgram(options.etcd, say);
  say(`The other side is etcd ${version}.`);
  const cases: Pairs[] = [];
  const comparison: Comparison = {
    options,
    signal,
    keys,
    start: async (name) => {
      const data = mkdtempSync(join(directory, `${name}-`));
      const side = await (name === 'synod'
        ? (node ? startHosts : startSynod)(data, tls, signal)
        : startEtcd(path, data, tls));
      return { ...side, stop: () => side.stop().then(() => rmSync(data, { recursive: true })) };
    },
    report: ({ name, byEtcdTool = false }, runs, earlier = []) => {
      const faults = SIDES.flatMap((side) => runs[side].flatMap((run) => run.faults.map((why) => `${side}: ${why}`)));
      const measured = { name, byEtcdTool, ...runs, faults: [...earlier, ...faults] };
      cases.push(measured);
      for (const [work, synod, etcd, ratio] of compareRows([measured]))
        say(`  ${work}: ${synod}, etcd ${etcd}, ratio ${ratio}`);
    },
  };
  for (const group of Map.groupBy(warm, ({ name, isAlone }) => (isAlone === true ? name : '')).values())
    await measureWarm(group, comparison);
  if (fresh.length > 0) await measureFresh(fresh, comparison);
  return { etcdVersion: version, seconds, pairs, tls, node, keys: keys.size, cases };
}

/**
 * Returns the order in which the sides run. It alternates from pair to pair, so that drift in the machine's speed
 * affects both equally.
 */
function turns(pairs: number): SideName[] {
  return Array.from({ length: pairs }, (_, pair) => (pair % 2 === 0 ? SIDES : SIDES.toReversed())).flat();
}

/**
 * Runs all cases on one warmed-up cluster per side. The side that is not being measured is paused, so that it uses no
 * CPU.
 */
async function measureWarm(
  cases: readonly Case[],
  { options, signal, keys, start, report }: Comparison,
): Promise<void> {
  const sides = new Map<SideName, Started>();
  const on = async <T>(name: SideName, work: (side: Started) => Promise<T>): Promise<T> => {
    for (const [each, side] of sides) side.signal(each === name ? 'SIGCONT' : 'SIGSTOP');
    const side = sides.get(name) ?? (await start(name));
    sides.set(name, side);
    await unlessAborted(signal, untilServed(side));
    return unlessAborted(signal, work(side));
  };
  try {
    const faults: string[] = [];
    const warmUp = async (name: SideName, { run }: Case, seconds: number): Promise<void> => {
      const found = await on(name, (side) => run(side, seconds * WARM_UP_PART[name]));
      faults.push(...found.faults.map((fault) => `${name}, while it was warmed: ${fault}`));
    };
    for (const name of SIDES) {
      await on(name, async (side) => keys.fill(await side.store()));
      // Warm up with few calls in flight. Batches are then small and frequent, so V8 optimises the per-batch code
      // soonest.
      await warmUp(name, storeCase('', keys.puts(VALUE_BYTES), 10), options.firstWarmUpSeconds);
    }
    for (const each of cases) {
      for (const name of SIDES.toReversed()) {
        await on(name, async (side) => each.prepare?.(await side.store()));
        if (options.warmUpSeconds > 0) await warmUp(name, each, options.warmUpSeconds);
      }
      const runs = { synod: [] as Run[], etcd: [] as Run[] };
      for (const name of turns(options.pairs))
        runs[name].push(await on(name, (side) => each.run(side, options.seconds)));
      report(each, runs, faults.splice(0));
    }
  } finally {
    for (const side of sides.values()) await side.stop();
  }
}

/** Runs the cases on a new cluster for each turn, with no other cluster running. */
async function measureFresh(cases: readonly Case[], { options, signal, start, report }: Comparison): Promise<void> {
  const all = cases.map((each) => ({ each, runs: { synod: [] as Run[], etcd: [] as Run[] } }));
  for (const name of turns(options.pairs)) {
    const side = await start(name);
    try {
      for (const { each, runs } of all) runs[name].push(await unlessAborted(signal, each.run(side, options.seconds)));
    } finally {
      await side.stop();
    }
  }
  for (const { each, runs } of all) report(each, runs);
}

function freshCases({ warmUpSeconds, node }: BenchOptions, signal: AbortSignal): Case[] {
  const idle = async (side: Side, seconds: number): Promise<Run> => {
    // Wait until startup work, such as JIT compilation, has finished, so that it does not count as idle load.
    await wait(2_000 * warmUpSeconds);
    const cores = watchCores(side);
    await wait(1_000 * seconds);
    const host = node && { hostBytes: Math.max(...side.pids().map(proportionalBytesOf)) };
    return { cores: cores(), bytes: sumOver(side, proportionalBytesOf), ...host, faults: [] };
  };
  const gap = (death: Death): Case => ({
    name: `gap ${death}`,
    run: async (side) => {
      const { ms, faults } = await measureGap(side, { death, isWholeHost: node, prefix: `${death}/`, signal });
      return { meanMs: ms, faults };
    },
  });
  return [
    { name: 'ready', run: ({ readyMs }) => Promise.resolve({ meanMs: readyMs, faults: [] }) },
    { name: 'idle', run: idle },
    gap('killed'),
    gap('vanished'),
  ];
}

function storeCase(name: string, operation: Operation, pace: Pace): Case {
  return { name, run: metered((store, meter) => loads.storeLoad(store, operation, pace, meter)) };
}

/**
 * A case that compares Synod's native proposals with etcd's puts. All runs share one log, so each is verified from the
 * slot at which it began.
 */
function nativeCase(name: string, load: typeof loads.streamLoad, keys: KeySpace): Case {
  const log = `bench-${name.toLowerCase()}`;
  const run: Case['run'] = async (side, seconds) => {
    if (side.cluster === undefined) return storeCase(name, keys.puts(VALUE_BYTES), 1_000).run(side, seconds);
    const target = new Target(side.cluster);
    const propose = (meter: Meter): Promise<Claimed[]> =>
      load(target.cluster.addresses('proposer'), log, meter, { tls: target.cluster.tls, valueBytes: VALUE_BYTES });
    try {
      const from = Math.min(...(await target.progress(log)).applied);
      const checked = metered(async (_, meter) => (await target.verify(log, await propose(meter), from)).faults);
      return await checked(side, seconds);
    } finally {
      target.close();
    }
  };
  return { name, run };
}

function listCase(name: string, keysInPage?: number): Case {
  return {
    name,
    prepare: prepareManyKeys,
    run: async (side, seconds) => listMany(await side.store(), seconds, keysInPage),
  };
}

/**
 * Returns the cases for warmed-up clusters. If `tool` (the path of etcd's benchmark) is given, it generates the puts.
 * It is not used for gets, because it reads only a single key.
 */
function warmCases(keys: KeySpace, tool: string | undefined, signal: AbortSignal): Case[] {
  const putCase = (name: string, clients: number, valueBytes = VALUE_BYTES, count = 1): Case =>
    tool === undefined
      ? storeCase(name, keys.puts(valueBytes, count), clients)
      : toolCase(name, () => new EtcdBenchmark(tool, keys.size, { clients, valueBytes, count }, signal));
  // Cases that grow the store come last, so that they do not affect the others.
  return [
    ...[1_000, 100, 10, 1].map((clients) => putCase(`put ${clients}`, clients)),
    storeCase('steady', keys.puts(VALUE_BYTES), { perSecond: 150 }),
    ...[1_000, 100, 1].map((clients) => storeCase(`get ${clients}`, keys.gets(), clients)),
    { name: 'watchers', run: metered((store, meter) => loads.watchersLoad(store, meter, VALUE_BYTES), loads.WATCHERS) },
    putCase('ten puts', 100, VALUE_BYTES, 10),
    nativeCase('Propose', loads.proposeLoad, keys),
    nativeCase('ProposeStream', loads.streamLoad, keys),
    listCase('list'),
    listCase('pages', 500),
    { name: 'delete', run: async (side) => deleteMany(await side.store()) },
    { ...storeCase('renewals', loads.RENEWAL, 1_000), prepare: loads.prepareLeases },
    { ...storeCase('txn', keys.updates(), 100), isAlone: true },
    { ...putCase('10KB', 100, 10_000), isAlone: true },
    { ...putCase('300KB', 10, 300_000), isAlone: true },
  ];
}

/**
 * A case that etcd's benchmark drives. Each side gets its own EtcdBenchmark, which sizes a run from that side's
 * previous rate.
 */
function toolCase(name: string, create: () => EtcdBenchmark): Case {
  const benchmarks = new Map<Side, EtcdBenchmark>();
  const run: Case['run'] = async (side, seconds) =>
    benchmarks.getOrInsertComputed(side, create).run(await side.store(), seconds);
  return { name, byEtcdTool: true, run };
}

/**
 * Turns a load into a measured run: lets it settle, then measures for the given seconds, or until the first response if
 * that takes longer. `load` resolves with its correctness failures. Each response counts as `each` operations.
 */
function metered(load: (store: Store, meter: Meter) => Promise<readonly string[]>, each = 1): Case['run'] {
  return async (side, seconds) => {
    const latency = new Histogram();
    let isMeasuring = false;
    let rates = {};
    const hold = async (): Promise<void> => {
      await wait(SETTLE_MS);
      const [cores, began] = [watchCores(side), performance.now()];
      isMeasuring = true;
      await wait(1_000 * seconds);
      while (latency.count === 0 && performance.now() - began < SILENCE_MS_MAX) await wait(10);
      isMeasuring = false;
      rates = { perSecond: (1_000 * latency.count) / (performance.now() - began), cores: cores() };
    };
    const answered = (ms: number): void => {
      if (isMeasuring) latency.add(ms, each);
    };
    const faults = await load(await side.store(), { hold, answered });
    if (latency.count === 0) throw new Error(`nothing was answered within ${SILENCE_MS_MAX} ms`);
    const [p50Ms, p99Ms] = [latency.percentileMs(0.5), latency.percentileMs(0.99)];
    return { ...rates, meanMs: latency.meanMs, p50Ms, p99Ms, faults };
  };
}

/** Returns a function that reports the average number of cores the members have used since this call. */
function watchCores(side: Side): () => number {
  const [before, began] = [sumOver(side, cpuUsOf), performance.now()];
  return () => (sumOver(side, cpuUsOf) - before) / 1_000 / (performance.now() - began);
}

function sumOver(side: Side, of: (pid: number | undefined) => number): number {
  return side.pids().reduce<number>((sum, pid) => sum + of(pid), 0);
}
