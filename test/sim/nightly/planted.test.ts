// Goal: the simulator can fail. Method: each planted fault is an edit of a copy of the shipped source; seeds run there in a process
// of their own, and a violation is expected within the bound. `npm run sim -- --planted` looks longer, and prints the whole table.
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { FIRST_SEEDS } from '../first-seeds.ts';
import { PLANTED_FAULTS } from '../planted.ts';
import { Planter, rowOf } from '../planting.ts';

/**
 * Seeds for each fault here. Every change of the code draws the seeds anew, so this is many times what a fault needs on average. Those that
 * need more are looked for by `npm run sim -- --planted` alone.
 */
const SEEDS_MAX = 400;

let planter: Planter;

beforeAll(() => {
  planter = new Planter();
}, 600_000);

afterAll(() => {
  planter.close();
});

describe('planted faults', () => {
  const found: string[] = [];

  afterAll(() => {
    process.stderr.write(`seeds needed, planted fault, and what was seen\n${found.join('\n')}\n`);
  });

  test('the machines as they are pass the seeds that find most of the faults', async () => {
    const result = await planter.run(planter.clean, 30);
    expect(result.violation).toBeUndefined();
    expect(result.chosen).toBeGreaterThan(1_000);
  }, 600_000);

  test.each(PLANTED_FAULTS.filter((fault) => fault.isSeldom !== true).map((fault) => [fault.name, fault] as const))(
    'finds: %s',
    async (_name, fault) => {
      const each = await planter.plant(fault, SEEDS_MAX, FIRST_SEEDS[fault.name]);
      found.push(rowOf(each));
      expect(each.violation).toBeDefined();
    },
    600_000,
  );
});
