/**
 * Goal: systemd, Compose and Kubernetes start `synod backup` with settings that it takes, as an operator, and confined.
 * Method: their files are read as data. nightly/systemd.test.ts and nightly/compose.test.ts run the first two.
 */
import { expect, test } from '@jest/globals';
import type { IDeployment } from 'kubernetes-models/apps/v1';
import type { INetworkPolicy } from 'kubernetes-models/networking.k8s.io/v1';
import type { IConfigMap } from 'kubernetes-models/v1';
import { parse } from 'yaml';
import { backupSettings } from '../../services/backup/config.ts';
import { loadConfig } from '#shared/process/config/load.ts';
import { ROOT, textOf } from '../support/source.ts';
import { copyOfProduction, nameOf, rendering, statefulSet } from './kustomize.ts';
import { allows } from './policy.ts';
import { notHardened, notRestricted } from './restricted.ts';

const loaded = (env: Record<string, string>): unknown =>
  loadConfig(backupSettings, { name: 'backup', summary: '', argv: [], env });

test("the unit writes to its own directory, and is confined as a learner's", () => {
  const linesOf = (name: string): string[] => textOf(ROOT, `deploy/systemd/${name}.service`).match(/^\w+=.*$/gm)!;
  const own = linesOf('synod-backup');
  const learner = linesOf('synod-learner@').map((line) => line.replace(/learner([- ]%i)?/g, 'backup'));
  expect(own).toEqual(learner.map((line) => line.replace('SYNOD_DATA', 'SYNOD_TO')));
  expect(own).toContain('Environment=SYNOD_TO=/var/lib/synod/backup');
});

test("the service of Compose starts only if it is named, with the operator's folder and a volume", () => {
  const { services } = parse(textOf(ROOT, 'deploy/compose/compose.yaml'), { merge: true }) as {
    services: Record<string, object>;
  };
  expect(services['backup']).toMatchObject({
    profiles: ['backup'],
    command: ['backup'],
    read_only: true,
    environment: { SYNOD_TO: '${SYNOD_TO:-/data/backup}', AWS_SECRET_ACCESS_KEY: null },
    volumes: [{ read_only: true, volume: { subpath: 'cluster/operator' } }, 'backup:/data', { target: '/tmp' }],
  });
  for (const name of ['backup', 'ctl'])
    expect(services[name]).toHaveProperty('volumes', expect.arrayContaining([{ type: 'volume', target: '/tmp' }]));
});

rendering('the component', () => {
  test('runs one hardened pod in a copy of production, which encrypts, and reaches learners and S3', () => {
    const objects = copyOfProduction({ namePrefix: 'team-' }, ['backup']);
    const named = (name: string): unknown => objects.find((each) => nameOf(each) === name);
    const { spec } = named('Deployment/team-synod-backup') as IDeployment;
    const pod = spec!.template.spec!;
    expect(spec).toMatchObject({ replicas: 1, strategy: { type: 'Recreate' } });
    expect([...notRestricted(pod), ...notHardened(pod)]).toEqual([]);
    expect(pod).toMatchObject({ serviceAccountName: 'team-synod-backup', priorityClassName: 'team-synod' });
    expect(pod.volumes!.flatMap(({ secret }) => secret?.secretName ?? [])).toEqual([
      'team-synod-operator-tls',
      'synod-backup-key',
    ]);

    const learner = statefulSet(objects, 'learner').spec!.template;
    const { image, env = [], envFrom = [] } = pod.containers[0]!;
    expect(image).toBe(learner.spec!.containers[0]!.image);
    const { data } = named(`ConfigMap/${envFrom[0]!.configMapRef!.name!}`) as IConfigMap;
    const own = Object.fromEntries(env.map(({ name, value = '' }) => [name, value]));
    expect(loaded({ ...data, SYNOD_TO: 's3://bucket/prefix', ...own })).toMatchObject({
      warnings: [],
      config: {
        endpoints: expect.stringContaining('learner=dns:team-synod-learners:7301'),
        'key.file': '/key/backup.key',
        'tls.key': '/tls/tls.key',
      },
    });

    const policies = objects.filter(({ kind }) => kind === 'NetworkPolicy') as INetworkPolicy[];
    const from = { namespace: 'synod', labels: spec!.template.metadata!.labels! };
    const open = (labels: Record<string, string>, namespace: string): number[] =>
      [80, 443, 2379, 7301, 7601].filter((port) => allows(policies, from, { namespace, labels }, port));
    expect([open(learner.metadata!.labels!, 'synod'), open({}, 'elsewhere')]).toEqual([[7301], [443]]);
  });
});
