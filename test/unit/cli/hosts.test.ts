/** Goal: `init` lays hosts out in zones, and a change of hosts is judged before anything happens. Method: command lines in this process. */
import { parseEnv } from 'node:util';
import { describe, expect, test } from '@jest/globals';
import { changeLayout, describeSurvival, judgeLayout } from '../../../services/cli/hosts/layout.ts';
import { assignGroups, parseHosts, placeMembers } from '#shared/ops/directory/hosts.ts';
import { ctl, initDirectory } from '../../support/init-directory.ts';

const { pathOf, init, read, record, mark, all, changedBy } = initDirectory();
const HOSTS = ['a.invalid', 'b.invalid', 'c.invalid'];

describe('init with hosts', () => {
  test('gives a host all roles under one number, a witness only an acceptor, and each member its zone', async () => {
    const sites = ['east=a.invalid', 'east=b.invalid', 'west=c.invalid', 'west=d.invalid'];
    expect(await init(...sites, '--witness', 'cloud=e.invalid')).toMatchObject({ code: 0 });
    expect(read('hosts.txt').split('\n').slice(3)).toEqual([
      'd.invalid member acceptor-4 proposer-4 learner-4',
      'e.invalid member acceptor-5',
      '',
    ]);
    const zoneOf = (name: string) => parseEnv(read(`${name}/member.env`))['SYNOD_ZONE'];
    expect(['learner-1', 'proposer-3', 'acceptor-5'].map(zoneOf)).toEqual(['east', 'west', 'cloud']);
  });

  test('gives a running cluster zones, whatever the order of its hosts, and keeps its numbers and keys', async () => {
    await init(...HOSTS);
    mark({ isFinished: true });
    expect(await changedBy(() => init(...HOSTS))).toEqual([]);
    const changed = await changedBy(() => init('z=c.invalid', 'x=a.invalid', 'y=b.invalid'));
    expect(changed.filter((path) => !path.endsWith('member.env'))).toEqual(['init.json']);
    expect(record().members).toContainEqual({ role: 'learner', id: 3, address: 'c.invalid:7301', zone: 'z' });
  });

  test('puts learners into groups, which a later run need not name again', async () => {
    expect(await init(...HOSTS, '--group', 'blue=b.invalid,c.invalid')).toMatchObject({ code: 0 });
    const groupOf = (name: string) => parseEnv(read(`${name}/member.env`))['SYNOD_GROUP'];
    expect(['learner-1', 'learner-2', 'proposer-2'].map(groupOf)).toEqual([undefined, 'blue', undefined]);
    mark({ isFinished: true });
    expect(await changedBy(() => init(...HOSTS))).toEqual([]);
  });

  test.each([
    [[...HOSTS, '--group', 'blue=a.invalid'], 'the learner on a.invalid is in group default already'],
    [[...HOSTS, 'd.invalid'], 'd.invalid is none of them: add it with synodctl host add'],
    [HOSTS.slice(1), 'a.invalid is not named: name it, or remove it with synodctl host remove'],
  ])('refuses %j for a running cluster, with the remedy', async (hosts, remedy) => {
    await init(...HOSTS);
    mark({ isFinished: true });
    const refused = async () =>
      expect(await init(...hosts)).toEqual({ code: 1, said: expect.stringContaining(remedy) });
    expect(await changedBy(refused)).toEqual([]);
  });

  test.each([
    [[...HOSTS, 'a.invalid'], 'a.invalid is named twice'],
    [['east coast=a.invalid', ...HOSTS.slice(1)], 'the zone in "east coast=a.invalid" must be'],
    [HOSTS.slice(1), 'a cluster has 3 to 7'],
    [[...HOSTS, '--group', 'blue'], '--group must be GROUP=HOST'],
    [[...HOSTS, '--group', 'Blue=a.invalid'], 'the name of a group must be'],
    [[...HOSTS, '--group', 'blue=d.invalid'], 'none of the hosts with a learner'],
    [[...HOSTS, '--group', 'blue=a.invalid', '--group', 'red=a.invalid'], 'names a.invalid twice'],
    [[...HOSTS, '--group', `blue=${HOSTS.join()}`], 'at least one host in the default group'],
    [HOSTS.flatMap((host) => ['--witness', host]), 'at least one host that is no witness'],
    [[...HOSTS, '--learners', '1=a.invalid:7301'], 'name either hosts'],
  ])('refuses %j, and writes nothing', async (args, why) => {
    expect(await init(...args)).toEqual({ code: 2, said: expect.stringContaining(why) });
    expect(all()).toEqual({});
  });
});

test('a command for hosts refuses a directory that init has not made', async () => {
  const said = expect.stringContaining('is no cluster directory');
  expect(await ctl('host', 'add', 'd.invalid', '--dir', pathOf())).toEqual({ code: 1, said });
  expect(all()).toEqual({});
});

describe('a layout', () => {
  const layoutOf = (hosts: string, witnesses: string[] = [], groups: string[] = []) => ({
    members: assignGroups(parseHosts(hosts.split(' '), witnesses), groups).flatMap((host, at) =>
      placeMembers(host, at + 1, []),
    ),
    quorum: 'majority',
  });

  test.each([
    ['a b c', [], 'the loss of any 1 machine'],
    ['a b c d', [], 'the loss of any 1 machine'],
    ['x=a y=b z=c', [], 'the loss of any 1 machine, or of zone x, y or z'],
    ['x=a x=b y=c y=d', [], 'the loss of any 1 machine'],
    ['x=a x=b x=c y=d y=e', [], 'the loss of any 2 machines, or of zone y'],
    ['x=a x=b y=c y=d', ['z=e'], 'the loss of any 2 machines, or of zone x, y or z'],
    ['x=a', ['y=b', 'z=c'], 'the loss of zone y or z'],
  ])('of %s with the witnesses %j survives %s', (hosts, witnesses, survived) => {
    expect(describeSurvival(judgeLayout(layoutOf(hosts, witnesses)))).toBe(survived);
  });

  test.each([
    ['a b c d e', 'blue=e', 'no loss for certain', 'blue'],
    ['x=a x=b y=c y=d z=e', 'blue=a,b', 'the loss of any 1 machine, or of zone y or z', 'blue'],
    ['x=a x=b y=c y=d z=e', 'blue=a,c,e', 'the loss of any 1 machine, or of zone x, y or z', 'default'],
  ])('of %s with the group %s survives only what each group does: %s', (hosts, group, survived, smallest) => {
    const survival = judgeLayout(layoutOf(hosts, [], [group]));
    expect(describeSurvival(survival)).toBe(survived);
    expect(survival.warning).toMatch(`in group ${smallest}, these acceptors need 4 learners`);
  });

  test.each([
    ['a b c', [], 'would have 2 acceptors'],
    ['a', ['b', 'c', 'd'], 'would have no proposer left'],
  ])('of %s with the witnesses %j cannot give up its first host', (hosts, witnesses, why) => {
    const layout = layoutOf(hosts, witnesses);
    expect(() => changeLayout(layout, { add: [], remove: layout.members.filter(({ id }) => id === 1) })).toThrow(why);
  });

  test('gives a new host the ports that the others have', () => {
    const present = [{ role: 'learner', id: 1, address: '[fd00::1]:9301' }] as const;
    const placed = placeMembers(parseHosts(['fd00::2'])[0]!, 2, present);
    expect(placed.map(({ address }) => address)).toEqual(['[fd00::2]:7101', '[fd00::2]:7201', '[fd00::2]:9301']);
  });
});
