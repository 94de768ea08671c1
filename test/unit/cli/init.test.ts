/**
 * Goal: `synodctl init` gives each holder its own files, changes nothing that is done, renews in time, and never gives an id to a second
 * cluster. Method: command lines in this process, on a directory of their own.
 */
import { X509Certificate } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { parseEnv } from 'node:util';
import { expect, test } from '@jest/globals';
import { issue, makeAuthority } from '#shared/ops/cert/authority.ts';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { LISTS, ctl, initDirectory, listsAt } from '../../support/init-directory.ts';
import { NO_UTF8, ORDINARY, OTHER_ENCODINGS } from '../../support/saved.ts';

const { pathOf, init, read, record, facts, mark, all, changedBy } = initDirectory();

const spelledOut = (count: number, port: number): string =>
  Array.from({ length: count }, (_, at) => `${at + 1}=node-${at + 1}.invalid:${port}`).join();

function put(name: string, { certificate, key }: Pair, ca?: string): void {
  mkdirSync(pathOf(name), { recursive: true });
  const files = { 'tls.crt': certificate, 'tls.key': key, ...(ca && { 'ca.crt': ca }) };
  for (const [file, text] of Object.entries(files)) writeFileSync(pathOf(name, file), text);
}

test('puts a learner beside each acceptor unless it is given some, and says when those are too few', async () => {
  const others = ['--acceptors', '1-5=node-*.invalid:7101', '--proposers', '1-2=node-*.invalid:7201'];
  expect((await init(...others)).said).not.toContain('Warning');
  expect(parseEnv(read('cluster.env')).SYNOD_LEARNERS).toBe(spelledOut(5, 7301));
  expect((await init(...others, '--learners', '1-2=node-*.invalid:7301')).said).toMatch(/Warning: .* need 4 learners/);
});

test('draws an id, and gives each member a folder with its settings and its key alone', async () => {
  expect(await init(...LISTS, '--name', 'shop', '--hosts', '10.0.0.9')).toMatchObject({ code: 0 });
  expect(record()).toEqual({
    cluster: expect.stringMatching(/^shop-[0-9a-f]{16}$/),
    founders: { acceptors: LISTS[1], proposers: LISTS[3], learners: LISTS[5] },
    members: ['acceptor', 'proposer', 'learner'].flatMap((role, at) =>
      [1, 2, 3].map((id) => ({ role, id, address: `node-${id}.invalid:7${at + 1}01` })),
    ),
  });
  const { cluster } = record();
  expect(readdirSync(pathOf('learner-2')).sort()).toEqual(['ca.crt', 'member.env', 'tls.crt', 'tls.key']);
  expect(facts('learner-2')).toMatchObject({
    id: `spiffe://${cluster}/learner/2`,
    hosts: ['node-2.invalid', '10.0.0.9'],
  });
  expect(parseEnv(read('learner-2/member.env'))).toEqual({
    ...parseEnv(read('cluster.env')),
    ...{ SYNOD_PROPOSERS: spelledOut(3, 7201), SYNOD_LEARNERS: spelledOut(3, 7301) },
    ...{ SYNOD_CLUSTER: cluster, SYNOD_ID: '2', SYNOD_LISTEN: '0.0.0.0:7301' },
    ...{ SYNOD_ETCD_LISTEN: '0.0.0.0:2379', SYNOD_ETCD_URL: 'node-2.invalid:2379' },
    ...{ SYNOD_TLS_CA: 'ca.crt', SYNOD_TLS_CERT: 'tls.crt', SYNOD_TLS_KEY: 'tls.key' },
  });
  const keys = Object.values(all()).filter((text) => text.includes('PRIVATE KEY'));
  expect([keys.length, new Set(keys).size]).toEqual([14, 14]);
  expect(['', 'authority/ca.key'].map((path) => statSync(pathOf(path)).mode & 0o777)).toEqual([0o700, 0o600]);
});

test('on loopback makes a secret and no certificate, says so, and keeps it', async () => {
  expect((await init(...listsAt('127.0.0.*'))).said).toContain('a secret, and no certificates');
  expect(Object.keys(all()).filter((path) => !/\.(env|json|sh)$/.test(path))).toEqual(['.gitignore', 'hosts.txt']);
  expect(read('acceptor-1/member.env')).toMatch(/^SYNOD_SECRET=[0-9a-f]{64}$/m);
  expect(await changedBy(init)).toEqual([]);
});

