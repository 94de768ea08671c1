/**
 * Goal: compose.yaml starts the cluster that it says. Method: it is read as data, and the commands of its services run as processes,
 * on a machine of their own (machine.ts).
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import type { IDeployment } from 'kubernetes-models/apps/v1';
import { parse } from 'yaml';
import { built, eventually } from '../../support/cluster.ts';
import { ROOT, textOf } from '../../support/source.ts';
import { describeWith } from '../../support/examples.ts';
import { released } from '../../support/released.ts';
import { parseObjects } from '../kustomize.ts';
import { ROLES } from '../edges.ts';
import type { Role } from '../edges.ts';
import { Machine, machineMissing } from '../machine.ts';
import type { Command } from '../machine.ts';
import type { Executed } from '../machine.ts';
import { heapBytes } from '../restricted.ts';

jest.setTimeout(300_000);

interface Mount {
  readonly source: string;
  readonly target: string;
  readonly volume?: { readonly subpath: string };
}
interface Service {
  readonly image: string;
  readonly build?: Readonly<Record<string, string>>;
  readonly command?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly entrypoint?: readonly string[];
  readonly working_dir?: string;
  readonly ports?: readonly string[];
  readonly volumes?: readonly (string | Mount)[];
  readonly healthcheck?: { readonly test: readonly string[] };
  readonly read_only?: boolean;
  readonly cap_drop?: readonly string[];
  readonly security_opt?: readonly string[];
  readonly restart?: string;
  readonly stop_grace_period?: string;
  readonly mem_limit?: string;
}
interface Compose {
  readonly services: Readonly<Record<string, Service>>;
  readonly volumes: Readonly<Record<string, null>>;
}

const FOLDER = 'deploy/compose';
const compose = parse(textOf(ROOT, `${FOLDER}/compose.yaml`), { merge: true }) as Compose;
const PORT: Readonly<Record<Role, number>> = { acceptor: 7101, proposer: 7201, learner: 7301 };
const { version } = JSON.parse(textOf(ROOT, 'package.json')) as { version: string };
const members = Object.entries(compose.services).flatMap(([name, service]) => {
  const [, role, id] = /^(acceptor|proposer|learner)-(\d+)$/.exec(name) ?? [];
  return role === undefined ? [] : [{ name, role: role as Role, id: Number(id), service }];
});

/** Leaves out the anonymous volume for /tmp, which has no source. */
function mountsOf({ volumes = [] }: Pick<Service, 'volumes'>): Mount[] {
  return volumes.map(mountOf).filter(({ target }) => target !== '/tmp');
}

function mountOf(given: string | Mount): Mount {
  if (typeof given !== 'string') return given;
  const [source = '', target = ''] = given.split(':');
  return { source, target };
}

