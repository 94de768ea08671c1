/**
 * The storage behind a metric: one cell for each combination of label values. Cells are converted to samples only
 * during a scrape.
 */

/** All possible values of each label. */
export type LabelValues = Readonly<Record<string, readonly string[]>>;

type Values = Readonly<Record<string, string>>;

/** One line of a scrape, as prom-client's registry takes it. */
export interface Sample {
  readonly value: number;
  readonly metricName?: string;
  readonly labels: Readonly<Record<string, string | number>>;
  /** Labels that prom-client prints after those in `labels`. */
  readonly sharedLabels?: Values;
}

export interface Cell {
  readonly labels: Values;
  /** The value of a counter or gauge. For a histogram, the sum of all observations. */
  value: number;
  /**
   * For a histogram, the number of observations in each bucket (not cumulative). The last entry counts those above the
   * highest bound.
   */
  readonly counts: number[];
}

/** A node of a tree with one level for each label, so that a cell can be found without building a string key. */
interface Branch {
  readonly below: Map<string | undefined, Branch>;
  cell: Cell | undefined;
}

export class Series {
  readonly cells: Cell[] = [];
  readonly #names: readonly string[];
  readonly #bounds: readonly number[];
  readonly #root: Branch = { below: new Map(), cell: undefined };

  /** `bounds` are the upper bounds of a histogram's buckets, in ascending order. */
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

/** Returns every combination of label values. A metric without labels has one empty combination. */
function combinations(labels: LabelValues): Values[] {
  return Object.entries(labels).reduce<Values[]>(
    (made, [name, values]) => made.flatMap((each) => values.map((value) => ({ ...each, [name]: value }))),
    [{}],
  );
}
