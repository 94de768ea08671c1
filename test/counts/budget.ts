/**
 * Formats and checks budget.txt: the expected counts, with a column for each scene (a measured workload) and a row for
 * each count.
 */
import { table } from '#shared/ops/table.ts';
import type { Counted } from './scenes.ts';
import type { Part } from './work.ts';

/** The measured counts, by scene name. */
export type Scenes = Readonly<Record<string, Counted>>;

/**
 * The fractions by which a count may be above or below its budget. The lower limit exists because a budget with slack
 * would hide the next regression.
 */
const ABOVE = 0.03;
const BELOW = 0.1;
const WORK = 'work: ';

export interface Difference {
  readonly scene: string;
  readonly count: string;
  readonly hasGrown: boolean;
  /** A description for the test's output. */
  readonly text: string;
}

function countsOf({ counts, work }: Counted): Record<string, number> {
  return { ...counts, ...Object.fromEntries(Object.entries(work).map(([part, { total }]) => [WORK + part, total])) };
}

export function budgetOf(scenes: Scenes): string {
  const columns = Object.values(scenes).map(countsOf);
  const rows = Object.keys(columns[0] ?? {}).map((count) => [count, ...columns.map((each) => String(each[count]))]);
  return `${table(['count', ...Object.keys(scenes)], rows).join('\n')}\n`;
}

/** Returns the counts that are too far from their budget, or that have no budget. */
export function differences(budget: string, scenes: Scenes): Difference[] {
  const [head = [], ...rows] = budget.split('\n').map((line) => line.split(/ {2,}/));
  return Object.entries(scenes).flatMap(([scene, counted]) =>
    Object.entries(countsOf(counted)).flatMap(([count, now]) => {
      const allowed = Number(rows.find(([name]) => name === count)?.[head.indexOf(scene)]);
      if (now <= allowed * (1 + ABOVE) && now >= allowed * (1 - BELOW)) return [];
      const hasGrown = now > allowed;
      const most = hasGrown && count.startsWith(WORK) ? counted.work[count.slice(WORK.length) as Part].most : [];
      const text = `${scene}, ${count}: ${now}, budget ${allowed} (× ${(now / allowed).toFixed(2)})`;
      return [{ scene, count, hasGrown, text: [text, ...most].join('\n    ') }];
    }),
  );
}
