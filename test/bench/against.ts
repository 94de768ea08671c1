/**
 * Compares two clusters by alternating the same load between them: this build against another, or TLS against
 * plaintext.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster, ClusterOptions } from '../../services/local/cluster.ts';
import { casesOf, loadOf } from './cases.ts';
import type { Case } from './cases.ts';
import { median } from './histogram.ts';
import type { BenchOptions } from './options.ts';
import { Watch } from './resources.ts';
import { runLoad } from './workers.ts';

export interface Compared {
  readonly name: string;
  /**
   * Ratios of the first cluster to the second, one per pair of runs: proposals per second, median latency, and all
   * roles' CPU time per proposal.
   */
  readonly speed: readonly number[];
  readonly latency: readonly number[];
  readonly cpu: readonly number[];
  readonly failures: number;
}

/**
 * The warm-up before each run. A client process with 1,000 calls in flight needs this long for the JIT to compile its
 * code.
 */
const WARM_UP_MS = 2_000;

type Start = (options: ClusterOptions) => Promise<Cluster>;

/** Compares this build with the one in `other`, a checkout of another version that has been built. */
export async function measureAgainst(
  other: string,
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<Compared[]> {
  const file = join(resolve(other), 'dist/services/local/cluster.js');
  if (!existsSync(file)) throw new Error(`${other} has no build: run npm start there first`);
  const { startCluster: start } = (await import(pathToFileURL(file).href)) as { startCluster: Start };
  return measureBoth([startCluster, start], directory, options, signal, say);
}

/** Compares this build with TLS against the same build without TLS. */
export function measureTls(
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<Compared[]> {
  return measureBoth([(of) => startCluster({ ...of, tls: true }), startCluster], directory, options, signal, say);
}

async function measureBoth(
  starts: readonly [Start, Start],
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<Compared[]> {
  const clusters: Cluster[] = [];
  try {
    for (const [at, start] of starts.entries())
      clusters.push(await start({ data: join(directory, `data-${at}`), portBase: 'free', signal }));
    const [mine, theirs] = clusters as [Cluster, Cluster];
    for (const cluster of clusters)
      await run({ name: '', kind: 'unary', lanes: 100, valueBytes: 64 }, cluster, options);
    const compared: Compared[] = [];
    for (const each of casesOf(options)) compared.push(await compare(each, mine, theirs, options, say));
    return compared;
  } finally {
    for (const cluster of clusters) await cluster.stop();
  }
}

async function compare(
  each: Case,
  mine: Cluster,
  theirs: Cluster,
  options: BenchOptions,
  say: (line: string) => void,
): Promise<Compared> {
  const [speed, latency, cpu]: [number[], number[], number[]] = [[], [], []];
  let failures = 0;
  for (let pair = 0; pair < options.pairs; pair++) {
    // Alternate the order, so that drift in the machine's speed affects both clusters equally.
    const first = await run(each, pair % 2 === 0 ? mine : theirs, options);
    const second = await run(each, pair % 2 === 0 ? theirs : mine, options);
    const [a, b] = pair % 2 === 0 ? [first, second] : [second, first];
    speed.push(a.perSecond / b.perSecond);
    latency.push(a.p50Ms / b.p50Ms);
    cpu.push(a.cpuEach / b.cpuEach);
    failures += a.failures;
  }
  say(
    `  ${each.name}: ${median(speed).toFixed(2)} times as many proposals/s, ${median(latency).toFixed(2)} of the latency, ${median(cpu).toFixed(2)} of the processor time`,
  );
  return { name: each.name, speed, latency, cpu, failures };
}

async function run(each: Case, cluster: Cluster, options: BenchOptions) {
  const proposers = cluster.addresses('proposer');
  const watch = new Watch(() => cluster.members.map(({ role, id }) => ({ role, pid: cluster.pid(role, id) })));
  const { perSecond, latency, workers, failures } = await runLoad({
    ...loadOf(each, 'bench', options),
    warmUpMs: WARM_UP_MS,
    proposers: () => proposers,
    tls: cluster.tls,
  });
  if (perSecond === 0) throw new Error('no proposal was answered while it was measured: the machine is too busy');
  const cpuSeconds = Object.values(watch.stop()).reduce((sum, role) => sum + role.cpuSeconds, 0);
  const proposed = workers.reduce((sum, worker) => sum + worker.proposed, 0);
  return { perSecond, p50Ms: latency.percentileMs(0.5), failures, cpuEach: cpuSeconds / Math.max(1, proposed) };
}
