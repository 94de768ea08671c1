/** Formats the results of `bench compare` as Markdown and as a plot. */
import { median } from './histogram.ts';
import { KEY_BYTES, VALUE_BYTES } from './key-space.ts';
import { plot } from './plot.ts';
import type { Panel } from './plot.ts';
import { count, mib, ms } from './report.ts';

/** The measurements of one side, Synod or etcd, in one run. */
export interface Figures {
  readonly perSecond?: number;
  readonly meanMs?: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  /** Totals over all members: `cores` is CPU seconds per second, and `bytes` is proportional memory (PSS). */
  readonly cores?: number;
  readonly bytes?: number;
  /** The proportional memory of the largest host. Set only when each host is one process (`--node`). */
  readonly hostBytes?: number;
}

export interface Run extends Figures {
  /** Why the run is invalid: wrong responses, or acknowledged writes that are missing or duplicated. */
  readonly faults: readonly string[];
}

/** The runs of one case. The entries of `synod` and `etcd` at the same index form a pair. */
export interface Pairs {
  readonly name: string;
  /** Whether etcd's tools/benchmark generated the load. */
  readonly byEtcdTool?: boolean;
  readonly synod: readonly Figures[];
  readonly etcd: readonly Figures[];
  /** The correctness failures of all runs of this case, including the warm-up. */
  readonly faults: readonly string[];
}

export interface CompareResult {
  readonly etcdVersion: string;
  readonly seconds: number;
  readonly pairs: number;
  readonly tls: boolean;
  readonly node: boolean;
  readonly keys: number;
  readonly cases: readonly Pairs[];
}

/**
 * A row of the table: its label, its case, and the figure to show. The ratio is Synod's figure divided by etcd's. Rows
 * marked `speed` show times, so their ratio is inverted.
 */
type Row = readonly [work: string, name: string, of: keyof Figures, ratio?: 'speed'];

const ROWS: readonly Row[] = [
  ['puts, one client', 'put 1', 'perSecond'],
  ['puts, 10 clients', 'put 10', 'perSecond'],
  ['puts, 100 clients', 'put 100', 'perSecond'],
  ['puts, 100 clients: p99', 'put 100', 'p99Ms'],
  ['puts, 1,000 clients', 'put 1000', 'perSecond'],
  ['puts, 1,000 clients: p99', 'put 1000', 'p99Ms'],
  ['puts of 10 KB, 100 clients', '10KB', 'perSecond'],
  ['puts of 300 KB, 10 clients', '300KB', 'perSecond'],
  ['`Txn` of ten puts, 100 clients', 'ten puts', 'perSecond'],
  ['`Txn` on `mod_revision`, 4 KB, 100 clients', 'txn', 'perSecond'],
  ['linearizable gets, one client', 'get 1', 'perSecond'],
  ['linearizable gets, 100 clients', 'get 100', 'perSecond'],
  ['linearizable gets, 1,000 clients', 'get 1000', 'perSecond'],
  ['list of 100,000 keys, whole: speed', 'list', 'meanMs', 'speed'],
  ['list of 100,000 keys, in pages of 500: speed', 'pages', 'meanMs', 'speed'],
  ['delete of 100,000 keys: speed', 'delete', 'meanMs', 'speed'],
  ['renewals of 20,000 leases', 'renewals', 'perSecond'],
  ['events to 1,000 watchers', 'watchers', 'perSecond'],
  ["`Propose`, beside etcd's puts", 'Propose', 'perSecond'],
  ["`ProposeStream`, beside etcd's puts", 'ProposeStream', 'perSecond'],
  ['processor time at 150 puts a second', 'steady', 'cores'],
  ['processor time when idle', 'idle', 'cores'],
  ['gap after `kill -9` of the leader', 'gap killed', 'meanMs'],
  ['gap after silence of the leader', 'gap vanished', 'meanMs'],
  ['memory when idle, proportional', 'idle', 'bytes'],
  ['memory of a host when idle, proportional', 'idle', 'hostBytes'],
  ['time from the start to ready', 'ready', 'meanMs'],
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

/**
 * Formats the rows that were measured: label, both medians, the ratio and its range, and whether higher or lower is
 * better.
 */
export function compareRows(cases: readonly Pairs[]): string[][] {
  return ROWS.flatMap((row) => {
    const [, name, of] = row;
    const pairs = cases.find((each) => each.name === name);
    return pairs?.synod[0]?.[of] === undefined ? [] : [formatRow(row, pairs)];
  });
}

function formatRow([work, , of, kind]: Row, pairs: Pairs): string[] {
  const [synod, etcd] = [figuresOf(pairs.synod, of), figuresOf(pairs.etcd, of)];
  const ratios = synod.map((own, pair) => (kind === 'speed' ? (etcd[pair] ?? NaN) / own : own / (etcd[pair] ?? NaN)));
  const ratioText = (ratio: number): string => ratio.toFixed(ratio < 0.1 ? 3 : 2);
  const counts = pairs.faults.length === 0;
  return [
    pairs.byEtcdTool === true ? `${work} †` : work,
    TEXTS[of](median(synod)),
    TEXTS[of](median(etcd)),
    counts ? ratioText(median(ratios)) : '**does not count**',
    counts ? `${ratioText(Math.min(...ratios))} – ${ratioText(Math.max(...ratios))}` : '',
    of === 'perSecond' || kind === 'speed' ? 'higher' : 'lower',
  ];
}

function figuresOf(runs: readonly Figures[], of: keyof Figures): number[] {
  return runs.map((run) => run[of] ?? NaN);
}

export function compareLines({ etcdVersion, seconds, pairs, tls, node, keys, cases }: CompareResult): string[] {
  const shape = node ? 'three hosts, each one `synod node`' : 'three acceptors, two proposers, three learners';
  return [
    `Synod (${shape}) beside etcd ${etcdVersion} (three members), ` +
      `${tls ? 'with mutual TLS for clients and members' : 'without TLS'}, on ${count(keys)} keys of ${KEY_BYTES} B with values of ${VALUE_BYTES} B. ` +
      (pairs === 1
        ? `One pair of runs of ${seconds} s: the figures are rough.`
        : `Medians of ${pairs} pairs of runs of ${seconds} s; a ratio is the median of the pairs' ratios.`),
    '',
    ...markdown(['work', 'Synod', 'etcd', 'ratio', 'range', 'better is'], compareRows(cases)),
    '',
    ...(cases.some(({ byEtcdTool }) => byEtcdTool) ? ["† The calls come from etcd's `tools/benchmark`."] : []),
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

/**
 * Plots throughput against latency for puts and gets, with one point for each level of concurrency. Returns undefined
 * if neither was measured.
 */
export function comparePlot({ cases }: CompareResult): string | undefined {
  const panels = (['put', 'get'] as const).flatMap((call) => {
    const own = cases.filter(
      ({ name, synod }) => new RegExp(`^${call} \\d+$`).test(name) && synod[0]?.p50Ms !== undefined,
    );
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
