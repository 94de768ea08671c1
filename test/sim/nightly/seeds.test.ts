// Goal: the rules hold over whole clusters under faults. Method: `npm run sim` over some seeds, and whether the faults that matter were
// met at all. SYNOD_SIM_FACTOR makes it run longer.
import { describe, expect, test } from '@jest/globals';
import { built, runToEnd } from '../../support/cluster.ts';
import type { BatchResult } from '../batch.ts';
import { run } from '../run.ts';

const FACTOR = Number(process.env['SYNOD_SIM_FACTOR'] ?? 1);
const SEEDS = Math.max(1, Math.round(20 * FACTOR));
/** How far a seed gets depends on every detail of the code, so the first of these that reaches a third configuration is taken. */
const SEEDS_WITH_CHANGES = [22, 28, 34, 40, 46, 52];

/** What so few seeds as run here need not meet. `npm run sim` with 200 and more asks for these, too. */
const NOT_HERE = new Set([
  'torn journal',
  'refused disk: emptied',
  'refused disk: yesterday',
  'catch-up below the floor',
  'journal without room',
  'rejected space',
  'leader resigned',
  'leader moved',
  'drained',
  'finish prepare rejected',
  'rejected floor',
  'new learner',
  'learner forgotten',
  'multi accept rejected',
  'store: read refused',
  'store: old command before the conversion',
  'store: old command after the conversion',
  'watch: compacted',
  'lease over',
  'lease revoked',
]);

describe('whole clusters under faults', () => {
  test(
    `keep every rule over ${SEEDS} seeds, and meet every fault and every way out of it that counts`,
    async () => {
      await built();
      const args = ['test/sim/main.ts', '--seeds', String(SEEDS), '--workers', '1', '--minimise', '0', '--json'];
      const { out, err } = await runToEnd(args, { msMax: 600_000 * Math.max(1, FACTOR) });
      const { seeds, chosen, reads, violations, holes } = JSON.parse(out) as BatchResult;
      expect([violations, err]).toEqual([[], '']);
      expect(seeds).toBe(SEEDS);
      expect(chosen).toBeGreaterThan(40 * SEEDS);
      expect(reads).toBeGreaterThan(SEEDS);
      expect(FACTOR < 1 ? [] : holes.filter((what) => FACTOR >= 4 || !NOT_HERE.has(what))).toEqual([]);
    },
    600_000 * Math.max(1, FACTOR),
  );

  test('keep every rule through three configurations, and do the same again', async () => {
    for (const seed of SEEDS_WITH_CHANGES) {
      const result = await run(seed);
      if (result.coverage['configuration 3'] === undefined) continue;
      expect(await run(seed)).toEqual(result);
      return;
    }
    throw new Error('no seed has reached a third configuration');
  }, 600_000);
});
