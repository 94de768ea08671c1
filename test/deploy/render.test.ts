/**
 * Goal: the chart, the overlays and the components give objects that Kubernetes takes, and Helm and kustomize give the same ones.
 * Method: rendered objects are checked twice, by the schemas of kubernetes-models (wrong types, missing fields) and by the
 * compiler against its types (fields that there are not). Kinds of the Prometheus operator and of cert-manager have no schema there.
 */
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import ts from 'typescript';
import { COMPONENTS, kustomizations, valuesOf, withoutChecksum } from '../../deploy/helm/kustomizations.ts';
import { ROOT, filesOf, textOf } from '../support/source.ts';
import { wrongAddresses } from './addresses.ts';
import {
  APPLIED,
  baseWith,
  chart,
  copyOfProduction,
  kustomizeThat,
  nameOf,
  objectsOf,
  parseObjects,
  rendering,
  statefulSet,
} from './kustomize.ts';
import type { Applied, KubeObject } from './kustomize.ts';
import { notHardened, notRestricted } from './restricted.ts';

/** As far as it is looked at. */
interface PodMonitor {
  readonly spec: {
    readonly selector: { readonly matchLabels: Record<string, string> };
    readonly podMetricsEndpoints: readonly { readonly port: string }[];
  };
}

const names = Object.keys(APPLIED) as Applied[];
/** Kinds of the Prometheus operator and of cert-manager: their definitions are their own. */
const FOREIGN = new Set(['monitoring.coreos.com/v1', 'cert-manager.io/v1']);

/** Between them, they take every branch of the templates. */
const VALUES: Readonly<Record<string, readonly string[]>> = {
  'no values': [],
  'all components': valuesOf(Object.keys(COMPONENTS)),
  'other sizes and places': [
    'acceptors.replicas=7,acceptors.storage=1Ti,acceptors.storageClass=fast,learners.resources.limits.memory=8Gi',
    'image.repository=example.com/synod,image.tag=v1,image.pullSecrets={pull},cluster.id=old,settings.SYNOD_PIPELINE=8',
    'placement.nodeSelector.disk=ssd,placement.tolerations[0].operator=Exists,placement.priorityClassName=high',
    'network.domain=example.org,network.ipv6=true,tls.hosts={synod.example.com},store.count=3,scaler.deleteClaims=false',
    'backup.enabled=true,backup.claim=backup,networkPolicies.enabled=true,tls.source=own',
  ],
  'services of others': [
    'tls.source=cert-manager,tls.issuerRef.name=vault,monitoring.enabled=true,monitoring.labels.release=stack',
    'backup.enabled=true,backup.to=s3://bucket/a,backup.settings.AWS_REGION=eu,backup.serviceAccountAnnotations.role=a',
    'backup.caConfigMap=ca,pods.user=auto,pods.labels.team=a,pods.annotations.mesh=off',
    'global.imageRegistry=mirror.example,global.imagePullSecrets={pull},global.storageClass=fast',
  ],
};

/** Without its folder in kubernetes-models: that of `v1`. */
const moduleOf = ({ apiVersion, kind }: KubeObject): string => `kubernetes-models/${apiVersion}/${kind}`;

/** What the schema of its kind says against an object. */
async function invalid(object: KubeObject): Promise<string[]> {
  if (FOREIGN.has(object.apiVersion)) return [];
  const models = (await import(moduleOf(object))) as Record<string, new (data: unknown) => { validate(): void }>;
  try {
    new models[object.kind]!(object).validate();
    return [];
  } catch (error) {
    return [`${nameOf(object)}: ${String(error)}`];
  }
}

const invalidOf = async (objects: readonly KubeObject[]): Promise<string[]> =>
  (await Array.fromAsync(objects, invalid)).flat();

