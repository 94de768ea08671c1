/**
 * Goal: every role has what TLS takes: its certificate, ports, probes and settings, with names that those who call it know. Method:
 * copies of overlays/production are rendered, under their own names and under others. `synodctl init` makes the Secrets for them; no
 * cert-manager runs here. Names in certificates are checked by Node, as clients check them.
 */
import { X509Certificate } from 'node:crypto';
import { checkServerIdentity } from 'node:tls';
import type { PeerCertificate } from 'node:tls';
import { beforeEach, expect, test } from '@jest/globals';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import type { IPodSpec, IService } from 'kubernetes-models/v1';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { factsOf } from '#shared/ops/cert/read.ts';
import type { Facts } from '#shared/ops/cert/read.ts';
import { idFormOf } from '#shared/ops/cert/provide.ts';
import { serialLine, validRevocations } from '#shared/rpc/tls/revoked.ts';
import { certifySite, chooseRecord } from '#shared/ops/directory/site.ts';
import { Secrets } from '../../services/cli/secrets.ts';
import { learnerSettings } from '../../services/learner/config.ts';
import { proposerSettings } from '../../services/proposer/config.ts';
import { envOf } from '#shared/process/config/load.ts';
import { Identities } from '#shared/rpc/tls/identity.ts';
import { MEMBERS_PORT } from '#shared/rpc/tls/membership.ts';
import { ROLES } from './edges.ts';
import type { Role } from './edges.ts';
import { chart, copyOfProduction, nameOf, rendering, settingsOf, statefulSet } from './kustomize.ts';
import type { KubeObject } from './kustomize.ts';
import { notRestricted } from './restricted.ts';
import { SecretsApi } from './secrets-api.ts';

/** As far as it is looked at. */
interface Certificate extends KubeObject {
  readonly spec: {
    readonly secretName: string;
    readonly isCA?: boolean;
    readonly uris?: readonly string[];
    readonly dnsNames?: readonly string[];
    readonly usages?: readonly string[];
    readonly issuerRef: { readonly kind: string; readonly name: string };
  };
}
interface PodMonitor {
  readonly spec: { readonly podMetricsEndpoints: readonly { scheme: string; tlsConfig: TlsConfig }[] };
}
interface Key {
  readonly name: string;
  readonly key: string;
}
interface TlsConfig {
  readonly serverName: string;
  readonly ca: { readonly secret: Key };
  readonly cert: { readonly secret: Key };
  readonly keySecret: Key;
}

const SETTINGS = { acceptor: acceptorSettings, proposer: proposerSettings, learner: learnerSettings };
const PORT: Readonly<Record<Role, number>> = { acceptor: 7101, proposer: 7201, learner: 7301 };
/** What cert-manager writes into a Secret. */
const KEYS = ['tls.crt', 'tls.key', 'ca.crt'];
const FOLDER = '/tls';

const certificatesOf = (objects: readonly KubeObject[]): Certificate[] =>
  objects.filter(({ kind }) => kind === 'Certificate') as Certificate[];

const container = (set: IStatefulSet): IPodSpec['containers'][number] => set.spec!.template.spec!.containers[0]!;

/** The Secret that a pod mounts where its settings say that certificates are. */
function secretOf({ volumes = [], containers }: IPodSpec): string | undefined {
  const mount = containers[0]!.volumeMounts!.find(({ mountPath }) => mountPath === FOLDER);
  return volumes.find(({ name }) => name === mount?.name)?.secret?.secretName;
}

/** Whether a client that calls `host` takes a certificate with these names. */
function isFor(dnsNames: readonly string[], host: string): boolean {
  const subjectaltname = dnsNames.map((name) => `DNS:${name}`).join(', ');
  return checkServerIdentity(host, { subject: {}, subjectaltname } as unknown as PeerCertificate) === undefined;
}

/** Names under which a role is called: each pod's, as DNS gives it, and those of its Service for clients. */
function calledBy(objects: readonly KubeObject[], role: Role): string[] {
  const { metadata, spec } = statefulSet(objects, role);
  const namespace = metadata!.namespace!;
  const services = objects.filter(({ kind }) => kind === 'Service') as (KubeObject & IService)[];
  const own = services.filter(
    (each) => each.metadata.labels?.['app.kubernetes.io/component'] === role && each.spec!.clusterIP !== 'None',
  );
  return [
    `${metadata!.name!}-1.${spec!.serviceName!}.${namespace}.svc.cluster.local`,
    ...own.flatMap(({ metadata: { name } }) => [name, `${name}.${namespace}`, `${name}.${namespace}.svc`]),
  ];
}

