/**
 * Goal: the systemd units start their roles, and what they forbid the roles do not need. Method: units are read as data; each role is
 * started as its unit says, under strace, and the system calls that it makes are looked for in the unit's filter, by systemd's lists.
 */
import { spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { get as getSecured } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { acceptorSettings } from '../../../services/acceptor/config.ts';
import { consoleSettings } from '../../../services/console/config.ts';
import { learnerSettings } from '../../../services/learner/config.ts';
import { proposerSettings } from '../../../services/proposer/config.ts';
import { loadConfig } from '#shared/process/config/load.ts';
import { EXIT } from '#shared/process/lifecycle.ts';
import { built, eventually, main, runToEnd, scratch } from '../../support/cluster.ts';
import { freePorts } from '../../support/ports.ts';
import { ROOT, textOf } from '../../support/source.ts';
import { describeWith } from '../../support/examples.ts';
import { ROLES } from '../edges.ts';
import { Machine, machineMissing } from '../machine.ts';
import type { Started } from '../machine.ts';
import type { Executed } from '../machine.ts';

jest.setTimeout(180_000);

const FOLDER = 'deploy/systemd';
const SETTINGS = { acceptor: acceptorSettings, proposer: proposerSettings, learner: learnerSettings };

const UNITS = [...ROLES, 'node', 'console'] as const;
type Unit = (typeof UNITS)[number];

/** The name of its file; with an id, that of a unit that runs. */
const nameOf = (role: Unit, id = ''): string => `synod-${role}${role === 'console' ? '' : `@${id}`}.service`;

/** The lines of a unit: `Name=value`, each name with all its values, `%i` as the id. */
function unitOf(role: Unit, id = '1'): Map<string, string[]> {
  const unit = new Map<string, string[]>();
  for (const line of textOf(ROOT, `${FOLDER}/${nameOf(role)}`).split('\n')) {
    const [, name, value = ''] = /^(\w+)=(.*)$/.exec(line) ?? [];
    if (name !== undefined) unit.set(name, [...(unit.get(name) ?? []), value.replaceAll('%i', id)]);
  }
  return unit;
}

/** The variables of a unit. `root`: where its files are. */
function environmentOf(unit: Map<string, string[]>, root: string): Record<string, string> {
  const files = unit.get('EnvironmentFile')!.filter((path) => !path.startsWith('-'));
  const own = unit.get('Environment')!.map((line) => line.replaceAll('"', ''));
  const lines = [...own, ...files.map((path) => readFileSync(root + path, 'utf8'))];
  return parseEnv(lines.join('\n')) as Record<string, string>;
}

/** Holds an /etc/synod as install.sh makes it. */
const made = scratch();
beforeAll(async () => {
  await built();
  const lists = ROLES.flatMap((role, at) => [`--${role}s`, `1-3=10.0.0.*:7${at + 1}01`]);
  await runToEnd([main('cli'), 'init', '--dir', join(made.path, 'etc/synod'), ...lists, '--no-wait']);
});
afterAll(made.remove);

describe.each(ROLES)('the unit of the %s', (role) => {
  const unit = unitOf(role);

  test('has settings that the role takes, and listens where the others look for it', () => {
    const env = environmentOf(unit, made.path);
    const loaded = loadConfig(SETTINGS[role], { name: role, summary: '', argv: [], env });
    if (loaded.kind !== 'config') throw new Error('it printed its help');
    expect(loaded.warnings).toEqual([]);
    const members = [1, 2, 3].map((id) => `${id}=10.0.0.${id}:${loaded.config.listen.port}`);
    const spelling = role === 'acceptor' ? `1-3=10.0.0.*:${loaded.config.listen.port}` : members.join(',');
    expect(env[`SYNOD_${role.toUpperCase()}S`]).toBe(spelling);
    expect(loaded.config).toMatchObject({ id: 1, listen: { host: '10.0.0.1' }, 'tls.key': 'tls.key' });
  });

  test('starts the launcher, and not again after a refusal', () => {
    expect(unit.get('ExecStart')).toEqual([`/usr/bin/node /opt/synod/bin/synod.mjs ${role}`]);
    expect(unit.get('Restart')).toEqual(['on-failure']);
    expect(unit.get('RestartPreventExitStatus')).toEqual([String(EXIT.refused)]);
    expect(Number(unit.get('TimeoutStopSec'))).toBeGreaterThanOrEqual(10);
  });

  test('is hardened, and can write its state alone', () => {
    for (const [name, value] of [
      ...[
        ['ProtectSystem', 'strict'],
        ['ProtectHome', 'yes'],
        ['PrivateTmp', 'yes'],
        ['NoNewPrivileges', 'yes'],
      ],
      ...[
        ['CapabilityBoundingSet', ''],
        ['RestrictAddressFamilies', 'AF_INET AF_INET6 AF_UNIX'],
        ['User', `synod-${role}`],
      ],
    ])
      expect([name, unit.get(name!)]).toEqual([name, [value]]);
    expect(unit.get('StateDirectory')).toEqual(role === 'proposer' ? undefined : [`synod/${role}-1`]);
    // The compiler of V8 writes code.
    expect(unit.has('MemoryDenyWriteExecute')).toBe(false);
  });
});

describe('the unit of the console', () => {
  test('has settings that it takes: read-only, and on loopback', () => {
    const env = environmentOf(unitOf('console'), made.path);
    expect(loadConfig(consoleSettings, { name: 'console', summary: '', argv: [], env })).toMatchObject({
      warnings: [],
      config: { allow: [], 'tls.key': 'tls.key' },
    });
    expect(env).not.toHaveProperty('SYNOD_LISTEN');
  });

  test('is as hardened as that of a proposer, and has a user of its own', () => {
    const own = unitOf('console');
    const differing = [...unitOf('proposer')].filter(([name, values]) => own.get(name)?.join() !== values.join());
    expect(differing.map(([name]) => name).join(' ')).toBe(
      'Description WorkingDirectory EnvironmentFile ExecStart User Group',
    );
    expect(own.get('ExecStart')).toEqual(['/usr/bin/node /opt/synod/bin/synod.mjs console']);
  });
});

test('the unit of a node is as hardened as that of a learner, and stops the units of its members', () => {
  const own = unitOf('node');
  const differing = [...unitOf('learner')].filter(([name, values]) => own.get(name)?.join() !== values.join());
  expect(differing.map(([name]) => name).join(' ')).toBe(
    'Description After WorkingDirectory EnvironmentFile Environment ExecStart TimeoutStopSec User Group StateDirectory MemoryMax LimitNOFILE',
  );
  const members = ROLES.map((role) => nameOf(role, '1')).join(' ');
  expect([own.get('Conflicts'), own.get('After')!.at(-1)]).toEqual([[members], members]);
});

describeWith({ missing: machineMissing }, 'up.sh', () => {
  let machine: Machine;
  let up: Executed;

  let running: Started[] = [];

  /** As systemd starts a unit. */
  function start(name: string): Started {
    const [, role, id] = /^synod-(\w+)@(\d)$/.exec(name) ?? [];
    const unit = unitOf(role as Unit, id);
    const one = (key: string): string => unit.get(key)?.[0] ?? '';
    const command = one('ExecStart').replace('/usr/bin/node /opt/synod', `/var/node ${ROOT}`);
    const state = (one('StateDirectory').match(/\S+/g) ?? [])
      .map((path) => `install -d -m 0700 /var/lib/${path}; chown -R ${one('User')}: /var/lib/${path};`)
      .join(' ');
    return machine.start({
      args: [
        'sh',
        '-c',
        `${state} exec setpriv --reuid ${one('User')} --regid ${one('Group')} --init-groups ${command}`,
      ],
      cwd: one('WorkingDirectory'),
      env: environmentOf(unit, machine.path('')),
    });
  }

  const enabled = (): string[] => readFileSync(machine.path('/var/enabled'), 'utf8').match(/\S+/g) ?? [];

  const sh = (line: string): Promise<Executed> =>
    machine.run({ args: ['sh', '-c', `synodctl() { node ${ROOT}/bin/synodctl.mjs "$@"; }; ${line}`] });

  // All three machines are this one.
  beforeAll(async () => {
    machine = await Machine.start();
    mkdirSync(machine.path('/var/bin'));
    for (const [name, script] of Object.entries({
      sudo: 'exec "$@"',
      ssh: `shift; exec sh -c "$(echo "$*" | sed 's#/opt/synod#${ROOT}#g')"`,
      systemctl: `verb=$1; shift; case $verb in
        enable) grep -qx "$2" /var/enabled || echo "$2" >>/var/enabled ;;
        is-enabled) printf '%s\\n' "$@" | grep -qxf /var/enabled ;;
      esac`,
    }))
      writeFileSync(machine.path(`/var/bin/${name}`), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    // Node may be where only root can reach it.
    await sh(`touch /var/enabled /var/node; mount --bind ${process.execPath} /var/node`);
    const upping = sh(`PATH=/var/bin:$PATH ${ROOT}/${FOLDER}/up.sh /var/prod 10.0.0.1 10.0.0.2 10.0.0.3`);
    await eventually('nine units are enabled', () => enabled().length === 9);
    running = enabled().map(start);
    up = await upping;
  });
  afterAll(() => machine.stop());

  test('brings three machines to a put, with the commands that it prints', async () => {
    expect(up).toMatchObject({ code: 0, err: '' });
    const [source, status, put] = up.out.split('To connect:\n')[1]!.split('\n');
    await eventually('all are ready', async () => (await sh(`${source!}; ${status!}`)).code === 0, 120_000);
    const written = await sh(`${source!}; ${has('etcdctl') ? put! : put!.replace('etcdctl', 'synodctl kv')}`);
    expect(written).toMatchObject({ code: 0 });
    expect((await sh(`${source!}; synodctl kv get greeting`)).out).toContain('hello');
  });

  test('gives a caller without a certificate nothing', async () => {
    const refused = await sh('synodctl kv get greeting --endpoint 10.0.0.1:2379 --tls-ca /var/prod/client/ca.crt');
    expect(refused).toMatchObject({ out: '', err: expect.stringContaining('showed no certificate') });
  });

  test('lets a role read the keys of its role and no others, and installs no authority', async () => {
    const as = 'setpriv --reuid synod-learner --regid synod-learner --clear-groups';
    const { out } = await sh(`${as} grep -rls 'PRIVATE KEY' /etc/synod /var/prod | sort`);
    expect(out).toBe([1, 2, 3].map((id) => `/etc/synod/learner-${id}/tls.key\n`).join(''));
    const installed = await sh(`tar -C /var/prod -c authority | ${ROOT}/${FOLDER}/install.sh`);
    expect([installed.code, existsSync(machine.path('/etc/synod/authority'))]).toEqual([64, false]);
  });

  test('a cluster moves into nodes and back with its data, and both shapes work together', async () => {
    const ctl = (words: string): Promise<Executed> => sh(`. /var/prod/connect.sh; synodctl ${words}`);
    // All at once, so that no member can copy from another what it did not find on its disk.
    const restartAs = async (units: readonly string[]): Promise<void> => {
      for (const { child } of running) child.kill('SIGTERM');
      for (const { ended } of running) expect(await ended).toMatchObject({ code: 0 });
      running = units.map(start);
      await eventually('all are ready', async () => (await ctl('status')).code === 0, undefined, 1_000);
    };
    await restartAs([1, 2, 3].map((id) => `synod-node@${id}`));
    expect((await ctl('kv get greeting')).out).toContain('hello');
    expect(await ctl('kv put greeting moved')).toMatchObject({ code: 0 });
    await restartAs(['synod-node@3', ...[1, 2].flatMap((id) => ROLES.map((role) => `synod-${role}@${id}`))]);
    expect((await ctl('kv get greeting')).out).toContain('moved');
  });

  test('--node is for new machines, and the others keep their shape', async () => {
    writeFileSync(machine.path('/var/enabled'), 'synod-node@1\nsynod-learner@2\n');
    const again = await sh(`PATH=/var/bin:$PATH ${ROOT}/${FOLDER}/up.sh --node /var/prod 10.0.0.1 10.0.0.2 10.0.0.3`);
    expect(again).toMatchObject({ code: 0, err: expect.stringContaining('acceptor-2 stays a process of its own') });
    const shapes = ['synod-node@1', 'synod-learner@2', 'synod-acceptor@2', 'synod-proposer@2', 'synod-node@3'];
    expect(enabled()).toEqual(shapes);
    const installed = await sh(`tar -C /var/prod -c learner-1 | PATH=/var/bin:$PATH ${ROOT}/${FOLDER}/install.sh`);
    expect([installed.code, enabled()]).toEqual([0, shapes]);
  });
});

function has(command: string): boolean {
  return spawnSync('which', [command], { stdio: 'ignore' }).status === 0;
}

const systemd = has('systemd-analyze') ? describe : describe.skip;

systemd('systemd itself', () => {
  let folder: string;
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'synod-systemd-'));
  });
  afterAll(() => {
    rmSync(folder, { recursive: true, force: true });
  });

  const verify = (path: string): { code: number | null; said: string } => {
    const { status, stdout, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', path], { encoding: 'utf8' });
    return { code: status, said: stdout + stderr };
  };

  test.each(UNITS)('finds nothing wrong with the unit of the %s', (role) => {
    const name = nameOf(role, '1');
    const text = textOf(ROOT, `${FOLDER}/${nameOf(role)}`).replace('/usr/bin/node', process.execPath);
    writeFileSync(join(folder, name), text);
    // Other units of the machine may have faults of their own.
    const ours = verify(join(folder, name))
      .said.split('\n')
      .filter((line) => line.includes('synod'));
    expect(ours).toEqual([]);
    // Control: a slip is found.
    writeFileSync(join(folder, name), text.replace('ProtectHome=yes', 'ProtectHoem=yes'));
    expect(verify(join(folder, name)).said).toMatch(/Unknown key.* 'ProtectHoem'/);
    // The node's unit names the others, so systemd would read the slip again.
    rmSync(join(folder, name));
  });
});

