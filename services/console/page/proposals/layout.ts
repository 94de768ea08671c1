/** Computes the horizontal positions of a proposal's steps. All lengths are in pixels. */
import type { Step } from '../../api/proposals.ts';

/** The minimum distance between two marks in one lane (`NAMED`), and between the two ends of an arrow (`ARROW`). */
const NAMED = 68;
const ARROW = 16;

/**
 * Returns the x of each step, between 0 and `width` if they fit, and beyond that otherwise. A step is placed by its
 * time, but moves right if needed to leave room for the previous step or an incoming arrow. All later steps move with
 * it, which preserves their order.
 */
export function placeSteps(steps: readonly Step[], width: number): number[] {
  // Scale each gap by its square root, so that a long wait still stands out but leaves room for the short ones.
  let sum = 0;
  const times = steps.map(({ ms }, at) => (sum += Math.sqrt(Math.max(0, ms - (steps[at - 1]?.ms ?? 0)))));
  let [low, high] = [0, width / Math.max(0.001, sum)];
  for (let round = 0; round < 12; round++) {
    const middle = (low + high) / 2;
    if (Math.max(0, ...placed(steps, times, middle)) <= width) low = middle;
    else high = middle;
  }
  return placed(steps, times, low);
}

function placed(steps: readonly Step[], times: readonly number[], scale: number): number[] {
  const xs: number[] = [];
  const last = new Map<number, number>();
  for (const [at, { lane, from }] of steps.entries()) {
    const arrows = from.map((sender) => (xs[sender] ?? 0) + ARROW);
    const x = Math.max((times[at] ?? 0) * scale, xs.at(-1) ?? 0, (last.get(lane) ?? -Infinity) + NAMED, ...arrows);
    xs.push(x);
    last.set(lane, x);
  }
  return xs;
}
