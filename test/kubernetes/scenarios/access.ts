/** Scenarios for access control: a pod without credentials is refused, and Prometheus can scrape. */
import assert from 'node:assert/strict';
import { ROLES, TIMEOUT, until } from '../kube.ts';
import type { Kube } from '../kube.ts';
import { attempt, fileOf } from '../run.ts';
import type { Scenario } from './scenario.ts';

const IN_STRANGER = 'exec --namespace=default stranger --';

async function askAsStranger(kube: Kube, log: string): Promise<void> {
  const ca = await kube.kubectl('exec load -- cat /tls/ca.crt');
  await kube.apply(
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'stranger' }, data: { 'ca.crt': ca } },
    'default',
  );
  await kube.apply(fileOf('test/kubernetes/pod/stranger.yaml'), 'default');
  await kube.kubectl(`wait --namespace=default --for=condition=Ready pod/stranger ${TIMEOUT}`);
  await kube.ctl('kv put guarded confidential');
  const calls = ['kv get guarded', 'kv put guarded overwritten', `log --log ${log}`, 'propose hello'];
  for (const call of [...calls, `leader move ${log} 2`, 'store create other']) {
    const { code, out, err } = await kube.attempt(`${IN_STRANGER} synod ctl ${call}`);
    assert(code !== 0 && out === '' && err.includes('showed no certificate'), `${call}: ${out}${err}`);
  }
  const plain = await kube.attempt(`${IN_STRANGER} env -uSYNOD_TLS_CA synod ctl kv get guarded`);
  assert(plain.code !== 0 && plain.out === '', `without TLS: ${plain.out}`);
  const metrics = 'https://synod-learner-1.synod-learners.synod.svc.cluster.local:8301/metrics';
  const script = `fetch('${metrics}').then(({ status }) => console.log(status))`;
  assert.equal(await kube.kubectl(`${IN_STRANGER} env NODE_EXTRA_CA_CERTS=/tls/ca.crt node -e`, script), '403\n');
  assert.match(await kube.ctl('kv get guarded'), /confidential/);
  await kube.kubectl('delete --namespace=default pod/stranger configmap/stranger');
}

async function askConsole(kube: Kube): Promise<void> {
  const script = `for (const token of ['another', process.env.SYNOD_TOKEN]) {
    const headers = { authorization: 'Bearer ' + token, 'content-type': 'application/json' };
    console.log((await fetch('http://127.0.0.1:7701/api/session', { method: 'POST', headers, body: '{}' })).status);
  }`;
  assert.equal(await kube.kubectl('exec deployment/synod-console -- node -e', script), '401\n200\n');
}

async function askAsInit(kube: Kube): Promise<void> {
  const as = '--as=system:serviceaccount:synod:synod-init';
  const other = JSON.stringify({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'other' } });
  for (const line of ['create --filename=-', 'apply --server-side --filename=-', 'get secret synod-backup-key'])
    assert.match((await attempt(kube.command(line, as), other)).err, /forbidden/);
  await kube.kubectl('get secret synod-init', as);
}

export const stranger: Scenario = {
  name: 'a pod without a credential gets nothing',
  async run({ kube, load }) {
    await askAsStranger(kube, load.name);
    await askConsole(kube);
    await askAsInit(kube);
  },
};

/** Deploys the Prometheus of the kind overlay, and checks that it has metrics from every member. */
export const scrape: Scenario = {
  name: 'Prometheus scrapes every member',
  async run({ kube }) {
    const overlay = 'deploy/kubernetes/overlays/kind';
    const remove = (): Promise<string> =>
      kube.kubectl(
        'delete deployment/prometheus configmap/prometheus configmap/synod-prometheus-rules --ignore-not-found',
      );
    await remove();
    await kube.kubectl(`create configmap prometheus --from-file=prometheus.yaml=${overlay}/prometheus-config.yaml`);
    await kube.kubectl('create configmap synod-prometheus-rules --from-file=deploy/monitoring/prometheus/rules');
    await kube.apply(
      fileOf(`${overlay}/prometheus.yaml`).replace(/prom\/prometheus:\S+/, kube.platform.images.prometheus),
    );
    await kube.rolledOut('deployment/prometheus');
    const instances = async (query: string): Promise<string> => {
      const path = `/api/v1/namespaces/synod/services/prometheus:9090/proxy/api/v1/query?query=${encodeURIComponent(query)}`;
      const { data } = JSON.parse(await kube.kubectl('get --raw', path)) as {
        data: { result: { metric: { instance: string } }[] };
      };
      return String([...new Set(data.result.map(({ metric }) => metric.instance))].sort());
    };
    for (const role of ROLES) {
      const pods = await kube.pods(`--selector=app.kubernetes.io/component=${role}`);
      assert(pods.length > 1);
      const names = String(pods.map(({ metadata }) => metadata?.name).sort());
      const query = `count by (instance) ({__name__=~"synod_${role}_.+"})`;
      await until(`Prometheus has the metrics of ${names}`, async () => (await instances(query)) === names);
    }
    await remove();
  },
};
