/**
 * Goal: the runbook of docs/run/backup.md works to its end, clients keep their certificates, and old members are refused.
 * Method: its commands, up.sh and install.sh run as written, with TLS. Scripts stand in for ssh, sudo and systemd.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { eventually } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { ROOT, textOf } from '../../support/source.ts';
import { machineMissing } from '../machine.ts';
import { SystemdMachines } from '../systemd-machines.ts';

jest.setTimeout(600_000);

const blocksOf = (heading: string): string[] =>
  textOf(ROOT, 'docs/run/backup.md')
    .split(`## ${heading}\n`)[1]!
    .split('\n## ')[0]!
    .match(/(?<=```sh\n)[^`]*/g)!;
const STEPS = blocksOf('Restore a cluster');

describeWith({ missing: machineMissing }, 'the runbook', () => {
  let machines: SystemdMachines;
  const sh = (script: string): Promise<string> => machines.sh(script);
  const succeeds = async (script: string): Promise<boolean> => (await machines.run(script)).code === 0;

  /** Calls the store with files that were copied before any restore. */
  const asClient = (words: string): Promise<string> =>
    sh(
      `synodctl kv ${words} --timeout 120 --endpoint 10.0.0.3:2379 --tls-ca shop/ca.crt --tls-cert shop/tls.crt --tls-key shop/tls.key`,
    );

  beforeAll(async () => {
    machines = await SystemdMachines.start();
    await sh('deploy/systemd/up.sh ~/prod 10.0.0.1 10.0.0.2 10.0.0.3');
    await sh('synodctl cert issue client/shop --dir prod/authority; cp -r prod/client-shop shop');
    await asClient('put greeting hello');
    const backup = machines.begin('. prod/connect.sh; exec synod backup --to backups');
    const check = 'synodctl backup restore backups --revision 2 --dry-run';
    await eventually('the backup has the key', () => succeeds(check), undefined, 1_000);
    backup.child.kill('SIGTERM');
    await backup.ended;
  });
  afterAll(() => (machines as SystemdMachines | undefined)?.stop());

  test.each([
    ['a backup', STEPS, 'hello'],
    ['a learner', STEPS.with(1, blocksOf('After losing a majority')[0]!), 'after a backup'],
  ])('restores a cluster from %s', async (source, steps, wanted) => {
    await sh('rm -rf old; cp -r prod/proposer-1 old');
    // After this read, learner 1 has applied the last write, and it saves that when it is stopped.
    await sh(`. prod/connect.sh; synodctl kv get greeting --timeout 120 --endpoint 10.0.0.1:2379`);
    const log = machines.machine.path('/var/log/acceptor-2');
    const logged = readFileSync(log, 'utf8').length;
    await sh(steps.join(''));
    expect(await asClient('get greeting')).toContain(wanted);
    await asClient(`put greeting 'after ${source}'`);
    const status = '. prod/connect.sh; synodctl status';
    await eventually('all members are ready', () => succeeds(status), undefined, 1_000);

    const isRefused = (): boolean => readFileSync(log, 'utf8').slice(logged).includes('of proposer 1, is revoked');
    expect(isRefused()).toBe(false);
    const old = machines.begin(
      `cd old; exec node --env-file=member.env ${ROOT}/bin/synod.mjs proposer --listen 10.0.0.9:7201`,
    );
    await eventually('a proposer of the old cluster is refused', isRefused);
    old.child.kill('SIGKILL');
    await old.ended;
  });
});
