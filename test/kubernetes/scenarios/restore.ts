/**
 * Disaster recovery scenarios. The recovery commands are read from docs/run/kubernetes.md, so that the manual itself is
 * tested.
 */
import assert from 'node:assert/strict';
import { TIMEOUT, until } from '../kube.ts';
import type { Kube } from '../kube.ts';
import { isAcknowledged } from '../ledger.ts';
import type { Load } from '../load.ts';
import { fileOf, run } from '../run.ts';
import { note } from './scenario.ts';
import type { Scenario } from './scenario.ts';

/** A margin for the backup's timestamps: it stamps a value on arrival, slightly after the value was acknowledged. */
const LAG_MS = 5_000;

/** Runs the shell block that contains `text`, from the manual's section on restoring. */
async function follow(kube: Kube, text: string): Promise<void> {
  const [, section = ''] = fileOf('docs/run/kubernetes.md').split('## Restore a cluster');
  const block = section.match(/(?<=```sh\n)[^`]*/g)?.find((each) => each.includes(text));
  assert(block !== undefined, `the manual has commands with "${text}"`);
  const script = block.replace('s3://BUCKET/NEW', `s3://backups/${Date.now()}`);
  await run(kube.platform.towardsApi(['bash', '-ec', script]));
}

/** Resolves when the backup holds all that was acknowledged before the call. */
async function backedUp(kube: Kube): Promise<void> {
  const time = Date.now() + LAG_MS;
  await until('the backup is up to date', async () => {
    const list = 'synod ctl backup list "$SYNOD_TO" --key-file "$SYNOD_KEY_FILE" --json';
    const output = await kube.kubectl('exec deployment/synod-backup -- sh -c', list).catch(() => '{"spans":[]}');
    const { spans } = JSON.parse(output) as { spans: { to: string }[] };
    return spans.some(({ to }) => Date.parse(to) > time);
  });
}

/**
 * Deletes the selected pods and their volume claims, and waits until all three new acceptors report an empty or lost
 * disk.
 */
async function lose(kube: Kube, selector: string): Promise<void> {
  await kube.kubectl(`delete pvc --selector=${selector} --wait=false`);
  await kube.kubectl(`delete pods --selector=${selector} --now`);
  const { summary } = await until('the acceptors wait', async () => {
    const status = await kube.status();
    const empty = status?.findings.filter(({ code }) => ['disk-lost', 'disk-empty'].includes(code));
    return empty?.length === 3 && status?.canDecide === false && status;
  });
  note(summary);
}

async function recover(kube: Kube, load: Load, source: string): Promise<void> {
  await load.stop();
  await follow(kube, `restore.sh synod ${source}`);
  await load.start();
  await follow(kube, 'SYNOD_TO');
  await kube.rolledOut();
}

/**
 * Builds a scenario that calls `strike` and then restores the cluster from `source`. Only writes acknowledged after the
 * scenario began may be lost.
 */
function disaster(
  name: string,
  source: 'backup' | 'learner-1',
  strike: (kube: Kube, load: Load) => Promise<void>,
): Scenario {
  return {
    name,
    isOutage: true,
    async run({ kube, load }) {
      const safe = load.answers.length;
      if (source === 'backup') await backedUp(kube);
      await strike(kube, load);
      const last = load.answers.slice(safe);
      await recover(kube, load, source);
      const lost = await load.excuseLost(last);
      note(`${lost} of the last ${last.filter(isAcknowledged).length} acknowledged writes were not restored`);
      await backedUp(kube);
    },
  };
}

export const loseAll = disaster('lose all volumes, and restore the backup', 'backup', async (kube, load) => {
  await lose(kube, 'app.kubernetes.io/name=synod');
  const from = load.answers.length;
  // Check that running the init job again does not create a second cluster on the empty volumes.
  await kube.kubectl('create job again --from=cronjob/synod-renew');
  await kube.kubectl(`wait job/again --for=condition=Complete ${TIMEOUT}`);
  await kube.kubectl('delete job again');
  await until('two more writes are answered', () => load.answers.length >= from + 2);
  assert.equal((await kube.status())?.canDecide, false);
  assert.deepEqual(load.answers.slice(from).filter(isAcknowledged), []);
});

export const loseAcceptors = disaster("lose the acceptors' volumes, and restore a learner", 'learner-1', (kube) =>
  lose(kube, 'app.kubernetes.io/component=acceptor'),
);