/** What the compiler says against objects written out as constants of their types. */
function mistyped(objects: readonly KubeObject[]): string[] {
  const known = objects.filter(({ apiVersion }) => !FOREIGN.has(apiVersion));
  const lines = known.map((object, i) => {
    const type = `import('${moduleOf(object)}').I${object.kind}`;
    return `export const object${i}: ${type} = ${JSON.stringify(object)};`;
  });
  const options: ts.CompilerOptions = {
    noEmit: true,
    strict: true,
    skipLibCheck: true,
    types: [],
    module: ts.ModuleKind.NodeNext,
    moduleResolution: ts.ModuleResolutionKind.NodeNext,
  };
  // A file that is nowhere but here, in the repository, where its packages are found.
  const file = join(ROOT, 'test', 'deploy', 'objects-of-this-test.ts');
  const host = ts.createCompilerHost(options);
  const { getSourceFile } = host;
  host.getSourceFile = (name, ...rest) =>
    name === file
      ? ts.createSourceFile(name, lines.join('\n'), ts.ScriptTarget.ES2022, true)
      : getSourceFile.call(host, name, ...rest);
  const program = ts.createProgram([file], options, host);
  return ts.getPreEmitDiagnostics(program).map(({ messageText, file: source, start }) => {
    const line = source === undefined || start === undefined ? 0 : source.getLineAndCharacterOfPosition(start).line;
    return `${nameOf(known[line]!)}: ${ts.flattenDiagnosticMessageText(messageText, ' ')}`;
  });
}

