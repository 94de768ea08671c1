/**
 * Goal: a cluster directory keeps its founders, follows its members, and serves `init`, `cert` and restores alike.
 * Method: command lines and the functions that change members, in this process.
 */
import { appendFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { parseEnv } from 'node:util';
import { beforeEach, describe, expect, test } from '@jest/globals';
import { addMembers, removeMembers } from '#shared/ops/directory/changes.ts';
import { ClusterDirectory } from '#shared/ops/directory/directory.ts';
import type { Member } from '#shared/ops/directory/record.ts';
import { LISTS, ctl, initDirectory, listsAt } from '../../support/init-directory.ts';

const { pathOf, init, read, record, facts, mark, all, changedBy } = initDirectory();
const cert = (...args: string[]): ReturnType<typeof ctl> => ctl('cert', ...args, '--dir', pathOf('authority'));
const envOf = (name: string): NodeJS.Dict<string> => parseEnv(read(`${name}/member.env`));
const add = (...members: Member[]): Promise<void> =>
  addMembers(new ClusterDirectory(pathOf()), members, () => undefined);
const remove = (...members: Member[]): Promise<void> =>
  removeMembers(new ClusterDirectory(pathOf()), members, () => undefined);
const FOURTH: Member = { role: 'acceptor', id: 4, address: 'node-4.invalid:7101', zone: 'east' };

/** Whether the authority's present `ca.crt` revokes the certificate with this text. */
async function isRevoked(certificate: string): Promise<boolean> {
  writeFileSync(pathOf('authority/shown.pem'), certificate);
  const { said } = await ctl('cert', 'show', pathOf('authority/shown.pem'));
  rmSync(pathOf('authority/shown.pem'));
  return said.includes('it is revoked');
}

async function expectRefusal(command: () => ReturnType<typeof ctl>, code: number, cause: string): Promise<void> {
  const refused = async (): Promise<void> =>
    expect(await command()).toEqual({ code, said: expect.stringContaining(cause) });
  expect(await changedBy(refused)).toEqual([]);
}

beforeEach(async () => {
  await init(...LISTS, '--console', 'operator');
  mark({ disks: { 1: 'a', 2: 'b', 3: 'c' }, isFinished: true });
});

describe('the founders', () => {
  test.each([
    ['--acceptors', '1-5=node-*.invalid:7101'],
    ['--acceptors', '1-3=other-*.invalid:7101'],
    ['--proposers', '1-2=node-*.invalid:7201'],
    ['--learners', '1-4=node-*.invalid:7301'],
  ])('do not change by %s %s', async (...flag) => {
    await expectRefusal(() => init(...flag), 1, 'synodctl host add');
  });

  test('do not change by an edit of cluster.env', async () => {
    appendFileSync(pathOf('cluster.env'), 'SYNOD_ACCEPTORS=1-5=node-*.invalid:7101\n');
    await expectRefusal(init, 1, 'SYNOD_ACCEPTORS of cluster.env names others');
  });

  test.each([true, false])('stay when init is given the present members; with the record: %s', async (hasRecord) => {
    await add(FOURTH);
    const { founders, members } = record();
    if (!hasRecord) rmSync(pathOf('init.json'));
    expect(await init('--acceptors', '1-4=node-*.invalid:7101')).toMatchObject({ code: 0 });
    expect(record()).toMatchObject({ founders, members });
  });

  test('can be corrected until disks are bound, and a member that was named by mistake leaves', async () => {
    mark({ disks: undefined, isFinished: undefined });
    await init('--learners', '1-2=node-*.invalid:7301');
    await init();
    expect(record().members?.filter(({ role }) => role === 'learner')).toHaveLength(2);
    expect(existsSync(pathOf('learner-3'))).toBe(false);
  });
});

describe('a member that is added', () => {
  test('gets a directory with its zone and the founding lists, and no other member changes', async () => {
    const others = ['connect.sh', 'console/member.env', 'hosts.txt', 'init.json', 'operator/member.env'];
    const own = ['ca.crt', 'member.env', 'tls.crt', 'tls.key'].map((file) => `acceptor-4/${file}`);
    expect(await changedBy(() => add(FOURTH))).toEqual([...own, ...others]);
    expect(envOf('acceptor-4')).toEqual({ ...envOf('acceptor-1'), SYNOD_ID: '4', SYNOD_ZONE: 'east' });
    expect(facts('acceptor-4')).toMatchObject({
      id: `spiffe://${record().cluster}/acceptor/4`,
      hosts: ['node-4.invalid'],
    });
    expect(read('connect.sh')).toContain('acceptor=node-4.invalid:7101');
    expect(await changedBy(() => add(FOURTH))).toEqual([]);
  });

  test.each([
    ['addMembers', () => add(FOURTH)],
    ['cert issue', () => cert('issue', 'acceptor/4', '--hosts', 'node-4.invalid')],
  ])('by %s gets revocations, renewals and settings', async (_, addFourth) => {
    await addFourth();
    await cert('issue', 'acceptor/4', '--days', '30');
    const before = facts('acceptor-4').until.getTime();
    appendFileSync(pathOf('authority/ca.crt'), 'Revoked: serial AB\n');
    await init();
    expect(read('acceptor-4/ca.crt')).toContain('Revoked: serial AB');
    expect(facts('acceptor-4').until.getTime()).toBeGreaterThan(before);
    expect(envOf('acceptor-4')).toMatchObject({ SYNOD_ID: '4', SYNOD_LISTEN: '0.0.0.0:7101' });
  });

  test('at another address gets a new certificate, and that of its old host is revoked', async () => {
    const old = read('acceptor-2/tls.crt');
    await add({ role: 'acceptor', id: 2, address: 'new.invalid:7101' });
    expect([await isRevoked(old), await isRevoked(read('acceptor-2/tls.crt'))]).toEqual([true, false]);
    expect(facts('acceptor-2').hosts).toContain('new.invalid');
  });

  test('is refused at the address of another', async () => {
    await init();
    const refused = (): Promise<void> =>
      expect(add({ ...FOURTH, address: 'node-1.invalid:7101' })).rejects.toThrow('there twice');
    expect(await changedBy(refused)).toEqual([]);
  });
});

test('a founder that is removed is revoked everywhere, stays in the founding list, and does not come back', async () => {
  const second: Member = { role: 'acceptor', id: 2, address: 'node-2.invalid:7101' };
  const key = read('acceptor-2/tls.key');
  await remove(second);
  expect(await changedBy(() => remove(second))).toEqual([]);
  await init(...LISTS);
  expect(read('learner-3/ca.crt')).toMatch(/^Revoked: spiffe:.*\/acceptor\/2$/m);
  expect(envOf('acceptor-1')['SYNOD_ACCEPTORS']).toBe(LISTS[1]);
  expect([existsSync(pathOf('acceptor-2')), read('connect.sh').includes(second.address)]).toEqual([false, false]);
  expect(Object.values(all())).toContain(key);
  await expect(add(second)).rejects.toThrow('acceptor 2 is revoked');
});

describe('synodctl cert in the directory of init', () => {
  test.each([['authority'], ['.']])(
    'with --dir %s renews a member in its own directory, with its hosts',
    async (dir) => {
      const renew = async (): Promise<void> =>
        expect(await ctl('cert', 'issue', 'acceptor/3', 'operator/console', '--dir', pathOf(dir))).toMatchObject({
          code: 0,
        });
      expect(await changedBy(renew)).toEqual([
        'acceptor-3/tls.crt',
        'acceptor-3/tls.key',
        'console/tls.crt',
        'console/tls.key',
      ]);
      expect(facts('acceptor-3').hosts).toEqual(['node-3.invalid']);
    },
  );

  test('revokes a member by its name, for all holders, and init then warns of it', async () => {
    await cert('issue', 'client/shop');
    expect(await cert('revoke', 'acceptor/2')).toEqual({
      code: 0,
      said: expect.not.stringContaining('no certificate'),
    });
    for (const name of ['learner-1', 'client-shop'])
      expect(read(`${name}/ca.crt`)).toMatch(/^Revoked: .*acceptor\/2$/m);
    expect((await init()).said).toContain('Warning: acceptor/2 is revoked');
  });

  test("revokes a member's file, which init then replaces", async () => {
    const old = read('acceptor-2/tls.crt');
    await cert('revoke', '--file', pathOf('acceptor-2/tls.crt'));
    await init();
    expect([await isRevoked(old), await isRevoked(read('acceptor-2/tls.crt'))]).toEqual([true, false]);
  });
});

describe('SYNOD_ETCD_LISTEN in cluster.env', () => {
  test.each([
    ['0.0.0.0:12379', 'node-2.invalid:12379', 'https://node-2.invalid:12379'],
    ['http://127.0.0.1:2379,https://[::]:443', 'https://node-2.invalid:443', 'https://node-2.invalid:443'],
    ['http://127.0.0.1:2400', 'http://127.0.0.1:2400', 'http://127.0.0.1:2400'],
  ])('is used as %s, also in connect.sh', async (listen, url, endpoint) => {
    appendFileSync(pathOf('cluster.env'), `SYNOD_ETCD_LISTEN=${listen}\n`);
    await init();
    expect(envOf('learner-2')).toMatchObject({ SYNOD_ETCD_LISTEN: listen, SYNOD_ETCD_URL: url });
    const shell = parseEnv(read('connect.sh'));
    expect(shell['ETCDCTL_ENDPOINTS']?.split(',')[1]).toBe(endpoint);
    expect(shell['SYNOD_ENDPOINTS']).toContain(`store=${url.replace(/^.*\//, '')}`);
  });

  test('is refused if it is no address', async () => {
    appendFileSync(pathOf('cluster.env'), 'SYNOD_ETCD_LISTEN=12379\n');
    expect(await init()).toMatchObject({ code: 2, said: expect.stringContaining('of cluster.env must be HOST:PORT') });
  });
});

describe('init --restored', () => {
  /** Leaves what a restore writes, as far as init reads it. */
  function restored(acceptors: readonly number[], learner = 1): string {
    const disks = Object.fromEntries(acceptors.map((id) => [id, 'd']));
    mkdirSync(pathOf('new', `learner-${learner}`), { recursive: true });
    writeFileSync(
      pathOf('new/init.json'),
      JSON.stringify({ cluster: 'second', disks, isFinished: true, quorum: 'majority' }),
    );
    return pathOf('new');
  }

  test('revokes and replaces the certificates of members only, once, and makes the present members the founders', async () => {
    await add(FOURTH);
    const [before, domain] = [all(), record().cluster];
    expect(await init('--restored', restored([1, 2, 3, 4]), '--console', 'operator')).toMatchObject({ code: 0 });
    for (const [path, text] of Object.entries(before).filter(([each]) => each.endsWith('tls.crt'))) {
      const isMember = /^\w+-\d/.test(path);
      expect([path, await isRevoked(text), read(path) !== text]).toEqual([path, isMember, isMember]);
    }
    expect(envOf('acceptor-4')).toMatchObject({
      SYNOD_CLUSTER: 'second',
      SYNOD_TLS_ID: `spiffe://${domain}/{role}/{id}`,
      SYNOD_ACCEPTORS: [1, 2, 3, 4].map((id) => `${id}=node-${id}.invalid:7101`).join(),
      SYNOD_QUORUM: 'majority',
      SYNOD_ZONE: 'east',
    });
    expect(await changedBy(() => init('--restored', pathOf('new'), '--console', 'operator'))).toEqual([]);
  });

  test('takes other machines, and revokes a member that is not among them', async () => {
    await add(FOURTH);
    const old = read('acceptor-4/tls.crt');
    await init('--restored', restored([1, 2, 3]), ...listsAt('new-*.invalid'));
    expect([await isRevoked(old), existsSync(pathOf('acceptor-4'))]).toEqual([true, false]);
    expect(facts('learner-1').hosts).toContain('new-1.invalid');
  });

  test.each([
    [() => restored([1, 2, 3, 4, 5]), 'restore again with --acceptors 1,2,3'],
    [() => restored([1, 2, 3], 7), 'learner-7 has the only copy'],
    [() => pathOf('client'), 'has no init.json of a restore'],
  ])('refuses what does not fit, and changes nothing: %#', async (make, cause) => {
    const from = make();
    await expectRefusal(() => init('--restored', from), 1, cause);
  });

  test('is named if init is given the id, or the restored directory as its own', async () => {
    const from = restored([1, 2, 3]);
    await expectRefusal(() => init('--cluster', 'second'), 1, '--restored');
    await expectRefusal(() => ctl('init', '--dir', from, ...LISTS), 1, '--restored');
  });
});