describe('compose.yaml', () => {
  test('has three acceptors, two proposers, three learners, the console, Prometheus and Grafana', () => {
    const count = (role: Role): number => members.filter((each) => each.role === role).length;
    expect(ROLES.map(count)).toEqual([3, 2, 3]);
    expect(
      Object.keys(compose.services)
        .filter((name) => !/-\d$/.test(name))
        .join(' '),
    ).toBe('keys init ctl backup console prometheus grafana');
    for (const { service } of members) expect(service.image).toBe(`synod:${version}`);
  });

  test('the image is built by one service alone, for builds of one tag side by side fail', () => {
    const builds = Object.values(compose.services).flatMap(({ build }) => (build === undefined ? [] : [build]));
    expect(builds).toEqual([{ context: '../..', dockerfile: 'deploy/docker/Dockerfile' }]);
  });

  test.each(members)(
    '$name is published where npm start would have it, on this machine alone',
    ({ role, id, service }) => {
      const port = PORT[role];
      const published = `${port + id - 1}:${port}`;
      const http = `${port + 1_000 + id - 1}:${port + 1_000}`;
      const etcd = port === 7301 ? [`127.0.0.1:${id === 1 ? '' : id}2379:2379`] : [];
      expect(service.ports).toEqual([`127.0.0.1:${published}`, `127.0.0.1:${http}`, ...etcd]);
      expect(service.healthcheck!.test.at(-1)).toContain(`port: ${port + 1_000}, path: '/readyz'`);
    },
  );

  test('containers are read-only, without rights, and have time to stop', () => {
    for (const [name, service] of Object.entries(compose.services)) {
      expect([name, service.read_only, service.cap_drop]).toEqual([name, true, ['ALL']]);
      expect(service.security_opt).toEqual(['no-new-privileges:true']);
      for (const each of service.ports ?? []) expect(each).toMatch(/^127\.0\.0\.1:/);
    }
    for (const { service } of members) {
      expect(service).toMatchObject({ restart: 'on-failure:5', stop_grace_period: '15s', mem_limit: '1g' });
      expect(heapBytes(service.environment!['NODE_OPTIONS'])).toBeLessThan(0.35 * 1024 ** 3);
    }
  });

  test('every volume is there, and every folder that is mounted', () => {
    const mounted = Object.values(compose.services).flatMap(mountsOf);
    for (const { source } of mounted)
      if (source.startsWith('.')) expect([source, existsSync(join(ROOT, FOLDER, source))]).toEqual([source, true]);
      else expect(Object.keys(compose.volumes)).toContain(source);
  });

  test('of what init makes, a member sees its own folder and no other', () => {
    for (const { name, role, service } of members)
      expect(service.volumes).toEqual([
        expect.objectContaining({
          source: 'init',
          read_only: true,
          volume: { subpath: `cluster/${name}`, nocopy: true },
        }),
        ...(role === 'proposer' ? [] : [`${name}:/data`]),
      ]);
    const seeAll = Object.entries(compose.services).filter(([, { volumes }]) => volumes?.includes('init:/data'));
    expect(seeAll.map(([name]) => name)).toEqual(['keys', 'init']);
  });

  test('Prometheus reads all members', () => {
    const { scrape_configs: scrapes } = parse(textOf(ROOT, `${FOLDER}/prometheus.yaml`)) as {
      scrape_configs: { job_name: string; static_configs: { targets: string[] }[] }[];
    };
    expect(scrapes).toHaveLength(1);
    expect(scrapes[0]!.job_name).toBe('synod');
    const targets = members.map(({ name, role }) => `${name}:${PORT[role] + 1_000}`);
    expect(scrapes[0]!.static_configs.flatMap((each) => each.targets).sort()).toEqual(targets.sort());
  });

  test('Prometheus and Grafana are those of the kind overlay, and ask nobody on the Internet for anything', () => {
    const objects = ['prometheus', 'grafana'].flatMap((name) =>
      parseObjects(textOf(ROOT, `deploy/kubernetes/overlays/kind/${name}.yaml`)),
    );
    const images = JSON.stringify(objects);
    for (const name of ['prometheus', 'grafana'])
      expect(images).toContain(`"image":"${compose.services[name]!.image}"`);
    const { environment = {} } = compose.services['grafana']!;
    const grafana = objects.find(({ kind, metadata }) => kind === 'Deployment' && metadata.name === 'grafana');
    const [container] = (grafana as IDeployment & typeof grafana).spec!.template.spec!.containers;
    expect(Object.fromEntries((container!.env ?? []).map(({ name, value }) => [name, value]))).toEqual(environment);
    // It would fetch plugins at each start, from where network policies let it not.
    expect(environment).toMatchObject({ GF_PLUGINS_PREINSTALL_DISABLED: 'true' });
  });
});

