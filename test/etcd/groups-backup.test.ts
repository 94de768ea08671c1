/**
 * Goal: every way of restoring brings back each store of a cluster with groups (R19), in its group and as private as it was. Method: real
 * processes with TLS, followed by `synod backup` through a move.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { filesFor } from '../../services/local/certificates.ts';
import { readCatalog } from '#shared/backup/catalog.ts';
import { withStoreAt } from '#shared/backup/store-at.ts';
import { openTarget } from '#shared/backup/target.ts';
import { built, eventually, Harness, ROOT, runToEnd, scratch, synodctl } from '../support/cluster.ts';

jest.setTimeout(300_000);

const SYNOD = join(ROOT, 'bin', 'synod.mjs');
const GROUPS = ['default', 'default', 'large', 'large'];
const folder = scratch();
const [backup, old] = [join(folder.path, 'backup'), join(folder.path, 'old')];
let harness: Harness;
let data: string;
let endBackup = (): Promise<unknown> => Promise.resolve();

function credential(who = 'operator/admin'): string[] {
  const { ca, cert, key } = filesFor(data, who);
  return ['--tls-ca', ca, '--tls-cert', cert, '--tls-key', key];
}
const offline = (...args: string[]) => runToEnd([SYNOD, 'ctl', ...args]);
const run = (...args: string[]) => synodctl(harness.cluster.portBase, [...args, ...credential()]);
async function ctl(...args: string[]): Promise<string> {
  const { code, out, err } = await run(...args);
  if (code !== 0) throw new Error(`${args.join(' ')}: ${err}`);
  return out;
}
async function rowOf(name: string): Promise<{ name: string; urls: string[] }> {
  const lines = (await ctl('store', 'list', '--json')).trim().split('\n');
  return lines.map((line) => JSON.parse(line)).find((store) => store.name === name);
}
async function kv(store: string, ...args: string[]): Promise<string> {
  // After a restore, the default group serves every store for a moment, until the first list of members reaches it.
  const { out } = await eventually(`store ${store} answers`, async () => {
    const { urls } = await rowOf(store);
    const ended = urls.length > 0 && (await run('kv', ...args, '--endpoint', urls.join(',')));
    return ended && !ended.err.includes('the connection is refused') && ended;
  }).then((ended) => (ended.code === 0 ? ended : Promise.reject(new Error(ended.err))));
  return out;
}

async function putAndBackUp(store: string, key: string): Promise<void> {
  await kv(store, 'put', key, `value-${key}`);
  const hasKey = async (): Promise<boolean> =>
    withStoreAt(await readCatalog(await openTarget(backup)), { point: 'newest', store }, async (found) =>
      [...found.keys()].some((each) => Buffer.from(each.key).toString() === key),
    );
  await eventually(`the backup has ${key}`, () => hasKey().catch(() => false));
}

async function expectPrivate(store: string, group: string): Promise<void> {
  expect(await kv(store, 'get', 'order')).toContain('value-order');
  const row = await rowOf(store);
  expect(row).toMatchObject({ group, owner: 'admin', rate: 500 });
  const refused = await synodctl(harness.cluster.portBase, [
    'kv',
    'get',
    'order',
    '--endpoint',
    row.urls[0]!,
    ...credential('client/app'),
  ]);
  expect(refused).toMatchObject({ code: 1, out: '' });
}

async function startRestored(into: string, groups: string[]): Promise<void> {
  cpSync(join(old, 'tls'), join(into, 'tls'), { recursive: true });
  data = into;
  harness = await Harness.start({ data, tls: true, proposers: 1, learners: groups.length, groups });
}

beforeAll(async () => {
  await built();
  data = old;
  harness = await Harness.start({ data, tls: true, proposers: 1, learners: 4, groups: GROUPS });
  // The operator's certificate has the name admin, so it may also read and write keys.
  await ctl('store', 'create', 'shop', '--group', 'large', '--owner', 'admin', '--rate', '500');
  const flags = ['--to', backup, '--port-base', String(harness.cluster.portBase), '--interval', '100ms'];
  const child = spawn(process.execPath, [SYNOD, 'backup', ...flags, ...credential()], {
    stdio: 'ignore',
  });
  endBackup = async () => child.kill('SIGKILL') && once(child, 'exit');
});
afterAll(async () => {
  await endBackup();
  await (harness as Harness | undefined)?.stop();
  folder.remove();
});

test('a backup goes on through a move, without a gap or a new snapshot', async () => {
  await putAndBackUp('shop', 'order');
  await putAndBackUp('default', 'before');
  await ctl('store', 'move', 'default', 'large');
  await putAndBackUp('default', 'during');
  await ctl('store', 'move', 'default', 'large', '--finish');
  await putAndBackUp('default', 'after');
  const { chains } = await readCatalog(await openTarget(backup));
  expect(chains.map(({ bases }) => bases.length)).toEqual([1]);
  expect(await offline('backup', 'verify', backup)).toMatchObject({ code: 0 });
});

test('a private store is restored into a private one, and never into an open one', async () => {
  const restore = ['backup', 'restore', backup, '--store', 'shop', '--into-store'];
  expect((await run(...restore, 'default', '--replace')).err).toContain('store default is open');
  await ctl(...restore, 'copy');
  await expectPrivate('copy', 'large');
  await ctl('store', 'delete', 'copy', '--yes');
  await putAndBackUp('default', 'last');
});

test('status names the stores that the backup lacks while their group is down', async () => {
  for (const id of [3, 4]) await harness.end('learner', id, 'SIGTERM');
  await eventually('the backup reports it', async () =>
    (await run('status', '--timeout', '5')).out
      .replaceAll(/\s+/g, ' ')
      .includes('stores default, shop are not covered'),
  );
  await endBackup();
  await harness.stop();
});

test('a cluster from the backup serves each store in its group', async () => {
  const into = join(folder.path, 'from-backup');
  expect((await offline('backup', 'restore', backup, '--into', into)).out).toContain(
    '--group large for: default, shop',
  );
  await startRestored(into, GROUPS);
  await expectPrivate('shop', 'large');
  expect(await kv('default', 'get', 'during')).toContain('value-during');
  expect(await rowOf('default')).toMatchObject({ group: 'large' });
  await harness.stop();
});

test('a cluster from learners needs one of each group, and keeps a store whose group is gone', async () => {
  const into = join(folder.path, 'from-learners');
  const restore = (...ids: number[]) => {
    const folders = ids.map((id) => join(old, `learner-${id}`)).join(',');
    return offline('cluster', 'restore', folders, '--into', into, '--cluster', 'new', '--yes');
  };
  expect((await restore(1)).err).toMatch(/no given directory holds .*store shop \(group large\)/);
  expect(existsSync(into)).toBe(false);
  expect(await restore(1, 3)).toMatchObject({ code: 0, out: expect.stringContaining('store move NAME default') });
  await startRestored(into, ['default', 'default']);
  await eventually('status says so', async () => /STORE NOT SERVED/.test((await run('status')).out));
  for (const store of ['shop', 'default']) await ctl('store', 'move', store, 'default', '--finish');
  await expectPrivate('shop', 'default');
  expect(await kv('default', 'get', 'last')).toContain('value-last');
});
