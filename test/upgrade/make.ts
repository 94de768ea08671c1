/**
 * Generates fixtures in `released` with an earlier release: the data directory of a killed cluster, a snapshot, and the
 * expected contents of both. See README.md.
 *
 *   node scripts/run.mjs test/upgrade/make.ts CHECKOUT
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { gzipSync } from 'node:zlib';
import type * as Local from '../../services/local/cluster.ts';
import { eventually, scratch } from '../support/cluster.ts';
import { Gateway } from './gateway.ts';
import { contentsOf, lostWrites, statesAt } from './state.ts';
import type { Expected, Write } from './state.ts';
import { unappliedIn } from './unapplied.ts';
import { fill, furnish, writeUnlimited, writeVersioned } from './workload.ts';

const WRITERS = 16;
const WRITES = 500;
/**
 * A 0.2.0 learner that has never had contact with one of the other learners writes commands of version 1 for five
 * seconds. This wait outlasts that.
 */
const UNHEARD_MS = 6_000;

const [given] = process.argv.slice(2);
assert(given !== undefined, 'give the path of a built checkout of the release');
const checkout = resolve(given);
const { startCluster } = (await import(
  pathToFileURL(join(checkout, 'dist/services/local/cluster.js')).href
)) as typeof Local;

const out = resolve('test/upgrade/released/0.2.0');
const { path, remove } = scratch();
const data = join(path, 'data');
const archive = join(path, 'killed.tar');

async function withCluster<T>(
  options: Partial<Local.ClusterOptions>,
  work: (cluster: Local.Cluster) => Promise<T>,
): Promise<T> {
  const cluster = await startCluster({ data, portBase: 'free', restart: false, ...options });
  try {
    return await work(cluster);
  } finally {
    await cluster.stop();
  }
}

function synodctl({ portBase }: Local.Cluster, ...args: string[]): void {
  const program = join(checkout, 'bin/synodctl.mjs');
  execFileSync(process.execPath, [program, ...args, '--port-base', String(portBase), '--timeout', '120']);
}

/** Writes the data that reaches the learners' disks. Learner 2 is stopped early, so that its disk lags behind. */
async function writeBase(cluster: Local.Cluster): Promise<void> {
  const first = await Gateway.of(cluster, 1);
  await furnish(first);
  synodctl(cluster, 'store', 'create', 'second');
  const second = await Gateway.of(cluster, 1, 1);
  await furnish(second);
  await second.call('auth/enable');
  synodctl(cluster, 'snapshot', 'save', `${out}.snapshot`, '--endpoint', second.address, '--user', 'root:rootpw');
  const contents = await contentsOf(await second.as('root', 'rootpw'));
  writeFileSync(`${out}.snapshot.json`, JSON.stringify(contents, null, 2));
  cluster.kill('learner', 2, 'SIGTERM');
  await cluster.ended('learner', 2);
  await fill(first);
}

async function writeAndKill(cluster: Local.Cluster): Promise<Write[]> {
  await cluster.restart('learner', 1);
  const store = await Gateway.of(cluster, 1);
  await writeUnlimited(store);
  await sleep(UNHEARD_MS);
  await writeVersioned(store);
  await (await (await Gateway.of(cluster, 1, 1)).as('ann', 'annpw')).put('ann/unapplied', 'too', '2');
  const root = await store.as('root', 'rootpw');
  await eventually('the short lease ends', async () => (await root.get('expires')) === undefined);

  const acknowledged: Write[] = [];
  const writers = Array.from({ length: WRITERS }, async (_, writer) => {
    for (let count = 0; ; count++) {
      const [key, value] = [`load/${writer}/${count % 10}`, String(count)];
      acknowledged.push({ key, value, revision: await root.put(key, value) });
    }
  });
  const ended = Promise.allSettled(writers);
  await Promise.race([eventually('enough is written', () => acknowledged.length >= WRITES), ...writers]);
  await Promise.all(cluster.members.map(({ role, id }) => cluster.keepDown(role, id)));
  await ended;
  // Archive the data now, before stopping the cluster lets the supervisor clean up.
  for (const name of ['logs', 'learner-3']) rmSync(join(data, name), { recursive: true, force: true });
  execFileSync('tar', ['-cf', archive, '--exclude=*.sock', '-C', path, 'data']);
  return acknowledged;
}

try {
  await withCluster({}, writeBase);
  // Learner 1 applies commands only in memory, learner 2 stays down, and learner 3 is listed but never starts.
  const acknowledged = await withCluster(
    {
      learners: 3,
      laggardsMsMax: 0,
      roleArguments: { learner: ['--apply-interval', '1h'] },
      onStarting: (cluster) => {
        for (const id of [2, 3]) void cluster.keepDown('learner', id);
      },
    },
    writeAndKill,
  );
  const { versions, undecided } = await unappliedIn(data);
  assert.deepEqual(
    { versions, undecided },
    { versions: [1, 3, 4, 5, 6, 8], undecided: 0 },
    `versions ${versions.join()}, ${undecided} undecided votes: the timing was off, so run it again`,
  );
  const [states, atSecond] = await withCluster({}, (cluster) =>
    Promise.all([statesAt(cluster, 1), statesAt(cluster, 2)]),
  );
  assert.deepEqual(atSecond, states);
  assert.deepEqual(
    states.slice(0, 1).flatMap((state) => lostWrites(acknowledged, state)),
    [],
  );
  writeFileSync(join(path, 'expected.json'), JSON.stringify({ states, acknowledged } satisfies Expected));
  execFileSync('tar', ['-rf', archive, '-C', path, 'expected.json']);
  writeFileSync(`${out}-killed.tgz`, gzipSync(readFileSync(archive), { level: 9 }));
} finally {
  remove();
}
