/** Formats the benchmark's results as text tables. */
import type { Compared } from './against.ts';
import type { CaseResult } from './cases.ts';
import type { CopyResult } from './copy.ts';
import type { DisksResult } from './disks.ts';
import type { Failover } from './failover.ts';
import { MODES } from './fast.ts';
import type { CompareResult } from './compare-report.ts';
import { median } from './histogram.ts';
import type { Contention, FastResult, Mode } from './fast.ts';
import type { MemoryResult } from './memory.ts';
import { plot } from './plot.ts';
import type { Replacement, ReplaceResult } from './replace.ts';
import type { TraceCost } from './trace.ts';
import type { SyncTime } from './sync-time.ts';

export interface Results {
  readonly when: string;
  readonly machine: string;
  readonly node: string;
  readonly commit: string | null;
  readonly syncTime: SyncTime;
  readonly cases: readonly CaseResult[];
  readonly failover: Failover | null;
  readonly memory: readonly MemoryResult[] | null;
  readonly disks: DisksResult | null;
  readonly trace: readonly TraceCost[] | null;
  readonly fast: FastResult | null;
  readonly copy: CopyResult | null;
  readonly against: readonly Compared[] | null;
  readonly tls: readonly Compared[] | null;
  readonly compare: CompareResult | null;
  readonly replace: ReplaceResult | null;
}

/** Returns the report's lines. `goals` adds the performance goals, and the detailed figures behind them. */
export function report(results: Results, goals: boolean): string[] {
  const { cases, failover, memory, disks, trace, fast, copy, against, tls, syncTime } = results;
  return [
    '',
    `${results.machine}, Node ${results.node}. One write of 4 KiB made durable: mean ${ms(syncTime.meanMs)}, p99 ${ms(syncTime.p99Ms)}.`,
    ...(cases.length === 0
      ? []
      : ['', ...(goals ? [...casesTable(cases), '', ...usageTable(cases)] : figuresTable(cases))]),
    ...(failover === null
      ? []
      : [
          '',
          `Failover after kill -9 of the leader: median ${ms(failover.medianMs)} of ${failover.gapsMs.map(ms).join(', ')}.`,
        ]),
    ...(memory ?? []).flatMap((each) => ['', ...memoryTable(each)]),
    ...(disks === null ? [] : ['', ...disksTable(disks)]),
    ...(trace === null ? [] : ['', ...traceTable(trace)]),
    ...(fast === null ? [] : ['', ...fastTable(fast)]),
    ...(copy === null ? [] : ['', copyLine(copy)]),
    ...(against === null ? [] : ['', ...comparedTable('This version to the other one', against)]),
    ...(tls === null ? [] : ['', ...comparedTable('With TLS to without', tls)]),
    ...replaceLines(results.replace),
    '',
    ...(goals ? [...targets(results), ...replaceTargets(results.replace)] : []),
    ...faultsOf(results).map((fault) => `DOES NOT COUNT: ${fault}`),
  ];
}

/** Returns the correctness failures that invalidate runs, or an empty list if there are none. */
export function faultsOf({ cases, failover, memory, disks, trace, fast, compare, replace }: Results): string[] {
  return [
    ...(replace?.faults ?? []).map((fault) => `replace: ${fault}`),
    ...cases.flatMap(({ name, verdict }) => verdict.faults.map((fault) => `${name}: ${fault}`)),
    ...(failover?.verdict.faults ?? []).map((fault) => `failover: ${fault}`),
    ...(memory ?? []).flatMap(({ faults }) => faults.map((fault) => `memory: ${fault}`)),
    ...(disks?.faults ?? []).map((fault) => `disks: ${fault}`),
    ...(trace ?? []).flatMap(({ name, faults }) => faults.map((fault) => `${name}: ${fault}`)),
    ...(compare?.cases ?? []).flatMap(({ name, faults }) => faults.map((fault) => `${name}: ${fault}`)),
    ...(fast?.alone.faults ?? []).map((fault) => `alone: ${fault}`),
    ...(fast?.contention ?? []).flatMap(({ mode, proposers, faults }) =>
      faults.map((fault) => `${MODES[mode].title}, ${proposers} at once: ${fault}`),
    ),
  ];
}

