/**
 * Goal: whoever knows etcdctl knows Synod. Method: the same commands, as people type them, go to a real etcd and to a real cluster of Synod; what
 * they print must be the same, but for ids.
 */
import { spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { built, eventually, Harness, scratch } from '../support/cluster.ts';
import { describeWith } from '../support/examples.ts';
import { freePorts } from '../support/ports.ts';
import { buildEtcd, Etcd, etcdTools } from '../support/etcd.ts';
import type { Programs } from '../support/etcd.ts';

// Go fetches and builds etcd first.
jest.setTimeout(900_000);

/** In this order; each sees what those before it did. */
const COMMANDS = [
  'put greeting hello',
  'get greeting',
  'get greeting --print-value-only',
  'put greeting hi --prev-kv',
  'get --prefix g --write-out=fields',
  'get nothing',
  'put a/1 one',
  'put a/2 two',
  'get a/ --prefix --keys-only',
  'get a/ --prefix --count-only --write-out=fields',
  'get a/ --prefix --order=DESCEND --sort-by=KEY --limit=1',
  'get greeting --rev=2',
  'get greeting --rev=99',
  'del a/ --prefix --prev-kv',
  'del nothing',
  'lease grant 100',
  'lease revoke 1234',
  'lease timetolive 1234',
  'lease list',
  'put leased x --lease=1234',
  'compaction 3',
  'compaction 3',
  'get greeting --rev=2',
  'watch greeting --rev=2 --progress-notify',
  'alarm list',
  'alarm disarm',
  'defrag',
  'endpoint health',
  'member remove 1234',
  'member promote 1234',
  'member update 1234 --peer-urls=http://nowhere:2380',
  'member add new --peer-urls=nowhere',
  'lock l echo locked',
  'user add ann --new-user-password=secret',
  'user add ann --new-user-password=secret',
  'role add reader',
  'role grant-permission reader read greeting',
  'role grant-permission reader read a/ --prefix=true',
  'role get reader',
  'user grant-role ann reader',
  'user get ann',
  'user list',
  'role list',
  'auth enable',
  'user add root --new-user-password=top',
  'user grant-role root root',
  'auth status',
  'auth enable',
  'get greeting',
  'get greeting --user=ann:wrong',
  'get greeting --user=ann:secret',
  'put greeting x --user=ann:secret',
  'get a/ --prefix --user=ann:secret',
  'get b --user=ann:secret',
  'member add new --peer-urls=http://nowhere:2380 --user=ann:secret',
  'member promote 1234 --user=ann:secret',
  'put greeting again --user=root:top',
  'user delete root --user=root:top',
  'role revoke-permission reader greeting --user=root:top',
  'get greeting --user=ann:secret',
  'auth disable --user=root:top',
  'get greeting',
];

/** Without ids, addresses and times. */
function known(text: string, address: string): string {
  return text
    .replaceAll(address, 'ADDRESS')
    .replaceAll(/LocalAddr: '[^']*'/g, 'LocalAddr')
    .replaceAll(/"(ts|logger|caller|target|attempt|stacktrace)":"?[^",}]*"?,?/g, '')
    .replaceAll(/\b(ClusterID|MemberID|RaftTerm)" : \d+/g, '$1')
    .replaceAll(/\b[0-9a-f]{15,16}\b/g, 'ID')
    .replaceAll(/took[ =:]+[\d.]+(ms|µs|s)/g, 'took')
    .replaceAll(/Took [\d.]+(ms|µs|s)/g, 'took');
}

describeWith(etcdTools(), 'etcdctl', () => {
  const { path: folder, remove } = scratch();
  let programs: Programs;
  let etcd: Etcd;
  let harness: Harness;
  beforeAll(async () => {
    programs = buildEtcd(folder);
    etcd = await Etcd.start(programs.etcd, folder, await freePorts(6));
    await built();
    harness = await Harness.start();
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
    await (etcd as Etcd | undefined)?.stop();
    remove();
  });

  const run = (address: string, command: string): string => known(printed(address, command), address);

  function printed(address: string, command: string): string {
    const args = ['--endpoints', address, '--dial-timeout=10s', '--command-timeout=10s', ...command.split(' ')];
    // A watch never ends by itself.
    const { stdout, stderr, status } = spawnSync(programs.etcdctl, args, {
      encoding: 'utf8',
      timeout: command.startsWith('watch') ? 3_000 : 60_000,
    });
    return `${stdout}${stderr}exit ${status ?? 'after the time'}`;
  }

  test('prints for each command what it prints for etcd', () => {
    const synod = harness.cluster.members.find(({ role }) => role === 'learner')?.etcd ?? '';
    const answers = (address: string): string[] => COMMANDS.map((command) => `${command}\n${run(address, command)}`);
    expect(answers(synod)).toEqual(answers(etcd.address));
  });

  test('replaces a member as in etcd: remove, add, start, promote, update', async () => {
    const [first = '', second = ''] = [1, 2].map((id) => harness.member('learner', id).etcd ?? '');
    const member = (command: string): string => printed(first, `member ${command}`);
    const listed = (text: string): Promise<string> =>
      eventually(`${text} is listed`, () =>
        member('list')
          .split('\n')
          .find((line) => line.includes(text)),
      );
    await listed('learner-1');
    const [old] = (await listed('learner-2')).split(',');
    await harness.end('learner', 2);
    rmSync(harness.member('learner', 2).data!, { recursive: true });
    expect(member(`remove ${old}`)).toContain('removed from cluster');

    const [, id = ''] = /Member +(\w+) added/.exec(member('add new --learner --peer-urls=http://127.0.0.1:2380')) ?? [];
    expect(await listed('2380')).toBe(`${id}, unstarted, , http://127.0.0.1:2380, , true`);
    expect(member('add again --peer-urls=http://127.0.0.1:2380')).toContain('Peer URLs already exists');
    expect(member(`promote ${id}`)).toContain('can only promote a learner member which is in sync with leader');

    await harness.back('learner', 2);
    expect(await listed('learner-2')).toBe(`${id}, started, learner-2, http://127.0.0.1:2380, http://${second}, true`);
    await eventually('it has the id', () => printed(second, 'endpoint status').includes(id));
    expect(member(`promote ${id}`)).toContain('promoted in cluster');
    expect(member(`update ${id} --peer-urls=http://127.0.0.1:2381`)).toContain('updated in cluster');
    expect(await listed('learner-2')).toBe(`${id}, started, learner-2, http://127.0.0.1:2381, http://${second}, false`);
  });
});