test('run again, changes nothing; after a crash, makes what is missing or half written', async () => {
  await init(...LISTS);
  expect(await changedBy(init)).toEqual([]);
  rmSync(pathOf('client'), { recursive: true });
  cpSync(pathOf('learner-1/tls.key'), pathOf('learner-2/tls.key'));
  expect(await changedBy(init)).toEqual([
    ...['client/ca.crt', 'client/tls.crt', 'client/tls.key', 'learner-2/tls.crt', 'learner-2/tls.key'],
  ]);
});

test('renews a certificate with less than 120 days left, with its hosts, and no other', async () => {
  await init(...LISTS);
  mark({ isFinished: true });
  const authority = { certificate: read('authority/ca.crt'), key: read('authority/ca.key') };
  for (const [id, days] of [119, 121].entries()) {
    const hosts = [`node-${id + 1}.invalid`, 'more.invalid'];
    put(`acceptor-${id + 1}`, await issue(authority, { ...record(), name: `acceptor/${id + 1}`, hosts, days }));
  }
  expect(await changedBy(init)).toEqual(['acceptor-1/tls.crt', 'acceptor-1/tls.key']);
  expect(facts('acceptor-1').hosts).toEqual(['node-1.invalid', 'more.invalid']);
  expect(facts('acceptor-1').until.getTime()).toBeGreaterThan(facts('acceptor-2').until.getTime());
});

test('hands on a setting of cluster.env and a revocation, and makes the directory of a new member', async () => {
  await init(...LISTS);
  writeFileSync(pathOf('cluster.env'), `${read('cluster.env')}SYNOD_LOG_LEVEL=debug\n`);
  await ctl('cert', 'revoke', 'client/app', '--dir', pathOf('authority'));
  await init('--learners', '1-4=node-*.invalid:7301');
  expect(parseEnv(read('acceptor-1/member.env'))).toMatchObject({
    SYNOD_LOG_LEVEL: 'debug',
    SYNOD_LEARNERS: spelledOut(4, 7301),
  });
  expect(read('acceptor-1/ca.crt')).toMatch(/^Revoked: .*client\/app$/m);
  expect(facts('learner-4').id).toMatch(/learner\/4$/);
});

test('with a new authority at the top of ca.crt, issues what was deleted, and gives the others only that file', async () => {
  await init(...LISTS);
  mark({ isFinished: true });
  const next = await makeAuthority(record());
  const both = `${next.certificate}\n${read('authority/ca.crt')}`;
  writeFileSync(pathOf('authority/ca.crt'), both);
  writeFileSync(pathOf('authority/ca.key'), next.key);
  rmSync(pathOf('learner-1/tls.crt'));
  const changed = await changedBy(init);
  expect(changed.filter((path) => !path.endsWith('/ca.crt'))).toEqual(['learner-1/tls.crt', 'learner-1/tls.key']);
  expect([read('learner-1/ca.crt'), read('acceptor-1/ca.crt')]).toEqual([both, both]);
  const issued = new X509Certificate(read('learner-1/tls.crt'));
  expect(issued.verify(new X509Certificate(next.certificate).publicKey)).toBe(true);
});

test('an id that was forgotten can be given later, until disks are bound', async () => {
  await init(...LISTS);
  const drawn = record().cluster;
  expect(await init('--cluster', 'old')).toMatchObject({ code: 0 });
  expect(record()).toMatchObject({ cluster: 'old', isAdopted: true });
  const env = parseEnv(read('acceptor-1/member.env'));
  expect(env).toMatchObject({ SYNOD_CLUSTER: 'old', SYNOD_TLS_ID: `spiffe://${drawn}/{role}/{id}` });
  expect(facts('acceptor-1').id).toBe(`spiffe://${drawn}/acceptor/1`);
  expect(read('acceptor-1/ca.crt')).toBe(read('authority/ca.crt'));
  for (const bound of [{ disks: { 1: 'a' } }, { disks: undefined, isFinished: true }]) {
    mark(bound);
    const refused = async (): Promise<void> =>
      expect(await init('--cluster', 'other')).toMatchObject({
        code: 1,
        said: expect.stringContaining('is the record of cluster old, not of other'),
      });
    expect(await changedBy(refused)).toEqual([]);
  }
});

test('an authority of another cluster is used as it is', async () => {
  const { key, certificate } = await makeAuthority({ cluster: 'other' });
  mkdirSync(pathOf('authority'));
  writeFileSync(pathOf('authority/ca.key'), key);
  writeFileSync(pathOf('authority/ca.crt'), certificate);
  await init(...LISTS);
  expect([read('authority/ca.key'), facts('client').id]).toEqual([key, 'spiffe://other/client/app']);
});

