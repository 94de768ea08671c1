/**
 * Goal: `status` and the metrics never show a backup as healthy that is not, also after all learners have restarted.
 * Method: `synod backup` beside a cluster of real processes. Each test goes on where the one before it ended.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { built, eventually, Harness, ROOT, runToEnd, synodctl } from '../support/cluster.ts';

let harness: Harness;
let folder: string;
let follower: ChildProcess | undefined;

beforeAll(async () => {
  await built();
  harness = await Harness.start();
  harness.onStop(() => follower?.kill('SIGKILL'));
  folder = join(dirname(harness.folder), 'backup');
});
afterAll(() => harness.stop());

const ctl = (...args: string[]) => synodctl(harness.cluster.portBase, args);
const backupArgs = (to: string, secret = harness.cluster.secret): string[] => [
  ...[join(ROOT, 'bin', 'synod.mjs'), 'backup', '--to', to],
  ...['--port-base', String(harness.cluster.portBase), '--secret', secret],
];

/** Waits until `status` has exactly these findings about the backup, and returns its text. */
async function statusWith(...codes: string[]): Promise<string> {
  await eventually(`status finds ${JSON.stringify(codes)}`, async () => {
    const { findings } = JSON.parse((await ctl('status', '--json')).out) as { findings: { code: string }[] };
    return findings.flatMap(({ code }) => (code.startsWith('backup') ? code : [])).join() === codes.join();
  });
  return (await ctl('status')).out.replaceAll(/\s+/g, ' ');
}

async function metric(name: string): Promise<number> {
  const page = await (await fetch(`http://${harness.member('learner', 1).http}/metrics`)).text();
  return Number(new RegExp(`^synod_learner_backup_${name}\\S* (\\d+)$`, 'm').exec(page)?.[1]);
}

test('a backup that cannot start is reported with its cause', async () => {
  expect(await statusWith()).not.toContain('backup');
  const file = join(dirname(folder), 'no-folder');
  writeFileSync(file, '');
  expect(await runToEnd(backupArgs(file))).toMatchObject({ code: 78 });
  expect(await statusWith('backup-failing')).toMatch(/^OK: [^.]*although the backup fails.*has ended: .*no-folder/);
});

test('the warning ends when a backup works', async () => {
  follower = spawn(process.execPath, backupArgs(folder), { stdio: 'ignore' });
  expect(await statusWith()).toMatch(/backup \S+backup: .*, up to .* ago/);
  await eventually('learner 1 has the report', async () => (await metric('timestamp_seconds')) > 1e9);
  expect([await metric('expected'), await metric('failing')]).toEqual([1, 0]);
});

test('a snapshot that is deleted is named, and replaced', async () => {
  const snapshot = readdirSync(folder).find((name) => name.endsWith('.snapshot'))!;
  rmSync(join(folder, snapshot));
  expect(await statusWith('backup-incomplete')).toContain(`${snapshot} is missing`);
  expect(await ctl('backup', 'restore', folder, '--dry-run')).toMatchObject({ code: 0, err: '' });
});

test('a stopped backup is missed after all learners have restarted, and a wrong credential does not change that', async () => {
  follower!.kill('SIGTERM');
  expect(await once(follower!, 'exit')).toEqual([0, null]);
  for (const { role, id } of harness.cluster.members) if (role === 'learner') await harness.end(role, id);
  await harness.allBack();
  // In its usual TMPDIR, the program would find the right secret of this user's cluster.
  const refused = await runToEnd(backupArgs(folder, 'f'.repeat(64)), { env: { TMPDIR: folder }, msMax: 60_000 });
  expect(refused).toMatchObject({ code: 78, err: expect.stringContaining('secret') });
  expect(await statusWith('backup-silent')).toMatch(/^OK: [^.]*although a backup is expected/);
  expect([await metric('expected'), await metric('timestamp_seconds')]).toEqual([1, 0]);
});

test('an operator can withdraw the backup, and ask for one again', async () => {
  expect(await ctl('backup', 'forget')).toMatchObject({ code: 0 });
  expect(await statusWith()).not.toContain('backup');
  expect(await ctl('backup', 'expect')).toMatchObject({ code: 0 });
  expect(await statusWith('backup-silent')).toContain('synodctl backup forget');
});

test('a backup whose key cannot be read is missed, too', async () => {
  await ctl('backup', 'forget');
  await statusWith();
  expect(await runToEnd([...backupArgs(folder), '--key-file', join(folder, 'no.key')])).toMatchObject({ code: 78 });
  expect(await statusWith('backup-silent')).toContain('a backup is expected');
});
