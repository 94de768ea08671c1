/** Goal: a tenant gets its own store, and nothing else of the cluster. Method: real processes with TLS, and certificates of each kind. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { filesFor } from '../../services/local/certificates.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { makePair } from '#shared/ops/cert/x509.ts';
import { authorityOf, rightPair } from '../support/certificates.ts';
import { built, eventually, Harness, synodctl } from '../support/cluster.ts';

jest.setTimeout(300_000);

type Files = Required<TlsFiles>;
let harness: Harness;
let [operator, ann, bob, app, kube] = [] as unknown as [Files, Files, Files, Files, Files];
const at: Record<string, string> = {};

const as = ({ ca, cert, key }: Files, ...args: string[]) =>
  synodctl(harness.cluster.portBase, [...args, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key]);
const kv = (who: Files, store: string, ...args: string[]) => as(who, 'kv', ...args, '--endpoint', at[store]!);

function saved(name: string, pair: Pair): Files {
  const folder = join(harness.folder, '..', name);
  mkdirSync(folder);
  const files = { ca: operator.ca, cert: join(folder, 'tls.crt'), key: join(folder, 'tls.key') };
  writeFileSync(files.cert, pair.certificate);
  writeFileSync(files.key, pair.key);
  return files;
}

/** A certificate that has only a common name. */
function clientOf(authority: Pair, user: string): Promise<Pair> {
  const [from, until] = [new Date(Date.now() - 3_600_000), new Date(Date.now() + 3_600_000)];
  const signer = { certificate: new X509Certificate(authority.certificate), key: createPrivateKey(authority.key) };
  return makePair({ subject: ['elsewhere', user], uri: 'urn:none', hosts: [], use: 'client', from, until }, signer);
}

/** A client of an authority that is not the cluster's. */
async function outsider(name: string, user: string): Promise<{ client: Files; ca: string }> {
  const authority = await authorityOf(name);
  return { client: saved(name, await clientOf(authority, user)), ca: saved(`${name}-ca`, authority).cert };
}

function clusterAuthority(): Pair {
  const read = (file: string): string => readFileSync(join(harness.folder, 'tls', file), 'utf8');
  return { certificate: read('ca.crt'), key: read('ca.key') };
}

function page(who: Files, url: string): Promise<{ code: number; body: string }> {
  const [ca, cert, key] = [who.ca, who.cert, who.key].map((file) => readFileSync(file));
  return new Promise((resolve, reject) => {
    get(url, { ca, cert, key, agent: false }, (answer) =>
      resolve(text(answer).then((body) => ({ code: answer.statusCode!, body }))),
    ).on('error', reject);
  });
}

async function create(name: string, ...flags: string[]): Promise<void> {
  const { code, out, err } = await as(operator, 'store', 'create', name, ...flags, '--json');
  expect({ code, err }).toEqual({ code: 0, err: '' });
  at[name] = JSON.parse(out).urls[0];
}

beforeAll(async () => {
  await built();
  harness = await Harness.start({ tls: true, learners: 1 });
  [operator, app] = [filesFor(harness.folder, 'operator/admin'), filesFor(harness.folder, 'client/app')];
  const issue = async (name: string) =>
    saved(name, await rightPair(clusterAuthority(), harness.cluster.id, `tenant/${name}`));
  [ann, bob] = [await issue('shop.ann'), await issue('blog.ann')];
  const own = await outsider('kubeadm', 'kube-apiserver-etcd-client');
  kube = own.client;
  at['default'] = `https://${harness.member('learner', 1).etcd}`;
  await create('shop', '--owner', 'ann');
  await create('blog', '--owner', 'ann', '--rate', '2');
  await create('kube', '--ca', own.ca);
});
afterAll(() => (harness as Harness | undefined)?.stop());

test('the first call to a store with an owner already needs a login', async () => {
  expect(await kv(app, 'shop', 'put', 'a', '1')).toMatchObject({ code: 1, err: expect.stringMatching(/user|login/) });
  expect(await kv(ann, 'shop', 'put', 'a', 'secret')).toMatchObject({ code: 0 });
  expect((await kv(ann, 'shop', 'history', 'a')).out).toContain('ann');
});

