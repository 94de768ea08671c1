/** What Synod aims for beside etcd, and the results of `bench compare` as Markdown and as a plot. */
import type { Gaps } from './gaps.ts';
import { median } from './histogram.ts';
import { KEYS } from './loads.ts';
import { plot } from './plot.ts';
import type { Panel } from './plot.ts';
import { count, ms } from './report.ts';

/** One side in one run. */
export interface Figures {
  readonly perSecond: number;
  readonly meanMs: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Processor time for each answer, in microseconds: of all members, and of the process that makes the load. */
  readonly membersUs: number;
  readonly generatorUs: number;
}

/** The runs of one case. Those at the same place of `synod` and `etcd` are a pair. */
export interface Pairs {
  readonly name: string;
  readonly inFlight: number;
  readonly synod: readonly Figures[];
  readonly etcd: readonly Figures[];
  /** Wrong answers, and acknowledged writes that are not there, or there twice. */
  readonly faults: readonly string[];
}

export interface CompareResult {
  readonly etcdVersion: string;
  /** Of a case that has a goal. */
  readonly seconds: number;
  readonly pairs: number;
  /** Of puts on each side, before the first case. */
  readonly firstWarmUpSeconds: number;
  readonly cases: readonly Pairs[];
  readonly gaps: readonly Gaps[];
}

interface Goal {
  readonly title: string;
  readonly name: string;
  readonly inFlight: number;
  readonly of: 'perSecond' | 'meanMs' | 'p99Ms';
  /** Synod to etcd: the least for a rate, the most for a time. */
  readonly ratio: number;
}

export const NAMES = { put: 'put', get: 'linearizable get', propose: 'Propose', stream: 'ProposeStream' } as const;

/** Node optimises the code that runs once for each batch soonest with this many puts in flight. */
export const FIRST_WARM_UP_IN_FLIGHT = 10;

const GOALS: readonly Goal[] = [
  { title: 'put, 1,000 in flight', name: NAMES.put, inFlight: 1_000, of: 'perSecond', ratio: 1.5 },
  { title: 'put, 100 in flight', name: NAMES.put, inFlight: 100, of: 'perSecond', ratio: 1.5 },
  { title: 'put, 100 in flight: p99', name: NAMES.put, inFlight: 100, of: 'p99Ms', ratio: 1 },
  { title: 'put, one client alone: mean', name: NAMES.put, inFlight: 1, of: 'meanMs', ratio: 1 },
  { title: 'linearizable get, 1,000 in flight', name: NAMES.get, inFlight: 1_000, of: 'perSecond', ratio: 1.5 },
  { title: '`Propose`, 1,000 in flight', name: NAMES.propose, inFlight: 1_000, of: 'perSecond', ratio: 3 },
  { title: '`ProposeStream`', name: NAMES.stream, inFlight: 1_000, of: 'perSecond', ratio: 10 },
];

const GAP_GOALS = {
  killed: { title: 'gap after kill -9', ratio: 0.05 },
  vanished: { title: 'gap after silence (SIGSTOP)', ratio: 0.5 },
} as const;

export function hasGoal({ name, inFlight }: Pick<Pairs, 'name' | 'inFlight'>): boolean {
  return GOALS.some((goal) => goal.name === name && goal.inFlight === inFlight);
}

/** One goal, with the figure of each run. */
interface Line {
  readonly title: string;
  readonly isRate: boolean;
  readonly ratio: number;
  readonly synod: readonly number[];
  readonly etcd: readonly number[];
  readonly faults: readonly string[];
}

/** A row for each goal that was measured: work, goal, both medians, the median and the spread of the pairs' ratios, and the verdict. */
export function goalRows({ cases, gaps }: CompareResult): string[][] {
  const lines = GOALS.flatMap(({ title, name, inFlight, of, ratio }): Line[] =>
    cases
      .filter((each) => each.name === name && each.inFlight === inFlight)
      .map(({ synod, etcd, faults }) => ({
        title,
        isRate: of === 'perSecond',
        ratio,
        synod: synod.map((run) => run[of]),
        etcd: etcd.map((run) => run[of]),
        faults,
      })),
  );
  for (const { death, synod, synodHost, etcd, faults } of gaps) {
    const { title, ratio } = GAP_GOALS[death];
    const both = { isRate: false, ratio, etcd, faults };
    lines.push(
      { title: `${title} of the leader`, synod, ...both },
      { title: `${title} of the leader's whole host`, synod: synodHost, ...both },
    );
  }
  return lines.map(rowOf);
}

