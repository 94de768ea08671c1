/**
 * Goal: every query of every dashboard and rule is one that Prometheus takes, and that finds data on a real cluster.
 * Method: Debian's Prometheus scrapes a cluster of real processes to which all kinds of things are done, and is asked every query
 * over the whole time. Series exist from the start, at zero, so each metric must also have moved.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startPrometheus } from '../../scripts/prometheus.ts';
import type { RunningPrometheus } from '../../scripts/prometheus.ts';
import { catalogue, readScrape } from '../../deploy/monitoring/catalogue.ts';
import { DASHBOARDS } from '../../deploy/monitoring/files.ts';
import { readRules } from '../../deploy/monitoring/rules.ts';
import { prometheusConfig } from '../../deploy/monitoring/prometheus/config.ts';
import { connect } from '#shared/client/index.ts';
import { Harness, ROOT, built, eventually } from '../support/cluster.ts';
import { freePorts } from '../support/ports.ts';
import { HANGS_MS } from '../support/until.ts';
import { HAPPENED, MAY_STAY_ZERO } from './moves.ts';
import { program, there } from './programs.ts';
import { dashboardQueries, ruleQueries } from './queries.ts';
import type { Asked } from './queries.ts';
import { Workload } from './workload.ts';

const groups = readRules((path) => readFileSync(join(ROOT, path), 'utf8'));
const asked: Asked[] = [
  ...Object.entries(DASHBOARDS).flatMap(([name, dashboard]) => dashboardQueries(name, dashboard, '10s')),
  ...ruleQueries(groups),
];

const queriesOf = (title: string): string[] =>
  asked.flatMap(({ by, expr }) => (by === `cluster / ${title}` ? expr : []));
const WORKS = queriesOf('Reads and writes work')[0]!;

interface Series {
  readonly labels: Readonly<Record<string, string>>;
  readonly numbers: readonly number[];
}

there('on a cluster to which everything is done', () => {
  let harness: Harness;
  let prometheus: RunningPrometheus;
  const began = Math.floor(Date.now() / 1_000);

  beforeAll(async () => {
    await built();
    const roleArguments = {
      acceptor: ['--zone', 'a'],
      proposer: ['--zone', 'b', '--probe-interval', '1s'],
      learner: ['--zone', 'c'],
    };
    harness = await Harness.start({ faults: true, roleArguments });
    const { cluster, folder } = harness;
    const configFile = join(folder, 'prometheus.yaml');
    const targets = cluster.members.map(({ http }) => http);
    const ruleFiles = join(ROOT, 'deploy/monitoring/prometheus/rules/*.yaml');
    const [port = 0] = await freePorts(1);
    writeFileSync(configFile, prometheusConfig({ cluster: 'tried', targets, ruleFiles, intervalSeconds: 1 }));
    prometheus = await startPrometheus({ program, configFile, data: join(folder, 'tsdb'), port });
    await seen(`(${WORKS}) == 1`);
    await new Workload(harness, seen).run();
  });
  afterAll(async () => {
    await (prometheus as RunningPrometheus | undefined)?.stop();
    await (harness as Harness | undefined)?.stop();
  });

  /** What a query found over the whole time, without values that are no number. Throws what Prometheus says of it. */
  async function seriesOf(expr: string, from = began): Promise<Series[]> {
    const body = new URLSearchParams({ query: expr, start: String(from), end: String(Date.now() / 1_000), step: '1' });
    const answer = await fetch(`${prometheus.url}/api/v1/query_range`, { method: 'POST', body });
    const said = (await answer.json()) as {
      error?: string;
      data?: { result: { metric: Series['labels']; values: [number, string][] }[] };
    };
    if (said.data === undefined) throw new Error(`${expr}: ${said.error ?? answer.statusText}`);
    return said.data.result
      .map(({ metric, values }) => ({
        labels: metric,
        numbers: values.map(([, value]) => Number(value)).filter(Number.isFinite),
      }))
      .filter(({ numbers }) => numbers.length > 0);
  }

  /** Waits until a query finds something, from the next full second on: those are the moments that all queries look at. */
  async function seen(expr: string): Promise<void> {
    const from = Math.ceil(Date.now() / 1_000);
    const isFound = async (): Promise<boolean> => Date.now() > from * 1_000 && (await seriesOf(expr, from)).length > 0;
    await eventually(`Prometheus has seen ${expr}`, isFound, HANGS_MS, 200);
  }

  /** Queries that find nothing, or nothing with the labels of their legend. */
  async function empty(queries: readonly Asked[]): Promise<Asked[]> {
    const found: Asked[] = [];
    for (const query of queries) {
      const { expr, labels = [] } = query;
      if (!(await seriesOf(expr)).some((series) => labels.every((label) => label in series.labels))) found.push(query);
    }
    return found;
  }

  /** Those that go on finding nothing: members and rules may take a moment more. */
  async function stayEmpty(queries: readonly Asked[]): Promise<readonly Asked[]> {
    let left = queries;
    const areFound = async (): Promise<boolean> => (left = await empty(left)).length === 0;
    // The list says more than the error.
    await eventually('all queries find something', areFound, HANGS_MS, 200).catch(() => empty(left));
    return left;
  }

  test('every query of every panel and rule finds numbers, with the labels of its legend', async () => {
    expect(asked.length).toBeGreaterThan(150);
    expect(await stayEmpty(asked)).toEqual([]);
  });

  test('a misspelt metric or label, and a query that is none, are found (negative control)', async () => {
    const planted = [
      { by: 'metric', expr: 'sum(rate(synod_acceptor_vote_total[10s]))' },
      { by: 'label', expr: 'sum by (member) (rate(synod_acceptor_votes_total[10s]))', labels: ['member'] },
      { by: 'sound', expr: 'sum by (id) (rate(synod_acceptor_votes_total[10s]))', labels: ['id'] },
    ];
    expect((await empty(planted)).map(({ by }) => by)).toEqual(['metric', 'label']);
    await expect(empty([{ by: 'broken', expr: 'sum by (rate(' }])).rejects.toThrow(/parse error/);
  });

  test('every metric has moved, but for those that the workload does not reach', async () => {
    const metrics = await catalogue();
    const moving = metrics
      .filter(({ name }) => !MAY_STAY_ZERO.includes(name))
      .map(({ name, type }) => (type === 'histogram' ? `${name}_count` : name));
    expect(MAY_STAY_ZERO.filter((name) => !metrics.some((each) => each.name === name))).toEqual([]);
    expect(await stayEmpty([...moving, ...HAPPENED].map((expr) => ({ by: 'zero', expr: `${expr} > 0` })))).toEqual([]);
  });

  test('the queries of the runbooks are what Prometheus takes', async () => {
    const page = readFileSync(join(ROOT, 'docs/run/alerts.md'), 'utf8');
    const lines = page.split('`').filter((code) => /synod_(?:proposer|acceptor|learner)_/.test(code));
    expect(lines.length).toBeGreaterThan(5);
    // Some rightly find nothing here, such as those that look for what is cut off.
    for (const line of lines) await seriesOf(line);
  });

  test('every rule was evaluated without an error', async () => {
    const { data } = (await (await fetch(`${prometheus.url}/api/v1/rules`)).json()) as {
      data: { groups: { rules: { name: string; health: string; lastError?: string }[] }[] };
    };
    const rules = data.groups.flatMap((group) => group.rules);
    expect(rules).toHaveLength(groups.flatMap((group) => group.rules).length);
    expect(rules.filter(({ health }) => health !== 'ok')).toEqual([]);
  });

  test('the catalogue of metrics is what the processes serve', async () => {
    const known = await catalogue();
    for (const role of ['acceptor', 'proposer', 'learner'] as const) {
      const text = await (await fetch(`http://${harness.member(role, 1).http}/metrics`)).text();
      const served = readScrape(text, role);
      const sorted = (metrics: typeof known): unknown[] =>
        metrics.filter((each) => each.role === role).sort((a, b) => (a.name < b.name ? -1 : 1));
      expect(sorted(served)).toEqual(sorted(known));
    }
  });

  test('the cluster dashboard shows two paused acceptors as an outage, and counts the quorums that failed', async () => {
    const { cluster } = harness;
    const [answers] = queriesOf('A quorum answers');
    // A shorter window lets the failures of the workload pass first.
    const failed = queriesOf('Failed quorums').map((expr) => expr.replace('[5m]', '[10s]'));
    for (const expr of failed) await seen(`${expr} == 0`);
    await seen(`min(${answers}) == 1 and on () (${WORKS}) == 1`);
    const client = connect({ cluster: cluster.id, proposers: cluster.addresses('proposer'), timeoutMs: HANGS_MS });
    for (const id of [1, 2]) cluster.kill('acceptor', id, 'SIGSTOP');
    const proposed = client.propose('paused', 'waits');
    try {
      await seen(`max(${answers}) == 0 and on () (${WORKS}) == 0`);
      for (const expr of failed) await seen(`${expr} > 0`);
    } finally {
      for (const id of [1, 2]) cluster.kill('acceptor', id, 'SIGCONT');
      await proposed.finally(() => client.close());
    }
    await seen(`(${WORKS}) == 1`);
  });

  test('Reads and writes work says no while proposers are cut off, and when none runs', async () => {
    const answers = async (): Promise<string> => (await seriesOf(WORKS)).map(({ numbers }) => numbers.join('')).join();
    expect(await answers()).toMatch(/^[01]*10+1[01]*$/);
    for (const id of [1, 2]) await harness.end('proposer', id);
    await seen('absent(synod_proposer_ready)');
    expect(await answers()).toMatch(/0$/);
  });
});
