/**
 * The metrics of one process. This is the only file that uses prom-client.
 *
 * Every series exists from the start, at zero, for all declared label values. A rate over a series that appears only
 * with its first event would miss that event. Labels have few values, and never hold a key, a slot or a log's name.
 *
 * Updates change only plain numbers, because prom-client's own metrics validate and hash their labels on every update.
 */
import { assert } from '#shared/base/assert.ts';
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

/** Histogram bounds in seconds, from 100 µs to 10 s, with three buckets for each power of ten. */
export const LATENCY_BUCKETS: readonly number[] = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];
/** Histogram bounds for batch sizes, from 1 to 1,000. */
export const BATCH_BUCKETS: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000];

/**
 * The metrics of prom-client's event-loop sampler, which are removed. That sampler would wake an idle process 100 times
 * per second, and `EventLoop` measures the same lag more cheaply. The constructor turns it off by giving it the longest
 * possible interval.
 */
const SAMPLED = ['min', 'max', 'mean', 'stddev', 'p50', 'p90', 'p99'].map((of) => `nodejs_eventloop_lag_${of}_seconds`);

export class Metrics {
  readonly #registry = new Registry();
  /** The role whose metrics these are; their names begin with `synod_ROLE_`. */
  readonly role: string;

  /** Every series gets the labels `role` and `id`, so that several roles can be told apart in one scrape. */
  constructor(process: { readonly role: string; readonly id: number; readonly isEmbedded?: boolean }) {
    this.role = process.role;
    this.#registry.setDefaultLabels({ role: process.role, id: String(process.id) });
    // prom-client's process metrics cannot be stopped once started, so an embedded role does not start them.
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

  /**
   * Registers a counter whose values are counted elsewhere and fetched with `read` at each scrape. Counts with the same
   * labels are added up.
   */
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

  /** Registers a gauge whose value is fetched with `read` at each scrape. */
  gaugeOf(name: string, help: string, read: () => number | Promise<number>): void {
    this.#register('gauge', name, help, async () => [{ labels: {}, value: await read() }]);
  }

  /** Calls `gaugeOf` for each key of `helps`, with `synod_ROLE_` prefixed to the name. */
  gauges<N extends string>(helps: Readonly<Record<N, string>>, reads: Readonly<Record<N, () => number>>): void {
    for (const name of Object.keys(helps) as N[]) this.gaugeOf(`synod_${this.role}_${name}`, helps[name], reads[name]);
  }

  /**
   * Registers a gauge with one label. `reads` maps each label value to a function that is called at each scrape. Pass a
   * function that returns the map if the label values change.
   */
  gaugesOf(name: string, help: string, label: string, reads: Reads | (() => Reads)): void {
    this.#register('gauge', name, help, () =>
      Object.entries(typeof reads === 'function' ? reads() : reads).map(([value, read]) => ({
        labels: { [label]: value },
        value: read(),
      })),
    );
  }

  /** Registers a metric whose set of series changes over time. The caller must limit their number. */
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

  /** prom-client's registry uses only a metric's `name` and `get`, so a plain object can stand in for its classes. */
  #register(type: string, name: string, help: string, read: () => Sample[] | Promise<Sample[]>): void {
    const get = async (): Promise<object> => ({ name, help, type, values: await read() });
    this.#registry.registerMetric({ name, get } as unknown as Metric);
  }

  /** Returns all metrics in Prometheus's text format. */
  readonly scrape = (): Promise<string> => this.#registry.metrics();

  /**
   * Reads the given counters and histograms for a `Status` response. Each is summed over the series that have the given
   * label values.
   */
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

  /** The content type of the text that `scrape` returns. */
  get contentType(): string {
    return this.#registry.contentType;
  }
}

/** Maps a name in a `Status` response to a metric and the label values that select its series. */
type Named = Readonly<Record<string, readonly [metric: string, labels: Readonly<Record<string, string>>]>>;

/** The counters (`tallies`) and latency histograms (`times`) that a `Status` response includes. */
export interface ActivityNames {
  readonly tallies: Named;
  readonly times: Named;
}

/** Has the same shape as `Activity` in `common.proto`. */
export interface ActivityNow {
  readonly tallies: { readonly name: string; readonly count: number }[];
  readonly times: { readonly name: string; readonly boundsUs: number[]; readonly counts: number[] }[];
}

/** Sums a histogram's series, and converts Prometheus's cumulative buckets into a separate count for each bucket. */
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
