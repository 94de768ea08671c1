/**
 * Goal: the runbook of docs/run/backup.md works to its end, clients keep their certificates, and old members are refused.
 * Method: its commands, up.sh and install.sh run as written, with TLS. Scripts stand in for ssh, sudo and systemd.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { built, eventually } from '../../support/cluster.ts';
import { describeWith } from '../../support/examples.ts';
import { ROOT, textOf } from '../../support/source.ts';
import { Machine, machineMissing } from '../machine.ts';
import type { Executed } from '../machine.ts';

jest.setTimeout(600_000);

/** All machines are this one, so each gets a directory of its own in place of /var/lib/synod. */
const STAND_INS = {
  sudo: 'exec "$@"',
  ssh: `export HOST=$1; shift; exec sh -c "$(echo "$*" | sed "s#/opt/synod#${ROOT}#g; s#/var/lib/synod#/var/lib/$HOST#g")"`,
  systemctl: `case $1 in
    enable)
      name=$(echo "\${3#synod-}" | tr @ -)
      cd /etc/synod/$name
      SYNOD_DATA=/var/lib/$HOST/$name node --env-file=member.env ${ROOT}/bin/synod.mjs \${name%-*} </dev/null >/var/log/$name 2>&1 &
      echo $! >>/var/run/$HOST ;;
    stop)
      for pid in $(cat /var/run/$HOST); do
        kill $pid
        while grep -qs '^State:.[^Z]' /proc/$pid/status; do :; done
      done
      : >/var/run/$HOST ;;
    is-enabled) exit 1 ;;
  esac`,
};

const blocksOf = (heading: string): string[] =>
  textOf(ROOT, 'docs/run/backup.md')
    .split(`## ${heading}\n`)[1]!
    .split('\n## ')[0]!
    .match(/(?<=```sh\n)[^`]*/g)!;
const STEPS = blocksOf('Restore a cluster');

describeWith({ missing: machineMissing }, 'the runbook', () => {
  let machine: Machine;
  const env = { HOME: '/var/home', PATH: `/var/bin:${ROOT}/bin:${process.env['PATH']!}` };
  const shell = (script: string) => ({ args: ['sh', '-ec', script], cwd: '/var/home', env });
  async function sh(script: string): Promise<Executed> {
    const ran = await machine.run(shell(script));
    if (ran.code !== 0) throw new Error(`${script} ended with ${String(ran.code)}:\n${ran.out}${ran.err}`);
    return ran;
  }

  /** Calls the store with files that were copied before any restore. */
  const asClient = (words: string): Promise<Executed> =>
    sh(
      `synodctl kv ${words} --timeout 120 --endpoint 10.0.0.3:2379 --tls-ca shop/ca.crt --tls-cert shop/tls.crt --tls-key shop/tls.key`,
    );

  beforeAll(async () => {
    await built();
    machine = await Machine.start();
    for (const name of ['bin', 'home', 'lib', 'log', 'run']) mkdirSync(machine.path(`/var/${name}`));
    for (const [name, script] of Object.entries(STAND_INS))
      writeFileSync(machine.path(`/var/bin/${name}`), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    await sh(`ln -s ${ROOT}/deploy ${ROOT}/bin .; deploy/systemd/up.sh ~/prod 10.0.0.1 10.0.0.2 10.0.0.3`);
    await sh('synodctl cert issue client/shop --dir prod/authority; cp -r prod/client-shop shop');
    await asClient('put greeting hello');
    const backup = machine.start(shell('. prod/connect.sh; exec synod backup --to backups'));
    const check = shell('synodctl backup restore backups --revision 2 --dry-run');
    await eventually('the backup has the key', async () => (await machine.run(check)).code === 0, undefined, 1_000);
    backup.child.kill('SIGTERM');
    await backup.ended;
  });
  afterAll(async () => {
    await machine.run(shell(STEPS[0]!));
    await machine.stop();
  });

  test.each([
    ['a backup', STEPS, 'hello'],
    ['a learner', STEPS.with(1, blocksOf('After losing a majority')[0]!), 'after a backup'],
  ])('restores a cluster from %s', async (source, steps, wanted) => {
    await sh('rm -rf old; cp -r prod/proposer-1 old');
    // After this read, learner 1 has applied the last write, and it saves that when it is stopped.
    await sh(`. prod/connect.sh; synodctl kv get greeting --timeout 120 --endpoint 10.0.0.1:2379`);
    await sh(steps.join(''));
    expect((await asClient('get greeting')).out).toContain(wanted);
    await asClient(`put greeting 'after ${source}'`);
    const status = shell('. prod/connect.sh; synodctl status');
    await eventually('all members are ready', async () => (await machine.run(status)).code === 0, undefined, 1_000);

    const isRefused = (): boolean =>
      readFileSync(machine.path('/var/log/acceptor-2'), 'utf8').includes('of proposer 1, is revoked');
    expect(isRefused()).toBe(false);
    const old = machine.start(
      shell(`cd old; exec node --env-file=member.env ${ROOT}/bin/synod.mjs proposer --listen 10.0.0.9:7201`),
    );
    await eventually('a proposer of the old cluster is refused', isRefused);
    old.child.kill('SIGKILL');
    await old.ended;
  });
});
