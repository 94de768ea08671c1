/** Installing, upgrading and uninstalling. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { ROLES, TIMEOUT, until } from '../kube.ts';
import type { Kube } from '../kube.ts';
import { fileOf, run } from '../run.ts';
import type { Scenario, World } from './scenario.ts';

const MEMBERS = `--selector=app.kubernetes.io/name=synod`;

/** Installs Synod, or upgrades the installation in a cluster left by `--keep`. */
export async function install({ kube, installer }: World): Promise<void> {
  if ((await kube.attempt('get statefulset synod-acceptor')).code !== 0) await prepareBackup(kube);
  await installer.apply();
  await kube.rolledOut();
}

async function prepareBackup(kube: Kube): Promise<void> {
  await kube.apply(fileOf('test/kubernetes/pod/s3.yaml').replace('$IMAGE', kube.platform.images.s3), 'default');
  await kube.kubectl(`wait --namespace=default --for=condition=Ready pod/s3 ${TIMEOUT}`);
  await run(kube.command('exec --namespace=default --stdin s3 -- weed shell'), 's3.bucket.create -name backups\n');
  const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
  await kube.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'synod', labels } });
  await kube.apply(fileOf('test/kubernetes/pod/policies.yaml'));
  const secret = (name: string, stringData: object): Promise<void> =>
    kube.apply({ apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData });
  await secret('synod-backup-key', { 'backup.key': randomBytes(32).toString('hex') });
  await secret('synod-backup', {
    SYNOD_TO: 's3://backups/first',
    AWS_ENDPOINT_URL: 'http://s3.default:8333',
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: 'synod',
    AWS_SECRET_ACCESS_KEY: 'secret-of-the-test',
    AWS_EC2_METADATA_DISABLED: 'true',
  });
}

export const calm: Scenario = {
  name: 'calm',
  async run({ kube, installer }) {
    assert.equal((await kube.status())?.canDecide, true);
    await installer.test?.();
    for (const role of ROLES) {
      const output = await kube.kubectl(`exec synod-${role}-1 -- cat /proc/1/status /proc/1/mounts`);
      for (const line of [/^Uid:\s+10001\s/m, /^CapBnd:\s+0+$/m, /^NoNewPrivs:\s+1$/m, /^\S+ \/ \S+ ro,/m])
        assert.match(output, line);
    }
  },
};

export const upgrade: Scenario = {
  name: 'upgrade with a changed setting',
  async run({ kube, installer }) {
    const uids = async (): Promise<unknown[]> => (await kube.pods(MEMBERS)).map(({ metadata }) => metadata?.uid);
    const before = await uids();
    await installer.apply({ settings: { SYNOD_STOP_GRACE: '6s' } });
    await kube.rolledOut();
    const old = (await uids()).filter((uid) => before.includes(uid));
    assert.deepEqual(old, [], 'every member has a new pod');
  },
};

export const reinstall: Scenario = {
  name: 'uninstall, and install again',
  isOutage: true,
  async run({ kube, installer }) {
    await installer.uninstall();
    await until('the members are gone', async () => (await kube.pods(MEMBERS)).length === 0);
    await installer.apply();
    await kube.rolledOut();
  },
};
