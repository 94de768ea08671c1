/** Synod beside a real etcd of three members: the same load on each of them in turn. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../../services/local/cluster.ts';
import { claimPortBase } from '../../services/local/layout.ts';
import { Etcd } from '../support/etcd.ts';
import { measureGaps } from './gaps.ts';
import { FIRST_WARM_UP_IN_FLIGHT, hasGoal, NAMES } from './goals.ts';
import type { CompareResult, Figures, Pairs } from './goals.ts';
import { Histogram } from './histogram.ts';
import * as loads from './loads.ts';
import type { Meter, Operation } from './loads.ts';
import { noCase } from './options.ts';
import type { BenchOptions } from './options.ts';
import { count } from './report.ts';
import { usageOf } from './resources.ts';
import { etcdProgram, etcdSide, synodSide } from './sides.ts';
import type { Side } from './sides.ts';
import { Target } from './target.ts';
import type { Claimed } from './target.ts';
import { unlessAborted, wait } from './workers.ts';

/** Resolves with the reasons why the run does not count. */
type Load = (meter: Meter) => Promise<readonly string[]>;

interface Case {
  readonly name: string;
  readonly inFlight: number;
  /** Cases with the same key run much the same code in the members. */
  readonly warms: unknown;
  /** Called once for each side, before the runs. */
  readonly prepare?: (address: string) => Promise<void>;
  readonly synod: Load;
  readonly etcd: Load;
}

type Sides = Readonly<Record<'synod' | 'etcd', Side>>;

/** From the first answers until a run is measured. */
const SETTLE_MS = 200;
const SILENCE_MS_MAX = 60_000;
/** A case without a goal gets this part of `--seconds`, and at most so many pairs. */
const OTHERS = { part: 1 / 3, pairs: 3 };

