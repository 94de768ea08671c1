/**
 * Goal: whoever has an etcd can take it to Synod, and use both by synodctl. Method: a real etcd, a real cluster of Synod, synodctl in
 * this process, and etcdctl.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { listens } from '#shared/rpc/listens.ts';
import { built, Harness, scratch } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { freePorts } from '../../support/ports.ts';
import { buildEtcd, Etcd, etcdTools } from '../../support/etcd.ts';
import type { Programs } from '../../support/etcd.ts';
import { synodctl } from '../../support/synodctl.ts';

// Go fetches and builds etcd first.
jest.setTimeout(900_000);

const ROOT = '--user=root:top';

/** In this order; each sees what those before it did. */
const COMMANDS: readonly (readonly string[])[] = [
  ['kv', 'put', 'greeting', 'hello'],
  ['kv', 'put', 'greeting', 'hello\nworld'],
  ['kv', 'get', 'greeting'],
  ['kv', 'get', 'greeting', '--rev', '2'],
  ['kv', 'get', 'greeting', '--json'],
  ['kv', 'get', 'nothing'],
  ['kv', 'txn', '--if', 'absent a', '--then', 'put a 1', 'put b 2', '--else', 'get a'],
  ['kv', 'txn', '--if', 'absent a', '--then', 'put a 1', '--else', 'get a', 'get --prefix b', 'del b', '--json'],
  ['kv', 'watch', '', '--prefix', '--rev', '2', '--limit', '5'],
  ['kv', 'history', 'greeting'],
  ['kv', 'diff', 'greeting'],
  ['kv', 'del', 'greeting'],
  ['kv', 'history', 'greeting', '--json'],
  ['kv', 'compact', '--keep', '2'],
  ['kv', 'compact', '1'],
  ['kv', 'history', 'greeting'],
  ['kv', 'diff', 'greeting', '2', '3'],
  ['kv', 'lease', 'grant', '100', 'abc'],
  ['kv', 'put', 'leased', 'x', '--lease', 'abc'],
  ['kv', 'put', 'leased', 'x', '--lease', 'abcd'],
  ['kv', 'lease', 'renew', 'abc'],
  ['kv', 'lease', 'revoke', 'abc'],
  ['kv', 'get', 'leased'],
  ['kv', 'lease', 'renew', 'abc'],
  ['kv', 'elect', 'e'],
  ['kv', 'lock', 'l', '--', process.execPath, '-e', 'process.exit(7)'],
  ['kv', 'get', '', '--prefix'],
];

