/** Goal: space comes back while a store serves, and the largest requests pass all roles. Method: a cluster with real gRPC and LMDB in one process. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { sleep } from '#shared/base/retry.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';

const SERVING = { 'etcd.listen': '127.0.0.1:0' };
const MIB = 1024 * 1024;
let cluster: InProcessCluster;

async function restart(): Promise<void> {
  await cluster.stopLearner();
  await cluster.startLearner(SERVING);
  await until(() => (cluster.learner.stores.places[0]?.url ?? '') !== '');
}

beforeEach(async () => {
  cluster = await InProcessCluster.startAll({ segmentBytes: 4 * MIB });
  await restart();
});

afterEach(async () => {
  const fatals = [...cluster.fatals];
  await cluster.end();
  expect(fatals).toEqual([]);
});

interface Answer {
  readonly header: { readonly revision: string };
  readonly kvs?: { readonly key: string; readonly value: string }[];
  readonly count?: string;
  readonly dbSize?: string;
  readonly dbSizeInUse?: string;
}

async function ask(path: string, body: object = {}, tries = 5): Promise<Answer> {
  const url = `${cluster.learner.stores.places[0]!.url}/v3/${path}`;
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body), headers: { connection: 'close' } });
  if (!response.ok) {
    const text = await response.text();
    // All roles share one thread, which a busy machine may hold up.
    if (text.includes('request timed out') && tries > 1) return ask(path, body, tries - 1);
    throw new Error(text);
  }
  return (await response.json()) as Answer;
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const put = (key: string, value: string): Promise<Answer> => ask('kv/put', { key: base64(key), value: base64(value) });
const within = (key: string, end: string): object => ({ key: base64(key), range_end: base64(end) });
const fileBytes = (): number => statSync(join(cluster.folder, 'learner', 'data.mdb')).size;

/** Then compacts. */
async function writeAndDelete(mebibytes: number): Promise<void> {
  for (let i = 0; i < mebibytes; i++) await put(`large/${i}`, 'x'.repeat(MIB));
  const { dbSize } = await ask('maintenance/status');
  expect(Number(dbSize)).toBeGreaterThan(mebibytes * MIB);
  await ask('kv/deleterange', within('large/', 'large0'));
  const { header } = await put('kept', 'yes');
  await ask('kv/compaction', { revision: header.revision, physical: true });
}

test('after a deletion and a compaction, defrag shrinks the file while clients write', async () => {
  expect(await ask('maintenance/status')).toMatchObject({ dbSize: '4096' });
  // The entries since the last checkpoint stay, and a checkpoint comes every 4 MiB.
  await writeAndDelete(8);
  expect(await ask('maintenance/status')).toMatchObject({ dbSize: '4096', dbSizeInUse: '7' });
  expect(fileBytes()).toBeGreaterThan(12 * MIB);
  const state = { isOver: false, puts: 0 };
  const writer = (async () => {
    while (!state.isOver) await put(`small/${state.puts++}`, 'v');
  })();
  await ask('maintenance/defragment');
  state.isOver = true;
  await writer;
  expect(fileBytes()).toBeLessThan(MIB);
  // The learner does not take the new file for one that somebody else put there.
  const { clock, timing } = cluster.learner.host;
  await sleep(clock, timing.roundMs);
  await restart();
  expect(await ask('kv/range', within('a', 'z'))).toMatchObject({ count: String(state.puts + 1) });
  expect([...cluster.learner.replica.check(), ...cluster.learner.replica.stopped()].filter(Boolean)).toEqual([]);
});

test('keys as long as a request are kept in order, and are still there after a restart', async () => {
  // The rest of a put takes 11 bytes.
  const longest = 1.5 * MIB - 11;
  const keys = ['k', 'k'.repeat(3_000), 'k'.repeat(longest), `${'k'.repeat(longest - 1)}l`, 'l'];
  for (const key of [...keys].reverse()) await put(key, 'v');
  await expect(put('k'.repeat(longest + 1), 'v')).rejects.toThrow('request is too large');
  await restart();
  const listed = async (): Promise<number[]> =>
    ((await ask('kv/range', within('k', 'm'))).kvs ?? []).map(({ key }) => keys.map(base64).indexOf(key));
  expect(await listed()).toEqual([0, 1, 2, 3, 4]);
  expect(await ask('kv/range', { ...within('kk', 'm'), count_only: true })).toMatchObject({ count: '4' });
  await ask('kv/deleterange', { key: base64(keys[2]!) });
  expect(await listed()).toEqual([0, 1, 3, 4]);
});
