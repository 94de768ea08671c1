/** Where the steps of a proposal are drawn. All lengths are pixels. */
import type { Step } from '../../api/proposals.ts';

/** Between two marks in one lane, and along an arrow. */
const NAMED = 68;
const ARROW = 16;

/**
 * The x of each step, from 0 to `width` or, if they do not fit, beyond. A step is where its time puts it, unless it has to move right to
 * leave room for the step before it or for the arrow that leads to it. All later steps move with it, so that their order stays.
 */
export function placeSteps(steps: readonly Step[], width: number): number[] {
  // The root of each wait: a long one still stands out, and leaves room for the short ones.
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
