/**
 * Goal: what only Helm does is right: its checks of values, what an upgrade changes, and what an uninstall deletes. Method: the chart is
 * rendered with one set of values and another. render.test.ts shows that its objects are those which the other tests check.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from '@jest/globals';
import type { IPodSpec, IPodTemplateSpec, IService } from 'kubernetes-models/v1';
import { CHART } from '../../deploy/helm/render.ts';
import { DASHBOARDS } from '../../deploy/monitoring/files.ts';
import { readRules } from '../../deploy/monitoring/rules.ts';
import { ROOT, textOf } from '../support/source.ts';
import { chart, nameOf, rendering, settingsOf, statefulSet } from './kustomize.ts';
import type { KubeObject } from './kustomize.ts';

/** The objects of the release `app` of a chart that has Synod's as each of these dependencies. */
function asDependency(dependencies: readonly object[], values: readonly string[]): KubeObject[] {
  const parent = mkdtempSync(join(tmpdir(), 'synod-parent-'));
  try {
    cpSync(join(ROOT, CHART), join(parent, 'charts/synod'), { recursive: true, dereference: true });
    const listed = dependencies.map((each) => ({ name: 'synod', version: '>=0.0.0-0', ...each }));
    const description = { apiVersion: 'v2', name: 'parent', version: '1.0.0', dependencies: listed };
    writeFileSync(join(parent, 'Chart.yaml'), JSON.stringify(description));
    return chart({ name: 'app', chart: parent, values });
  } finally {
    rmSync(parent, { recursive: true, force: true });
  }
}

interface Workload {
  readonly spec?: { readonly template?: IPodTemplateSpec; readonly jobTemplate?: Workload };
}

function templatesOf(objects: readonly KubeObject[]): IPodTemplateSpec[] {
  return (objects as Workload[]).flatMap((each) => (each.spec?.jobTemplate ?? each).spec?.template ?? []);
}