/** The default table: throughput and latency as a client sees them. */
function figuresTable(cases: readonly CaseResult[]): string[] {
  return [
    ...columns(
      ['case', 'proposals/s', 'p50', 'p99', 'failed'],
      cases.map(({ name, synod, failures }) => [
        name,
        count(synod.perSecond),
        ms(synod.p50Ms),
        ms(synod.p99Ms),
        String(failures),
      ]),
    ),
    '',
    'unary N: N proposals in flight, one call each. stream: proposeStream.',
  ];
}

function casesTable(cases: readonly CaseResult[]): string[] {
  const head = [
    'case',
    'proposals/s',
    'echo/s',
    'ratio',
    'mean',
    'p50',
    'p99',
    'p99.9',
    'echo mean',
    'acceptors/s',
    'learners/s',
    'drain',
    'failed',
    'counts',
  ];
  return columns(
    head,
    cases.map((each) => [
      each.name,
      count(each.synod.perSecond),
      count(each.echo.perSecond),
      ratioText(each.ratio),
      ...[each.synod.meanMs, each.synod.p50Ms, each.synod.p99Ms, each.synod.p999Ms, each.echo.meanMs].map(ms),
      count(each.votedPerSecond),
      count(each.appliedPerSecond),
      ms(each.learnersDrainMs),
      String(each.failures),
      each.verdict.counts ? `yes (${each.verdict.found})` : 'NO',
    ]),
  );
}

function usageTable(cases: readonly CaseResult[]): string[] {
  const roles = ['proposer', 'acceptor', 'learner'];
  return columns(
    ['CPU s and peak memory (anonymous)', ...roles, 'clients', 'echo server'],
    cases.map((each) => [
      each.name,
      ...roles.map((role) => {
        const usage = each.roles[role];
        if (usage === undefined) return '–';
        return `${usage.cpuSeconds.toFixed(1)} s, ${mib(usage.peakRssBytes)} (${mib(usage.peakAnonymousBytes)})`;
      }),
      `${each.synod.clientCpuSeconds.toFixed(1)} s`,
      `${each.echoCpuSeconds.toFixed(1)} s`,
    ]),
  );
}

function replaceLines(result: ReplaceResult | null): string[] {
  if (result === null) return [];
  const row = (name: string, each: Replacement): string[] => [
    name,
    ...[each.gapMs, each.slowestMs, each.calmGapMs].map(ms),
    count(each.calmPerSecond),
    ratioText(each.ratio),
    `${(each.completeMs / 1_000).toFixed(1)} s`,
  ];
  return [
    '',
    `An acceptor is replaced, with ${count(result.used)} logs in use and ${count(result.logs)} in all; ${count(result.acknowledged)} writes were acknowledged, and ${count(result.failed)} failed:`,
    ...columns(
      [
        'replacement',
        'longest gap',
        'slowest write',
        'gap before',
        'writes/s before',
        'while copying',
        'complete after',
      ],
      [...result.rounds.map((each, at) => row(String(at + 1), each)), row('median', result.median)],
    ),
  ];
}

function replaceTargets(result: ReplaceResult | null): string[] {
  if (result === null) return [];
  const { gapMs, ratio } = result.median;
  return [
    targetLine('replacing an acceptor: a gap of at most 300 ms at the median', gapMs <= 300, ms(gapMs)),
    targetLine('at least 0.7 of the writes while state is copied', ratio >= 0.7, ratioText(ratio)),
  ];
}

function targetLine(what: string, reached: boolean, value: string): string {
  return `${reached ? 'reached ' : 'MISSED  '} ${what}: ${value}`;
}

function traceTable(costs: readonly TraceCost[]): string[] {
  const rows = costs.map(({ name, pairs, medianRatio, eventsPerSecond, dropped }) => [
    name,
    String(pairs.length),
    medianRatio.toFixed(3),
    `${Math.min(...pairs.map(({ ratio }) => ratio)).toFixed(3)} – ${Math.max(...pairs.map(({ ratio }) => ratio)).toFixed(3)}`,
    count(eventsPerSecond),
    count(dropped),
  ]);
  return [
    'Proposals per second while all roles are followed, to those without a follower:',
    ...columns(['case', 'pairs', 'median', 'least – most', 'events/s', 'dropped'], rows),
  ];
}