function rowOf({ title, isRate, ratio, synod, etcd, faults }: Line): string[] {
  const ratios = ratiosOf(synod, etcd);
  const isReached = isRate ? median(ratios) >= ratio : median(ratios) <= ratio;
  const verdict = isReached ? 'yes' : '**no**';
  return [
    title,
    `${isRate ? '≥' : '≤'} ${ratio}`,
    ...[synod, etcd].map((runs) => (isRate ? `${count(median(runs))}/s` : ms(median(runs)))),
    ...ratioCells(ratios),
    faults.length === 0 ? verdict : '**does not count**',
  ];
}

function ratiosOf(synod: readonly number[], etcd: readonly number[]): number[] {
  return synod.map((figure, pair) => figure / (etcd[pair] ?? NaN));
}

function ratioCells(ratios: readonly number[]): string[] {
  const text = (ratio: number): string => ratio.toFixed(ratio < 0.1 ? 3 : 2);
  return [text(median(ratios)), `${text(Math.min(...ratios))} – ${text(Math.max(...ratios))}`];
}

function caseRow({ name, inFlight, synod, etcd }: Pairs): string[] {
  const both = (of: keyof Figures, text: (value: number) => string): string =>
    [synod, etcd].map((runs) => text(median(runs.map((run) => run[of])))).join(' / ');
  const rates = (runs: readonly Figures[]): number[] => runs.map(({ perSecond }) => perSecond);
  return [
    name,
    name === NAMES.stream ? '8,192 / 1,000' : count(inFlight),
    both('perSecond', count),
    ...ratioCells(ratiosOf(rates(synod), rates(etcd))),
    both('p50Ms', ms),
    both('p99Ms', ms),
    both('membersUs', count),
    both('generatorUs', count),
  ];
}

export function compareLines(result: CompareResult): string[] {
  const { etcdVersion, seconds, pairs, firstWarmUpSeconds, cases } = result;
  return [
    `Synod (three acceptors, two proposers, two learners) beside etcd ${etcdVersion} (three members), with values of 64 B. ` +
      `Puts and gets go round ${count(KEYS)} keys, unless a case names another number. ` +
      `Before the first case, each side is warmed with ${firstWarmUpSeconds} s of puts, ${FIRST_WARM_UP_IN_FLIGHT} in flight. ` +
      (pairs === 1
        ? `One pair of runs of ${seconds} s: the figures are rough, so do not rely on the verdicts.`
        : `Medians of ${pairs} pairs of runs of ${seconds} s; a ratio is the median of the pairs' ratios, Synod to etcd.`),
    '',
    ...markdown(['work', 'goal', 'Synod', 'etcd', 'ratio', 'least – most', 'reached'], goalRows(result)),
    '',
    "`Propose` and `ProposeStream` stand beside etcd's puts with 1,000 in flight. `Propose` is one call for each value, half of them " +
      'at each proposer. `ProposeStream` is 8 streams with up to 1,024 values in flight each, and up to 500 values in a message.',
    "A gap is the time without an acknowledged put. etcd loses its leading member; Synod's whole host is a proposer, an acceptor and a learner.",
    'Memory and disks: `npm run bench -- memory`. More learners and more stores: `npm run bench -- scale`.',
    '',
    'All cases, each cell as Synod / etcd. The last two columns are processor time for each answer. A case without a goal has up to three pairs, a third as long.',
    '',
    ...markdown(
      ['call', 'in flight', 'a second', 'ratio', 'least – most', 'p50', 'p99', 'members, µs', 'generator, µs'],
      cases.map(caseRow),
    ),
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
  const panels = [NAMES.put, NAMES.get].flatMap((name) => {
    const own = cases.filter((each) => each.name === name).sort((a, b) => a.inFlight - b.inFlight);
    return own.length === 0 ? [] : [panelOf(own, 'p50Ms'), panelOf(own, 'p99Ms')];
  });
  return panels.length === 0 ? undefined : plot(panels, 2);
}

function panelOf(cases: readonly Pairs[], of: 'p50Ms' | 'p99Ms'): Panel {
  const pointOf = (runs: readonly Figures[]): [number, number] => [
    median(runs.map((run) => run[of])),
    median(runs.map(({ perSecond }) => perSecond)) / 1_000,
  ];
  return {
    title: `${cases[0]?.name ?? ''}: ${cases.map(({ inFlight }) => inFlight).join(', ')} in flight`,
    x: `${of === 'p50Ms' ? 'median' : 'p99'} latency, ms`,
    y: 'thousand calls a second',
    isLogarithmic: true,
    series: [
      { name: 'Synod', points: cases.map(({ synod }) => pointOf(synod)) },
      { name: 'etcd', points: cases.map(({ etcd }) => pointOf(etcd)) },
    ],
  };
}