rendering('the chart', () => {
  const plain = chart();
  const named = (objects: readonly KubeObject[], name: string): unknown =>
    objects.find((each) => nameOf(each) === name);
  const changedBy = (...values: string[]): string[] =>
    chart({ values })
      .filter((each) => !isDeepStrictEqual(each, named(plain, nameOf(each))))
      .map(nameOf);

  test('passes helm lint', () => {
    const { status, stdout } = spawnSync('helm', ['lint', '--strict', join(ROOT, CHART)], { encoding: 'utf8' });
    expect({ status, stdout }).toMatchObject({ status: 0 });
  });

  test('gives the same objects each time, and none that holds data or keys, which an uninstall would delete', () => {
    expect(changedBy()).toEqual([]);
    expect(plain.map(nameOf).filter((name) => /^(Secret|Namespace|PersistentVolumeClaim)\//.test(name))).toEqual([]);
  });

  test('has the store, the console and the scaler, and a Job that is no hook, for which `--wait` would wait for ever', () => {
    expect(plain.map(nameOf)).toEqual(
      expect.arrayContaining(['Deployment/synod-console', 'Deployment/synod-scaler', 'Job/synod-init']),
    );
    expect(JSON.stringify(named(plain, 'Service/synod-read'))).toContain('"port":2379');
    expect(JSON.stringify(plain)).not.toContain('helm.sh/hook');
  });

  test('scales without a change of the first acceptors, or of any pod', () => {
    const scaled = chart({ values: ['acceptors.replicas=5'] });
    expect(statefulSet(scaled, 'acceptor').spec).toEqual({ ...statefulSet(plain, 'acceptor').spec, replicas: 5 });
    expect(named(scaled, 'PodDisruptionBudget/synod-acceptor')).toMatchObject({ spec: { maxUnavailable: 2 } });
    expect(changedBy('acceptors.replicas=5')).toEqual([
      'PodDisruptionBudget/synod-acceptor',
      'StatefulSet/synod-acceptor',
      'StatefulSet/synod-learner',
    ]);
    expect(statefulSet(scaled, 'learner').spec).toEqual({ ...statefulSet(plain, 'learner').spec, replicas: 4 });
  });

  test('replaces every pod when a setting changes', () => {
    const readers = plain.map(nameOf).filter((name) => /^(StatefulSet|Deployment|Job|CronJob)\//.test(name));
    expect(changedBy('settings.SYNOD_LOG_LEVEL=debug')).toEqual(['ConfigMap/synod', ...readers]);
  });

  test('fits heaps to the limits of memory, and the journal to its claim', () => {
    const values = ['resources.limits.memory=1Gi,learners.resources.limits.memory=8Gi,acceptors.storage=30Gi'];
    const objects = chart({ values });
    expect(settingsOf(objects).data).toMatchObject({
      NODE_OPTIONS: expect.stringMatching(/size=320$/),
      SYNOD_JOURNAL_BYTES_MAX: '10240MiB',
    });
    const { env, resources } = statefulSet(objects, 'learner').spec!.template.spec!.containers[0]!;
    expect(env).toContainEqual({ name: 'NODE_OPTIONS', value: expect.stringMatching(/size=2560$/) });
    expect(resources!.limits).toEqual({ cpu: '4', memory: '8Gi' });
  });

  test.each([
    ['acceptors.replicas=3', 3],
    ['acceptors.replicas=5', 4],
    ['acceptors.replicas=7', 5],
    ['acceptors.replicas=5,learners.replicas=6', 6],
    ['placement.witnessZone=cloud', 4],
  ])('with %s has %i learners', (value, learners) => {
    expect(statefulSet(chart({ values: [value] }), 'learner').spec!.replicas).toBe(learners);
  });

  test('gives each member the zone of its node, and keeps all but acceptors out of the zone of a witness', () => {
    const objects = chart({ values: ['placement.witnessZone=cloud'] });
    const pods = (['acceptor', 'proposer', 'learner'] as const).map(
      (role) => statefulSet(objects, role).spec!.template.spec!,
    );
    const zone = { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } };
    for (const { containers } of pods)
      expect(containers[0]!.env).toContainEqual({ name: 'SYNOD_ZONE', valueFrom: zone });
    const avoidsWitness = (pod: object) => JSON.stringify(pod).includes('"operator":"NotIn","values":["cloud"]');
    expect(pods.map(avoidsWitness)).toEqual([false, true, true]);
  });

  test('has the rules and the dashboards of deploy/monitoring', () => {
    const objects = chart({ values: ['monitoring.enabled=true'] });
    const groups = readRules((path) => textOf(ROOT, path));
    expect(named(objects, 'PrometheusRule/synod')).toMatchObject({ spec: { groups } });
    const files = Object.keys(DASHBOARDS).map((name) => `synod-${name}.json`);
    const { data } = named(objects, 'ConfigMap/synod-dashboards') as { data: Record<string, string> };
    for (const file of files)
      expect(JSON.parse(data[file]!)).toEqual(JSON.parse(textOf(ROOT, `deploy/monitoring/grafana/dashboards/${file}`)));
  });

  test('asks cert-manager for the addresses in tls.hosts as addresses, which no client looks for among DNS names', () => {
    const objects = chart({ values: ['tls.source=cert-manager', 'tls.hosts={10.0.0.5,1.example,fd00::5}'] });
    const { spec } = named(objects, 'Certificate/synod-learner-tls') as { spec: Record<string, string[]> };
    expect(spec.ipAddresses).toEqual(['10.0.0.5', 'fd00::5']);
    expect(spec.dnsNames!.slice(-2)).toEqual(['localhost', '1.example']);
  });

  const BLUE = 'store.services=true,learners.groups.blue.firstId=101';

  test('gives a group a StatefulSet with its own ids, and changes nothing that is immutable in that of the others', () => {
    const objects = chart({ values: [BLUE, 'learners.groups.blue.storage=20Gi,learners.groups.gone=null'] });
    expect(objects.map(nameOf).filter((name) => named(plain, name) === undefined)).toEqual([
      'StatefulSet/synod-learner-blue',
    ]);
    const [before, after] = [plain, objects].map((each) => statefulSet(each, 'learner').spec!);
    expect({ ...after, template: before!.template }).toEqual(before);
    expect(after!.template.metadata!.labels).toMatchObject({ 'synod/group': 'default' });
    const { spec } = named(objects, 'StatefulSet/synod-learner-blue') as ReturnType<typeof statefulSet>;
    expect(spec).toMatchObject({
      ...{ replicas: 3, ordinals: { start: 101 }, serviceName: 'synod-learners' },
      template: { metadata: { labels: { ...before!.selector.matchLabels, 'synod/group': 'blue' } } },
      volumeClaimTemplates: [{ spec: { resources: { requests: { storage: '20Gi' } } } }],
    });
    const { env, ports } = spec!.template.spec!.containers[0]!;
    expect(env).toContainEqual({ name: 'SYNOD_GROUP', value: 'blue' });
    // The Service synod-read would send clients of etcd to a pod with a port named etcd.
    expect(ports!.map(({ name }) => name)).toEqual(['grpc', 'members', 'http']);
  });

  test('mounts a module of state machines at the learners of all groups, and at no other role', () => {
    const objects = chart({ values: [BLUE, 'learners.machines.configMap=bank-1,learners.machines.file=bank.ts'] });
    const mounting = objects.filter((each) => JSON.stringify(each).includes('bank-1'));
    expect(mounting.map(nameOf)).toEqual(['StatefulSet/synod-learner', 'StatefulSet/synod-learner-blue']);
    const { containers, volumes } = statefulSet(objects, 'learner').spec!.template.spec!;
    expect(containers[0]!.env).toContainEqual({ name: 'SYNOD_MACHINES', value: '/synod/machines/bank.ts' });
    expect(containers[0]!.volumeMounts).toContainEqual({
      name: 'machines',
      mountPath: '/synod/machines',
      readOnly: true,
    });
    expect(volumes).toContainEqual({ name: 'machines', configMap: { name: 'bank-1' } });
  });

  test('replaces no member when a group is added', () => {
    const without = chart({ values: ['store.services=true'] });
    const changed = chart({ values: [BLUE] }).filter((each) => !isDeepStrictEqual(each, named(without, nameOf(each))));
    expect(changed.map(nameOf)).toEqual([
      'Role/synod-scaler',
      'Deployment/synod-scaler',
      'StatefulSet/synod-learner-blue',
    ]);
  });

  test("names the stores' Services in the learners' certificate, and only then lets the scaler change Services", () => {
    const objects = chart({ values: ['store.services=true,tls.source=cert-manager'] });
    const hosts = ['*.synod.svc', '*.synod.svc.cluster.local'];
    expect(named(objects, 'Certificate/synod-learner-tls')).toMatchObject({
      spec: { dnsNames: expect.arrayContaining(hosts) },
    });
    expect(JSON.stringify(named(objects, 'Job/synod-init'))).toContain(`--hosts=${hosts.join()}`);
    const mayChange = (all: readonly KubeObject[]) =>
      JSON.stringify(named(all, 'Role/synod-scaler')).includes('services');
    expect([plain, objects].map(mayChange)).toEqual([false, true]);
  });

  test('shares no object with another release in its namespace', () => {
    const values = ['networkPolicies.enabled=true,monitoring.enabled=true,tls.source=cert-manager'];
    const own = chart({ values }).map(nameOf);
    expect(
      chart({ name: 'team', values })
        .map(nameOf)
        .filter((name) => own.includes(name)),
    ).toEqual([]);
  });

  const BACKUP = 'backup.enabled=true,backup.to=s3://bucket';

  test('is a dependency that a condition turns on and off', () => {
    const withCondition = (value: string) => asDependency([{ condition: 'synod.enabled' }], [value]);
    expect(withCondition('synod.enabled=true')).toEqual(chart({ name: 'app' }));
    expect(withCondition('synod.enabled=false')).toEqual([]);
  });

  test('is two separate clusters under two aliases', () => {
    const all = ['networkPolicies.enabled=true', 'monitoring.enabled=true', 'tls.source=cert-manager'];
    const values = ['locks', 'Config_2'].flatMap((alias) => all.map((value) => `${alias}.${value}`));
    const objects = asDependency([{ alias: 'locks' }, { alias: 'Config_2' }], values);
    const separate = ['app-locks', 'app-config-2'].map((name) => chart({ name, values: all }));
    const byName = (list: KubeObject[]): object => new Map(list.map((each) => [nameOf(each), each]));
    expect(new Set(objects.map(nameOf)).size).toBe(objects.length);
    expect(byName(objects)).toEqual(byName(separate.flat()));
  });

  test('keeps its names and claims under an alias and a global class, if it is told to', () => {
    const values = [
      'locks.instance=app',
      'global.storageClass=shared',
      'locks.acceptors.storageClass=auto,locks.learners.storageClass=auto',
    ];
    const byName = (list: KubeObject[]): object => new Map(list.map((each) => [nameOf(each), each]));
    expect(byName(asDependency([{ alias: 'locks' }], values))).toEqual(byName(chart({ name: 'app' })));
  });

  test("takes the registry, pull Secrets and storage class from a parent's global values", () => {
    const objects = asDependency(
      [{}],
      [
        'global.imageRegistry=mirror.example:5000,global.defaultStorageClass=shared,global.other=1',
        'global.imagePullSecrets[0]=first,global.imagePullSecrets[1].name=second,synod.image.pullSecrets={first}',
        'synod.image.repository=example.com/team/synod,synod.image.tag=v1,synod.acceptors.storageClass=fast',
      ],
    );
    expect(templatesOf(objects).map(({ spec }) => spec)).toMatchObject(
      Array.from({ length: 8 }, () => ({
        imagePullSecrets: [{ name: 'first' }, { name: 'second' }],
        containers: [{ image: 'mirror.example:5000/team/synod:v1' }],
      })),
    );
    const claims = (['acceptor', 'learner'] as const).map(
      (role) => statefulSet(objects, role).spec!.volumeClaimTemplates![0]!,
    );
    expect(claims.map(({ spec }) => spec!.storageClassName)).toEqual(['fast', 'shared']);
  });

  test.each([
    ['auto', {}],
    ['1000680000', { runAsUser: 1000680000, runAsGroup: 1000680000, fsGroup: 1000680000 }],
  ])('gives every pod the user %s, and labels and annotations', (user, ids) => {
    const pods = templatesOf(chart({ values: [BACKUP, `pods.user=${user},pods.labels.a=b,pods.annotations.c=d`] }));
    expect(pods).toHaveLength(9);
    for (const { metadata, spec } of pods) {
      expect(metadata).toMatchObject({ labels: { a: 'b' }, annotations: { c: 'd' } });
      expect(spec!.securityContext).toEqual({
        ...ids,
        runAsNonRoot: true,
        fsGroupChangePolicy: 'OnRootMismatch',
        seccompProfile: { type: 'RuntimeDefault' },
      });
    }
  });

  test('gives the same objects with the reused values of a chart that had no `pods`', () => {
    expect(changedBy('pods=null')).toEqual([]);
  });

  test('tells a service mesh that the ports named http have TLS', () => {
    const ports = (plain as IService[]).filter(({ kind }) => kind === 'Service').flatMap(({ spec }) => spec!.ports!);
    const protocols = ports.filter(({ name }) => name === 'http').map(({ appProtocol }) => appProtocol);
    expect(protocols).toEqual(['https', 'https', 'https', 'https']);
  });

  const podOf = (name: string, ...values: string[]): IPodSpec =>
    (named(chart({ values: [BACKUP, ...values] }), `Deployment/synod-${name}`) as Workload).spec!.template!.spec!;

  test.each(['ctl', 'backup'])('gives synodctl a writable /tmp on disk in the pod %s', (name) => {
    const { containers, volumes } = podOf(name);
    expect(containers[0]!.volumeMounts).toContainEqual({ name: 'tmp', mountPath: '/tmp' });
    expect(volumes).toContainEqual({ name: 'tmp', emptyDir: {} });
  });

  test("gives the backup the CA of S3's server", () => {
    const { containers, volumes } = podOf('backup', 'backup.caConfigMap=own-ca');
    expect(containers[0]!.env).toContainEqual({ name: 'AWS_CA_BUNDLE', value: '/s3/ca.crt' });
    expect(containers[0]!.volumeMounts).toContainEqual({ name: 's3', mountPath: '/s3', readOnly: true });
    expect(volumes).toContainEqual({ name: 's3', configMap: { name: 'own-ca' } });
  });

  test.each([
    ['pods.user=0', /pods.user/],
    ['pods.labels.synod/group=blue', /pods.labels cannot set synod\/group/],
    ['backup.enabled=true,backup.to=s3://host:9000/bucket', /backup.to/],
    ['acceptor.replicas=5', /acceptor\b.*not allowed/],
    ['backup.bucket=a', /bucket.*not allowed/],
    ['acceptors.replicas=2', /acceptors.replicas.*3/],
    ['acceptors.replicas=8', /acceptors.replicas.*7/],
    ['proposers.replicas=1', /proposers.replicas.*2/],
    ['learners.replicas=2', /learners.replicas.*3/],
    ['acceptors.storage=1Gi', /acceptors.storage must be at least 2Gi/],
    ['learners.resources.limits.memory=128Mi', /memory of learners must be at least 512Mi/],
    ['scaler.enabled=false,acceptors.replicas=5', /without the scaler/],
    ['settings.SYNOD_ACCEPTORS=1', /use acceptors.replicas/],
    ['settings.SYNOD_ZONE=east', /use the label topology.kubernetes.io\/zone/],
    ['placement.zones=false,placement.witnessZone=cloud', /needs placement.zones/],
    ['tls.issuerRef.name=vault', /needs tls.source=cert-manager/],
    ['tls.source=cert-manager,tls.issuerRef.kind=ClusterIssuer', /tls.issuerRef needs a name/],
    ['learners.groups.blue.firstId=101', /needs store.services=true/],
    ['store.services=true,scaler.enabled=false', /needs store.enabled and scaler.enabled/],
    ['store.services=true,learners.groups.blue.replicas=3', /firstId/],
    ['store.services=true,learners.groups.default.firstId=101', /is not `default`/],
    ['store.services=true,learners.groups.Blue.firstId=101', /lower-case letters/],
    [`${BLUE},learners.replicas=101`, /default and blue would both have learner 101/],
    [`${BLUE},learners.groups.red.firstId=99`, /blue and red would both have learner 101/],
    [`${BLUE},learners.groups.blue.replicas=2`, /blue.replicas.*3/],
    [`${BLUE},learners.groups.blue.replicas=254`, /at most 256 learners/],
    [`${BLUE},learners.groups.blue.storage=1Gi`, /learners.groups.blue.storage must be at least 2Gi/],
    ['learners.machines.file=../bank.ts', /machines.file/],
    ['settings.SYNOD_GROUP=blue', /use learners.groups/],
    ['backup.enabled=true', /a backup needs a place/],
    ['backup.to=s3://bucket', /would not run/],
  ])('refuses %s', (value, why) => {
    expect(() => chart({ values: [value] })).toThrow(why);
  });

  test("refuses a name that is too long for a StatefulSet's pods", () => {
    expect(() => chart({ name: 'a'.repeat(35) })).toThrow(/at most 34/);
    expect(() => chart({ name: 'a'.repeat(34), values: [BLUE] })).toThrow(/at most 52/);
  });
});
