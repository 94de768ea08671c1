/** Goal: the scaler takes an IPv6 address as the roles do. Method: its program, with an address that no host can bind. */
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { built, main, runToEnd, scratch } from '../support/cluster.ts';

test('the scaler passes an IPv6 address to the system without its brackets, and says what is wrong with it', async () => {
  await built();
  const { path: dir, remove } = scratch();
  await runToEnd([main('cli'), 'cert', 'init', '--cluster', 'c', '--dir', dir]);
  await runToEnd([main('cli'), 'cert', 'issue', 'operator/scaler', '--dir', dir]);
  const own = join(dir, 'operator-scaler', 'tls');
  const tls = ['--tls-ca', join(dir, 'ca.crt'), '--tls-cert', `${own}.crt`, '--tls-key', `${own}.key`];
  const flags = [...tls, '--cluster', 'c', '--statefulset', 's', '--http', '[fe80::1]:8001'];
  const { code, out, err } = await runToEnd(['bin/synod.mjs', 'scaler', ...flags]).finally(remove);
  expect(out + err).toMatch(/cannot listen on \[fe80::1\]:8001 \(--http\): listen E/);
  expect(code).not.toBe(0);
});
