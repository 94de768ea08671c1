/**
 * Goal: network policies let through the edges of the protocol, clients and metrics, and nothing else. Method: policies are evaluated
 * by the rules of Kubernetes for every pair of ends, and compared with whom the code dials (by its text).
 */
import { expect, test } from '@jest/globals';
import type { INetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1';
import { MEMBERS_PORT } from '#shared/rpc/tls/membership.ts';
import { ROLES, dialled } from './edges.ts';
import { chart, objectsOf, rendering } from './kustomize.ts';
import type { KubeObject } from './kustomize.ts';
import { allows } from './policy.ts';
import type { End } from './policy.ts';

const GRPC = { acceptor: 7101, proposer: 7201, learner: 7301 } as const;

const own = (component: string): End => ({
  namespace: 'synod',
  labels: { 'app.kubernetes.io/name': 'synod', 'app.kubernetes.io/component': component },
});
const other = (namespace: string, labels: Record<string, string>): End => ({ namespace, labels });

const ENDS: Readonly<Record<string, End>> = {
  ...Object.fromEntries(ROLES.map((role) => [role, own(role)])),
  'client of another namespace': other('shop', { 'synod-client': 'true' }),
  'client of this namespace': other('synod', { 'synod-client': 'true' }),
  stranger: other('shop', { app: 'shop' }),
  'stranger of this namespace': other('synod', { app: 'shop' }),
  prometheus: other('monitoring', { 'app.kubernetes.io/name': 'prometheus' }),
  init: other('synod', { 'app.kubernetes.io/name': 'synod-init' }),
  synodctl: other('synod', { 'app.kubernetes.io/name': 'synod-ctl' }),
  backup: other('synod', { 'app.kubernetes.io/name': 'synod-backup' }),
  scaler: other('synod', { 'app.kubernetes.io/name': 'synod-scaler' }),
};

/** `proposer → acceptor` for every pair of ends that may meet on a port of the second. */
function edges(policies: readonly INetworkPolicy[], above: number): string[] {
  return Object.entries(ENDS)
    .flatMap(([from, end]) =>
      ROLES.filter((role) => allows(policies, end, own(role), GRPC[role] + above)).map((role) => `${from} → ${role}`),
    )
    .sort();
}

const policiesOf = (objects: readonly KubeObject[]): INetworkPolicy[] =>
  objects.filter(({ kind }) => kind === 'NetworkPolicy') as INetworkPolicy[];

const CLIENTS = ['client of another namespace', 'client of this namespace'].flatMap((from) =>
  ['proposer', 'learner'].map((to) => `${from} → ${to}`),
);

const OPERATORS = [
  ...ROLES.map((role) => `synodctl → ${role}`),
  'scaler → acceptor',
  'init → acceptor',
  'backup → learner',
];

const ofChart = (name = 'synod'): KubeObject[] => chart({ name, values: ['networkPolicies.enabled=true'] });

rendering.each([
  ['kind', () => objectsOf('kind')],
  ['production', () => objectsOf('production')],
  ['the chart', () => ofChart()],
])('network policies of %s', (_, rendered) => {
  const policies = policiesOf(rendered());

  test('let through whom the code dials, and clients to proposers and learners', () => {
    expect(dialled()).toEqual([
      ...['acceptor → acceptor', 'acceptor → learner', 'acceptor → proposer'],
      ...['learner → acceptor', 'learner → learner', 'learner → proposer'],
      ...['proposer → acceptor', 'proposer → learner', 'proposer → proposer'],
    ]);
    expect(edges(policies, 0)).toEqual([...CLIENTS, ...OPERATORS].sort());
    expect(edges(policies, MEMBERS_PORT)).toEqual(dialled());
  });

  test('let Prometheus read metrics, and nobody else', () => {
    expect(edges(policies, 1_000)).toEqual(ROLES.map((role) => `prometheus → ${role}`).sort());
  });

  test('let only acceptors ask the scaler, and let that and init reach the API server', () => {
    const scaler = ENDS['scaler']!;
    expect(Object.keys(ENDS).filter((from) => allows(policies, ENDS[from]!, scaler, 8001))).toEqual(['acceptor']);
    const outside = other('default', {});
    for (const end of [scaler, ENDS['init']!])
      expect([80, 443, 6443].filter((port) => allows(policies, end, outside, port))).toEqual([443, 6443]);
  });

  test('no role may reach anything else, names apart', () => {
    const outside = other('default', { app: 'anything' });
    for (const role of ROLES)
      for (const port of [80, 443, 53, 7201]) expect(allows(policies, own(role), outside, port)).toBe(false);
    const dns = other('kube-system', { 'k8s-app': 'kube-dns' });
    for (const role of ROLES) {
      expect(allows(policies, own(role), dns, 53)).toBe(true);
      expect(allows(policies, own(role), dns, 443)).toBe(false);
    }
  });

  test('negative controls: without a policy its edge is missing, without deny-all a stranger comes in, a stray one is found', () => {
    const without = (part: string): INetworkPolicy[] => policies.filter(({ metadata }) => metadata?.name !== part);
    expect(edges(without('proposer-to-acceptor-egress'), MEMBERS_PORT)).not.toContain('proposer → acceptor');
    expect(edges(without('proposer-to-acceptor-ingress'), MEMBERS_PORT)).not.toContain('proposer → acceptor');
    expect(edges([], 0)).toContain('stranger → acceptor');
    const stray = {
      metadata: { name: 'stray', namespace: 'synod' },
      spec: { podSelector: {}, policyTypes: ['Ingress'], ingress: [{}] },
    };
    expect(edges([...policies, stray as INetworkPolicy], 0)).toContain('stranger → learner');
  });
});

rendering('a release', () => {
  test('lets the scaler ask learners once it keeps the Services of stores', () => {
    const policies = policiesOf(chart({ values: ['networkPolicies.enabled=true,store.services=true'] }));
    expect(edges(policies, 0)).toEqual([...CLIENTS, ...OPERATORS, 'scaler → learner'].sort());
  });

  test('leaves the other pods of its namespace alone, its clients and the members of another release among them', () => {
    const policies = policiesOf(ofChart('team'));
    const [stranger, client] = [ENDS['stranger of this namespace']!, ENDS['client of this namespace']!];
    expect([stranger, client, own('learner')].map((from) => allows(policies, from, stranger, 80))).toEqual([
      true,
      true,
      true,
    ]);
    const learner = other('synod', {
      'app.kubernetes.io/name': 'team-synod',
      'app.kubernetes.io/component': 'learner',
    });
    expect([stranger, client].map((from) => allows(policies, from, learner, 2379))).toEqual([false, true]);
    expect([own('learner'), learner].map((from) => allows(policies, from, learner, 7601))).toEqual([false, true]);
  });
});
