/**
 * Goal: up.sh restarts one machine at a time, and changes nothing where protocol numbers differ. Method: it runs as written, on real
 * members. Each test begins where the one before has ended.
 */
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { PROTOCOL } from '#shared/wire/protocol.ts';
import { eventually, ROOT, scratch } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { buildWith, UNNUMBERED } from '../../upgrade/other-build.ts';
import { ROLES } from '../edges.ts';
import { machineMissing } from '../machine.ts';
import { HOSTS, SystemdMachines } from '../systemd-machines.ts';

const UP = `deploy/systemd/up.sh --restart ~/prod ${HOSTS.join(' ')}`;
/** Like the launcher of 0.3.0, it takes `--protocol` for an unknown role. */
const OLD_LAUNCHER = `
const [role] = process.argv.splice(2, 1);
if (role === '--protocol') process.exit(78);
await import('../services/' + role + '/main.mjs');`;

describeWith({ missing: machineMissing }, 'up.sh --restart', () => {
  const old = scratch();
  let machines: SystemdMachines;

  const ctl = (words: string): Promise<string> => machines.sh(`. prod/connect.sh; synodctl ${words} --timeout 120`);
  const processes = async (): Promise<string[]> => (await machines.sh('cat /var/run/*/*')).trim().split('\n');
  /** It differs after any write of init or install.sh, and after any start. */
  const files = (): Promise<string> => machines.sh("find prod /etc/synod /var/run -type f -printf '%p %C@\\n' | sort");

  beforeAll(async () => {
    await buildWith(old.path, ROLES, UNNUMBERED);
    mkdirSync(join(old.path, 'bin'));
    writeFileSync(join(old.path, 'bin/synod.mjs'), OLD_LAUNCHER);
    chmodSync(old.path, 0o755);
    machines = await SystemdMachines.start();
    await machines.sh(UP.replace(' --restart', ''));
    await ctl('kv put greeting hello');
  });
  afterAll(async () => {
    await (machines as SystemdMachines | undefined)?.stop();
    old.remove();
  });

  test('restarts every member, and each machine only while all members are ready', async () => {
    const before = await processes();
    await machines.sh(UP);
    expect(new Set([...before, ...(await processes())]).size).toBe(18);
    const reports = (await machines.sh('cat /var/log/before-restarts')).trim().split('\n');
    expect(reports.map((report) => report.match(/"state":"ready"/g)?.length)).toEqual([9, 9, 9]);
  });

  test('refuses a machine whose installed build has another protocol', async () => {
    await machines.installBuild(old.path, [HOSTS[2]!]);
    const before = await files();
    const err = expect.stringContaining(`the build on ${HOSTS[2]} has protocol 0, and this one has ${PROTOCOL}`);
    expect(await machines.run(UP)).toMatchObject({ code: 78, err });
    expect(await files()).toBe(before);
  });

  test('refuses while members without a protocol number run, and upgrades them once they are stopped', async () => {
    await machines.stopMembers();
    await machines.installBuild(old.path);
    for (const [at, host] of HOSTS.entries())
      await machines.sh(`ssh ${host} sudo systemctl start ${ROLES.map((role) => `synod-${role}@${at + 1}`).join(' ')}`);
    await eventually('the old members answer', () => ctl('kv put greeting old').catch(() => undefined), undefined, 500);
    await machines.installBuild(ROOT);
    const before = await files();
    const err = expect.stringMatching(/protocol 0 are running[^]*systemctl stop/);
    expect(await machines.run(UP)).toMatchObject({ code: 78, err });
    expect(await files()).toBe(before);

    await machines.stopMembers();
    await machines.sh(UP.replace(' --restart', ''));
    expect(await ctl('kv get greeting')).toContain('old');
  });
});
