/** Goal: the scaler takes an IPv6 address as the roles do. Method: its program, with an address that no host can bind. */
import { expect, test } from '@jest/globals';
import { built, runToEnd } from '../e2e/cluster.ts';

test('the scaler passes an IPv6 address to the system without its brackets, and says what is wrong with it', async () => {
  await built();
  const flags = ['--cluster', 'c', '--statefulset', 's', '--http', '[fe80::1]:8001'];
  const { code, out, err } = await runToEnd(['bin/synod.mjs', 'scaler', ...flags]);
  expect(out + err).toMatch(/cannot listen on \[fe80::1\]:8001 \(--http\): listen E/);
  expect(code).not.toBe(0);
});