function fastTable({ alone, contention, delayMs, acceptors }: FastResult): string[] {
  const { fast, multi, medianRatio, ratios } = alone;
  const range = `${Math.min(...ratios).toFixed(2)} – ${Math.max(...ratios).toFixed(2)}`;
  const cost = ({ paths: { fast: own, recovered } }: Contention): string =>
    recovered.count === 0 || own.count === 0 ? '–' : ms(recovered.p50Ms - own.p50Ms);
  const at = (of: { readonly count: number; readonly p50Ms: number }): string => (of.count === 0 ? '–' : ms(of.p50Ms));
  return [
    `${acceptors} acceptors, every message between roles held ${ms(delayMs)} each way.`,
    `One client alone at a proposer that does not lead: FAST p50 ${ms(fast.p50Ms)}, p99 ${ms(fast.p99Ms)}; ` +
      `Multi-Paxos p50 ${ms(multi.p50Ms)}, p99 ${ms(multi.p99Ms)}; ratio of the medians ${medianRatio.toFixed(2)} (${range}).`,
    '',
    ...columns(
      ['', 'proposers', 'proposals/s', 'p50', 'p99', 'collided', 'p50 fast', 'p50 recovered', 'cost', 'p50 led'],
      contention.map((each) => [
        ...[
          MODES[each.mode].title,
          String(each.proposers),
          count(each.perSecond),
          ms(each.all.p50Ms),
          ms(each.all.p99Ms),
        ],
        each.mode === 'multi' ? '–' : `${(each.collided * 100).toFixed(1)} %`,
        ...[at(each.paths.fast), at(each.paths.recovered), cost(each), at(each.paths.classic)],
      ]),
    ),
  ];
}

/** Throughput and collisions over the number of proposers. */
export function fastPlot({ contention, delayMs }: FastResult): string {
  const modes = Object.keys(MODES) as Mode[];
  const series = (of: (each: Contention) => number): { name: string; points: [number, number][] }[] =>
    modes.map((mode) => ({
      name: MODES[mode].title,
      points: contention.filter((each) => each.mode === mode).map((each) => [each.proposers, of(each)]),
    }));
  const x = 'proposers at once, on one log';
  const held = `messages held ${delayMs} ms each way`;
  return plot(
    [
      { title: 'Throughput', x, y: `proposals a second, ${held}`, series: series(({ perSecond }) => perSecond) },
      { title: 'Latency', x, y: 'median, ms', series: series(({ all }) => all.p50Ms) },
      { title: 'Collisions', x, y: '% of the proposals', series: series(({ collided }) => collided * 100) },
    ],
    2,
  );
}

function comparedTable(what: string, compared: readonly Compared[]): string[] {
  const cells = (ratios: readonly number[]): string[] => [
    median(ratios).toFixed(2),
    `${Math.min(...ratios).toFixed(2)} – ${Math.max(...ratios).toFixed(2)}`,
  ];
  return [
    `${what}: proposals per second, their median latency, and processor time of all roles for each proposal:`,
    ...columns(
      ['case', 'pairs', 'speed', 'least – most', 'latency', 'least – most', 'processor', 'least – most', 'failed'],
      compared.map(({ name, speed, latency, cpu, failures }) => [
        name,
        String(speed.length),
        ...cells(speed),
        ...cells(latency),
        ...cells(cpu),
        String(failures),
      ]),
    ),
  ];
}

function copyLine({ commands, counters, bytes, applySeconds, copySeconds }: CopyResult): string {
  return (
    `${count(commands)} commands for ${count(counters)} counters: applied in ${applySeconds.toFixed(1)} s, copied in ` +
    `${copySeconds.toFixed(2)} s (${mib(bytes)}), ${(applySeconds / copySeconds).toFixed(0)} times as fast.`
  );
}

function disksTable({ minutes, values, commands, puts, rows }: DisksResult): string[] {
  return [
    `Greatest size on disk in each quarter of ${minutes} minutes, with ${count(values)} values, ${count(commands)} commands and ${count(puts)} puts:`,
    ...columns(
      ['member', 'first', 'second', 'third', 'last'],
      rows.map(({ member, quarters }) => [member, ...quarters.map(mib)]),
    ),
  ];
}

