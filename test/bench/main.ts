/** The entry point of `npm run bench`. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { programFile } from '#shared/process/package-files.ts';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster, ClusterOptions, RoleCommand } from '../../services/local/cluster.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { makeDirectory } from '#shared/process/files.ts';
import { measureAgainst, measureTls } from './against.ts';
import { measureBackup } from './backup.ts';
import { casesOf, runCase, warmCluster } from './cases.ts';
import type { CaseResult } from './cases.ts';
import { measureCompare } from './compare.ts';
import { measureCopy } from './copy.ts';
import { KEPT, measureDisks } from './disks.ts';
import { measureFailover } from './failover.ts';
import { measureFast } from './fast.ts';
import { compareLines, comparePlot } from './compare-report.ts';
import { measureKeys } from './keys.ts';
import { measureMemory } from './memory.ts';
import { HELP, noCase, readOptions } from './options.ts';
import type { BenchOptions } from './options.ts';
import { measureReplace, REPLACING } from './replace.ts';
import { fastPlot, faultsOf, ratioText, report } from './report.ts';
import type { Results } from './report.ts';
import { measureScale } from './scale.ts';
import { measureServers, serverTable } from './server.ts';
import { syncTime } from './sync-time.ts';
import { Target } from './target.ts';
import { measureTrace } from './trace.ts';
import { unlessAborted } from './workers.ts';

const SYNC_WRITES = 300;

const say = (line: string): void => {
  console.error(line);
};

async function main(): Promise<number> {
  const options = optionsOrRefusal();
  if (options === 'help') {
    console.log(HELP);
    return 0;
  }
  if (options.what === 'server') {
    const directory = mkdtempSync(join(tmpdir(), 'synod-bench-'));
    try {
      const costs = await measureServers(options, directory, say);
      if (costs.cases.length === 0 && costs.idleBytes === undefined) throw noCase(options.only);
      for (const line of serverTable(costs)) console.log(line);
      return 0;
    } finally {
      rmSync(directory, { recursive: true });
    }
  }
  const hasFailover = options.what === 'all' && options.only?.test('failover') === true;
  if (['all', 'against', 'tls'].includes(options.what) && casesOf(options).length === 0 && !hasFailover)
    throw noCase(options.only);
  const when = new Date().toISOString().replaceAll(/[:.]/g, '-');
  makeDirectory(options.directory, 0o777);
  const directory = mkdtempSync(join(resolve(options.directory), 'bench-'));
  const abort = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => abort.abort());
  let cluster: Cluster | undefined;
  try {
    if (options.what === 'scale' || options.what === 'backup' || options.what === 'keys') {
      const tables = { scale: measureScale, backup: measureBackup, keys: measureKeys }[options.what];
      const lines = await tables(directory, options, abort.signal, say);
      if (lines.length === 0) throw noCase(options.only);
      for (const line of lines) console.log(line);
      return 0;
    }
    say('Measuring the disk …');
    const disk = await syncTime(directory, SYNC_WRITES);
    const begun = { ...NOTHING, when, syncTime: disk, commit: commit() };
    let results: Results;
    if (options.what === 'fast') results = { ...begun, fast: await measureFast(directory, options, abort.signal, say) };
    else if (options.what === 'copy') results = { ...begun, copy: await measureCopy(directory, options.to, say) };
    else if (options.what === 'tls')
      results = { ...begun, tls: await measureTls(directory, options, abort.signal, say) };
    else if (options.what === 'compare')
      results = { ...begun, compare: await measureCompare(directory, options, abort.signal, say) };
    else if (options.what === 'memory')
      results = { ...begun, memory: await measureMemory(directory, options, abort.signal, say) };
    else if (options.other !== undefined)
      results = { ...begun, against: await measureAgainst(options.other, directory, options, abort.signal, say) };
    else {
      say('Starting a cluster …');
      cluster = await startCluster({
        data: join(directory, 'data'),
        portBase: 'free',
        signal: abort.signal,
        ...settingsFor(options),
        ...(options.profile ? { roleCommand: profiled(join(resolve('results'), `profile-${when}`)) } : {}),
      });
      const measured = await unlessAborted(abort.signal, measure(cluster, options, abort.signal));
      results = { ...begun, ...measured };
    }
    show(results, options);
    return faultsOf(results).length === 0 ? 0 : 1;
  } finally {
    await cluster?.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

function show(results: Results, options: BenchOptions): void {
  const { when, fast, compare } = results;
  const file = options.out ?? join('results', `bench-${when}.json`);
  write(file, `${JSON.stringify(results, null, 2)}\n`);
  const lines = [...report(results, options.goals), ...(compare === null ? [] : compareLines(compare))];
  console.log(options.json ? JSON.stringify(results) : lines.join('\n'));
  say(`Results in ${file}`);
  const svg = compare === null ? fast && fastPlot(fast) : comparePlot(compare);
  if (typeof svg !== 'string') return;
  const picture = options.svg ?? `${file.replace(/\.json$/, '')}.svg`;
  write(picture, svg);
  say(`Plot in ${picture}`);
}

/**
 * Parses the command line. Usage errors, such as an unknown flag, become SynodErrors, which are printed without a stack
 * trace.
 */
