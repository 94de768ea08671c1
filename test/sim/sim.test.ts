// Goal: a seed keeps the rules, can be repeated, and can be shortened. Method: single seeds in this process; `seeds.test.ts` runs more.
import { crc32 } from 'node:zlib';
import { describe, expect, test } from '@jest/globals';
import { minimise } from './minimise.ts';
import { rateOf } from './node.ts';
import { drawPlan } from './plan.ts';
import { run } from './run.ts';
import { runPlan } from './world.ts';

describe('whole clusters under faults', () => {
  test('do the same again with the same seed', async () => {
    const [a, b] = [await run(7), await run(7)];
    expect(a).toEqual(b);
    expect(await run(8)).not.toEqual({ ...a, seed: 8 });
  }, 600_000);

  test('have clocks whose rates match a fixed checksum on the version of Node that runs this', () => {
    const rates = Float64Array.from({ length: 1_000 }, (_, at) => rateOf(1.1, at / 1_000));
    expect(crc32(new Uint8Array(rates.buffer))).toBe(2_221_665_425);
  });

  test('do less with fewer parts of the plan, and nothing with none', async () => {
    const plan = drawPlan(7);
    const none = await runPlan(plan, { keep: [] });
    expect([none.violation, none.answered]).toEqual([undefined, 0]);
    const proposals = plan.parts.flatMap((part, number) => (part.kind === 'propose' ? [number] : []));
    const some = await runPlan(plan, { keep: proposals.slice(0, 5) });
    expect([some.violation, some.answered]).toEqual([undefined, 5]);
  }, 600_000);
});

describe('a history that fails', () => {
  test('is shortened while it still fails in the same way, and no further', async () => {
    // No seed fails; so one is said to fail here while three of its parts are left.
    const plan = drawPlan(7);
    const wanted = plan.parts.flatMap((part, number) => (part.kind === 'propose' ? [number] : [])).slice(3, 6);
    const fails = (keep: readonly number[]): Promise<string | undefined> =>
      Promise.resolve(wanted.every((number) => keep.includes(number)) ? 'Violation: R0: all three' : undefined);
    const short = await minimise(plan, 'Violation: R0: at first', () => false, fails);
    expect(short.keep).toEqual(wanted);
    expect(short.parts).toEqual(wanted.map((number) => plan.parts[number]));
    expect(short.violation).toBe('Violation: R0: all three');
  });
});