rendering('production', () => {
  const objects = copyOfProduction({}, ['monitoring']);

  test.each(ROLES)('gives the %s a port for members, which its headless Service has, too', (role) => {
    const set = statefulSet(objects, role);
    const ports = { grpc: PORT[role], members: PORT[role] + MEMBERS_PORT, http: PORT[role] + 1_000 };
    const { ports: own = [] } = container(set);
    expect(Object.fromEntries(own.map(({ name, containerPort }) => [name, containerPort]))).toEqual(ports);
    const services = objects.filter(({ kind }) => kind === 'Service') as (KubeObject & IService)[];
    for (const { metadata, spec } of services) {
      if (metadata.labels?.['app.kubernetes.io/component'] !== role) continue;
      const given = Object.fromEntries(spec!.ports!.map(({ name = '', port }) => [name, port]));
      expect(given).toEqual(metadata.name === set.spec!.serviceName ? ports : { grpc: ports.grpc });
      // What is encrypted is no plain HTTP/2.
      expect(spec!.ports!.find(({ name }) => name === 'grpc')!.appProtocol).toBe('https');
    }
  });

  test.each([...ROLES, 'scaler'])('has the %s probed over HTTPS', (name) => {
    const set = objects.find((each) => new RegExp(`^(StatefulSet|Deployment)/synod-${name}$`).test(nameOf(each)));
    const { startupProbe, livenessProbe, readinessProbe } = container(set as unknown as IStatefulSet);
    for (const probe of [startupProbe, livenessProbe, readinessProbe])
      expect(probe!.httpGet).toMatchObject({ port: 'http', scheme: 'HTTPS' });
  });

  test('mounts the Secret of each role as a directory that only the user of the pod reads', () => {
    for (const role of ROLES) {
      const spec = statefulSet(objects, role).spec!.template.spec!;
      expect(secretOf(spec)).toBe(`synod-${role}-tls`);
      // A file of its own (subPath) would stay as it is when the Secret is renewed.
      expect(spec.containers[0]!.volumeMounts).toContainEqual({ name: 'tls', mountPath: FOLDER, readOnly: true });
      expect(spec.volumes!.map(({ secret }) => secret?.defaultMode)).toEqual([0o440]);
      expect(spec.securityContext).toMatchObject({ runAsUser: 10001, fsGroup: 10001 });
    }
  });

  test('names the files of the Secret by settings that every role has', () => {
    const given = Object.entries(settingsOf(objects).data!).filter(([name]) => name.startsWith('SYNOD_TLS_'));
    expect(given.map(([, file]) => file).sort()).toEqual(KEYS.map((key) => `${FOLDER}/${key}`).sort());
    for (const role of ROLES)
      expect(Object.keys(SETTINGS[role].shape).map(envOf)).toEqual(expect.arrayContaining(given.map(([name]) => name)));
  });

  test('has a pod for people with synodctl, with the certificate of an operator and the settings of the cluster', () => {
    const [ctl] = objects.filter((each) => nameOf(each) === 'Deployment/synod-ctl') as unknown as IStatefulSet[];
    const spec = ctl!.spec!.template.spec!;
    expect(notRestricted(spec)).toEqual([]);
    expect(secretOf(spec)).toBe('synod-operator-tls');
    expect(container(ctl!).envFrom).toEqual([{ configMapRef: { name: settingsOf(objects).metadata!.name } }]);
    expect(container(ctl!).image).toBe(container(statefulSet(objects, 'acceptor')).image);
  });
});