/** System calls of a set of systemd, those of the sets in it included. */
function callsOf(set: string): string[] {
  const { stdout } = spawnSync('systemd-analyze', ['syscall-filter', set], { encoding: 'utf8' });
  const names = stdout.split('\n').flatMap((line) => /^ {4}(@?[\w-]+)$/.exec(line)?.[1] ?? []);
  return names.flatMap((name) => (name.startsWith('@') ? callsOf(name) : [name]));
}

/** What the filters of a unit let through: the first names what is allowed, one with ~ takes away. */
function allowedBy(filters: readonly string[]): Set<string> {
  const sets = (text: string): string[] =>
    text.split(' ').flatMap((each) => (each.startsWith('@') ? callsOf(each) : [each]));
  // Allowed whatever the filter says.
  const allowed = new Set(callsOf('@default'));
  for (const filter of filters)
    for (const call of sets(filter.replace(/^~/, '')))
      if (filter.startsWith('~')) allowed.delete(call);
      else allowed.add(call);
  return allowed;
}

const traced = has('systemd-analyze') && has('strace') ? describe : describe.skip;

traced('the system calls', () => {
  let folder: string;
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), 'synod-strace-'));
  });
  afterAll(() => {
    rmSync(folder, { recursive: true, force: true });
  });

  // A node makes the calls of its roles, and has their filter.
  test.each(UNITS.filter((role) => role !== 'node'))('of the %s are allowed by its unit', async (role) => {
    const [grpc = 0, http = 0, other = 0, store = 0] = await freePorts(4);
    const at = `127.0.0.1:${grpc}`;
    const elsewhere = [2, 3].map((id) => `${id}=127.0.0.${id}:${other}`).join(',');
    const list = `1=${at},${elsewhere}`;
    const env = {
      ...environmentOf(unitOf(role), made.path),
      SYNOD_ETCD_LISTEN: `127.0.0.1:${store}`,
      SYNOD_ENDPOINTS: `learner=127.0.0.2:${other}`,
      SYNOD_LISTEN: at,
      SYNOD_HTTP: `127.0.0.1:${http}`,
      SYNOD_DATA: join(folder, role),
      SYNOD_ACCEPTORS: list,
      SYNOD_PROPOSERS: list,
      SYNOD_LEARNERS: list,
      SYNOD_REFLECTION: 'true',
    };
    const trace = join(folder, `${role}.trace`);
    // With -D the child is the role itself, which signals reach.
    const command = ['-D', '-f', '-qq', '-o', trace, process.execPath, join(ROOT, 'bin/synod.mjs'), role];
    const child = spawn('strace', command, {
      cwd: made.path + unitOf(role).get('WorkingDirectory')![0]!,
      env: { PATH: process.env['PATH'], ...env },
      stdio: 'ignore',
    });
    const ended = new Promise((resolve) => child.once('exit', resolve));
    try {
      await eventually(`the ${role} is alive`, () =>
        role === 'console' ? isAlive(get, grpc) : isAlive(getSecured, http),
      );
    } finally {
      child.kill('SIGTERM');
      await ended;
    }
    await eventually(
      'the trace is whole',
      () => existsSync(trace) && /^\d+ +exit_group\(/m.test(readFileSync(trace, 'utf8')),
    );
    const calls = new Set([...readFileSync(trace, 'utf8').matchAll(/^\d+ +(\w+)\(/gm)].map(([, call = '']) => call));
    expect(calls.size).toBeGreaterThan(40);
    const filters = unitOf(role).get('SystemCallFilter')!;
    const allowed = allowedBy(filters);
    expect([...calls].filter((call) => !allowed.has(call))).toEqual([]);
    // Control: a filter that forbids the network is seen to be too narrow.
    const narrow = allowedBy([...filters, '~@network-io']);
    expect([...calls].filter((call) => !narrow.has(call))).toContain('bind');
  });
});

function isAlive(ask: typeof getSecured, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    ask({ host: '127.0.0.1', port, path: '/livez', agent: false, rejectUnauthorized: false }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    }).on('error', () => resolve(false));
  });
}
