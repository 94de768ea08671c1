/**
 * Goal: with TLS and the scaler's own certificate, the members follow the StatefulSet's replicas, also by a step that takes away a
 * quorum of the pods. Method: pods without Kubernetes (pod.ts), and an API server that knows one object.
 */
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { Server } from 'node:https';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { issue, makeAuthority } from '../../../shared/ops/cert/authority.ts';
import { built, eventually } from '../../support/cluster.ts';
import { DOMAIN, PodCluster, statefulSet } from '../pod-cluster.ts';
import { podsMissing } from '../pod.ts';
import type { Executed, Pod } from '../pod.ts';

/** Only for a run that hangs. */
const PATIENCE_MS = 240_000;
jest.setTimeout(2 * PATIENCE_MS);

if (podsMissing !== undefined) process.stderr.write(`skipped: test/deploy/nightly/scaling: ${podsMissing}\n`);

const CLUSTER = 'api';
const TOKEN = 'of-the-scaler';

(podsMissing === undefined ? describe : describe.skip)('the scaler', () => {
  let cluster: PodCluster;
  /** The API server's own certificate. Like an intermediate authority, it is trusted only if partial chains are. */
  let anchor: string;
  let api: Server | undefined;
  let scaler: Pod;
  let replicas = 3;
  let isOverloaded = false;

  function startScaler(): Pod {
    const set = cluster.named('Deployment/synod-scaler');
    const account = { token: TOKEN, namespace: 'synod', 'ca.crt': anchor };
    const ip = `${cluster.prefix}.0.4`;
    cluster.dns.hosts.set(`synod-scaler.${DOMAIN}`, [ip]);
    return cluster.run({
      ...{ set, ordinal: 1, ip },
      files: { account },
      env: { KUBERNETES_SERVICE_HOST: `${cluster.prefix}.0.2`, KUBERNETES_SERVICE_PORT: '6443' },
    });
  }

  const ctl = (...args: string[]): Promise<Executed> => cluster.ctl(...args, '--json', '--timeout', '120');
  const logs = (pod: Pod, text: string): Promise<boolean> =>
    eventually(`${pod.name} logs ${text}`, () => pod.log.includes(text), PATIENCE_MS);

  beforeAll(async () => {
    await built();
    cluster = await PodCluster.start('kind');
    const authority = await makeAuthority({ cluster: CLUSTER });
    const host = `${cluster.prefix}.0.2`;
    const { certificate: cert, key } = await issue(authority, { cluster: CLUSTER, name: 'learner/9', hosts: [host] });
    anchor = cert;
    const set = statefulSet(cluster.objects, 'acceptor');
    api = createServer({ cert, key }, ({ url, headers }, response) => {
      const path = '/apis/apps/v1/namespaces/synod/statefulsets/synod-acceptor';
      const pod = cluster.pods.findLast(({ name }) => url === `/api/v1/namespaces/synod/pods/${name}`);
      if ((url !== path && pod === undefined) || headers.authorization !== `Bearer ${TOKEN}`)
        response.writeHead(403).end('{}');
      // Only pods that are being deleted ask here.
      else if (pod !== undefined)
        response.end(
          JSON.stringify({
            metadata: { uid: pod.name, deletionTimestamp: 'now' },
            spec: {},
            status: { podIPs: [{ ip: pod.ip }] },
          }),
        );
      else if (isOverloaded) response.writeHead(429).end('Too many requests\n');
      else response.end(JSON.stringify({ ...set, spec: { ...set.spec, replicas } }));
    });
    await once(api.listen(6443, host), 'listening');
    scaler = startScaler();
    for (const pod of cluster.pods) await cluster.ready(pod, PATIENCE_MS);
    expect(await ctl('propose', 'of three')).toMatchObject({ code: 0 });
  });
  afterAll(async () => {
    api?.close().closeAllConnections();
    await (cluster as PodCluster | undefined)?.stop();
  });

  test('quotes an API server that answers in plain text', async () => {
    isOverloaded = true;
    await logs(scaler, 'the API server answers 429: Too many requests').finally(() => (isOverloaded = false));
  });

  test('adds new pods in one change, once all of them run', async () => {
    replicas = 6;
    const added = [4, 5].map((id) => cluster.start('acceptor', id));
    await logs(scaler, 'the acceptors cannot be changed now');
    added.push(cluster.start('acceptor', 6));
    await logs(scaler, '"number":2,"change":"add 4, add 5, add 6"');
    for (const pod of added) await cluster.ready(pod, PATIENCE_MS);
    expect(await ctl('propose', 'of six')).toMatchObject({ code: 0 });
  });

  test('holds pods that are scaled away until the others can do without them, although it was down when they were deleted', async () => {
    scaler.signal('SIGKILL');
    await scaler.ended();
    replicas = 3;
    const going = [4, 5, 6].map((id) => cluster.pod('acceptor', id));
    const hooks = Promise.all(going.map((pod) => pod.terminate()));
    scaler = startScaler();
    expect(await hooks).toMatchObject([{ code: 0 }, { code: 0 }, { code: 0 }]);
    expect(scaler.log).not.toContain('the pod of an acceptor cannot be read');
    for (const { log } of going)
      expect(log).toMatch(/"change":"remove 4, remove 5, remove 6","by":"operator.scaler"[^]*"msg":"stopping"/);
    expect(await ctl('propose', 'of three again')).toMatchObject({ code: 0 });
    const { out } = await ctl('log');
    expect(out.match(/of (three again|three|six)/g)).toEqual(['of three', 'of six', 'of three again']);
  });

  test('adds a pod again that has kept its claim', async () => {
    replicas = 4;
    await cluster.ready(cluster.start('acceptor', 4), PATIENCE_MS);
    await logs(scaler, '"number":4,"change":"add 4"');
  });

  test('lets all pods go, and removes none, when the cluster is stopped', async () => {
    replicas = 0;
    const hooks = await Promise.all([1, 2, 3, 4].map((id) => cluster.pod('acceptor', id).terminate()));
    expect(hooks.map((hook) => hook?.code)).toEqual([0, 0, 0, 0]);
    expect(scaler.log).not.toContain('"number":5');
  });
});