function optionsOrRefusal(): ReturnType<typeof readOptions> {
  try {
    return readOptions(process.argv.slice(2));
  } catch (error) {
    throw error instanceof SynodError ? error : new SynodError('INVALID_ARGUMENT', `${messageOf(error)}; see --help`);
  }
}

/** Empty results. Each kind of run overrides its own fields. */
const NOTHING = {
  machine: `${cpus().length} × ${cpus()[0]?.model ?? 'unknown processor'}`,
  node: process.versions.node,
  cases: [],
  failover: null,
  memory: null,
  disks: null,
  trace: null,
  fast: null,
  copy: null,
  against: null,
  tls: null,
  compare: null,
  replace: null,
} as const;

function settingsFor({ what }: BenchOptions): Partial<ClusterOptions> {
  if (what === 'replace') return REPLACING;
  return what === 'disks' ? { roleArguments: { learner: KEPT } } : {};
}

function write(file: string, text: string): void {
  makeDirectory(dirname(file), 0o777);
  writeFileSync(file, text);
}

async function measure(
  cluster: Cluster,
  options: BenchOptions,
  signal: AbortSignal,
): Promise<Pick<Results, 'cases' | 'failover' | 'disks' | 'trace' | 'replace'>> {
  const target = new Target(cluster);
  try {
    const cases: CaseResult[] = [];
    const wanted = options.what === 'all' ? casesOf(options) : [];
    if (wanted.length > 0 || options.what === 'trace') {
      say('Warming up …');
      await warmCluster(target, options);
    }
    for (const [at, each] of wanted.entries()) {
      say(`${at + 1} of ${wanted.length}: ${each.name} …`);
      const result = await runCase(each, at + 1, target, options);
      const ratio = options.goals ? `, ${ratioText(result.ratio)} of the bare server` : '';
      say(`  ${result.synod.perSecond.toFixed(0)} proposals/s${ratio}`);
      cases.push(result);
    }
    const withFailover = options.what === 'all' && (options.only?.test('failover') ?? true);
    return {
      cases,
      failover: withFailover ? await measureFailover(target, options.failovers, say) : null,
      disks: options.what === 'disks' ? await measureDisks(target, options.minutes, signal, say) : null,
      replace: options.what === 'replace' ? await measureReplace(target, options, say) : null,
      trace: options.what === 'trace' ? await measureTrace(target, options, say) : null,
    };
  } finally {
    target.close();
  }
}

/** Returns a command that starts roles with `--cpu-prof`, so that each writes a CPU profile when it exits. */
function profiled(directory: string): RoleCommand {
  say(`Profiles go to ${directory}`);
  return (role) => ({
    command: process.execPath,
    arguments: [...['--cpu-prof', '--cpu-prof-dir', join(directory, role)], programFile(role)],
  });
}

function commit(): string | null {
  try {
    return execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim();
  } catch {
    // This is not a git checkout.
    return null;
  }
}

main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    say(
      `bench: ${error instanceof SynodError ? error.message : error instanceof Error ? String(error.stack) : messageOf(error)}`,
    );
    process.exit(1);
  },
);
