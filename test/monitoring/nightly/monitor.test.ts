/** Goal: npm run monitor scrapes a local cluster, with and without TLS. Method: real processes, and Debian's Prometheus. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { isFree } from '../../../services/local/layout.ts';
import { Harness, ROOT, built, eventually } from '../../support/cluster.ts';
import { freePorts } from '../../support/ports.ts';
import { there } from '../programs.ts';

there('on a cluster without TLS', () => {
  let harness: Harness;

  beforeAll(async () => {
    await built();
    harness = await Harness.start();
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
  });

  test('npm run monitor scrapes it, says where to look, and ends when it is told to', async () => {
    const { isStopped, ...seen } = await monitored(harness, [], (up) => up === harness.cluster.members.length);
    expect(seen).toEqual({ targets: harness.cluster.members.map(({ http }) => http).sort(), code: 0 });
    expect(isStopped).toBe(true);
  });
});

there('on a cluster with TLS', () => {
  let harness: Harness;

  beforeAll(async () => {
    await built();
    harness = await Harness.start({ tls: true, proposers: 1, learners: 1 });
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
  });

  test('npm run monitor -- --tls scrapes it with a certificate', async () => {
    const areAll = (up: number): boolean => up === harness.cluster.members.length;
    expect(await monitored(harness, ['--tls'], areAll)).toMatchObject({ code: 0 });
  });

  test('without --tls, all members are down (negative control)', async () => {
    expect(await monitored(harness, [], (up) => up === 0)).toMatchObject({ code: 0 });
  });
});

/** Runs `npm run monitor` for a cluster until so many members are up, and ends it. */
async function monitored(
  { cluster, folder }: Harness,
  args: readonly string[],
  isEnough: (up: number) => boolean,
): Promise<{ readonly targets: readonly string[]; readonly code: number | null; readonly isStopped: boolean }> {
  const [port = 0] = await freePorts(1);
  const place = ['--port', String(port), '--port-base', String(cluster.portBase), '--data', folder];
  const all = ['scripts/monitor.ts', ...place, '--json', '--interval', '1', ...args];
  const child = spawn(process.execPath, all, { cwd: ROOT });
  try {
    let said = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (said += text));
    await eventually('it is ready', () => said.includes('\n'));
    const { url, targets } = JSON.parse(said) as { url: string; targets: string[] };
    const query = encodeURIComponent(`sum(up{job="synod",synod_cluster="local"}) and count(up) == ${targets.length}`);
    await eventually('as many members are scraped as there should be', async () => {
      const answer = await fetch(`${url}/api/v1/query?query=${query}`);
      const { data: found } = (await answer.json()) as { data: { result: { value: [number, string] }[] } };
      return found.result.some(({ value }) => isEnough(Number(value[1])));
    });
    child.kill('SIGINT');
    const [code] = (await once(child, 'exit')) as [number | null];
    return { targets: targets.sort(), code, isStopped: await isFree(port) };
  } finally {
    child.kill('SIGKILL');
  }
}
