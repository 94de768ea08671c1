/**
 * The machines 10.0.0.1 to 10.0.0.3, on which up.sh and the manual's commands run as written. They are all one `Machine`, on which scripts
 * stand in for ssh, sudo and systemctl. Each member runs as the user of its role, with the settings that its unit would read.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { built } from '../support/cluster.ts';
import { ROOT } from '../support/source.ts';
import { Machine } from './machine.ts';
import type { Executed, Started } from './machine.ts';

export const HOSTS = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];

const SYSTEMCTL = `
start() {
  name=$(echo "\${1#synod-}" | tr @ -)
  user=synod-\${name%-*}
  install -d -m 0700 "/var/lib/$HOST/$name"
  chown -R "$user:" "/var/lib/$HOST/$name"
  # The machines share one network, so a listener on all addresses gets only that of its host.
  settings=$(grep -v '^#' "/etc/synod/$name/member.env" | sed "s/0\\.0\\.0\\.0/$HOST/")
  cd "/etc/synod/$name"
  env -i $settings SYNOD_DATA="/var/lib/$HOST/$name" setpriv --reuid "$user" --regid "$user" --init-groups \\
    /var/node "/var/opt/$HOST/bin/synod.mjs" "\${name%-*}" </dev/null >>"/var/log/$name" 2>&1 &
  echo $! >"/var/run/$HOST/$1"
}
stop() {
  pid=$(cat "/var/run/$HOST/$1")
  kill "$pid"
  while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.05; done
  rm "/var/run/$HOST/$1"
}
runs() { [ -f "/var/run/$HOST/$1" ]; }
verb=$1
shift
case $verb in
  enable | start) for unit; do [ "$unit" = --now ] || runs "$unit" || start "$unit"; done ;;
  stop) for unit in $(ls "/var/run/$HOST"); do stop "$unit"; done ;;
  try-restart)
    (. ~/prod/connect.sh; synodctl status --json) >>/var/log/before-restarts
    for unit; do if runs "$unit"; then stop "$unit"; start "$unit"; fi; done ;;
  is-enabled) exit 1 ;;
esac`;

const STAND_INS = {
  sudo: 'exec "$@"',
  ssh: 'export HOST=$1; shift; exec sh -c "$(echo "$*" | sed "s#/opt/synod#/var/opt/$HOST#g; s#/var/lib/synod#/var/lib/$HOST#g")"',
  systemctl: SYSTEMCTL,
};

/**
 * A machine has its /opt/synod at the link /var/opt/HOST, its /var/lib/synod at /var/lib/HOST, and the process ids of its units in
 * /var/run/HOST. Members log to /var/log/NAME. Each restart first adds the cluster's status to /var/log/before-restarts.
 */
export class SystemdMachines {
  readonly machine: Machine;

  private constructor(machine: Machine) {
    this.machine = machine;
  }

  static async start(): Promise<SystemdMachines> {
    await built();
    const machines = new SystemdMachines(await Machine.start());
    const { machine } = machines;
    for (const name of ['bin', 'home', 'lib', 'log', 'opt', 'run'])
      mkdirSync(machine.path(`/var/${name}`), { recursive: true });
    for (const [name, script] of Object.entries(STAND_INS))
      writeFileSync(machine.path(`/var/bin/${name}`), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    // Node may be where only root can reach it.
    await machines.sh(
      `touch /var/node; mount --bind ${process.execPath} /var/node; ln -s ${ROOT}/deploy ${ROOT}/bin .`,
    );
    await machines.installBuild(ROOT);
    return machines;
  }

  /** Makes a directory the /opt/synod of these machines. */
  async installBuild(directory: string, hosts: readonly string[] = HOSTS): Promise<void> {
    await this.sh(hosts.map((host) => `mkdir -p /var/run/${host}; ln -sfn ${directory} /var/opt/${host}`).join('\n'));
  }

  /** Starts a script in the operator's home directory. */
  begin(script: string): Started {
    const env = { HOME: '/var/home', PATH: `/var/bin:${ROOT}/bin:${process.env['PATH']!}` };
    return this.machine.start({ args: ['sh', '-ec', script], cwd: '/var/home', env });
  }

  run(script: string): Promise<Executed> {
    return this.begin(script).ended;
  }

  /** Returns what a script prints, and throws if it fails. */
  async sh(script: string): Promise<string> {
    const { code, out, err } = await this.run(script);
    if (code !== 0) throw new Error(`${script} ended with ${String(code)}:\n${out}${err}`);
    return out;
  }

  async stopMembers(): Promise<void> {
    await this.sh(`for host in $(ls /var/run); do ssh "$host" sudo systemctl stop 'synod-*'; done`);
  }

  async stop(): Promise<void> {
    await this.stopMembers().finally(() => this.machine.stop());
  }
}
