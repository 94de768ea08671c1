/** The bank of docs/examples brings its own test, which imports the built package as a user's program does. */
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { built } from '../support/cluster.ts';
import { EXAMPLES, run } from '../support/examples.ts';

test('the bank rolls out its second version under load, and no call fails or takes effect twice', async () => {
  await built();
  const { code, out, err } = await run(process.execPath, [
    '--test',
    '--test-reporter',
    'tap',
    join(EXAMPLES, 'bank/bank.test.ts'),
  ]);
  expect({ code, err, out }).toEqual({ code: 0, err: '', out: expect.stringContaining('# pass 2\n# fail 0') });
});
