/**
 * Metrics of one process. The only file that knows prom-client.
 *
 * Every series exists from the start, at zero, for all label values that are given: a rate over a series that appears
 * with its first event would miss that event. Labels have few values, never a key, a slot or a log's name.
 *
 * Events only change plain numbers, because prom-client's own metrics check and hash their labels each time.
 */
import { assert } from '../../base/assert.ts';
import { Registry, collectDefaultMetrics } from 'prom-client';
import type { Metric } from 'prom-client';
import { TIMER_MS_MAX } from '../clock.ts';
import { linesDropped } from './output.ts';
import { Series } from './series.ts';
import type { LabelValues, Sample } from './series.ts';

export type Labels<L extends LabelValues> = { readonly [K in keyof L]: L[K][number] };

type Reads = Readonly<Record<string, () => number>>;

export interface Counter<L extends LabelValues> {
  inc(labels: Labels<L>, by?: number): void;
}

export interface Gauge<L extends LabelValues> {
  set(labels: Labels<L>, value: number): void;
}

export interface Histogram<L extends LabelValues> {
  observe(labels: Labels<L>, value: number): void;
}

/** Seconds from 100 µs to 10 s, three a decade. */
export const LATENCY_BUCKETS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];
/** Counts of things that go together, from 1 to 1,000. */
export const BATCH_BUCKETS: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000];

/**
 * prom-client samples the delay of the event loop every 10 ms, which wakes an idle process 100 times per second.
 * `EventLoop` measures the same much less often, so these samples are switched off: the timer gets the longest
 * interval that there is.
 */
const SAMPLED = ['min', 'max', 'mean', 'stddev', 'p50', 'p90', 'p99'].map((of) => `nodejs_eventloop_lag_${of}_seconds`);

export class Metrics {
  readonly #registry = new Registry();
  /** The role whose metrics these are; their names begin with `synod_ROLE_`. */
  readonly role: string;