test('a store with its own authority takes its certificates, and no client of the cluster', async () => {
  expect(await kv(kube, 'kube', 'put', 'a', 'secret')).toMatchObject({ code: 0 });
  expect((await kv(operator, 'kube', 'get', 'a')).out).toContain('secret');
  for (const who of [app, filesFor(harness.folder, 'reader/prometheus')])
    expect((await kv(who, 'kube', 'get', 'a')).err).toContain('an authority of its own');
});

test('the issuer of a certificate decides what it is at such a store, and not the name in it', async () => {
  const unnamed = saved('unnamed', await clientOf(clusterAuthority(), 'root'));
  expect((await kv(unnamed, 'kube', 'get', 'a')).err).toContain('names nobody');
});

test('a tenant gets nothing from another store, although it has the name of that owner', async () => {
  const strangers = [
    [bob, 'shop'],
    [bob, 'default'],
    [bob, 'kube'],
    [kube, 'shop'],
    [kube, 'default'],
  ] as const;
  for (const [who, store] of strangers) {
    expect([store, await kv(who, store, 'get', 'a')]).toEqual([
      store,
      { code: expect.any(Number), out: '', err: expect.stringMatching(/tenant blog|not trusted/) },
    ]);
    expect([store, (await page(who, `${at[store]}/metrics`)).code]).toEqual([store, 403]);
  }
});

test('a tenant cannot list stores, use plain logs, or read the metrics of a member', async () => {
  for (const who of [ann, kube]) {
    for (const args of [
      ['store', 'list'],
      ['propose', 'value', '--log', 'plain'],
      ['log', '--log', 'plain'],
    ])
      expect([args, await as(who, ...args, '--timeout', '5')]).toEqual([
        args,
        expect.objectContaining({ out: '', err: expect.stringMatching(/tenant shop|not trusted/) }),
      ]);
    expect((await page(who, `https://${harness.member('learner', 1).http}/metrics`)).body).not.toContain('synod_');
  }
  expect((await page(operator, `https://${harness.member('learner', 1).http}/metrics`)).body).toContain('store="shop"');
});

test('the metrics at its own port are only those of its store', async () => {
  const { body } = await page(ann, `${at['shop']}/metrics`);
  expect(body).toContain('etcd_debugging_mvcc_keys_total 1\n');
  expect(body).not.toMatch(/synod_|blog|backend_commit/);
});

test('a store stays private when a state without login is installed', async () => {
  const file = join(harness.folder, '..', 'open.snapshot');
  await kv(app, 'default', 'put', 'imported', 'yes');
  expect(await as(operator, 'snapshot', 'save', file, '--endpoint', at['default']!)).toMatchObject({ code: 0 });
  expect(await as(ann, 'snapshot', 'restore', file, '--replace', '--endpoint', at['shop']!)).toMatchObject({ code: 0 });
  expect(await kv(app, 'shop', 'get', 'imported')).toMatchObject({ code: 1, out: '' });
  expect((await kv(ann, 'shop', 'get', 'imported')).out).toContain('yes');
});

test('new authorities replace the old ones, and other limits leave them alone', async () => {
  const next = await outsider('renewed', 'kube-apiserver-etcd-client');
  expect(await as(operator, 'store', 'set', 'kube', '--ca', next.ca)).toMatchObject({ code: 0 });
  expect(await as(operator, 'store', 'set', 'kube', '--quota', '1GiB')).toMatchObject({ code: 0 });
  await eventually('the new certificate is taken', async () => (await kv(next.client, 'kube', 'get', 'a')).code === 0);
  expect((await kv(kube, 'kube', 'get', 'a')).err).toContain('not trusted');
  expect((await as(operator, 'store', 'create', 'leaf', '--ca', kube.cert)).err).toContain(
    'only certificates of authorities',
  );
});
