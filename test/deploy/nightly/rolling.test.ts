/**
 * Goal: while every role is restarted pod by pod, each pod comes back with another address and names are cached for 30 s, no acceptor is
 * taken away before all members that serve have found the others. Method: pods without Kubernetes (pod.ts), restarted as StatefulSets
 * do it. Whom a member has found stands in its log, so no clock decides.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { built, eventually } from '../../support/cluster.ts';
import { ROOT } from '../../support/source.ts';
import { ROLES } from '../edges.ts';
import type { Role } from '../edges.ts';
import { faultsOf, longestGapMs, parseLines } from '../judge.ts';
import { PodCluster, statefulSet } from '../pod-cluster.ts';
import { podsMissing } from '../pod.ts';
import type { Pod } from '../pod.ts';
import { ServiceAddress } from '../service-address.ts';

/** Only for a run that hangs. */
const PATIENCE_MS = 900_000;
jest.setTimeout(2 * PATIENCE_MS);

if (podsMissing !== undefined) process.stderr.write(`skipped: test/deploy/nightly/rolling: ${podsMissing}\n`);
const described = podsMissing === undefined || process.env['CI'] !== undefined ? describe : describe.skip;

/** As CoreDNS and the caches of nodes keep names in most clusters. */
const CACHED_MS = 30_000;

interface Line {
  readonly msg?: string;
  readonly acceptor?: number;
  readonly start?: number;
}

/** `3.2` for the second start of acceptor 3: those that a pod's log says it found, or is. */
const startsIn = (pod: Pod, message: string): string[] =>
  (parseLines(pod.log.slice(0, pod.log.lastIndexOf('\n') + 1)) as Line[])
    .filter(({ msg }) => msg === message)
    .map(({ acceptor, start }) => `${String(acceptor)}.${String(start)}`);

described('a rolling restart where names are cached', () => {
  let cluster: PodCluster;
  let service: ServiceAddress;
  /** Those that clients may be sent to, or others rely on. */
  const serving = new Set<Pod>();

  beforeAll(async () => {
    await built();
    cluster = await PodCluster.start('kind');
    for (const pod of cluster.pods) {
      await cluster.ready(pod, PATIENCE_MS);
      serving.add(pod);
    }
    cluster.dns.cacheMs = CACHED_MS;
    service = await ServiceAddress.start(cluster.pod('proposer', 1).ip.replace(/\d+$/, '250'), 7201);
    for (const id of [1, 2]) service.ready.add(cluster.pod('proposer', id).ip);
  });
  afterAll(async () => {
    (service as ServiceAddress | undefined)?.stop();
    await (cluster as PodCluster | undefined)?.stop();
  });

  /** The members that serve and have not found an acceptor, of those that are left when one more goes. */
  function outOfReach(going: number): string[] {
    const left = [1, 2, 3].filter((id) => id !== going);
    const present = left.map(
      (id) => startsIn(cluster.pod('acceptor', id), 'this acceptor speaks from now on').at(-1) ?? `${id}.silent`,
    );
    return [...serving].flatMap((pod) => {
      if (!pod.running || pod.name.includes('-acceptor-')) return [];
      const found = [...startsIn(pod, 'an acceptor is connected'), ...startsIn(pod, 'an acceptor is heard')];
      return present.filter((start) => !found.includes(start)).map((start) => `${pod.name} has not found ${start}`);
    });
  }

  /** As the controller does it: from the highest ordinal on, the next one when the last is ready. */
  async function restart(role: Role, unfound: string[]): Promise<void> {
    for (let id = statefulSet(cluster.objects, role).spec!.replicas!; id >= 1; id--) {
      const before = cluster.pod(role, id);
      service.ready.delete(before.ip);
      serving.delete(before);
      if (role === 'acceptor') unfound.push(...outOfReach(id));
      const pod = await cluster.replace(role, id);
      await cluster.ready(pod, PATIENCE_MS);
      serving.add(pod);
      if (role === 'proposer') service.ready.add(pod.ip);
    }
  }

  test('of all roles at once takes no acceptor away before the others were found, and loses nothing', async () => {
    const script = join(ROOT, 'deploy', 'kubernetes', 'kind', 'load.mjs');
    const load = spawn(process.execPath, [script, 'rolling', service.address], {
      env: { ...process.env, ...cluster.clientEnv(), SYNOD_ROOT: ROOT },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const loadEnded = new Promise((resolve) => load.once('exit', resolve));
    let out = '';
    load.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    const unfound: string[] = [];
    try {
      await eventually('proposals are answered', () => out.includes('"slot":'), PATIENCE_MS);
      await Promise.all(ROLES.map((role) => restart(role, unfound)));
    } finally {
      load.kill('SIGTERM');
      await loadEnded;
    }
    expect(unfound).toEqual([]);
    const answers = parseLines(out).filter(({ value }) => value !== undefined);
    process.stderr.write(`${answers.length} values, the longest time without one ${longestGapMs(answers)} ms\n`);
    const read = await cluster.ctl('log', '--log', 'rolling', '--limit', '1000000', '--json', '--timeout', '300');
    expect(read).toMatchObject({ code: 0 });
    expect(faultsOf(answers, parseLines(read.out))).toEqual([]);
  });

  test('negative control: one that runs, and is not ready, has not been found', async () => {
    const pod = await cluster.replace('acceptor', 3);
    await eventually('it runs', () => pod.log.includes('the journal is replayed'), PATIENCE_MS);
    expect(outOfReach(2)).toContainEqual(expect.stringMatching(/-proposer-\d has not found 3\./));
  });
});