  /** `role` and `id` are on every series, so that one scrape of several processes stays apart. */
  constructor(process: { readonly role: string; readonly id: number; readonly isEmbedded?: boolean }) {
    this.role = process.role;
    this.#registry.setDefaultLabels({ role: process.role, id: String(process.id) });
    // What measures the process cannot be stopped again.
    if (process.isEmbedded !== true)
      collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: TIMER_MS_MAX });
    for (const name of SAMPLED) this.#registry.removeSingleMetric(name);
    const lost = `synod_${this.role}_log_lines_dropped_total`;
    this.counterOf(lost, 'Log lines that could not be written', {}, () => [[{}, linesDropped()]]);
  }

  counter<const L extends LabelValues>(name: string, help: string, labels: L): Counter<L> {
    const series = new Series(labels);
    this.#register('counter', name, help, () => series.cells);
    return {
      inc: (of, by = 1) => {
        series.cellOf(of).value += by;
      },
    };
  }

  /** A counter of what is counted elsewhere, read when it is scraped. Counts with the same labels are added up. */
  counterOf<const L extends LabelValues>(
    name: string,
    help: string,
    labels: L,
    read: () => Iterable<readonly [of: Labels<L>, count: number]>,
  ): void {
    this.#register('counter', name, help, () => {
      const series = new Series(labels);
      for (const [of, count] of read()) series.cellOf(of).value += count;
      return series.cells;
    });
  }

  gauge<const L extends LabelValues>(name: string, help: string, labels: L): Gauge<L> {
    const series = new Series(labels);
    this.#register('gauge', name, help, () => series.cells);
    return {
      set: (of, value) => {
        series.cellOf(of).value = value;
      },
    };
  }

  /** A gauge that is asked for its value when it is scraped. */
  gaugeOf(name: string, help: string, read: () => number | Promise<number>): void {
    this.#register('gauge', name, help, async () => [{ labels: {}, value: await read() }]);
  }

  /** Such gauges by their names without `synod_ROLE_`, each with its help. */
  gauges<N extends string>(helps: Readonly<Record<N, string>>, reads: Readonly<Record<N, () => number>>): void {
    for (const name of Object.keys(helps) as N[]) this.gaugeOf(`synod_${this.role}_${name}`, helps[name], reads[name]);
  }

  /**
   * A gauge with one label, each of its values asked for when it is scraped. Give a function if the label's values
   * change.
   */
  gaugesOf(name: string, help: string, label: string, reads: Reads | (() => Reads)): void {
    this.#register('gauge', name, help, () =>
      Object.entries(typeof reads === 'function' ? reads() : reads).map(([value, read]) => ({
        labels: { [label]: value },
        value: read(),
      })),
    );
  }

  /** A metric whose series come and go. The caller bounds their number. */
  seriesOf(
    type: 'counter' | 'gauge',
    name: string,
    help: string,
    read: () => Pick<Sample, 'labels' | 'value'>[],
  ): void {
    this.#register(type, name, help, read);
  }

  histogram<const L extends LabelValues>(
    name: string,
    help: string,
    labels: L,
    buckets = LATENCY_BUCKETS,
  ): Histogram<L> {
    const series = new Series(labels, buckets);
    this.#register('histogram', name, help, () => series.buckets(name));
    return series;
  }

  /** The registry asks a metric for nothing but its name and `get`. */
  #register(type: string, name: string, help: string, read: () => Sample[] | Promise<Sample[]>): void {
    const get = async (): Promise<object> => ({ name, help, type, values: await read() });
    this.#registry.registerMetric({ name, get } as unknown as Metric);
  }

  /** The text of a scrape. */
  readonly scrape = (): Promise<string> => this.#registry.metrics();

  /** What the metrics that are named say now, for a status: sums over the series that have these label values. */
  async activity(of: ActivityNames): Promise<ActivityNow> {
    const tallies = Object.entries(of.tallies).map(async ([name, [metric, labels]]) => {
      const values = await this.#values(metric, labels);
      return { name, count: values.reduce((sum, { value }) => sum + value, 0) };
    });
    const times = Object.entries(of.times).map(async ([name, [metric, labels]]) => ({
      name,
      ...timesOf(await this.#values(metric, labels)),
    }));
    return { tallies: await Promise.all(tallies), times: await Promise.all(times) };
  }

  async #values(metric: string, labels: Readonly<Record<string, string>>): Promise<Sample[]> {
    const found = this.#registry.getSingleMetric(metric);
    assert(found !== undefined, 'metrics', () => `there is no metric ${metric}`);
    const { values } = (await found.get()) as { values: Sample[] };
    return values.filter((each) =>
      Object.entries(labels).every(([name, value]) => (each.sharedLabels ?? each.labels)[name] === value),
    );
  }

  /** The media type of that text. */
  get contentType(): string {
    return this.#registry.contentType;
  }
}

/** Under the name that a status gives it: a metric and the label values that count. */
type Named = Readonly<Record<string, readonly [metric: string, labels: Readonly<Record<string, string>>]>>;

/** Counters and histograms of seconds that a status shows. */
export interface ActivityNames {
  readonly tallies: Named;
  readonly times: Named;
}

/** As `Activity` in `common.proto`. */
export interface ActivityNow {
  readonly tallies: { readonly name: string; readonly count: number }[];
  readonly times: { readonly name: string; readonly boundsUs: number[]; readonly counts: number[] }[];
}

/**
 * The buckets of a histogram, added up over its series: a count for each bound, of what lies between it and the one
 * before.
 */
function timesOf(series: readonly Sample[]): { boundsUs: number[]; counts: number[] } {
  const upTo = new Map<number, number>();
  for (const { metricName = '', labels, value } of series) {
    if (!metricName.endsWith('_bucket')) continue;
    const bound = labels['le'] === '+Inf' ? Infinity : Number(labels['le']);
    upTo.set(bound, (upTo.get(bound) ?? 0) + value);
  }
  const bounds = [...upTo.keys()].sort((a, b) => a - b);
  return {
    boundsUs: bounds.filter(Number.isFinite).map((bound) => Math.round(bound * 1e6)),
    counts: bounds.map((bound, at) => (upTo.get(bound) ?? 0) - (at === 0 ? 0 : (upTo.get(bounds[at - 1] ?? 0) ?? 0))),
  };
}