describeWith(etcdTools(), 'synodctl and a real etcd', () => {
  const { path: folder, remove } = scratch();
  let programs: Programs;
  let etcd: Etcd;
  let harness: Harness;
  let synod: string;
  beforeAll(async () => {
    programs = buildEtcd(folder);
    etcd = await Etcd.start(programs.etcd, folder, await freePorts(6));
    await built();
    harness = await Harness.start();
    synod = harness.member('learner', 1).etcd ?? '';
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
    await (etcd as Etcd | undefined)?.stop();
    remove();
  });

  function etcdctl(address: string, ...args: string[]): string {
    const options = { encoding: 'utf8', timeout: 120_000 } as const;
    const { stdout, stderr, status } = spawnSync(
      programs.etcdctl,
      ['--endpoints', address, '--dial-timeout=60s', '--command-timeout=120s', ...args],
      options,
    );
    if (status !== 0) throw new Error(`etcdctl ${args.join(' ')}: ${stderr}`);
    return stdout;
  }

  const keysOf = (address: string, ...more: string[]): string => etcdctl(address, 'get', '', '--prefix', ...more);

  /** The last line that an import or a restore prints. */
  async function copied(...args: string[]): Promise<unknown> {
    const { code, out, err } = await synodctl(synod, [...args, '--json']);
    expect({ code, err }).toEqual({ code: 0, err: [] });
    return JSON.parse(out.at(-1)!) as unknown;
  }

  test('finds the local cluster by its port base', async () => {
    const env = { SYNOD_PORT_BASE: String(harness.cluster.portBase) };
    expect(await synodctl('', ['kv', 'get', 'nothing'], { env, listens })).toEqual({
      code: 1,
      out: [],
      err: ['there is no key nothing'],
    });
  });

  test('the commands of a store say the same of both', async () => {
    const said = async (endpoint: string): Promise<unknown[]> => {
      const all: unknown[] = [];
      for (const command of COMMANDS) all.push([command.join(' '), await synodctl(endpoint, command)]);
      return all;
    };
    // The history of etcd has no times.
    const withoutTimes = (all: unknown): string =>
      JSON.stringify(all)
        .replaceAll(/\\t\(\d{4}-[\d :-]+\)/g, '')
        .replaceAll(/\\"\d{4}-[\dT:.-]+Z\\"/g, 'null');
    expect(JSON.parse(withoutTimes(await said(synod)))).toEqual(await said(etcd.address));
  });

  test('an etcd with users is copied with its revisions and its login, also twice, and is never written to', async () => {
    const { address } = etcd;
    for (let i = 0; i < 300; i++)
      expect((await fetch(`http://${address}/v3/kv/put`, { method: 'POST', body: keyValue(`k/${i}`, i) })).ok).toBe(
        true,
      );
    etcdctl(address, 'lease', 'grant', '1000');
    const [lease = ''] = /[0-9a-f]{15,16}/.exec(etcdctl(address, 'lease', 'list').split('\n')[1] ?? '') ?? [];
    etcdctl(address, 'put', 'leased', 'x', `--lease=${lease}`);
    for (const command of [
      'role add reader',
      'role grant-permission reader read k/ --prefix=true',
      'user add root --new-user-password=top',
      'user grant-role root root',
      'user add ann --new-user-password=secret',
      'user grant-role ann reader',
      'auth enable',
    ])
      etcdctl(address, ...command.split(' '));
    const from = ['import', '--from', address, '--user', 'root:top', '--to-user', 'root:top', '--replace'];
    expect(await copied(...from)).toMatchObject({ leases: 1, refused: [], users: ['ann'], isOpen: false });
    expect(() => keysOf(synod)).toThrow('user name is empty');
    const inFull = (at: string): unknown => (JSON.parse(keysOf(at, ROOT, '-w=json')) as { kvs: unknown }).kvs;
    expect(inFull(synod)).toEqual(inFull(address));
    expect(etcdctl(synod, 'lease', 'timetolive', lease, '--keys', ROOT)).toContain('attached keys([leased])');
    const expectSame = (...args: string[]): void =>
      expect(etcdctl(synod, ...args, ROOT)).toBe(etcdctl(address, ...args, ROOT));
    expectSame('role', 'get', 'reader');
    expectSame('user', 'get', 'ann');
    etcdctl(address, 'put', 'k/1', 'changed', ROOT);
    etcdctl(address, 'del', 'k/2', ROOT);
    await copied(...from);
    expect(inFull(synod)).toEqual(inFull(address));
    etcdctl(synod, 'put', 'k/3', 'here', ROOT);
    const back = ['import', '--from', synod, '--user', 'root:top', '--to', address, '--to-user', 'root:top'];
    const before = inFull(address);
    const refusal = { code: 2, err: [expect.stringContaining('--format etcd')] };
    expect(await synodctl(synod, [...back, '--replace'])).toMatchObject(refusal);
    expect(inFull(address)).toEqual(before);
  });

  test('a snapshot by etcdctl is restored by synodctl', async () => {
    const file = join(folder, 'snapshot');
    etcdctl(synod, 'snapshot', 'save', file, ROOT);
    const before = keysOf(synod, ROOT);
    etcdctl(synod, 'del', 'k/', '--prefix', ROOT);
    expect(keysOf(synod, ROOT)).not.toBe(before);
    expect(await copied('snapshot', 'restore', file, '--replace', ROOT)).toMatchObject({ refused: [] });
    expect(keysOf(synod, ROOT)).toBe(before);
  });
});

function keyValue(key: string, value: number): string {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  return JSON.stringify({ key: base64(key), value: base64(String(value)) });
}