rendering.each([
  ['its own names', {}, { cluster: 'synod', prefix: '', suffix: '' }],
  [
    'other names',
    { namePrefix: 'team-', nameSuffix: '-blue', namespace: 'blue' },
    { cluster: 'synod', prefix: 'team-', suffix: '-blue' },
  ],
])('the component cert-manager in a copy with %s', (_, changes, { cluster, prefix, suffix }) => {
  const objects = copyOfProduction(changes, ['monitoring', 'cert-manager']);
  const certificates = certificatesOf(objects);
  const named = (secret: string | undefined): Certificate =>
    certificates.find(({ spec }) => spec.secretName === secret)!;

  test.each(ROLES)('makes the certificate of the %s, for its role and the names by which it is called', (role) => {
    const certificate = named(secretOf(statefulSet(objects, role).spec!.template.spec!));
    expect(certificate.spec.uris).toEqual([`spiffe://${cluster}/${role}`]);
    expect(new Identities(cluster).read(`URI:${certificate.spec.uris![0]!}`)).toMatchObject({ role, id: undefined });
    expect(certificate.spec.usages).toEqual(expect.arrayContaining(['server auth', 'client auth']));
    const names = calledBy(objects, role);
    expect(names).toHaveLength(role === 'acceptor' ? 1 : 4);
    expect(names.filter((name) => !isFor(certificate.spec.dnsNames!, name))).toEqual([]);
    // Control.
    expect(isFor(certificate.spec.dnsNames!, 'synod-propose.shop')).toBe(false);
  });

  test('tells the Job to make none', () => {
    const flags = objects.find((each) => /^ConfigMap\/.*synod-init-flags/.test(nameOf(each)));
    expect(flags).toMatchObject({ data: { INIT_CERTIFICATES: 'own' } });
  });

  test('makes the certificate of the scaler', () => {
    const [scaler] = objects.filter((each) => nameOf(each) === `Deployment/${prefix}synod-scaler${suffix}`);
    const { spec } = (scaler as unknown as IStatefulSet).spec!.template;
    expect(named(secretOf(spec!)).spec.uris).toEqual([`spiffe://${cluster}/operator/scaler`]);
    expect(named(secretOf(spec!)).spec.usages).toEqual(expect.arrayContaining(['server auth', 'client auth']));
  });

  test('makes those of operators, a client, the console and Prometheus, which are no servers', () => {
    const others = certificates.filter(
      ({ spec }) => spec.isCA !== true && spec.dnsNames === undefined && !spec.secretName.includes('scaler'),
    );
    expect(others.map(({ spec }) => spec.uris).sort()).toEqual(
      ['client/example', 'operator/ctl', 'reader/console', 'reader/prometheus'].map((id) => [
        `spiffe://${cluster}/${id}`,
      ]),
    );
    for (const { spec } of others) expect(spec.usages).not.toContain('server auth');
  });

  test('signs all of them by the authority of this cluster', () => {
    const issuers = objects.filter(({ kind }) => kind === 'Issuer') as (KubeObject & { spec: object })[];
    const authority = certificates.find(({ spec }) => spec.isCA)!;
    const signing = issuers.find(({ spec }) => 'ca' in spec)!;
    expect(signing.spec).toEqual({ ca: { secretName: authority.spec.secretName } });
    for (const { metadata, spec } of certificates) {
      expect(spec.secretName).toBe(metadata.name);
      expect(metadata.name).toMatch(new RegExp(`^${prefix}synod-.*${suffix}$`));
      const issuer = spec.isCA === true ? issuers.find((each) => 'selfSigned' in each.spec)! : signing;
      expect(`${spec.issuerRef.kind}/${spec.issuerRef.name}`).toBe(nameOf(issuer));
    }
  });

  test('has metrics read over HTTPS with the certificate of Prometheus, by a name that every role has', () => {
    const [monitor] = objects.filter(({ kind }) => kind === 'PodMonitor') as unknown as PodMonitor[];
    const [{ scheme, tlsConfig }] = monitor!.spec.podMetricsEndpoints as [{ scheme: string; tlsConfig: TlsConfig }];
    const { ca, cert, keySecret, serverName } = tlsConfig;
    expect([scheme, cert.secret.key, keySecret.key, ca.secret.key]).toEqual(['https', ...KEYS]);
    for (const { name } of [ca.secret, cert.secret, keySecret])
      expect(named(name).spec.uris).toEqual([`spiffe://${cluster}/reader/prometheus`]);
    const servers = certificates.filter(({ spec }) => spec.dnsNames !== undefined);
    expect(servers).toHaveLength(ROLES.length);
    for (const { spec } of servers) expect(isFor(spec.dnsNames!, serverName)).toBe(true);
  });
});

