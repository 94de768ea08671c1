/** Scenarios in which members are restarted, killed, scaled or lose their volume, while the cluster stays available. */
import assert from 'node:assert/strict';
import { ROLES, TIMEOUT, until } from '../kube.ts';
import type { Kube } from '../kube.ts';
import { run } from '../run.ts';
import type { Scenario } from './scenario.ts';

const STORE_LOG = 'synod.machine.store.1';

export const rolls = ROLES.map((role): Scenario => ({
  name: `roll the ${role}s`,
  async run({ kube }) {
    await kube.kubectl(`rollout restart statefulset/synod-${role}`);
    await kube.rolledOut(`statefulset/synod-${role}`);
  },
}));

/**
 * Kills the leader's container from its node. Deleting the pod, even by force, would let the leader hand over its logs
 * gracefully.
 */
async function killLeader(kube: Kube, log: string): Promise<void> {
  const leader = (await kube.status())?.logs.find((each) => each.log === log)?.leader;
  assert(typeof leader === 'number', `${log} has a leader`);
  const look = async () => {
    const [pod] = await kube.pods(`--field-selector=metadata.name=synod-proposer-${leader}`);
    const [container] = pod?.status?.containerStatuses ?? [];
    assert(container);
    return { ...container, node: pod?.spec?.nodeName ?? '' };
  };
  const { node, containerID = '', restartCount } = await look();
  const kill = [
    'ctr',
    '--namespace=k8s.io',
    'tasks',
    'kill',
    '--signal=KILL',
    containerID.replace('containerd://', ''),
  ];
  await run(kube.platform.onNode(node, kill));
  await until('the proposer is back', () => look().then((now) => now.restartCount > restartCount && now.ready));
}

export const kill: Scenario = {
  name: "kill the log's leader, then the store's",
  async run({ kube, load }) {
    await killLeader(kube, load.name);
    await load.goesOn();
    await killLeader(kube, STORE_LOG);
  },
};

export function scale(from: number, to: number): Scenario {
  return {
    name: `scale the acceptors from ${from} to ${to}`,
    async run({ kube, installer }) {
      await installer.apply({ acceptors: to });
      const pods = '--selector=app.kubernetes.io/component=acceptor';
      await kube.rolledOut('statefulset/synod-acceptor');
      await until(`there are ${to} pods`, async () => (await kube.pods(pods)).length === to);
      const ids = Array.from({ length: to }, (_, at) => at + 1);
      assert.deepEqual((await kube.status())?.configuration?.acceptors, ids);
      // The chart scales the learners with the acceptors. Check that removed learners have left the member list, where
      // they would show as missing.
      const learners = Number(await kube.kubectl('get statefulset synod-learner --output=jsonpath={.spec.replicas}'));
      await until(`the cluster has ${learners} learners, and no others`, async () => {
        const listed = (await kube.status())?.members.filter(({ role }) => role === 'learner') ?? [];
        return listed.length === learners && listed.every(({ state }) => state === 'ready');
      });
    },
  };
}

/** Deletes a pod and its volume claim, as the manual describes, and waits until the new pod has started. */
async function loseVolume(kube: Kube, pod: string): Promise<void> {
  await kube.kubectl(`delete pvc data-${pod} --wait=false`);
  await kube.kubectl(`delete pod ${pod}`);
  await kube.kubectl(`wait --for=create pod/${pod} ${TIMEOUT}`);
  await kube.kubectl(`wait --for=jsonpath={.status.containerStatuses[0].started}=true pod/${pod} ${TIMEOUT}`);
}

/** Asks with a dry run whether acceptor 1 may be evicted, as a node drain would try to. */
async function mayEvict(kube: Kube): Promise<boolean> {
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'synod-acceptor-1' } };
  const path = '/api/v1/namespaces/synod/pods/synod-acceptor-1/eviction?dryRun=All';
  const { code, err } = await kube.attempt(`create --raw ${path} --filename=-`, JSON.stringify(eviction));
  if (code !== 0) assert.match(err, /disruption budget/);
  return code === 0;
}

export const loseAcceptorVolume: Scenario = {
  name: "lose an acceptor's volume",
  async run({ kube }) {
    await loseVolume(kube, 'synod-acceptor-3');
    await until('acceptor 3 is a standby', async () =>
      (await kube.status())?.members.some(({ role, id, state }) => `${role} ${id} ${state}` === 'acceptor 3 spare'),
    );
    assert(!(await mayEvict(kube)), 'no other acceptor can be evicted meanwhile');
    await kube.ctl('acceptor replace 3 --yes --timeout 120');
    await kube.rolledOut('statefulset/synod-acceptor');
    await until('an acceptor can be evicted again', () => mayEvict(kube));
  },
};

export const loseLearnerVolume: Scenario = {
  name: "lose a learner's volume",
  async run({ kube }) {
    await loseVolume(kube, 'synod-learner-3');
    await kube.rolledOut('statefulset/synod-learner');
  },
};
