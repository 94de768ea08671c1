/** Goal: a program with a wrong setting points to help that can be called. Method: each is given an unknown flag. */
import { expect, test } from '@jest/globals';
import { built, runToEnd } from '../../support/cluster.ts';

test.each(['acceptor', 'node', 'backup', 'console', 'scaler'])('synod %s names its own help', async (program) => {
  await built();
  const { err } = await runToEnd(['bin/synod.mjs', program, '--unknown']);
  expect(err).toContain(`(synod ${program} --help `);
});
