/**
 * Goal: restore.sh fixes, checks and shows the point of a restore before it stops anything.
 * Method: the script and the built synodctl on a real backup, with fake-kubectl.sh in the place of Kubernetes.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { openTarget } from '#shared/backup/target.ts';
import { built, ROOT, scratch } from '../support/cluster.ts';
import { Followed } from '../support/followed.ts';

let folder: ReturnType<typeof scratch>;
const pathOf = (...names: string[]): string => join(folder.path, ...names);

beforeAll(built);
beforeEach(() => {
  folder = scratch();
  mkdirSync(pathOf('bin'));
  symlinkSync(join(ROOT, 'test/deploy/fake-kubectl.sh'), pathOf('bin', 'kubectl'));
  symlinkSync(join(ROOT, 'bin/synod.mjs'), pathOf('bin', 'synod'));
  writeFileSync(pathOf('key'), 'ab'.repeat(32));
  writeFileSync(pathOf('calls'), '');
});
afterEach(() => folder.remove());

/** Writes a backup with a point every 30 s for ten minutes, the first at `first`. */
async function backUp(first: number): Promise<void> {
  const cluster = await Followed.open();
  const follower = cluster.follower(await openTarget(pathOf('backup'), { keyFile: pathOf('key') }));
  for (let point = -1; point <= 20; point++) {
    cluster.put('key');
    cluster.now = first + point * 30_000 - 1_000;
    await cluster.rounds(follower);
  }
}

/** Runs the script on a machine in Berlin. `restore` is its call of the restore itself, if it gets that far. */
function restoreScript(...args: string[]) {
  const env = {
    PATH: `${pathOf('bin')}:${process.env['PATH']}`,
    TZ: 'Europe/Berlin',
    FAKE_DIR: folder.path,
    SYNOD_TO: pathOf('backup'),
    SYNOD_KEY_FILE: pathOf('key'),
  };
  const script = join(ROOT, 'deploy/kubernetes/restore.sh');
  const { status, stdout, stderr } = spawnSync(script, ['synod', ...args], { env, encoding: 'utf8' });
  const calls = readFileSync(pathOf('calls'), 'utf8').split('\n');
  const hasStopped = calls.some((call) => /^(scale|annotate) /.test(call));
  return {
    status,
    stdout,
    stderr,
    calls,
    hasStopped,
    restore: calls.find((call) => call.startsWith('exec restore-data-')),
  };
}

test("a local time is one of the operator's zone, and is shown before the members stop", async () => {
  await backUp(Date.parse('2026-07-01T10:00:00Z'));
  const { stdout, stderr, restore } = restoreScript('backup', '--at', '2026-07-01 12:05:10');
  const at = '--at 2026-07-01T10:05:10.000Z';
  expect(stdout).toContain(`as of 2026-07-01T10:05:00.000Z, for ${at}.\nStopping the members`);
  expect(restore).toMatch(new RegExp(`--learner 1 ${at}$`));
  expect(stderr).toContain(`run this again with ${at}`);
});

test('a duration counts from the start of the script, and the restore gets the time that was checked', async () => {
  const began = Date.now();
  await backUp(began - 12 * 60_000);
  const { stdout, restore } = restoreScript('backup', '--at=10m');
  const [, at = ''] = /for --at (\S+)\.\n/.exec(stdout) ?? [];
  expect(restore).toMatch(new RegExp(`--learner 1 --at ${at}$`));
  // The shell counts whole seconds.
  expect(Date.parse(at) + 10 * 60_000).toBeGreaterThanOrEqual(began - 1_000);
  expect(Date.parse(at) + 10 * 60_000).toBeLessThanOrEqual(Date.now());
});

test('without --at, the backup is checked, and the restore takes the newest point that it has by then', async () => {
  await backUp(Date.parse('2026-07-01T10:00:00Z'));
  const { stdout, restore } = restoreScript('backup');
  expect(stdout).toContain('as of 2026-07-01T10:10:00.000Z.\nStopping the members');
  expect(restore).toMatch(/--learner 1$/);
});

test('the learners of every group are stopped, and their volumes are mounted', async () => {
  await backUp(Date.parse('2026-07-01T10:00:00Z'));
  const { calls, stdout } = restoreScript('backup');
  expect(calls).toContainEqual(
    expect.stringMatching(/^scale --replicas=0 .*synod-learner statefulset.synod-learner-blue$/),
  );
  expect(stdout).toContain('restore-data-synod-learner-blue-101');
});

test.each([
  [['backup', '--at', '2026-10-25 02:30'], 2, 'occurs twice in the time zone Europe/Berlin'],
  [['backup', '--at', '2026-10-25 04:00'], 1, 'the backup ends earlier'],
  [['backup', '--revision', '99'], 1, 'revision 99 cannot be restored'],
  [['backup', '--when', '10m'], 2, "unknown option '--when'"],
  [['learner-1', '--at', '10m'], 64, '--at needs the source backup'],
  [['learner-1'], 1, 'learner-1 has only the stores of its own'],
])('%j is refused, and nothing is stopped', async (args, status, cause) => {
  await backUp(Date.parse('2026-10-25T00:25:00Z'));
  expect(restoreScript(...args)).toMatchObject({ status, stderr: expect.stringContaining(cause), hasStopped: false });
});