/** `folder`: an empty one, on the disk that is measured. */
export async function measureCompare(
  folder: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<CompareResult> {
  const { path, version } = etcdProgram(options.etcd, say);
  say(`The other side is etcd ${version}.`);
  const cases = await withSides(folder, path, signal, (sides, target) => measureCases(sides, target, options, say));
  const withGaps = options.only?.test('gap') ?? !options.quick;
  if (cases.length === 0 && !withGaps) throw noCase(options.only);
  // On clusters of their own, whose members have little to read when they start again.
  const gaps = withGaps ? await measureGaps({ folder, etcd: path, rounds: options.pairs, signal, say }) : [];
  const { seconds, pairs, firstWarmUpSeconds } = options;
  return { etcdVersion: version, seconds, pairs, firstWarmUpSeconds, cases, gaps };
}

async function withSides<T>(
  folder: string,
  program: string,
  signal: AbortSignal,
  use: (sides: Sides, target: Target) => Promise<T>,
): Promise<T> {
  const ends: (() => unknown)[] = [];
  try {
    const cluster = await startCluster({ data: join(folder, 'synod'), portBase: 'free', signal });
    const target = new Target(cluster);
    ends.push(
      () => cluster.stop(),
      () => target.close(),
    );
    const claim = await claimPortBase();
    ends.push(() => claim.release());
    mkdirSync(join(folder, 'etcd'));
    const etcd = await Etcd.start(program, join(folder, 'etcd'), claim.ports.slice(0, 6), true);
    ends.push(() => etcd.stop());
    const sides = { synod: synodSide(cluster), etcd: etcdSide(etcd) };
    return await unlessAborted(signal, use(sides, target));
  } finally {
    for (const end of ends.toReversed()) await end();
  }
}

function casesOf(sides: Sides, target: Target): Case[] {
  const onBoth = (
    load: (addresses: readonly string[], meter: Meter) => Promise<string[]>,
  ): Pick<Case, keyof Sides> => ({
    synod: async (meter) => load(await sides.synod.addresses(), meter),
    etcd: async (meter) => load(await sides.etcd.addresses(), meter),
  });
  /** `members`: how many of them are called. Default: all. */
  const store = (name: string, operation: Operation, inFlight = 1_000, members?: number): Case => ({
    name,
    inFlight,
    warms: operation,
    ...onBoth((addresses, meter) => loads.storeLoad(addresses.slice(0, members), operation, inFlight, meter)),
  });
  /** Beside etcd's puts. One log for all runs, so that its leader stays; each run is checked from where the log ended before. */
  const native = (name: string, log: string, load: (log: string, meter: Meter) => Promise<Claimed[]>): Case => ({
    ...store(name, loads.PUT),
    warms: log,
    synod: async (meter) => {
      const from = Math.min(...(await target.progress(log)).applied);
      return (await target.verify(log, await load(log, meter), from)).faults;
    },
  });
  const proposers = target.cluster.addresses('proposer');
  let manyGets: Operation | undefined;
  const curve = [1_000, 300, 100, 10, 1];
  return [
    ...curve.map((inFlight) => store(NAMES.put, loads.PUT, inFlight)),
    store('put at one member', loads.PUT, 1_000, 1),
    ...curve.map((inFlight) => store(NAMES.get, loads.GET, inFlight)),
    store('serializable get', loads.SERIALIZABLE_GET),
    store('one put, four gets', loads.MIXED),
    store('transaction', loads.TRANSACTION),
    store('lease renewal', loads.RENEWAL),
    { name: 'change for 1,000 watchers', inFlight: 1, warms: loads.watchersLoad, ...onBoth(loads.watchersLoad) },
    native(NAMES.propose, 'bench-unary', (log, meter) => loads.proposeLoad(proposers, log, 1_000, meter)),
    native(NAMES.stream, 'bench-stream', (log, meter) => loads.streamLoad(proposers, log, meter)),
    // The last one, so that no other case finds a larger store.
    {
      name: `${NAMES.get} of ${count(loads.MANY_KEYS)} keys`,
      inFlight: 1_000,
      warms: loads.getsOfManyKeys,
      prepare: loads.prepareManyKeys,
      ...onBoth((addresses, meter) => loads.storeLoad(addresses, (manyGets ??= loads.getsOfManyKeys()), 1_000, meter)),
    },
  ];
}

async function measureCases(
  sides: Sides,
  target: Target,
  options: BenchOptions,
  say: (line: string) => void,
): Promise<Pairs[]> {
  const titleOf = ({ name, inFlight }: Case): string => `${name} ${inFlight}`;
  const wanted = casesOf(sides, target).filter(
    (each) => options.only?.test(titleOf(each)) ?? (!options.quick || hasGoal(each)),
  );
  if (wanted.length === 0) return [];
  await prepareBoth(sides, loads.prepareStore);
  say('Warming up …');
  const firstFaults = await warmUp(sides, options.firstWarmUpSeconds);
  const warm = new Set<unknown>();
  const results: Pairs[] = [];
  for (const each of wanted) {
    const { name, inFlight, warms, prepare } = each;
    const faults = each === wanted[0] ? firstFaults : [];
    if (prepare !== undefined) await prepareBoth(sides, prepare);
    const run = async (side: keyof Sides, seconds: number): Promise<Clock> => {
      const clock = new Clock(sides[side], seconds);
      faults.push(...(await each[side](clock)).map((fault) => `${side}: ${fault}`));
      return clock;
    };
    // Node optimises code only after seconds of use, and one caller alone runs other code than a thousand do.
    if (hasGoal(each) || !warm.has(warms))
      for (const side of ['synod', 'etcd'] as const) await run(side, options.warmUpSeconds);
    warm.add(warms);
    const seconds = options.seconds * (hasGoal(each) ? 1 : OTHERS.part);
    const pairs = hasGoal(each) ? options.pairs : Math.min(options.pairs, OTHERS.pairs);
    const figures = { synod: [] as Figures[], etcd: [] as Figures[] };
    for (let pair = 0; pair < pairs; pair++)
      // The order changes each time, so that what drifts hurts both alike.
      for (const side of pair % 2 === 0 ? (['synod', 'etcd'] as const) : (['etcd', 'synod'] as const))
        figures[side].push((await run(side, seconds)).figures());
    results.push({ name, inFlight, ...figures, faults });
    const rates = (runs: readonly Figures[]): string => runs.map(({ perSecond }) => perSecond.toFixed(0)).join(', ');
    say(`  ${titleOf(each)}: ${rates(figures.synod)} a second, etcd ${rates(figures.etcd)}`);
  }
  return results;
}

async function prepareBoth({ synod, etcd }: Sides, prepare: (address: string) => Promise<void>): Promise<void> {
  for (const side of [synod, etcd]) await prepare((await side.addresses())[0] ?? '');
}

/** Synod's members need about 15 s of writes in all until Node has optimised what runs once for each batch. Resolves with faults. */
async function warmUp(sides: Sides, seconds: number): Promise<string[]> {
  const faults: string[] = [];
  for (const [name, side] of Object.entries(sides)) {
    const found = await loads.storeLoad(
      await side.addresses(),
      loads.PUT,
      FIRST_WARM_UP_IN_FLIGHT,
      new Clock(side, seconds),
    );
    faults.push(...found.map((fault) => `${name}, while it was warmed: ${fault}`));
  }
  return faults;
}

/** Lets a load settle, and then measures it for some seconds, or until its first answer if that takes longer. */
class Clock implements Meter {
  readonly #side: Side;
  readonly #seconds: number;
  readonly #latency = new Histogram();
  #isMeasuring = false;
  #spent = { ms: 0, membersUs: 0, generatorUs: 0 };

  constructor(side: Side, seconds: number) {
    this.#side = side;
    this.#seconds = seconds;
  }

  answered(ms: number): void {
    if (this.#isMeasuring) this.#latency.add(ms);
  }

  async hold(): Promise<void> {
    await wait(SETTLE_MS);
    const [members, generator, began] = [this.#membersUs(), process.cpuUsage(), performance.now()];
    this.#isMeasuring = true;
    await wait(1_000 * this.#seconds);
    while (this.#latency.count === 0 && performance.now() - began < SILENCE_MS_MAX) await wait(10);
    this.#isMeasuring = false;
    const ms = performance.now() - began;
    const { user, system } = process.cpuUsage(generator);
    this.#spent = { ms, membersUs: this.#membersUs() - members, generatorUs: user + system };
  }

  figures(): Figures {
    const { count, meanMs } = this.#latency;
    if (count === 0) throw new Error(`nothing was answered within ${SILENCE_MS_MAX} ms`);
    const { ms, membersUs, generatorUs } = this.#spent;
    return {
      perSecond: (1_000 * count) / ms,
      meanMs,
      p50Ms: this.#latency.percentileMs(0.5),
      p99Ms: this.#latency.percentileMs(0.99),
      membersUs: membersUs / count,
      generatorUs: generatorUs / count,
    };
  }

  #membersUs(): number {
    return 1e6 * this.#side.pids().reduce<number>((sum, pid) => sum + usageOf(pid).cpuSeconds, 0);
  }
}
