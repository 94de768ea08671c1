/** Shrinks a failing plan by removing parts: first half of them at a time, and in the end single ones. */
import type { Part, Plan } from './plan.ts';
import { runPlan } from './world.ts';

export interface Short {
  /** Indexes of the remaining parts in the original plan. */
  readonly keep: readonly number[];
  readonly parts: readonly Part[];
  /** The violation that the shortened plan produces. */
  readonly violation: string;
  /** Number of runs that shrinking took. */
  readonly runs: number;
}

/** Runs a plan with only the parts in `keep`, and returns its violation, or undefined if there is none. */
export type Fails = (keep: readonly number[]) => Promise<string | undefined>;

/**
 * Returns the rule that a violation names, such as `R2`, `agreement` or `liveness`. A shortened plan must break the
 * same rule.
 */
function ruleOf(violation: string): string {
  return violation.replace(/^Violation: /, '').split(':')[0] ?? '';
}

/**
 * Shortens a plan that fails with `violation`, until no more parts can be removed or `isOver` returns true. By default,
 * `fails` runs the plan in the simulator.
 */
export async function minimise(
  plan: Plan,
  violation: string,
  isOver: () => boolean,
  fails: Fails = async (keep) => (await runPlan(plan, { keep })).violation,
): Promise<Short> {
  const rule = ruleOf(violation);
  let keep = plan.parts.map((_, number) => number);
  let latest = violation;
  let runs = 0;
  let pieces = 2;
  while (keep.length > 0 && !isOver()) {
    const size = Math.ceil(keep.length / pieces);
    let isShorter = false;
    for (let from = 0; from < keep.length && !isOver();) {
      const rest = [...keep.slice(0, from), ...keep.slice(from + size)];
      runs++;
      const found = await fails(rest);
      if (found !== undefined && ruleOf(found) === rule) {
        keep = rest;
        latest = found;
        isShorter = true;
      } else from += size;
    }
    if (size === 1 && !isShorter) break;
    if (!isShorter) pieces = Math.min(keep.length, 2 * pieces);
  }
  return { keep, parts: keep.map((number) => plan.parts[number] as Part), violation: latest, runs };
}
