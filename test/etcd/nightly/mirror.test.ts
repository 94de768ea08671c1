/**
 * Goal: `import --follow` keeps up with a real etcd that is written to and loses members, and brings its passwords.
 * Method: three members of etcd, and a store in this process.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { scratch } from '../../support/cluster.ts';
import { Peer } from '../../support/etcd-peer.ts';
import { buildEtcd, Etcd, etcdTools } from '../../support/etcd.ts';
import type { Programs } from '../../support/etcd.ts';
import { describeWith } from '../../support/examples.ts';
import { LocalStore } from '../../support/local-store.ts';
import { RunningMirror } from '../../support/mirror.ts';
import { freePorts } from '../../support/ports.ts';
import { SECRET } from '../../support/secret.ts';
import { synodctl } from '../../support/synodctl.ts';

// Go fetches and builds etcd first.
jest.setTimeout(900_000);

describeWith(etcdTools(), 'a mirror of a real etcd', () => {
  const { path: folder, remove } = scratch();
  let programs: Programs;
  let etcd: Etcd;
  let store: LocalStore;
  let mirror: RunningMirror | undefined;
  beforeAll(async () => {
    programs = buildEtcd(folder);
    etcd = await Etcd.start(programs.etcd, folder, await freePorts(6), true);
    store = await LocalStore.withSecret(SECRET);
  });
  afterAll(async () => {
    await mirror?.interrupt();
    await (store as LocalStore | undefined)?.stop();
    await (etcd as Etcd | undefined)?.stop();
    remove();
  });

  async function kv(at: string, ...args: string[]): Promise<string[]> {
    const { code, out, err } = await synodctl(at, ['kv', ...args, '--user', 'ann:secret']);
    expect({ code, err }).toEqual({ code: 0, err: [] });
    return out;
  }

  async function write(round: number): Promise<void> {
    const at = etcd.addresses[2]!;
    const [lease = ''] = await kv(at, 'lease', 'grant', '1000');
    await kv(at, 'put', `leased/${round}`, 'x', '--lease', lease);
    if (round % 2 === 0) await kv(at, 'lease', 'revoke', lease);
    await kv(at, 'txn', '--then', `put a ${round}`, `put r/${round}/1 x`, `del --prefix r/${round - 2}/`);
  }

  test('has its keys, leases and passwords after the switch', async () => {
    const peer = new Peer(etcd.address);
    for (const name of ['root', 'ann']) {
      await peer.call(AuthService.userAdd, { name, password: 'secret', hashedPassword: '' });
      await peer.call(AuthService.userGrantRole, { user: name, role: 'root' });
    }
    await peer.call(AuthService.authEnable, {});
    peer.close();
    await write(0);
    mirror = new RunningMirror(etcd.address, store.address, folder, '--user', 'root:secret');
    await mirror.says('up to date');
    await write(1);
    // The mirror knows only this member.
    await etcd.restart(0);
    for (const round of [2, 3, 4]) await write(round);
    expect(await mirror.switch()).toBe(0);
    expect(mirror.said.filter((line) => line.includes('from a snapshot'))).toHaveLength(1);
    expect(mirror.said).toContainEqual(expect.stringMatching(/^5 keys and 2 leases .* login is on$/));
    const allOf = (at: string): Promise<string[]> => kv(at, 'get', '', '--prefix', '--json');
    expect(await allOf(store.address)).toEqual(await allOf(etcd.address));
  });

  test('does not switch while etcdctl holds a lock, and does once that is killed', async () => {
    const logins = ['--user', 'root:secret', '--to-user', 'root:secret'];
    mirror = new RunningMirror(etcd.address, store.address, folder, ...logins, '--replace');
    await mirror.says('up to date');
    const holder = spawn(programs.etcdctl, [
      '--endpoints',
      etcd.address,
      '--user=root:secret',
      'lock',
      '--ttl=30',
      'job',
    ]);
    try {
      const key = String(await once(holder.stdout, 'data')).split('\n')[0] ?? '';
      await expect(mirror.switch()).rejects.toThrow(`(key ${key})`);
      await mirror.says('not switched');
    } finally {
      holder.kill('SIGKILL');
    }
    expect(await mirror.switch()).toBe(0);
  });
});