rendering.each([
  ['a copy with its own names', () => copyOfProduction({}, ['console', 'monitoring'])],
  [
    'a copy with other names',
    () => copyOfProduction({ namePrefix: 'team-', nameSuffix: '-blue', namespace: 'blue' }, ['console', 'monitoring']),
  ],
  [
    'a release with another name',
    () => chart({ name: 'team', namespace: 'blue', values: ['monitoring.enabled=true'] }),
  ],
])('the Job in %s', (_, rendered) => {
  const objects = rendered();
  const job = objects.find(({ kind }) => kind === 'Job') as KubeObject & IStatefulSet;
  let secrets: SecretsApi;

  async function open(): Promise<Secrets> {
    return Secrets.open({
      api: (...call) => Promise.resolve(secrets.answer(...call)),
      namespace: job.metadata.namespace!,
      record: container(job).env!.find(({ name }) => name === 'INIT_SECRET')!.value!,
      acceptors: settingsOf(objects).data!['SYNOD_ACCEPTORS'],
      ...{ hosts: [], console: 'reader/console' },
    });
  }

  beforeEach(async () => {
    secrets = new SecretsApi(objects);
    const site = await open();
    const record = chooseRecord(site, { name: 'synod', cluster: undefined });
    await site.save(record);
    await certifySite(site, record, () => undefined);
    await site.publish({ SYNOD_CLUSTER: record.cluster });
  });

  const factsIn = (name: string): Facts => factsOf(new X509Certificate(secrets.files(name)['tls.crt']!));

  test.each(ROLES)(
    'gives the %s the id, and a certificate for its role and the names by which it is called',
    (role) => {
      const set = statefulSet(objects, role);
      const { SYNOD_CLUSTER: cluster } = secrets.files(container(set).envFrom![0]!.secretRef!.name!);
      const { id, hosts } = factsIn(secretOf(set.spec!.template.spec!)!);
      expect(id).toBe(`spiffe://${cluster!}/${role}`);
      expect([...calledBy(objects, role), 'synod-metrics'].filter((name) => !isFor(hosts, name))).toEqual([]);
    },
  );

  test('gives each workload one key that no other has, and none that of the authority', () => {
    const workloads = objects.filter(({ kind }) => kind === 'StatefulSet' || kind === 'Deployment') as IStatefulSet[];
    const keys = workloads.map(({ spec }) => {
      const mounted = spec!.template.spec!.volumes!.flatMap(({ secret }) => secret?.secretName ?? []);
      expect(mounted.map((name) => Object.keys(secrets.files(name)).sort())).toEqual([KEYS.toSorted()]);
      return secrets.files(mounted[0]!)['tls.key'];
    });
    expect(new Set(keys).size).toBe(6);
    const [monitor] = objects.filter(({ kind }) => kind === 'PodMonitor') as unknown as PodMonitor[];
    expect(factsIn(monitor!.spec.podMetricsEndpoints[0]!.tlsConfig.keySecret.name).id).toMatch(/reader\/prometheus$/);
  });

  test('gives the console a token, and keeps one that is there, with the user beside it', async () => {
    const pod = objects.find((each) => /^Deployment\/.*synod-console/.test(nameOf(each))) as IStatefulSet;
    const { name } = container(pod).env!.find((each) => each.name === 'SYNOD_TOKEN')!.valueFrom!.secretKeyRef!;
    expect(secrets.files(name!)).toEqual({ SYNOD_TOKEN: expect.stringMatching(/^[0-9a-f]{64}$/) });
    const data = { SYNOD_TOKEN: btoa('of-the-operator'), SYNOD_USER: btoa('ann:secret') };
    secrets.stored.set(name!, { ...secrets.stored.get(name!)!, data });
    await (await open()).publish({});
    expect(secrets.stored.get(name!)!.data).toEqual(data);
  });

  test('keeps the certificates of clients after a restore, and revokes and replaces those of members', async () => {
    const read = async (): Promise<string[]> => {
      const site = await open();
      return Promise.all(['client', ...ROLES].map(async (name) => (await site.read(name))['tls.crt']!));
    };
    const [before, site] = [await read(), await open()];
    const record = { cluster: 'restored', isAdopted: true } as const;
    for (const _ of [1, 2]) await certifySite(site, record, () => undefined);
    expect((await read()).map((text, at) => text === before[at])).toEqual([true, false, false, false]);
    const serials = before.slice(1).map((text) => serialLine(new X509Certificate(text).serialNumber));
    for (const role of ROLES) expect(validRevocations((await site.read(role))['ca.crt']!)).toEqual(serials);
    expect(idFormOf(await site.read('operator'), 'restored')).toBe(`spiffe://${site.record!.cluster}/{role}/{id}`);
  });

  test('is run again by the CronJob, for renewal', () => {
    expect(objects.find(({ kind }) => kind === 'CronJob')).toMatchObject({
      spec: { jobTemplate: { spec: { template: { spec: job.spec!.template.spec } } } },
    });
  });

  test('of two that find no record at the same time, one fails', async () => {
    secrets = new SecretsApi(objects);
    const sites = [await open(), await open()];
    const results = await Promise.allSettled(
      sites.map((site) => site.save(chooseRecord(site, { name: 'a', cluster: undefined }))),
    );
    expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
  });
});
