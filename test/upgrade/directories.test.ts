/** Goal: the cluster directories of 0.3.0 are converted once and whole, and their old names keep working. Method: what that release wrote. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { beforeAll, expect, test } from '@jest/globals';
import { startCluster } from '../../services/local/embedded/index.ts';
import { claimDirectory } from '../../services/local/data-directory.ts';
import { synodctl } from '../support/cluster.ts';
import { LISTS, ctl } from '../support/init-directory.ts';
import { released } from '../support/released.ts';
import { data, folder, portBase, ready, start } from '../support/started.ts';

const read = (...path: string[]): string => readFileSync(join(folder, ...path), 'utf8');
const jsonIn = (...path: string[]): Record<string, unknown> => JSON.parse(read(...path)) as Record<string, unknown>;
const recordsIn = (name: string): string[] =>
  readdirSync(join(folder, name)).filter((each) => /json$|^never-/.test(each));

beforeAll(() => {
  execFileSync('tar', ['-xzf', released('0.3.0-directories.tgz'), '--no-same-owner', '-C', folder]);
});

/** A copy of the directory of init, as it is once init has reached the acceptors. */
function finishedCopy(name: string): (...args: string[]) => ReturnType<typeof ctl> {
  cpSync(join(folder, 'prod'), join(folder, name), { recursive: true });
  const record = { ...jsonIn('prod/init.json'), disks: { 1: 'a', 2: 'b', 3: 'c' }, isFinished: true };
  writeFileSync(join(folder, name, 'init.json'), JSON.stringify(record));
  return (...args) => ctl('init', '--dir', join(folder, name), '--no-wait', ...args);
}

test('init takes in the acceptor that cert issue made, and keeps the founders and all keys', async () => {
  const init = finishedCopy('grown');
  expect(await init('--acceptors', '1-5=node-*.invalid:7101')).toMatchObject({ code: 1 });
  await ctl('cert', 'revoke', 'client/app', '--dir', join(folder, 'grown/authority'));
  expect(await init()).toMatchObject({ code: 0 });
  expect(jsonIn('grown/init.json')).toMatchObject({
    founders: { acceptors: LISTS[1], proposers: LISTS[3], learners: LISTS[5] },
    members: expect.arrayContaining([{ role: 'acceptor', id: 4, address: 'node-4.invalid:7101' }]),
  });
  expect(parseEnv(read('grown/acceptor-4/member.env'))).toEqual({
    ...parseEnv(read('prod/acceptor-1/member.env')),
    SYNOD_ID: '4',
    SYNOD_PROPOSERS: '1=node-1.invalid:7201,2=node-2.invalid:7201,3=node-3.invalid:7201',
    SYNOD_LEARNERS: '1=node-1.invalid:7301,2=node-2.invalid:7301,3=node-3.invalid:7301',
  });
  expect(read('grown/acceptor-4/ca.crt')).toMatch(/^Revoked: .*client\/app$/m);
  expect(read('grown/client-shop/tls.key')).toBe(read('prod/authority/client-shop.key'));
  await ctl('cert', 'issue', 'client/shop', '--dir', join(folder, 'grown/authority'));
  expect(read('grown/client-shop/tls.key')).not.toBe(read('prod/authority/client-shop.key'));
  for (const kind of ['crt', 'key'])
    expect(read(`grown/authority/client-shop.${kind}`)).toBe(read(`grown/client-shop/tls.${kind}`));
});

test('init repairs the settings that its earlier release wrote for five acceptors in place of three', async () => {
  const init = finishedCopy('damaged');
  writeFileSync(
    join(folder, 'damaged/cluster.env'),
    read('prod/cluster.env').replace('ACCEPTORS=1-3', 'ACCEPTORS=1-4'),
  );
  expect(await init()).toMatchObject({ code: 0 });
  const list = [1, 2, 3].map((id) => `${id}=node-${id}.invalid:7101`).join();
  expect(parseEnv(read('damaged/acceptor-1/member.env'))['SYNOD_ACCEPTORS']).toBe(list);
});

test.each([
  ['', {}],
  ['{"cluster": "x", "disks": {"1": "a"}, "isFinished": true}', { disks: { 1: 'a' } }],
])('a local cluster that was never ready, with %j, is still not finished', async (begun, more) => {
  const name = `begun-${begun.length}`;
  const cluster = 'a'.repeat(32);
  mkdirSync(join(folder, name));
  writeFileSync(join(folder, name, 'cluster.json'), JSON.stringify({ format: 1, cluster, acceptors: 3 }));
  writeFileSync(join(folder, name, 'never-ready'), begun);
  await (await claimDirectory(join(folder, name), { acceptors: 3, proposers: 2, learners: 3 }, 7000)).release();
  expect(jsonIn(name, 'init.json')).toEqual({
    cluster,
    ...more,
    quorum: 'majority',
    local: { acceptors: 3, learners: 2 },
  });
  expect(recordsIn(name)).toEqual(['init.json']);
});

test('an embedded cluster keeps its data, and also starts on what a restore has written', async () => {
  const { cluster: id, disks } = jsonIn('embedded/embedded.json');
  const greetingIn = async (name: string): Promise<string | undefined> => {
    await using cluster = await startCluster({ data: join(folder, name), proposers: 1 });
    return (await cluster.connect({ timeoutMs: 120_000 }).store.get('greeting'))?.text;
  };
  expect(await greetingIn('embedded')).toBe('hello');
  expect(jsonIn('embedded/init.json')).toMatchObject({ cluster: id, disks, isFinished: true, local: { learners: 1 } });
  expect(recordsIn('embedded')).toEqual(['init.json']);
  await ctl(
    'cluster',
    'restore',
    join(folder, 'embedded/learner-1'),
    '--into',
    join(folder, 'again'),
    '--cluster',
    'again',
    '--yes',
  );
  expect(await greetingIn('again')).toBe('hello');
});

test('npm start keeps its data and its authority, and a client keeps its certificate, also after a restore', async () => {
  const authority = read('data/tls/ca.key');
  const getWith = async (dir: string): Promise<string> => {
    const run = start('--tls', '--no-console');
    await ready(run);
    const files = Object.entries({ ca: 'ca.crt', cert: 'client-app.crt', key: 'client-app.key' });
    const flags = files.flatMap(([flag, file]) => [`--tls-${flag}`, join(folder, dir, file)]);
    const { out, err } = await synodctl(portBase, ['kv', 'get', 'greeting', ...flags]);
    run.child.kill('SIGINT');
    await run.ended;
    return out + err;
  };
  expect(await getWith('data/tls')).toContain('hello');
  expect([recordsIn('data'), read('data/tls/ca.key')]).toEqual([['init.json'], authority]);
  expect(existsSync(join(data, 'tls/operator/tls.crt'))).toBe(true);

  renameSync(data, join(folder, 'old'));
  await ctl('cluster', 'restore', join(folder, 'old/learner-1'), '--into', data, '--cluster', 'new', '--yes');
  execFileSync('cp', ['-a', join(folder, 'old/tls'), data]);
  expect(await getWith('old/tls')).toContain('hello');
  expect(read('data/tls/ca.crt').match(/^Revoked: serial/gm)).toHaveLength(8);
});
