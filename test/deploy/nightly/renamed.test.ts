/**
 * Goal: a copy of overlays/production may have names, a namespace and labels of its own, and still finds its own members, and no others.
 * Method: copies are made as docs/run/kubernetes.md says, changed and rendered.
 */
import { expect, test } from '@jest/globals';
import type { IStatefulSet } from 'kubernetes-models/apps/v1';
import type { INetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1';
import type { IService } from 'kubernetes-models/v1';
import { ACCEPTORS_MAX } from '#shared/paxos/quorum/quorum.ts';
import { wrongAddresses } from '../addresses.ts';
import { ROLES } from '../edges.ts';
import { copyOfProduction, kustomizeThat, nameOf, parseObjects, rendering, statefulSet } from '../kustomize.ts';
import type { KubeObject } from '../kustomize.ts';
import { allows } from '../policy.ts';
import type { End } from '../policy.ts';

const labels = [{ pairs: { owner: 'team' }, includeSelectors: true }];

rendering('a copy of production', () => {
  test.each([
    ['as it is', {}],
    ['namePrefix', { namePrefix: 'team-' }],
    ['nameSuffix', { nameSuffix: '-blue' }],
    ['another namespace', { namespace: 'blue' }],
    [
      'all of it, and labels',
      { namePrefix: 'team-', nameSuffix: '-blue', namespace: 'blue', commonLabels: { owner: 'team' } },
    ],
  ])('%s: it finds its own members', (_, changes) => {
    const objects = copyOfProduction(changes);
    expect(wrongAddresses(objects)).toEqual([]);
    expect(objects.map(nameOf)).not.toContain('ConfigMap/names');
  });

  test('with other names has a scaler that may touch its own StatefulSet, pods and claims only, and that its acceptors ask', () => {
    const objects = copyOfProduction({ namePrefix: 'team-', namespace: 'blue' });
    const named = (kind: string): unknown => objects.find((each) => nameOf(each) === `${kind}/team-synod-scaler`);
    const variable = (workload: unknown, name: string): string | undefined =>
      (workload as IStatefulSet).spec!.template.spec!.containers[0]!.env!.find((each) => each.name === name)?.value;
    expect(variable(named('Deployment'), 'SYNOD_STATEFULSET')).toBe('team-synod-acceptor');
    expect(variable(statefulSet(objects, 'acceptor'), 'SCALER_HOST')).toBe('team-synod-scaler');
    const pods = Array.from({ length: ACCEPTORS_MAX }, (_, at) => `team-synod-acceptor-${at + 1}`);
    const verbs = ['get', 'delete'];
    expect(named('Role')).toMatchObject({
      rules: [
        { resources: ['statefulsets'], resourceNames: ['team-synod-acceptor', 'team-synod-learner'], verbs: ['get'] },
        { resources: ['pods'], resourceNames: pods, verbs },
        { resources: ['persistentvolumeclaims'], resourceNames: pods.map((pod) => `data-${pod}`), verbs },
      ],
    });
    expect(named('RoleBinding')).toMatchObject({
      roleRef: { name: 'team-synod-scaler' },
      subjects: [{ name: 'team-synod-scaler', namespace: 'blue' }],
    });
  });

  test.each([
    [{ namespace: 'blue' }, 'synod-scaler:blue:nodes', 'synod-scaler'],
    [{ namespace: 'blue', namePrefix: 'a-', nameSuffix: '-1' }, 'a-synod-scaler:blue:nodes-1', 'a-synod-scaler-1'],
  ])('with %j shares no rights with another installation', (changes, name, account) => {
    expect(copyOfProduction(changes).filter(({ kind }) => kind.startsWith('ClusterRole'))).toMatchObject([
      { metadata: { name }, rules: [{ resources: ['nodes', 'persistentvolumes'], verbs: ['get'] }] },
      { metadata: { name }, roleRef: { name }, subjects: [{ name: account, namespace: 'blue' }] },
    ]);
  });

  test('negative control: names that are given above the copy are not followed', () => {
    const above = kustomizeThat((at) => ({ resources: [at('overlays/production')], namePrefix: 'team-' }));
    expect(wrongAddresses(parseObjects(above))).toHaveLength(4);
  });

  test('with labels in its selectors is let through by its policies: names, clients and metrics, whose pods have no such label', () => {
    const objects = copyOfProduction({ labels });
    const policies = objects.filter(({ kind }) => kind === 'NetworkPolicy') as INetworkPolicy[];
    const other = (namespace: string, name: string, value: string): End => ({ namespace, labels: { [name]: value } });
    for (const role of ROLES) {
      const own = { namespace: 'synod', labels: statefulSet(objects, role).spec!.template.metadata!.labels! };
      expect(own.labels).toMatchObject({ owner: 'team' });
      expect(allows(policies, own, other('kube-system', 'k8s-app', 'kube-dns'), 53)).toBe(true);
      const http = { acceptor: 8101, proposer: 8201, learner: 8301 }[role];
      expect(allows(policies, other('monitoring', 'app.kubernetes.io/name', 'prometheus'), own, http)).toBe(true);
      for (const namespace of ['shop', 'synod'])
        expect(allows(policies, other(namespace, 'synod-client', 'true'), own, http - 1_000)).toBe(role !== 'acceptor');
    }
  });

  test('beside another in one namespace has Services of its own pods if it has a label of its own, and else not', () => {
    const strangers = (changes: object): string[] => {
      const services = copyOfProduction({ namePrefix: 'team-', ...changes }).filter(({ kind }) => kind === 'Service');
      const pods = copyOfProduction({}).filter(({ kind }) => kind === 'StatefulSet');
      const isTaken = ({ spec }: IService, pod: KubeObject): boolean => {
        const { template } = (pod as unknown as ReturnType<typeof statefulSet>).spec!;
        const selector = Object.entries(spec!.selector!);
        return selector.every(([key, value]) => template.metadata!.labels![key] === value);
      };
      return services.filter((each) => pods.some((pod) => isTaken(each as IService, pod))).map(nameOf);
    };
    expect(strangers({ labels })).toEqual([]);
    expect(strangers({})).toHaveLength(5);
  });
});
