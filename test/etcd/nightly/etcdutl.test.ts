/**
 * Goal: a state moves from etcd to Synod and back by snapshot files, and etcd can go on working with ours. Method: a real etcd, etcdctl
 * and etcdutl, and a store in this process.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { StoreClient } from '#shared/client/store/client.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { scratch } from '../../support/cluster.ts';
import { buildEtcd, buildEtcdutl, Etcd, etcdTools } from '../../support/etcd.ts';
import type { Programs } from '../../support/etcd.ts';
import { asUser, fillSample, readersAt, stateAt } from '../../support/etcd-sample.ts';
import { describeWith } from '../../support/examples.ts';
import { LocalStore } from '../../support/local-store.ts';
import { freePorts } from '../../support/ports.ts';
import { SECRET } from '../../support/secret.ts';
import { utf8 } from '../../support/store.ts';
import { synodctl } from '../../support/synodctl.ts';

const { KVService: KV } = rpc;
const ROOT = '--user=root:top';
const LOGINS = ['ann:secret', 'ann:wrong', 'by-certificate:any', ''];

describeWith(etcdTools(), 'snapshots of a real etcd, and for one', () => {
  const { path: folder, remove } = scratch();
  const file = join(folder, 'snapshot');
  let programs: Programs;
  let etcdutl: string;
  let etcd: Etcd | undefined;
  let store: LocalStore;
  let state: unknown;
  beforeAll(async () => {
    store = await LocalStore.withSecret(SECRET);
    programs = buildEtcd(folder);
    etcdutl = buildEtcdutl(folder);
  });
  afterAll(async () => {
    await etcd?.stop();
    await store.stop();
    remove();
  });

  const run = (program: string, ...args: string[]): string =>
    execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' });
  const etcdctl = (...args: string[]): string =>
    run(
      programs.etcdctl,
      `--endpoints=${etcd?.address}`,
      '--dial-timeout=60s',
      '--command-timeout=120s',
      ROOT,
      ...args,
    );

  async function said(address: string, ...args: string[]): Promise<{ revision: number }> {
    const { code, out, err } = await synodctl(address, [...args, '--json']);
    expect({ code, err }).toEqual({ code: 0, err: [] });
    return JSON.parse(out.at(-1)!) as { revision: number };
  }

  /** A new cluster in the place of the one that runs. */
  async function restoreEtcd(name: string, ...more: string[]): Promise<Etcd> {
    await etcd?.stop();
    const ports = await freePorts(6);
    const peers = ports.slice(3).map((port) => `http://127.0.0.1:${port}`);
    const cluster = `--initial-cluster=${peers.map((url, id) => `m${id}=${url}`).join()}`;
    for (const [id, url] of peers.entries()) {
      const own = [
        `--name=m${id}`,
        `--data-dir=${join(folder, name, `m${id}`)}`,
        `--initial-advertise-peer-urls=${url}`,
      ];
      run(etcdutl, 'snapshot', 'restore', file, cluster, ...own, ...more);
    }
    return (etcd = await Etcd.start(programs.etcd, join(folder, name), ports));
  }

  /** Enough for a tree of three levels. */
  async function putMany(client: StoreClient): Promise<void> {
    for (let round = 0; round < 10; round++) {
      const success = Array.from({ length: 100 }, (_, i): rpc.RequestOp => {
        const put = { key: utf8(`many/${(i * 31 + round * 97) % 800}`), value: new Uint8Array(i * 30).fill(round) };
        return { request: { $case: 'requestPut', value: rpc.PutRequest.fromPartial(put) } };
      });
      await client.call(KV.txn, { compare: [], success, failure: [] });
    }
  }

  test('Synod restores what etcdctl saved', async () => {
    etcd = await Etcd.start(programs.etcd, folder, await freePorts(6));
    await fillSample(etcd.address);
    await asUser(etcd.address, 'root:top', putMany);
    state = await stateAt(etcd.address);
    etcdctl('snapshot', 'save', file);
    await said(store.address, 'snapshot', 'restore', file);
    expect(await stateAt(store.address)).toEqual(state);
    expect(await readersAt(store.address, ...LOGINS)).toEqual(['ann:secret']);
  });

  test('etcdutl restores what Synod saved, and etcd goes on above all that was seen', async () => {
    const { revision } = await said(store.address, 'snapshot', 'save', file, '--format=etcd');
    const seen = store.node.head.revision;
    // It checks the structure of the whole file.
    run(etcdutl, 'snapshot', 'status', file);
    const { address } = await restoreEtcd('back');
    expect(await stateAt(address)).toEqual(state);
    expect(await readersAt(address, ...LOGINS)).toEqual(['ann:secret']);
    expect(JSON.parse(etcdctl('put', 'k/7', 'later', '-w=json'))).toMatchObject({ header: { revision: revision + 1 } });
    expect(() => etcdctl('get', 'k/7', `--rev=${seen + 1}`)).toThrow('has been compacted');
  });

  test('etcd can empty the trees that Synod wrote, and fill them again', async () => {
    const { header } = JSON.parse(etcdctl('del', 'many/', '--prefix', '-w=json')) as { header: { revision: number } };
    etcdctl('compact', String(header.revision), '--physical');
    await asUser(etcd!.address, 'root:top', putMany);
    state = await stateAt(etcd!.address);
    await said(etcd!.address, 'snapshot', 'save', file, '--format=etcd', ROOT);
    run(etcdutl, 'snapshot', 'status', file);
    await said(store.address, 'snapshot', 'restore', file, '--replace');
    expect(await stateAt(store.address)).toEqual(state);
  });

  test('Synod goes on above an etcd whose revision was bumped', async () => {
    const bump = 2 ** 50;
    await restoreEtcd('bumped', `--bump-revision=${bump}`, '--mark-compacted');
    etcdctl('snapshot', 'save', file);
    const { revision } = await said(store.address, 'snapshot', 'restore', file, '--replace');
    expect([revision > bump, await stateAt(store.address)]).toEqual([true, state]);
  });
});