describeWith({ missing: machineMissing }, 'the commands of compose.yaml', () => {
  const names = [...members.map(({ name }) => name), 'console'];
  let machine: Machine;

  /** Volumes are folders of /var. All containers share one network here, so each listens on its own address. */
  function commandOf(name: string, args = compose.services[name]!.command!, cluster = ''): Command {
    const { entrypoint = ['node', '/synod/bin/synod.mjs'], working_dir = '/', ...service } = compose.services[name]!;
    const mounts = mountsOf(service);
    const moved = (text: string): string =>
      mounts
        .reduce(
          (now, { source, target, volume }) => now.replace(target, join('/var', source, volume?.subpath ?? '')),
          text,
        )
        .replace(/^\/synod\//, `${ROOT}/`)
        .replace('${SYNOD_CLUSTER:-}', cluster);
    const file = machine.path(join(moved(working_dir), 'member.env'));
    const listening = Object.entries({
      ...(existsSync(file) && parseEnv(readFileSync(file, 'utf8'))),
      ...service.environment,
    });
    const own = listening.flatMap(([key, value = '']) =>
      value.startsWith('0.0.0.0:') ? [[key, here(name, value)] as const] : [],
    );
    const env = Object.entries(service.environment ?? {}).map(([key, value]) => [key, moved(value)] as const);
    for (const { source } of mounts) mkdirSync(machine.path(join('/var', source)), { recursive: true, mode: 0o700 });
    return {
      args: [...entrypoint, ...args].map(moved),
      cwd: moved(working_dir),
      env: Object.fromEntries([...env, ...own]),
    };
  }

  const here = (name: string, text: string): string =>
    text.replace(/0\.0\.0\.0|127\.0\.0\.1/, `10.0.0.${names.indexOf(name) + 1}`);

  async function isHealthy(name: string): Promise<boolean> {
    const args = compose.services[name]!.healthcheck!.test.slice(1).map((each) => here(name, each));
    return (await machine.run({ args })).code === 0;
  }

  beforeAll(async () => {
    await built();
    machine = await Machine.start(names);
    expect(await machine.run(commandOf('keys'))).toMatchObject({ code: 0, err: '' });
    for (const name of names) machine.start(commandOf(name));
    expect(await machine.run(commandOf('init'))).toMatchObject({ code: 0, err: '' });
  });
  afterAll(() => machine.stop());

  test('make every container healthy, and take a put', async () => {
    for (const name of names) await eventually(`${name} is healthy`, () => isHealthy(name), 120_000);
    expect(await machine.run(commandOf('ctl', ['kv', 'put', 'key', 'confidential']))).toMatchObject({ code: 0 });
    expect(await machine.run(commandOf('ctl'))).toMatchObject({ code: 0, err: '' });
  });

  test('give a caller without a certificate nothing', async () => {
    const get = ['node', join(ROOT, 'bin/synodctl.mjs'), 'kv', 'get', 'key', '--endpoint', 'learner-1:2379'];
    const refused = await machine.run({ args: [...get, '--tls-ca', '/var/init/cluster/client/ca.crt'] });
    expect(refused).toMatchObject({ out: '', err: expect.stringContaining('showed no certificate') });
    expect((await machine.run(commandOf('ctl', ['kv', 'get', 'key']))).out).toContain('confidential');
  });

  test('let the certificate of Prometheus read metrics', async () => {
    const { scrape_configs: scrapes } = parse(textOf(ROOT, `${FOLDER}/prometheus.yaml`)) as {
      scrape_configs: [{ scheme: string; tls_config: Record<`${'ca' | 'cert' | 'key'}_file`, string> }];
    };
    const [{ scheme, tls_config: tls }] = scrapes;
    const { target, volume } = mountOf(compose.services['prometheus']!.volumes!.at(-1)!);
    const files = ['--cacert', tls.ca_file, '--cert', tls.cert_file, '--key', tls.key_file];
    const args = files.map((each) => each.replace(target, `/var/init/${volume!.subpath}`));
    const { out } = await machine.run({ args: ['curl', '-s', ...args, `${scheme}://learner-3:8301/metrics`] });
    expect(out).toContain('synod_learner_');
  });

  test('leave the roles waiting when the volumes of all members are lost', async () => {
    await machine.killAll();
    for (const { name } of members) rmSync(machine.path(`/var/${name}`), { recursive: true, force: true });
    const record = readFileSync(machine.path('/var/init/cluster/init.json'), 'utf8');
    expect(await machine.run(commandOf('keys'))).toMatchObject({ code: 0 });
    for (const { name } of members) machine.start(commandOf(name));
    const waits = async (id: number): Promise<boolean> => {
      const { out } = await machine.run({ args: ['curl', '-sk', `https://acceptor-${id}:8101/readyz`] });
      return out.includes('Otherwise check that the volumes are mounted');
    };
    for (const id of [1, 2, 3]) await eventually(`acceptor ${id} says why it waits`, () => waits(id), 120_000);
    expect(await machine.run(commandOf('init'))).toMatchObject({ code: 0, out: expect.stringContaining('before') });
    expect((await machine.run(commandOf('ctl', ['kv', 'put', 'key', 'again']))).code).not.toBe(0);
    expect([await waits(1), readFileSync(machine.path('/var/init/cluster/init.json'), 'utf8')]).toEqual([true, record]);
  });

  test('adopt data of 0.2.0 that ran without TLS, also if its id was forgotten at first', async () => {
    await machine.killAll();
    const old = ['acceptor-1', 'acceptor-2', 'acceptor-3', 'learner-1', 'learner-2'];
    const unpack = `rm -rf /var/*; tar -xzf ${released('0.2.0.tgz')} --no-same-owner`;
    const move = old.map((name) => `mkdir -m 0700 ${name}; mv data/${name} ${name}/synod`);
    await machine.run({ args: ['sh', '-ec', [unpack, ...move].join('; ')], cwd: '/var' });
    const { cluster } = JSON.parse(readFileSync(machine.path('/var/data/cluster.json'), 'utf8')) as { cluster: string };
    await machine.run(commandOf('keys'));
    for (const name of ['acceptor-1', 'learner-1']) {
      const { code, out, err } = await machine.run(commandOf(name));
      expect([code, out + err]).toEqual([78, expect.stringContaining(cluster)]);
    }
    expect(await machine.run(commandOf('keys', undefined, cluster))).toMatchObject({ code: 0 });
    for (const { name } of members) machine.start(commandOf(name));
    expect(await machine.run(commandOf('init'))).toMatchObject({ code: 0, out: expect.stringContaining('adopted') });
    const ctl = (...args: string[]): Promise<Executed> => machine.run(commandOf('ctl', [...args, '--timeout', '120']));
    await eventually('the new learner is healthy', () => isHealthy('learner-3'), 120_000);
    expect((await ctl('kv', 'get', 'greeting', '--user', 'root:rootpw')).out).toContain('hallo');
    expect(await ctl('propose', 'after the upgrade')).toMatchObject({ code: 0 });
  });
});

const promtool = spawnSync('promtool', ['--version'], { stdio: 'ignore' }).status === 0;
describeWith({ missing: promtool ? undefined : 'on Debian: apt-get install prometheus' }, 'promtool', () => {
  test.each([`${FOLDER}/prometheus.yaml`, 'deploy/kubernetes/overlays/kind/prometheus-config.yaml'])(
    'takes %s',
    (path) => {
      const check = ['check', 'config', '--syntax-only', join(ROOT, path)];
      const { status, stdout, stderr } = spawnSync('promtool', check, { encoding: 'utf8' });
      expect({ status, said: stdout + stderr }).toMatchObject({ status: 0 });
    },
  );
});