rendering('the base and the components', () => {
  test('are what `npm run manifests` makes of the chart', () => {
    const isGenerated = (path: string): boolean => !/base\/(namespace|references)\.yaml$/.test(path);
    const paths = filesOf(ROOT, ['deploy'], (path) => /kubernetes\/(base|components)\//.test(path)).filter(isGenerated);
    expect(Object.fromEntries(paths.map((path) => [path, textOf(ROOT, path)]))).toEqual(kustomizations(ROOT));
  });

  /** Without what only one of the two has: the namespace, the means to roll pods and to replace the Job, and files of monitoring. */
  function comparable(objects: readonly KubeObject[]): object {
    const text = JSON.stringify(objects.map(withoutChecksum))
      .replaceAll(/"(synod|synod-init-flags)-[2-9bcdfghkmt]{10}"/g, '"$1"')
      .replace(/,"ttlSecondsAfterFinished":\d+/, '');
    const named = (JSON.parse(text) as KubeObject[]).map((each) => [nameOf(each), each] as const);
    return Object.fromEntries(
      named.filter(([name]) => !/^(Namespace|PrometheusRule)|ConfigMap.*(dashboards|rules|grafana)/.test(name)),
    );
  }

  test.each([...Object.keys(COMPONENTS).map((each) => [[each]]), [Object.keys(COMPONENTS)]])(
    'with %j give the objects of the chart',
    (components) => {
      expect(comparable(baseWith(components))).toEqual(comparable(chart({ values: valuesOf(components) })));
    },
  );

  test('follow the names of a copy of production as the chart follows those of a release', () => {
    const copy = copyOfProduction({ namePrefix: 'team-', namespace: 'blue' });
    const release = chart({ name: 'team', namespace: 'blue' });
    expect([...wrongAddresses(copy), ...wrongAddresses(release)]).toEqual([]);
    const [ofCopy, ofRelease] = [copy, release].map((objects) => ({
      rights: new Map(objects.filter(({ kind }) => kind.includes('Role')).map((each) => [nameOf(each), each])),
      scaler: statefulSet(objects, 'acceptor').spec!.template.spec!.containers[0]!.env,
    }));
    expect(ofCopy).toEqual(ofRelease);
  });
});

rendering('the component etcd', () => {
  test('opens one port of the learners, from the Service and through the policies to the container', async () => {
    const text = kustomizeThat((at) => ({
      resources: [at('base')],
      components: ['network-policies', 'etcd'].map((each) => at(`components/${each}`)),
    }));
    expect(await invalidOf(parseObjects(text))).toEqual([]);
    expect(text.match(/port: 2379|containerPort: 2379|value: 0\.0\.0\.0:2379/g)).toEqual([
      ...['port: 2379', 'value: 0.0.0.0:2379', 'containerPort: 2379'],
      // Out of the pods of clients, synodctl and the console, and from each of them into those of learners.
      ...Array.from({ length: 6 }, () => 'port: 2379'),
    ]);
  });

  /** The addresses that the first learner is given for the list of members, as the kubelet fills them in. */
  function urlsOf(objects: readonly KubeObject[]): string[] {
    const { metadata, spec } = statefulSet(objects, 'learner');
    const fields = new Map([
      ['metadata.name', `${metadata!.name}-1`],
      ['metadata.namespace', metadata!.namespace],
    ]);
    const known = new Map<string, string | undefined>();
    return spec!.template.spec!.containers[0]!.env!.flatMap(({ name, value, valueFrom }) => {
      const filled = value?.replaceAll(/\$\((\w+)\)/g, (whole, each: string) => known.get(each) ?? whole);
      known.set(name, filled ?? fields.get(valueFrom!.fieldRef?.fieldPath ?? ''));
      return name === 'SYNOD_ETCD_URL' ? [filled!] : [];
    });
  }

  test('lists a learner by a name that its certificate has', () => {
    const names = { namePrefix: 'team-', namespace: 'blue' };
    const secured = copyOfProduction(names, ['cert-manager', 'etcd']);
    const domain = 'team-synod-learners.blue.svc.cluster.local';
    expect(urlsOf(secured)).toEqual([`team-synod-learner-1.${domain}:2379`]);
    expect(secured.find((each) => nameOf(each) === 'Certificate/team-synod-learner-tls')).toMatchObject({
      spec: { dnsNames: expect.arrayContaining([`*.${domain}`]) },
    });
  });
});

rendering('the component monitoring', () => {
  test('has a PodMonitor that selects every pod, by a port that each has', () => {
    const objects = parseObjects(
      kustomizeThat((at) => ({ resources: [at('base')], components: [at('components/monitoring')] })),
    );
    const [monitor] = objects.filter(({ kind }) => kind === 'PodMonitor') as unknown as PodMonitor[];
    const sets = objects.filter(({ kind }) => kind === 'StatefulSet') as (KubeObject & IStatefulSet)[];
    expect(sets).toHaveLength(3);
    for (const { spec } of sets) {
      const { metadata, spec: pod } = spec!.template;
      expect(metadata!.labels).toMatchObject(monitor!.spec.selector.matchLabels);
      const ports = pod!.containers.flatMap((each) => each.ports ?? []).map(({ name }) => name);
      for (const { port } of monitor!.spec.podMetricsEndpoints) expect(ports).toContain(port);
    }
    expect(objects.map(({ kind }) => kind)).toContain('PrometheusRule');
    expect(objects.map(nameOf)).toContain('ConfigMap/synod-dashboards');
  });
});

rendering('objects', () => {
  const releases = Object.entries(VALUES).map(([title, values]) => ({
    title,
    objects: chart({ name: 'team', values }),
  }));

  test.each(releases)('of the chart with $title are valid, and its pods hardened', async ({ objects }) => {
    expect(await invalidOf(objects)).toEqual([]);
    const workloads = objects.filter(({ kind }) => /^(StatefulSet|Deployment|Job)$/.test(kind)) as IStatefulSet[];
    expect(workloads.length).toBeGreaterThanOrEqual(7);
    const pods = workloads.map(({ spec }) => spec!.template.spec!);
    expect(pods.flatMap((pod) => [...notRestricted(pod), ...notHardened(pod)])).toEqual([]);
  });

  test.each(names)('of %s are valid', async (name) => {
    expect(await invalidOf(objectsOf(name))).toEqual([]);
  });

  test('of the chart, base and every overlay have no field that their kind has not', () => {
    expect(mistyped([...names.flatMap(objectsOf), ...releases.flatMap(({ objects }) => objects)])).toEqual([]);
  });

  test('negative control: a wrong type is found by the schema, a field that is not there by the compiler', async () => {
    const [set] = objectsOf('base').filter(({ kind }) => kind === 'StatefulSet') as (KubeObject & { spec: object })[];
    const wrong = { ...set!, spec: { ...set!.spec, replicas: 'three' } };
    expect(await invalid(wrong)).toEqual([expect.stringContaining('replicas')]);
    const unknown = { ...set!, spec: { ...set!.spec, replica: 3 } };
    expect(await invalid(unknown)).toEqual([]);
    expect(mistyped([unknown])).toEqual([expect.stringContaining(`'"replica"' does not exist`)]);
  });
});