test('once members may run, an authority of another trust domain issues nothing', async () => {
  await init(...LISTS);
  mark({ isFinished: true });
  const { key, certificate } = await makeAuthority({ cluster: 'other' });
  writeFileSync(pathOf('authority/ca.key'), key);
  writeFileSync(pathOf('authority/ca.crt'), certificate);
  rmSync(pathOf('learner-1/tls.crt'));
  expect(await init()).toMatchObject({ code: 1, said: expect.stringContaining('it is that of cluster other') });
});

test('the key of an authority without its certificate is kept', async () => {
  const { key } = await makeAuthority({ cluster: 'other' });
  mkdirSync(pathOf('authority'));
  writeFileSync(pathOf('authority/ca.key'), key);
  const [, name = ''] = /kept there as (\S+)\.key/.exec((await init(...LISTS)).said) ?? [];
  expect(read(`authority/${name}.key`)).toBe(key);
});

test('keeps its folder out of git, unless that has rules already', async () => {
  await init(...LISTS);
  expect(read('.gitignore')).toBe('*\n');
  writeFileSync(pathOf('.gitignore'), '*.key\n');
  await init('--cluster', 'corrected');
  expect(read('.gitignore')).toBe('*.key\n');
});

test('once finished, it says what acceptors with empty disks need', async () => {
  await init(...LISTS);
  mark({ isFinished: true });
  expect((await ctl('init', '--dir', pathOf())).said).toMatch(/empty disks.*volumes.*restore.*new cluster.*backup\.md/);
});

test('without its record, it adopts the id of the settings and keeps the keys', async () => {
  await init(...LISTS);
  const { cluster } = record();
  writeFileSync(pathOf('init.json'), '{');
  expect(await init()).toMatchObject({ code: 1, said: expect.stringContaining('init.json is damaged') });
  rmSync(pathOf('init.json'));
  expect(await changedBy(init)).toEqual(['init.json']);
  expect(record()).toMatchObject({ cluster, isAdopted: true });
});

test('the cluster.env of a cluster without TLS keeps its id and loses its secret', async () => {
  writeFileSync(pathOf('cluster.env'), 'SYNOD_CLUSTER=prod\nSYNOD_SECRET=what-the-members-shared\n');
  await init(...LISTS);
  expect(record()).toMatchObject({ cluster: 'prod', isAdopted: true });
  expect(Object.values(all()).join()).not.toContain('what-the-members-shared');
});

test.each([[[]], [['--certificates', 'own']]])(
  'with %j, certificates of another authority stay, and members are told their trust domain',
  async (flags) => {
    const authority = await makeAuthority({ cluster: 'example.org' });
    put('operator', await issue(authority, { cluster: 'example.org', name: 'operator/ann' }), authority.certificate);
    expect((await changedBy(() => init(...LISTS, ...flags))).filter((path) => /\.(crt|key)$/.test(path))).toEqual([]);
    expect(read('acceptor-1/member.env')).toContain('SYNOD_TLS_ID=spiffe://example.org/{role}/{id}\n');
  },
);

test.each([
  [[], '--acceptors is needed'],
  [[...LISTS, '--acceptors', '1-2=a-*:1'], '--acceptors names 2; a cluster has 3 to 7'],
  [[...LISTS, '--learners', 'dns:learners'], '--learners must be a list'],
  [[...LISTS, '--name', 'A b'], '--name must be'],
  [[...LISTS, '--cluster', 'a/b'], 'the id of a cluster'],
  [[...LISTS, '--secret', 'synod-init'], 'give either --dir'],
])('%j is refused, and nothing is written', async (args, why) => {
  expect(await init(...args)).toMatchObject({ code: 2, said: expect.stringContaining(why) });
  expect(all()).toEqual({});
});

test.each(ORDINARY)('cluster.env and the authority with %s give members the same files', async (_, save) => {
  await init(...LISTS);
  const before = read('acceptor-1/member.env');
  writeFileSync(pathOf('cluster.env'), save(read('cluster.env').replace(/^#.*\n/, '')));
  for (const file of ['authority/ca.crt', 'authority/ca.key']) writeFileSync(pathOf(file), save(read(file)));
  expect(await changedBy(init)).not.toContain('acceptor-1/tls.crt');
  expect(await init()).toMatchObject({ code: 0 });
  expect(read('acceptor-1/member.env')).toBe(before);
});

test.each(OTHER_ENCODINGS)('a cluster.env in %s is refused for that', async (_, save) => {
  writeFileSync(pathOf('cluster.env'), save('SYNOD_CLUSTER=prod\n'));
  expect(await init(...LISTS)).toEqual({ code: 1, said: expect.stringContaining(NO_UTF8) });
});
