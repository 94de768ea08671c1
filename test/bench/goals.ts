/** What Synod aims for beside etcd, and the results of `bench compare` as Markdown and as a plot. */
import { median } from './histogram.ts';
import { plot } from './plot.ts';
import type { Panel } from './plot.ts';
import { count, mib, ms } from './report.ts';

/** What was measured of one side in one run. */
export interface Figures {
  readonly perSecond?: number;
  readonly meanMs?: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  /** Of all members together: processor time for each second, and proportional memory. */
  readonly cores?: number;
  readonly bytes?: number;
  /** Where each host is one process: the proportional memory of the largest. */
  readonly hostBytes?: number;
}

export interface Run extends Figures {
  /** Wrong answers, and acknowledged writes that are not there, or there twice. */
  readonly faults: readonly string[];
}

/** The runs of one case. Those at the same place of `synod` and `etcd` are a pair. */
export interface Pairs {
  readonly name: string;
  readonly synod: readonly Figures[];
  readonly etcd: readonly Figures[];
  /** Of all its runs, and of its warm-up. */
  readonly faults: readonly string[];
}

export interface CompareResult {
  readonly etcdVersion: string;
  readonly seconds: number;
  readonly pairs: number;
  readonly tls: boolean;
  readonly node: boolean;
  readonly h2load: boolean;
  readonly cases: readonly Pairs[];
}

/**
 * `≥`: the ratio is one of speeds, so of times it is etcd's to Synod's. `≤`: it is Synod's figure to etcd's.
 * `itself ≤`: the limits are for Synod's figure, and not for the ratio.
 */
type Bound = '≥' | '≤' | 'itself ≤';
type Goal = readonly [work: string, name: string, of: keyof Figures, bound: Bound, must: number | null, goal: number];

const GOALS: readonly Goal[] = [
  ['put, one client: latency', 'put 1', 'meanMs', '≤', 1.5, 1],
  ['puts, 10 in flight', 'put 10', 'perSecond', '≥', 1, 2],
  ['puts, 100 in flight', 'put 100', 'perSecond', '≥', 1.5, 2],
  ['puts, 100 in flight: p99', 'put 100', 'p99Ms', '≤', null, 1],
  ['puts, 1,000 in flight', 'put 1000', 'perSecond', '≥', 1.5, 2],
  ['puts, 1,000 in flight: p99', 'put 1000', 'p99Ms', '≤', null, 1],
  ['`Txn` on `mod_revision`, 4 KB, 100 in flight', 'txn', 'perSecond', '≥', 1.2, 2],
  ['linearizable gets, one client', 'get 1', 'perSecond', '≥', 1, 1.2],
  ['linearizable gets, 1,000 in flight', 'get 1000', 'perSecond', '≥', 1.5, 2.5],
  ['list of 100,000 keys, whole: speed', 'list', 'meanMs', '≥', 1, 2],
  ['list of 100,000 keys, in pages of 500: speed', 'pages', 'meanMs', '≥', 1, 2],
  ['delete of 100,000 keys: speed', 'delete', 'meanMs', '≥', 0.7, 1],
  ['renewals of 20,000 leases', 'renewals', 'perSecond', '≥', 0.5, 1],
  ['events to 1,000 watchers', 'watchers', 'perSecond', '≥', 1.2, 2],
  ["`Propose`, beside etcd's puts", 'Propose', 'perSecond', '≥', 2.5, 4],
  ["`ProposeStream`, beside etcd's puts", 'ProposeStream', 'perSecond', '≥', 8, 15],
  ['processor time at 150 puts a second', 'steady', 'cores', '≤', 1.5, 1],
  ['processor time when idle', 'idle', 'cores', '≤', 3, 1.5],
  ['gap after `kill -9` of the leader', 'gap killed', 'meanMs', '≤', 0.063, 0.03],
  ['gap after silence of the leader', 'gap vanished', 'meanMs', '≤', 0.5, 0.3],
  ['memory when idle, proportional', 'idle', 'bytes', 'itself ≤', null, 228 * 2 ** 20],
  ['memory of a host when idle, proportional', 'idle', 'hostBytes', 'itself ≤', null, 100e6],
  ['time from the start to ready', 'ready', 'meanMs', 'itself ≤', null, 4_000],
];

const TEXTS: Readonly<Record<keyof Figures, (figure: number) => string>> = {
  perSecond: (figure) => `${count(figure)}/s`,
  meanMs: ms,
  p50Ms: ms,
  p99Ms: ms,
  cores: (figure) => `${figure.toFixed(3)} cores`,
  bytes: mib,
  hostBytes: mib,
};

/** A row for each goal that was measured: work, must, goal, both medians, the ratio and its range, and the verdict. */
export function goalRows(cases: readonly Pairs[]): string[][] {
  return GOALS.flatMap((goal) => {
    const [, name, of] = goal;
    const pairs = cases.find((each) => each.name === name);
    return pairs?.synod[0]?.[of] === undefined ? [] : [rowOf(goal, pairs)];
  });
}

