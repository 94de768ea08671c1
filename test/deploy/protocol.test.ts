/**
 * Goal: the chart does not replace running members by those of another protocol. Method: Helm runs its checks against a small API server on
 * loopback, which has nothing but StatefulSets.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { CHART } from '../../deploy/helm/render.ts';
import { PROTOCOL } from '#shared/wire/protocol.ts';
import { scratch } from '../support/cluster.ts';
import { ROOT } from '../support/source.ts';
import { ROLES } from './edges.ts';
import { chart, rendering, statefulSet } from './kustomize.ts';

/** Runs the chart's checks beside a StatefulSet of learners. `wanted` and `existing` count its pods. */
async function checkBeside(
  protocol: number | undefined,
  wanted: number,
  existing: number,
  alias = 'synod',
): Promise<void> {
  const annotations = protocol === undefined ? undefined : { 'synod/protocol': String(protocol) };
  const answers: Record<string, object> = {
    '/version': { major: '1', minor: '34', gitVersion: 'v1.34.0' },
    '/api': { versions: [] },
    '/apis': { groups: [{ name: 'apps', versions: [{ groupVersion: 'apps/v1', version: 'v1' }] }] },
    '/apis/apps/v1': {
      groupVersion: 'apps/v1',
      resources: [{ name: 'statefulsets', kind: 'StatefulSet', namespaced: true }],
    },
    '/apis/apps/v1/namespaces/synod/statefulsets/synod-learner': {
      ...{ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'synod-learner', annotations } },
      ...{ spec: { replicas: wanted }, status: { replicas: existing } },
    },
  };
  const server = createServer(({ url = '' }, response) => {
    const answer = answers[url.split('?')[0]!];
    response.writeHead(answer === undefined ? 404 : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(answer));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const folder = scratch();
  try {
    const config = join(folder.path, 'kubeconfig');
    const cluster = { server: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
    const contexts = [{ name: 'test', context: { cluster: 'test' } }];
    writeFileSync(
      config,
      JSON.stringify({ clusters: [{ name: 'test', cluster }], contexts, 'current-context': 'test' }),
      { mode: 0o600 },
    );
    // With any object in the chart, Helm would ask the server for all schemas.
    const copy = join(folder.path, 'chart');
    const templates = ['_helpers.tpl', '_units.tpl', '_checks.tpl', 'checks.yaml'].map((name) => `templates/${name}`);
    for (const file of ['Chart.yaml', 'values.yaml', 'settings.json', ...templates])
      cpSync(join(ROOT, CHART, file), join(copy, file));
    const about = join(copy, 'Chart.yaml');
    writeFileSync(about, readFileSync(about, 'utf8').replace(/^name: synod$/m, `name: ${alias}`));
    const flags = ['--namespace=synod', '--dry-run=server', `--kubeconfig=${config}`];
    const env = { ...process.env, KUBECACHEDIR: folder.path };
    await promisify(execFile)('helm', ['template', 'synod', copy, ...flags], { env });
  } finally {
    server.close();
    folder.remove();
  }
}

rendering('the chart', () => {
  test('marks its StatefulSets with the protocol number of this build', () => {
    const objects = chart();
    for (const role of ROLES)
      expect(statefulSet(objects, role).metadata!.annotations).toEqual({ 'synod/protocol': String(PROTOCOL) });
  });

  test.each([
    ['members of 0.3.0', undefined, 3, 3],
    ['members of a later protocol', PROTOCOL + 1, 3, 3],
    ['members that are about to start', undefined, 3, 0],
    ['members that are still stopping', undefined, 0, 1],
  ])('refuses to replace %s, and names the step', async (_, protocol, wanted, existing) => {
    await expect(checkBeside(protocol, wanted, existing)).rejects.toThrow(
      new RegExp(`learners run protocol ${protocol ?? 0}, and this chart has protocol ${PROTOCOL}[^]*--replicas=0`),
    );
  });

  test.each([
    ['running members of the same protocol', PROTOCOL, 3],
    ['a stopped cluster of 0.3.0', undefined, 0],
  ])('upgrades %s', async (_, protocol, pods) => {
    await expect(checkBeside(protocol, pods, pods)).resolves.toBeUndefined();
  });

  test('refuses to rename a cluster after its alias, and says how to keep it', async () => {
    await expect(checkBeside(undefined, 0, 0, 'locks')).rejects.toThrow('To keep it, set locks.instance=synod');
  });
});
