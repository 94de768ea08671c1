/**
 * Goal: up.sh gives a running cluster zones, adds a host and a witness without a restart of the others, and hands out the revocations
 * after a removal. Method: it runs as written, on real members. Each test begins where the one before has ended.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { eventually, ROOT } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { machineMissing } from '../machine.ts';
import { HOSTS, SystemdMachines } from '../systemd-machines.ts';

const UP = 'deploy/systemd/up.sh';
const FOUNDERS = 'east=10.0.0.1 east=10.0.0.2 west=10.0.0.3';

describeWith({ missing: machineMissing }, 'up.sh on a running cluster', () => {
  let machines: SystemdMachines;

  const ctl = (words: string) => machines.sh(`. prod/connect.sh; synodctl ${words} --timeout 120`);
  const founderProcesses = () => machines.sh('cat /var/run/10.0.0.[123]/*');
  const statusSays = (words: string) =>
    eventually(words, async () => (await ctl('status')).includes(words), undefined, 500);

  beforeAll(async () => {
    machines = await SystemdMachines.start();
    await machines.sh(`${UP} ~/prod ${HOSTS.join(' ')}`);
    await ctl('kv put greeting hello');
  });
  afterAll(() => (machines as SystemdMachines | undefined)?.stop());

  test('gives the hosts zones', async () => {
    await machines.sh(`${UP} --restart ~/prod ${FOUNDERS}`);
    await statusSays('zone east may not fail: no quorum would be left');
  });

  test('changes nothing if an old host is missing from its command line, or a new one lacks its zone', async () => {
    await machines.installBuild(ROOT, ['10.0.0.4', '10.0.0.5']);
    const refused = await machines.run(`${UP} ~/prod 10.0.0.1 10.0.0.3 10.0.0.4`);
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('10.0.0.2 is not named') });
    const zoneless = await machines.run(`${UP} ~/prod ${FOUNDERS} 10.0.0.4`);
    expect(zoneless).toMatchObject({ code: 2, err: expect.stringContaining('ZONE=10.0.0.4') });
    expect(await machines.sh('ls prod')).not.toContain('acceptor-4');
  });

  test('adds a host and a witness, and restarts nobody', async () => {
    const before = await founderProcesses();
    await machines.sh(`${UP} --witness cloud=10.0.0.5 ~/prod ${FOUNDERS} west=10.0.0.4`);
    await statusSays('any one of zones cloud, east, west may fail');
    expect(await ctl('host list')).toMatch(/^10\.0\.0\.5 +cloud +acceptor 5 +ready$/m);
    expect(await founderProcesses()).toBe(before);
    expect(await ctl('kv get greeting --endpoint 10.0.0.4:2379')).toContain('hello');
  });

  test('hands out the revocations of removed hosts', async () => {
    await machines.sh('synodctl host remove --dir prod --yes 10.0.0.4 10.0.0.5');
    await machines.sh(`${UP} ~/prod ${FOUNDERS}`);
    expect(await machines.sh('cat /etc/synod/acceptor-1/ca.crt')).toMatch(/^Revoked: .*learner\/4$/m);
  });
});