function memoryTable({ writes, from, to, perSecond, rows }: MemoryResult): string[] {
  const percent = (growth: number): string => `${(growth * 100).toFixed(0)} %`;
  const worst = Math.max(...rows.map(({ growth }) => growth));
  const growing = rows.filter(({ diskBytes }) => !isBounded(diskBytes)).map(({ member }) => member);
  return [
    `${count(to)} ${writes} (${count(perSecond)} a second). Anonymous memory, and the greatest size on disk in each quarter:`,
    ...columns(
      ['member', `at ${count(from)}`, `at ${count(to)}`, 'growth', 'disk: first', 'second', 'third', 'last'],
      rows.map((row) => [
        row.member,
        mib(row.fromBytes),
        mib(row.toBytes),
        percent(row.growth),
        ...row.diskBytes.map(mib),
      ]),
    ),
    targetLine('memory of each role flat within 20 %', worst <= 0.2, percent(worst)),
    targetLine(
      'disks in the second half at most a quarter above the first',
      growing.length === 0,
      growing.length === 0 ? 'all' : `not of ${growing.join(', ')}`,
    ),
  ];
}

/**
 * Disk usage in the second half of a run may exceed that in the first half by this factor. Usage below SMALL_BYTES
 * counts as SMALL_BYTES.
 */
const GROWTH_MAX = 1.25;
const SMALL_BYTES = 16 * 1024 * 1024;

/** Whether disk usage has stopped growing, given its peak in each quarter of a run. */
export function isBounded([first = 0, second = 0, third = 0, last = 0]: readonly number[]): boolean {
  return Math.max(third, last) <= GROWTH_MAX * Math.max(first, second, SMALL_BYTES);
}

/** Compares the results with the performance goals. A missed goal does not affect the exit code. */
function targets({ cases, failover, fast, syncTime }: Results): string[] {
  const lines: string[] = [];
  const say = (what: string, reached: boolean, value: string): void => {
    lines.push(targetLine(what, reached, value));
  };
  const named = (name: string): CaseResult | undefined => cases.find((each) => each.name === name);
  const full = named('unary 1000 × 64 B');
  if (full !== undefined)
    say('unary at 1,000 in flight at least 0.7 of the bare server', (full.ratio ?? 0) >= 0.7, ratioText(full.ratio));
  const alone = named('unary 1 × 64 B');
  if (alone !== undefined) {
    const floor = alone.echo.meanMs + syncTime.meanMs;
    const times = alone.synod.meanMs / floor;
    say(
      'one client alone: mean at most 2.5 × (bare server + one sync)',
      times <= 2.5,
      `${times.toFixed(2)} × ${ms(floor)}`,
    );
  }
  const stream = named('stream × 64 B');
  if (stream !== undefined)
    say(
      'stream of 64 B: at least 100,000 a second into the acceptors',
      stream.votedPerSecond >= 100_000,
      count(stream.votedPerSecond),
    );
  if (failover !== null) say('failover under 200 ms at the median', failover.medianMs < 200, ms(failover.medianMs));
  if (fast !== null)
    say(
      'FAST alone at most 0.6 of the latency through a remote leader',
      fast.alone.medianRatio <= 0.6,
      fast.alone.medianRatio.toFixed(2),
    );
  return lines;
}

function columns(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const widths = head.map((title, at) => Math.max(title.length, ...rows.map((row) => row[at]?.length ?? 0)));
  return [head, ...rows].map((row) =>
    row.map((cell, at) => (at === 0 ? cell.padEnd(widths[at] ?? 0) : cell.padStart(widths[at] ?? 0))).join('  '),
  );
}

export function ratioText(ratio: number | null): string {
  return ratio === null ? '–' : ratio.toFixed(2);
}

export function count(value: number): string {
  return Math.round(value).toLocaleString('en-US');
}

export function ms(value: number): string {
  return `${value < 10 ? value.toFixed(2) : value.toFixed(0)} ms`;
}

export function mib(bytes: number): string {
  return `${(bytes / 1024 / 1024).toFixed(0)} MiB`;
}
