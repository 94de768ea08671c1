/**
 * Goal: every role starts with exactly the command, variables, user, rights and read-only root of its manifest, and answers each probe;
 * a pod that must not run says why in its termination message. Method: a whole cluster of pods without Kubernetes (pod.ts), by the
 * objects of the overlay for kind.
 */
import { spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { EXIT } from '../../../shared/process/lifecycle.ts';
import { built, eventually } from '../../support/cluster.ts';
import { ROOT } from '../../support/source.ts';
import { ROLES, dialled } from '../edges.ts';
import type { Role } from '../edges.ts';
import { faultsOf, parseLines } from '../judge.ts';
import { DOMAIN, PodCluster, statefulSet } from '../pod-cluster.ts';
import type { StartOptions } from '../pod-cluster.ts';
import { podsMissing } from '../pod.ts';
import type { Executed, Pod } from '../pod.ts';

jest.setTimeout(180_000);

if (podsMissing !== undefined) process.stderr.write(`skipped: test/deploy/nightly/pods: ${podsMissing}\n`);
const described = podsMissing === undefined || process.env['CI'] !== undefined ? describe : describe.skip;

const KIND = join(ROOT, 'deploy', 'kubernetes', 'kind');
const SYNODCTL = ['/node', '/synod/bin/synod.mjs', 'ctl'];

let cluster: PodCluster;

described('pods', () => {
  beforeAll(async () => {
    await built();
    cluster = await PodCluster.start('kind');
  });
  afterAll(async () => {
    await (cluster as PodCluster | undefined)?.stop();
  });

  const propose = (value: string): Promise<Executed> => cluster.ctl('propose', value, '--json', '--timeout', '300');

  const token = 'the-token-of-the-secret';
  function startConsole(env: Record<string, string> = {}): Pod {
    const set = cluster.named('Deployment/synod-console');
    return cluster.run({ set, ordinal: 1, ip: `${cluster.prefix}.4.1`, env: { SYNOD_TOKEN: token, ...env } });
  }

  const sentence = (text: string): string => text.trim().split('\n').at(-1) ?? '';

  test('of every role start, answer the startup and the liveness probe, and become ready', async () => {
    expect(cluster.pods).toHaveLength(8);
    for (const pod of cluster.pods) {
      const { startupProbe, livenessProbe } = pod.container;
      await eventually(`${pod.name} has started`, async () => (await pod.probe(startupProbe)).status === 200);
      expect(await pod.probe(livenessProbe)).toEqual({ status: 200, text: 'ok\n' });
    }
    for (const pod of cluster.pods) await cluster.ready(pod);
    for (const pod of cluster.pods) expect(pod.log).not.toMatch(/did you mean|"level":"(error|fatal)"/);
  });

  test('can write nothing but their volume: all the rest is read-only, even to root', async () => {
    for (const role of ROLES) {
      const pod = cluster.pod(role, 1);
      expect(pod.container.securityContext?.readOnlyRootFilesystem).toBe(true);
      const { code, err } = await pod.exec(['touch', '/x', '/tmp/x', '/synod/dist/x', '/etc/x', '/usr/x'], true);
      expect({ code, refused: err.match(/Read-only file system/g)?.length }).toEqual({ code: 1, refused: 5 });
    }
    // Controls: what is a volume can be written, by the user of the manifest; a proposer has none.
    expect((await cluster.pod('acceptor', 1).exec(['touch', '/data/x'])).code).toBe(0);
    expect((await cluster.pod('proposer', 1).exec(['ls', '/data'])).code).not.toBe(0);
  });

  test('run as the user of the manifest, without rights', async () => {
    const command = 'id -u; id -G; grep -E "^(CapBnd|CapEff|NoNewPrivs)" /proc/self/status';
    const { out } = await cluster.pod('acceptor', 1).exec(['sh', '-c', command]);
    const rights = ['CapEff: 0000000000000000', 'CapBnd: 0000000000000000', 'NoNewPrivs: 1'];
    expect(out.trim().replaceAll('\t', ' ').split('\n')).toEqual(['10001', '10001', ...rights]);
  });

  test('have one for synodctl, which finds the cluster by itself', async () => {
    expect(await propose('hello')).toMatchObject({ code: 0, err: '', out: expect.stringContaining('"value":"hello"') });
    const status = await cluster.ctl('status', '--timeout', '60', '--json');
    expect(status).toMatchObject({ code: 0, err: '' });
    expect(status.out.match(/"role":"(acceptor|proposer|learner)"/g)).not.toBeNull();
  });

  test('give a caller without a certificate nothing: no key, no value, no leader, no store, no metric', async () => {
    const learner = cluster.pod('learner', 1);
    const store = ['--endpoint', `${learner.ip}:2379`];
    expect(await cluster.ctl('kv', 'put', 'key', 'confidential', ...store, '--timeout', '120')).toMatchObject({
      code: 0,
    });
    const calls = [
      ['kv', 'get', 'key', ...store],
      ['kv', 'put', 'key', 'overwritten', ...store],
      ['log', '--log', 'synod.machine.store.1'],
      ['propose', 'of a stranger'],
      ['leader', 'move', 'primary', '2'],
      ['store', 'create', 'other'],
    ];
    const [noCertificate, noTls] = [['-uSYNOD_TLS_CERT', '-uSYNOD_TLS_KEY'], ['-uSYNOD_TLS_CA']];
    // It trusts the members by the name that their certificates have.
    const named = (role: Role): string => `synod-${role}-1.synod-${role}s.${DOMAIN}`;
    const found = `SYNOD_ENDPOINTS=proposer=${named('proposer')}:7201,learner=${named('learner')}:7301`;
    for (const call of calls) {
      const args = call.map((each) => each.replace(learner.ip, named('learner')));
      const secured = await cluster.ctlPod.exec(['env', ...noCertificate, found, ...SYNODCTL, ...args]);
      expect([call, secured]).toMatchObject([call, { out: '', err: expect.stringContaining('showed no certificate') }]);
    }
    const plain = await cluster.ctlPod.exec(['env', ...noCertificate, ...noTls, ...SYNODCTL, ...calls[0]!]);
    expect([plain.code === 0, plain.out]).toEqual([false, '']);
    const metrics = await learner.probe({ httpGet: { path: '/metrics', port: 'http', scheme: 'HTTPS' } });
    expect(metrics.status).toBe(403);
    expect((await cluster.ctl(...calls[0]!)).out).toContain('confidential');
  });

  test('dial those whom the code names, and nobody else', async () => {
    // A learner dials a proposer only where slots are left unfinished, and an acceptor only where two claim one id. The policies let them
    // (policies.test.ts).
    const always = dialled().filter((edge) => !['learner → proposer', 'acceptor → proposer'].includes(edge));
    await eventually('all edges are there', () => always.every((edge) => cluster.edges().has(edge)));
    expect([...cluster.edges()].filter((edge) => !dialled().includes(edge))).toEqual([]);
  });

  test('the console answers its probes, serves its page, and shows the cluster only for the token of its Secret', async () => {
    const pod = startConsole();
    const ask = (name: string, shown: string): Promise<Response> =>
      fetch(`http://${pod.ip}:7701/api/${name}`, {
        method: 'POST',
        headers: { authorization: `Bearer ${shown}`, 'content-type': 'application/json' },
        body: '{}',
      });
    try {
      await cluster.ready(pod);
      for (const probe of [pod.container.startupProbe, pod.container.livenessProbe])
        expect(await pod.probe(probe)).toMatchObject({ status: 200 });
      expect((await fetch(`http://${pod.ip}:7701/main.js`, { method: 'HEAD' })).status).toBe(200);
      expect(await (await ask('session', token)).json()).toMatchObject({ source: 'cluster', rights: [] });
      expect((await ask('session', 'not-the-token-of-the-secret')).status).toBe(401);
      const feed = (await ask('overview', token)).body!.pipeThrough(new TextDecoderStream());
      let told = '';
      for await (const text of feed) if ((told += text).includes('"canDecide":true')) break;
      expect(told).toContain('"canDecide":true');
    } finally {
      await pod.terminate();
    }
    expect(await pod.ended()).toBe(0);
    expect(pod.log).not.toContain(token);
    expect(pod.log).not.toMatch(/did you mean|"level":"(error|fatal)"/);
  });

  test('the console becomes ready even if DNS knows no member', async () => {
    const pod = startConsole({ SYNOD_ENDPOINTS: 'acceptor=dns:nowhere:7101' });
    await cluster.ready(pod);
    await pod.terminate();
  });

  test('a learner that is scaled up is found by the others, and may go again', async () => {
    const added = cluster.start('learner', 4);
    await cluster.ready(added);
    /** What synodctl in a pod says of it: found by its name, or missing though others still remember it. */
    const said = async (): Promise<string | undefined> => {
      const { out } = await cluster.ctl('status', '--timeout', '60', '--json');
      const { members } = JSON.parse(out) as { members: { address: string; state: string }[] };
      return members.find(({ address }) => address === `${added.ip}:7301`)?.state;
    };
    const first = cluster.pod('learner', 1);
    await eventually('learner 1 knows learner 4', () => first.log.includes('"learner":4,"address":'));
    expect(await said()).toBe('ready');
    await cluster.remove(added);
    expect([undefined, 'missing', 'not asked']).toContain(await said());
    expect(await propose('without it')).toMatchObject({ code: 0 });
  });

  test('an acceptor that comes back with another address is found again', async () => {
    const before = cluster.pod('acceptor', 2);
    before.signal('SIGKILL');
    await before.ended();
    const after = cluster.start('acceptor', 2, { host: 102 });
    await cluster.ready(after);
    expect(after.ip).not.toBe(before.ip);
    // Without it there is no majority now.
    const third = cluster.pod('acceptor', 3);
    third.signal('SIGKILL');
    await third.ended();
    expect(await propose('found again')).toMatchObject({ code: 0 });
  });

  test('without a quorum are alive, whatever else they are: no probe restarts them', async () => {
    const second = cluster.pod('acceptor', 2);
    second.signal('SIGKILL');
    await second.ended();
    const proposer = cluster.pod('proposer', 1);
    await eventually('the proposer is not ready', async () => {
      const { status, text } = await proposer.probe(proposer.container.readinessProbe);
      return status === 503 && text.includes('connected to 1 of 3');
    });
    for (const pod of cluster.pods)
      expect(await pod.probe(pod.container.livenessProbe)).toEqual({ status: 200, text: 'ok\n' });
    for (const id of [2, 3]) cluster.start('acceptor', id);
    for (const pod of cluster.pods) await cluster.ready(pod);
  });

  test('a rolling update of every role under load loses nothing, and proposals go on', async () => {
    const proposers = [1, 2].map((id) => `${cluster.pod('proposer', id).ip}:7201`);
    const load = spawn(process.execPath, [join(KIND, 'load.mjs'), 'rolling', ...proposers], {
      env: { ...process.env, ...cluster.clientEnv(), SYNOD_ROOT: ROOT },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const loadEnded = new Promise((resolve) => load.once('exit', resolve));
    let out = '';
    load.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    const answered = (): number => out.split('"slot":').length - 1;
    try {
      for (const role of ROLES)
        // As a StatefulSet does it: from the highest ordinal on, the next one when the last is ready.
        for (let id = statefulSet(cluster.objects, role).spec!.replicas!; id >= 1; id--) {
          const pod = cluster.pod(role, id);
          pod.signal('SIGTERM');
          expect(await pod.ended()).toBe(EXIT.ok);
          expect(pod.log).toContain('"msg":"stopped"');
          const before = answered();
          await eventually(`proposals go on without ${pod.name}`, () => answered() > before + 5);
          await cluster.ready(cluster.start(role, id));
        }
    } finally {
      load.kill('SIGTERM');
      await loadEnded;
    }
    const command = ['log', '--log', 'rolling', '--limit', '1000000', '--timeout', '300', '--json'];
    const { code, out: log, err } = await cluster.ctl(...command);
    // A log that could not be read says nothing about what is in it.
    expect({ code, err }).toEqual({ code: 0, err: '' });
    const answers = parseLines(out).filter(({ value }) => value !== undefined);
    expect(answers.length).toBeGreaterThan(40);
    expect(faultsOf(answers, parseLines(log))).toEqual([]);
  });

  describe('that must not run', () => {
    /** Runs a second pod of that name to its end. What is in its claim before and after is told, too. */
    async function refused(pod: Pod): Promise<void> {
      const seen: number[] = [];
      while (pod.running) seen.push((await pod.probe(pod.container.readinessProbe)).status);
      expect(await pod.ended()).toBe(EXIT.refused);
      expect(seen).not.toContain(200);
    }

    /** A standby runs, is not ready, and says what would make it a member. */
    async function waits(pod: Pod): Promise<void> {
      await eventually('it is a spare', async () => {
        const { status, text } = await pod.probe(pod.container.readinessProbe);
        expect([pod.running, status === 200]).toEqual([true, false]);
        return text.includes('synodctl acceptor replace');
      });
      expect(await pod.probe(pod.container.livenessProbe)).toMatchObject({ status: 200 });
      pod.signal('SIGTERM');
      expect(await pod.ended()).toBe(EXIT.ok);
    }

    const claim = (name: string): string => join(cluster.world.folder, name);
    const contents = (folder: string): Record<string, string> => {
      const files = existsSync(folder) ? readdirSync(folder, { recursive: true, withFileTypes: true }) : [];
      const real = files.filter((each) => each.isFile());
      return Object.fromEntries(
        real.map(({ parentPath, name }) => [name, readFileSync(join(parentPath, name)).toString('base64')]),
      );
    };

    test.each<[string, StartOptions, string]>([
      [
        'an unsafe quorum',
        { env: { SYNOD_QUORUM: 'sizes:1,2' } },
        '--quorum with --acceptors: quorums sizes:1,2 of 3 acceptors are not safe',
      ],
      [
        'a list with a name twice',
        { env: { SYNOD_ACCEPTORS: '1=a:7101,2=a:7101' } },
        'SYNOD_ACCEPTORS must name each address once (a:7101 is there twice)',
      ],
      ['a list that is none', { env: { SYNOD_ACCEPTORS: 'a:7101' } }, 'SYNOD_ACCEPTORS must be a list such as'],
    ])('%s: the termination message says what is wrong, and nothing is written', async (name, options, message) => {
      const empty = claim(`refused ${name}`.replaceAll(' ', '-'));
      const pod = cluster.start('acceptor', 2, { ...options, claim: empty, host: 200, unnamed: true });
      await refused(pod);
      expect(pod.terminationMessage).toContain(message);
      expect(contents(empty)).toEqual({});
    });

    test('a claim of another cluster: it is named, and not changed', async () => {
      const right = cluster.pod('acceptor', 2);
      right.signal('SIGTERM');
      await right.ended();
      const folder = claim('data-synod-acceptor-2');
      const before = contents(folder);
      expect(Object.keys(before)).toContain('identity.json');
      const { SYNOD_CLUSTER: id = '' } = cluster.secrets.files('synod-cluster');
      const env = { SYNOD_CLUSTER: 'other', SYNOD_TLS_ID: `spiffe://${id}/{role}/{id}` };
      const pod = cluster.start('acceptor', 2, { env });
      await refused(pod);
      expect(sentence(pod.terminationMessage)).toContain(
        `the data directory belongs to cluster ${id}, and this process is of cluster other`,
      );
      expect(contents(folder)).toEqual(before);
      // Control: with its own settings it starts.
      await cluster.ready(cluster.start('acceptor', 2));
    });

    test('a claim that is empty: it waits as a spare, and the right one can still come back', async () => {
      const right = cluster.pod('acceptor', 2);
      right.signal('SIGTERM');
      await right.ended();
      const pod = cluster.start('acceptor', 2, { claim: claim('empty') });
      await waits(pod);
      await cluster.ready(cluster.start('acceptor', 2));
    });

    test('an ordinal that is there twice: the second has another disk and is a spare, the first goes on', async () => {
      const twin = cluster.start('acceptor', 1, { host: 201, unnamed: true, claim: claim('twin') });
      await waits(twin);
      await cluster.ready(cluster.pod('acceptor', 1));
      expect(await propose('goes on')).toMatchObject({ code: 0 });
    });

    test('a claim that another pod has: it is held by that one', async () => {
      const twin = cluster.start('acceptor', 1, { host: 202, unnamed: true });
      await refused(twin);
      expect(sentence(twin.terminationMessage)).toBe(
        'another process uses the data directory /data/synod; stop it first',
      );
    });
  });

  test('that are all deleted with their volumes wait and say why, also when the Job runs again', async () => {
    const record = cluster.secrets.files('synod-init');
    for (const pod of cluster.pods) {
      pod.signal('SIGKILL');
      await pod.ended();
      rmSync(join(cluster.world.folder, `data-${pod.name}`), { recursive: true, force: true });
    }
    cluster.startMembers();
    const waits = async (pod: Pod): Promise<boolean> => {
      const { status, text } = await pod.probe(pod.container.readinessProbe);
      return status === 503 && text.includes('Otherwise check that the volumes are mounted');
    };
    const acceptors = [1, 2, 3].map((id) => cluster.pod('acceptor', id));
    for (const pod of acceptors) await eventually(`${pod.name} says why it waits`, () => waits(pod));
    expect(await (await cluster.startInit()).ended()).toBe(EXIT.ok);
    expect((await cluster.ctl('propose', 'to a second cluster')).code).not.toBe(0);
    expect(await Promise.all(acceptors.map(waits))).toEqual([true, true, true]);
    expect(cluster.secrets.files('synod-init')).toEqual(record);
  });
});
