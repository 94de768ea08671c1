/**
 * Goal: `synod node` is to an operator what its roles are: their pages, signals and exit codes. Method: one node, from the directories
 * of init. test/deploy/nightly/systemd.test.ts moves a cluster with TLS into nodes and back.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ROLES, claimPortBase, memberOf } from '../../services/local/layout.ts';
import type { PortClaim, Role } from '../../services/local/layout.ts';
import { ROOT, built, eventually, main, runToEnd, scratch } from '../support/cluster.ts';

const folder = scratch();
const node = (...roles: readonly Role[]): string[] => [
  ...[join(ROOT, 'bin/synod.mjs'), 'node', '--data', join(folder.path, 'data')],
  ...['--members', roles.map((role) => join(folder.path, `${role}-1`)).join()],
];
let claim: PortClaim;
const memberAt = (role: Role, id = 1) => memberOf(role, id, claim.base, '');

beforeAll(async () => {
  await built();
  claim = await claimPortBase();
  const lists = ROLES.flatMap((role) => [
    `--${role}s`,
    [1, 2, 3].map((id) => `${id}=${memberAt(role, id).grpc}`).join(),
  ]);
  expect(await runToEnd([main('cli'), 'init', '--dir', folder.path, ...lists, '--no-wait'])).toMatchObject({ code: 0 });
  writeFileSync(join(folder.path, 'learner-1.env'), `SYNOD_ETCD_LISTEN=${memberAt('learner').etcd!}`);
});
afterAll(async () => {
  await claim.release();
  folder.remove();
});

test('a node has the pages of each role, keeps a second one out, outlives SIGHUP, and stops on SIGTERM', async () => {
  const child = spawn(process.execPath, [...node(...ROLES), '--memory', '256MiB'], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const closed = once(child, 'close');
  let log = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (log += text));
  const logged = (text: string) => eventually(`the log says: ${text}`, () => log.includes(text), 120_000);
  try {
    const budgets = [];
    for (const role of ROLES) {
      await logged(`the ${role} serves`);
      const page = (path: string) => fetch(`http://${memberAt(role).http}${path}`);
      expect([(await page('/livez')).status, (await page('/readyz')).status]).toEqual([200, 503]);
      const metrics = await (await page('/metrics')).text();
      expect(metrics).toContain(`process_start_time_seconds{role="${role}",id="1"}`);
      const shares = metrics.matchAll(new RegExp(`^synod_${role}_memory_max_bytes.* (\\d+)$`, 'gm'));
      budgets.push(Math.round([...shares].reduce((sum, [, bytes]) => sum + Number(bytes), 0) / 1024 ** 2));
    }
    expect(budgets).toEqual([64, 64, 128]);

    const second = await runToEnd(node('acceptor'));
    expect(second).toMatchObject({ code: 78, err: expect.stringMatching(/^acceptor-1: .*data.acceptor-1/) });
    expect(await runToEnd(node('proposer'))).toMatchObject({
      code: 1,
      err: expect.stringMatching(/^proposer-1: .*in use/),
    });

    child.kill('SIGHUP');
    await logged('SIGHUP does nothing here');
    child.kill('SIGTERM');
    expect(await closed).toEqual([0, null]);
    expect(JSON.parse(log.trimEnd().split('\n').at(-1)!)).toMatchObject({ role: 'node', msg: 'stopped' });
  } finally {
    child.kill('SIGKILL');
  }
});

test("an uncaught error ends a node although it has a module, for the error may be the acceptor's", async () => {
  const module = join(folder.path, 'machines.mjs');
  // The timer ends a process that outlives the rejection.
  const lines = ['export const machines = {};', "void Promise.reject(new Error('forgotten'));"];
  writeFileSync(module, [...lines, 'setTimeout(() => process.exit(0));'].join('\n'));
  const { code, out } = await runToEnd(node('acceptor', 'learner'), { env: { SYNOD_MACHINES: module } });
  expect({ code, out }).toEqual({ code: 1, out: expect.stringMatching(/forgotten.*ending now: a rejection/) });
});
