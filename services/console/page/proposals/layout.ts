/** Where the steps of a proposal are drawn. All lengths are pixels. */
import type { Step } from '../../api/proposals.ts';

/** Between two marks with names in one lane, before and after a mark without a name, and along an arrow. */
const NAMED = 62;
const UNNAMED = 9;
const ARROW = 16;

/**
 * The x of each step, from 0 to `width` or, if they do not fit, beyond. A step is where its time puts it, unless it has to move right to
 * leave room for the step before it or for the arrow that leads to it.
 */
export function placeSteps(steps: readonly Step[], width: number): number[] {
  const spanMs = Math.max(0.001, ...steps.map(({ ms }) => ms));
  let [low, high] = [0, width / spanMs];
  for (let round = 0; round < 12; round++) {
    const middle = (low + high) / 2;
    if (Math.max(0, ...placed(steps, middle)) <= width) low = middle;
    else high = middle;
  }
  return placed(steps, low);
}

function placed(steps: readonly Step[], perMs: number): number[] {
  const xs: number[] = [];
  const last = new Map<number, number>();
  const lastNamed = new Map<number, number>();
  for (const { lane, shape, ms, from } of steps) {
    const isNamed = shape !== 'arrival';
    const x = Math.max(
      ms * perMs,
      (last.get(lane) ?? -Infinity) + UNNAMED,
      isNamed ? (lastNamed.get(lane) ?? -Infinity) + NAMED : 0,
      from === undefined ? 0 : (xs[from] ?? 0) + ARROW,
    );
    xs.push(x);
    last.set(lane, x);
    if (isNamed) lastNamed.set(lane, x);
  }
  return xs;
}