function rowOf([work, , of, bound, must, goal]: Goal, pairs: Pairs): string[] {
  const [synod, etcd] = [figuresOf(pairs.synod, of), figuresOf(pairs.etcd, of)];
  const isInverse = bound === '≥' && of !== 'perSecond';
  const ratios = synod.map((own, pair) => (isInverse ? (etcd[pair] ?? NaN) / own : own / (etcd[pair] ?? NaN)));
  const judged = median(bound === 'itself ≤' ? synod : ratios);
  const reaches = (limit: number): boolean => (bound === '≥' ? judged >= limit : judged <= limit);
  const limitText = (limit: number): string => (bound === 'itself ≤' ? `≤ ${TEXTS[of](limit)}` : `${bound} ${limit}`);
  const ratioText = (ratio: number): string => ratio.toFixed(ratio < 0.1 ? 3 : 2);
  const missed = must === null || reaches(must) ? 'goal missed' : '**must missed**';
  const verdict = reaches(goal) ? 'goal reached' : missed;
  return [
    work,
    must === null ? '' : limitText(must),
    limitText(goal),
    TEXTS[of](median(synod)),
    TEXTS[of](median(etcd)),
    ratioText(median(ratios)),
    `${ratioText(Math.min(...ratios))} – ${ratioText(Math.max(...ratios))}`,
    pairs.faults.length === 0 ? verdict : '**does not count**',
  ];
}

function figuresOf(runs: readonly Figures[], of: keyof Figures): number[] {
  return runs.map((run) => run[of] ?? NaN);
}

export function compareLines({ etcdVersion, seconds, pairs, tls, node, h2load, cases }: CompareResult): string[] {
  const shape = node ? 'three hosts, each one `synod node`' : 'three acceptors, two proposers, three learners';
  return [
    `Synod (${shape}) beside etcd ${etcdVersion} (three members), ` +
      `${tls ? 'with mutual TLS for clients and members' : 'without TLS'}, with values of 64 B. ` +
      (h2load ? 'The calls come from h2load, all to one key. ' : 'Puts and gets go round 1,000 keys. ') +
      (pairs === 1
        ? `One pair of runs of ${seconds} s: the figures are rough, so do not rely on the verdicts.`
        : `Medians of ${pairs} pairs of runs of ${seconds} s; a ratio is the median of the pairs' ratios.`),
    '',
    ...markdown(['work', 'must', 'goal', 'Synod', 'etcd', 'ratio', 'range', 'verdict'], goalRows(cases)),
    '',
    "`Propose` and etcd's puts have 1,000 calls in flight; `ProposeStream` is 8 streams with up to 1,024 values in flight each.",
    `A gap is the time without an acknowledged put: Synod loses ${node ? 'the host of ' : ''}its leading proposer, etcd its leading member.`,
    'Gaps, idle figures and the time until each member has answered a put are of new clusters, one at a time.',
  ];
}

/** A table with aligned columns. */
export function markdown(head: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const widths = head.map((title, at) => Math.max(3, title.length, ...rows.map((row) => row[at]?.length ?? 0)));
  return [head, widths.map((width) => '-'.repeat(width)), ...rows].map(
    (row) => `| ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(' | ')} |`,
  );
}

/** Throughput against latency of puts and of gets, with a point for each number of calls in flight. Undefined if neither was measured. */
export function comparePlot({ cases }: CompareResult): string | undefined {
  const panels = (['put', 'get'] as const).flatMap((call) => {
    const own = cases.filter(({ name, synod }) => name.startsWith(`${call} `) && synod[0]?.p50Ms !== undefined);
    own.sort((a, b) => inFlightOf(a) - inFlightOf(b));
    const title = `${call === 'get' ? 'linearizable get' : call}: ${own.map(inFlightOf).join(', ')} in flight`;
    return own.length === 0 ? [] : [panelOf(title, own, 'p50Ms'), panelOf(title, own, 'p99Ms')];
  });
  return panels.length === 0 ? undefined : plot(panels, 2);
}

function inFlightOf({ name }: Pairs): number {
  return Number(name.split(' ')[1]);
}

function panelOf(title: string, cases: readonly Pairs[], of: 'p50Ms' | 'p99Ms'): Panel {
  const pointOf = (runs: readonly Figures[]): [number, number] => [
    median(figuresOf(runs, of)),
    median(figuresOf(runs, 'perSecond')) / 1_000,
  ];
  return {
    title,
    x: `${of === 'p50Ms' ? 'median' : 'p99'} latency, ms`,
    y: 'thousand calls a second',
    isLogarithmic: true,
    series: [
      { name: 'Synod', points: cases.map(({ synod }) => pointOf(synod)) },
      { name: 'etcd', points: cases.map(({ etcd }) => pointOf(etcd)) },
    ],
  };
}
