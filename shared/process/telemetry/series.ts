/** The numbers behind a metric, one cell for each combination of label values. Only a scrape makes samples of them. */

/** For each label the values it will ever have. */
export type LabelValues = Readonly<Record<string, readonly string[]>>;

type Values = Readonly<Record<string, string>>;

/** One line of a scrape, as prom-client's registry takes it. */
export interface Sample {
  readonly value: number;
  readonly metricName?: string;
  readonly labels: Readonly<Record<string, string | number>>;
  /** Written after all other labels. */
  readonly sharedLabels?: Values;
}

export interface Cell {
  readonly labels: Values;
  /** For a histogram, the sum of what was observed. */
  value: number;
  /** For a histogram, how much was observed between each bound and the one before, and above the last. */
  readonly counts: number[];
}

/** One level for each label, so that finding a cell builds no key. */
interface Branch {
  readonly below: Map<string | undefined, Branch>;
  cell: Cell | undefined;
}

export class Series {
  readonly cells: Cell[] = [];
  readonly #names: readonly string[];
  readonly #bounds: readonly number[];
  readonly #root: Branch = { below: new Map(), cell: undefined };

  /** `bounds`: those of a histogram's buckets, ascending. */
  constructor(labels: LabelValues, bounds: readonly number[] = []) {
    this.#names = Object.keys(labels);
    this.#bounds = bounds;
    for (const each of combinations(labels)) this.cellOf(each);
  }

  cellOf(labels: Values): Cell {
    const names = this.#names;
    let branch = this.#root;
    for (const name of names) {
      const value = labels[name];
      let next = branch.below.get(value);
      if (next === undefined) branch.below.set(value, (next = { below: new Map(), cell: undefined }));
      branch = next;
    }
    if (branch.cell !== undefined) return branch.cell;
    branch.cell = { labels: { ...labels }, value: 0, counts: new Array<number>(this.#bounds.length + 1).fill(0) };
    this.cells.push(branch.cell);
    return branch.cell;
  }

  observe(labels: Values, value: number): void {
    const cell = this.cellOf(labels);
    const bounds = this.#bounds;
    let at = 0;
    while (at < bounds.length && value > (bounds[at] as number)) at++;
    (cell.counts[at] as number)++;
    cell.value += value;
  }

  /** The samples of a histogram with this name. */
  buckets(name: string): Sample[] {
    return this.cells.flatMap(({ labels: sharedLabels, value, counts }) => {
      let upTo = 0;
      const buckets = counts.map((count, at) => ({
        metricName: `${name}_bucket`,
        labels: { le: this.#bounds[at] ?? '+Inf' },
        sharedLabels,
        value: (upTo += count),
      }));
      const sum = { metricName: `${name}_sum`, labels: {}, sharedLabels, value };
      return [...buckets, sum, { ...sum, metricName: `${name}_count`, value: upTo }];
    });
  }
}

/** Every combination of label values; one without labels for a metric that has none. */
function combinations(labels: LabelValues): Values[] {
  return Object.entries(labels).reduce<Values[]>(
    (made, [name, values]) => made.flatMap((each) => values.map((value) => ({ ...each, [name]: value }))),
    [{}],
  );
}
