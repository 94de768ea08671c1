/**
 * Goal: whoever knows etcdctl knows Synod. Method: the same commands, as people type them, go to a real etcd and to a real cluster of Synod; what
 * they print must be the same, but for ids.
 */
import { execFile, spawnSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { built, eventually, Harness, scratch } from '../support/cluster.ts';
import { describeWith } from '../support/examples.ts';
import { freePorts } from '../support/ports.ts';
import { buildEtcd, Etcd, etcdTools } from '../support/etcd.ts';
import type { Programs } from '../support/etcd.ts';
import { connect } from '#shared/rpc/connection.ts';
import { LockService } from '#shared/wire/gen-store/etcd/lock.ts';
import { errorOf } from '#shared/wire/status.ts';
import { LocalStore } from '../support/local-store.ts';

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

  test('moves the leader, and every member shows that', async () => {
    const both = [1, 2].map((id) => harness.member('learner', id).etcd ?? '').join();
    await eventually('both are members', () => /learner-\d[^]*learner-\d/.test(printed(both, 'member list')));
    const status = (field: string): string[] =>
      [...printed(both, 'endpoint status -w fields').matchAll(new RegExp(`"${field}" : (\\d+)`, 'g'))].map(([, id]) =>
        BigInt(id!).toString(16),
      );
    for (const id of status('MemberID').reverse()) {
      expect(printed(both, `move-leader ${id}`)).toContain('Leadership transferred');
      expect(status('Leader')).toEqual([id, id]);
    }
    expect(printed(both, 'move-leader 1234')).toContain('bad leader transferee');
  });

  test('writes at the other endpoint while a learner is catching up', async () => {
    const current = await LocalStore.start();
    const behind = await LocalStore.start({}, current.log);
    const caughtUp = Promise.withResolvers<undefined>();
    try {
      behind.node.isCurrent = false;
      const waits = jest.spyOn(behind.node, 'ready').mockReturnValue(caughtUp.promise);
      const asked = jest.spyOn(behind.served.ports, 'isBehindOthers').mockReturnValue(true);
      const args = ['--endpoints', `${behind.address},${current.address}`, '--command-timeout=60s', 'put', 'k', 'v'];
      let puts = 0;
      for (; asked.mock.calls.length === 0; puts++) await promisify(execFile)(programs.etcdctl, args);
      expect([waits.mock.calls.length > 0, current.node.head.revision]).toEqual([true, 1 + puts]);
    } finally {
      await Promise.all([behind.stop(), current.stop()]);
      // A call that still waited would keep a timer, and jest with it.
      caughtUp.resolve(undefined);
    }
  });

  test("a real etcd bears the rare pings of Synod's programs during a long call, and not the frequent ones", async () => {
    const [, lease = ''] = /lease (\w+)/.exec(printed(etcd.address, 'lease grant 8')) ?? [];
    printed(etcd.address, `put held/1 x --lease=${lease}`);
    const lock = (pings: 'rare' | 'frequent'): Promise<unknown> => {
      const connection = connect(etcd.address, {
        fromStatus: (status) => errorOf(status).error,
        pings,
        silenceMsMax: 60_000,
      });
      return connection
        .unary(LockService.lock, { name: Buffer.from('held'), lease: 0n }, { timeoutMs: 120_000 })
        .finally(() => connection.close());
    };
    const rare = lock('rare');
    await eventually(
      'it waits',
      () => printed(etcd.address, 'get held/ --prefix --keys-only').split('held/').length > 2,
    );
    await expect(lock('frequent')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
    await expect(rare).resolves.toHaveProperty('key');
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
