/**
 * Goal: the console has rights of its own, and only those of a reader unless console-operator is added. Method: it is rendered with and
 * without the components that change it.
 */
import { expect, test } from '@jest/globals';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import type { INetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1';
import type { IConfigMap, IPodSpec } from 'kubernetes-models/v1';
import { ROLES } from './edges.ts';
import { baseWith, copyOfProduction, nameOf, rendering, statefulSet } from './kustomize.ts';
import type { KubeObject } from './kustomize.ts';
import { allows } from './policy.ts';
import { heapBytes, notHardened, notRestricted } from './restricted.ts';

function podOf(objects: readonly KubeObject[], name = 'synod-console'): IPodSpec {
  return (objects.find((each) => nameOf(each) === `Deployment/${name}`) as IStatefulSet).spec!.template.spec!;
}

/** What the pod lets its users do, the Secrets that it reads, and whom its certificate names. */
function rightsOf(objects: readonly KubeObject[], { containers, volumes = [] }: IPodSpec): object {
  const { env = [], envFrom = [], volumeMounts = [] } = containers[0]!;
  const read = [
    ...env.map(({ valueFrom }) => valueFrom?.secretKeyRef?.name),
    ...envFrom.map(({ secretRef }) => secretRef?.name),
    ...volumes.map(({ secret }) => secret?.secretName),
  ];
  const mount = volumeMounts.find(({ mountPath }) => mountPath === '/tls');
  const mounted = volumes.find(({ name }) => name === mount?.name)?.secret?.secretName;
  const certificate = objects.find((each) => nameOf(each) === `Certificate/${String(mounted)}`);
  const flags = objects.find((each) => /^ConfigMap\/.*synod-init-flags/.test(nameOf(each))) as IConfigMap;
  return {
    issued: flags.data!['INIT_CONSOLE'],
    allow: env.find(({ name }) => name === 'SYNOD_ALLOW')?.value,
    secrets: [...new Set(read)].filter((name) => name !== undefined).sort(),
    id: (certificate as { spec: { uris: string[] } } | undefined)?.spec.uris[0],
  };
}

rendering('the component console', () => {
  const secrets = ['synod-console', 'synod-console-tls'];

  test.each([
    [[], { allow: 'none', secrets, issued: 'reader' }],
    [['cert-manager'], { allow: 'none', secrets, issued: 'reader', id: 'spiffe://synod/reader/console' }],
    [['console-operator'], { allow: 'write,operate', secrets, issued: 'operator' }],
    [
      ['cert-manager', 'console-operator'],
      { allow: 'write,operate', secrets, issued: 'operator', id: 'spiffe://synod/operator/console' },
    ],
  ])('with %j has the rights %j, and a hardened pod', (more, rights) => {
    const objects = baseWith(['console', ...more]);
    const pod = podOf(objects);
    expect(rightsOf(objects, pod)).toEqual(rights);
    expect([...notRestricted(pod), ...notHardened(pod)]).toEqual([]);
    expect(pod).toMatchObject({ serviceAccountName: 'synod-console', automountServiceAccountToken: false });
    expect(objects.filter(({ kind }) => kind.endsWith('RoleBinding'))).toMatchObject([
      { subjects: [{ name: 'synod-init' }] },
    ]);
    const { env, resources } = pod.containers[0]!;
    expect(resources!.limits!['memory']).toBe('512Mi');
    expect(heapBytes(env!.find(({ name }) => name === 'NODE_OPTIONS')!.value)).toBeLessThan(0.7 * 512 * 1024 ** 2);
  });

  test('follows the names of a copy of production', () => {
    const turnedOn = ['console', 'cert-manager', 'console-operator', 'etcd'];
    const objects = copyOfProduction({ namePrefix: 'team-', namespace: 'blue' }, turnedOn);
    const pod = podOf(objects, 'team-synod-console');
    expect(pod).toMatchObject({ serviceAccountName: 'team-synod-console', priorityClassName: 'team-synod' });
    const { image, env } = pod.containers[0]!;
    expect(image).toBe(statefulSet(objects, 'acceptor').spec!.template.spec!.containers[0]!.image);
    expect(env!.slice(-3)).toMatchObject([
      { name: 'STORE_SERVICE', value: 'team-synod-read' },
      { name: 'POD_NAMESPACE' },
      { name: 'SYNOD_ENDPOINT', value: '$(STORE_SERVICE).$(POD_NAMESPACE):2379' },
    ]);
    expect(rightsOf(objects, pod)).toMatchObject({ id: 'spiffe://synod/operator/console' });
  });

  test.each([
    [[], [7101, 7201, 7301]],
    [['etcd'], [7101, 7201, 7301, 2379]],
  ])('with network policies and %j reaches members at %j, and nobody reaches it', (more, open) => {
    const objects = baseWith(['network-policies', 'console', ...more]);
    const policies = objects.filter(({ kind }) => kind === 'NetworkPolicy') as INetworkPolicy[];
    const endOf = (workload: unknown): Parameters<typeof allows>[1] => ({
      namespace: 'synod',
      labels: (workload as IStatefulSet).spec!.template.metadata!.labels!,
    });
    const own = endOf(objects.find((each) => nameOf(each) === 'Deployment/synod-console'));
    const members = ROLES.map((role) => endOf(statefulSet(objects, role)));
    const ports = [7101, 7201, 7301, 7401, 7501, 7601, 8101, 8201, 8301, 2379];
    expect(ports.filter((port) => members.some((member) => allows(policies, own, member, port)))).toEqual(open);
    const client = { namespace: 'synod', labels: { 'synod-client': 'true' } };
    expect([client, ...members].filter((from) => allows(policies, from, own, 7701))).toEqual([]);
    expect(allows(policies, own, { namespace: 'default', labels: {} }, 443)).toBe(false);
    // The control: without policies it is reached.
    expect(allows([], client, own, 7701)).toBe(true);
  });
});
