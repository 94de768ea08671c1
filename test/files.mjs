/**
 * Which test files `npm test` runs, and how long each takes: processor time in seconds, of the file and of all processes that it
 * starts. By this the longest begin first, and `npm test` says how long it will take. What is not listed takes about a second.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Left to `npm run test:long`: each shows at length, or on real processes, what shorter tests of the same rules show as well. */
export const LONG = {
  'test/sim/open.test.ts': 20,
  'test/sim/pinned.test.ts': 60,
  'test/sim/planted.test.ts': 360,
  'test/sim/seeds.test.ts': 50,
  'test/sim/trace.test.ts': 18,
  'test/bench/compare.test.ts': 45,
  'test/chaos/run.test.ts': 60,
  'test/console/frame.test.ts': 5,
  'test/console/proposals.test.ts': 25,
  'test/console/local.test.ts': 35,
  'test/console/login.test.ts': 12,
  'test/console/overview.test.ts': 30,
  'test/console/members.test.ts': 40,
  'test/console/store.test.ts': 30,
  'test/console/play.test.ts': 25,
  'test/counts/counts.test.ts': 20,
  'test/bench/gaps.test.ts': 12,
  'test/deploy/compose.test.ts': 30,
  'test/deploy/console.test.ts': 8,
  // Skipped without SYNOD_CONTROL_PLANE=1; with it, 400.
  'test/deploy/control-plane.test.ts': 1,
  'test/deploy/image.test.ts': 30,
  'test/deploy/kind.test.ts': 60,
  'test/deploy/pods.test.ts': 120,
  'test/deploy/renamed.test.ts': 6,
  'test/deploy/render.test.ts': 11,
  'test/deploy/rolling.test.ts': 111,
  'test/deploy/scaling.test.ts': 60,
  'test/deploy/systemd.test.ts': 40,
  'test/e2e/change.test.ts': 120,
  'test/e2e/crash-loop.test.ts': 39,
  'test/e2e/cut-off.test.ts': 42,
  'test/e2e/demo.test.ts': 60,
  'test/e2e/discovery.test.ts': 60,
  'test/e2e/disks.test.ts': 74,
  'test/e2e/faults.test.ts': 60,
  'test/e2e/kill.test.ts': 55,
  'test/e2e/last-words.test.ts': 40,
  'test/e2e/machines.test.ts': 40,
  'test/e2e/readme.test.ts': 60,
  'test/e2e/replace.test.ts': 60,
  'test/e2e/restore.test.ts': 60,
  'test/e2e/synodctl.test.ts': 51,
  'test/e2e/versions.test.ts': 90,
  'test/etcd/clients.test.ts': 300,
  'test/etcd/own-client.test.ts': 5,
  'test/etcd/differential.test.ts': 150,
  'test/etcd/etcdctl.test.ts': 80,
  'test/etcd/stores.test.ts': 30,
  'test/etcd/migrate.test.ts': 120,
  'test/examples/go.test.ts': 40,
  'test/examples/python-acceptor.test.ts': 30,
  'test/examples/python-cluster.test.ts': 60,
  'test/examples/recipes.test.ts': 60,
  'test/examples/small-paxos.test.ts': 15,
  'test/examples/tls.test.ts': 45,
  'test/hostile/cluster.test.ts': 70,
  'test/hostile/flood.test.ts': 20,
  'test/hostile/rights.test.ts': 15,
  'test/hostile/tls.test.ts': 15,
  'test/integration/client-deaths.test.ts': 20,
  'test/integration/client-pause.test.ts': 3,
  'test/integration/cluster-restore.test.ts': 20,
  'test/integration/embedded.test.ts': 12,
  'test/integration/embedded-ended.test.ts': 1,
  'test/integration/embedded-testing.test.ts': 10,
  'test/integration/platform-cluster.test.ts': 45,
  'test/integration/proposer.test.ts': 25,
  'test/interop/h2spec.test.ts': 8,
  'test/interop/interop.test.ts': 55,
  'test/interop/peers.test.ts': 30,
  'test/model/model.test.ts': 100,
  'test/monitoring/live.test.ts': 60,
  'test/package/package.test.ts': 60,
  'test/tidy/gen.test.ts': 8,
  'test/unit/cli/reader-gone.test.ts': 6,
  'test/unit/grpc-server/cost.test.ts': 20,
  'test/unit/journal/damage.test.ts': 18,
  'test/unit/learner-store/store.test.ts': 25,
  'test/unit/runtime/held-back.test.ts': 16,
  'test/unit/store/work.test.ts': 16,
};

/** Files of `npm test` that take more than a few seconds. */
export const USUAL = {
  'test/deploy/startup.test.ts': 5,
  'test/e2e/start.test.ts': 38,
  'test/unit/console/server.test.ts': 2,
  'test/etcd/kv.test.ts': 5,
  'test/etcd/served.test.ts': 8,
  'test/hostile/messages.test.ts': 6,
  'test/unit/console/overview.test.ts': 1,
  'test/unit/console/members.test.ts': 1,
  'test/unit/acceptor/pulses.test.ts': 1,
  'test/integration/acceptor-follow.test.ts': 6,
  'test/integration/posing.test.ts': 8,
  'test/integration/faults.test.ts': 4,
  'test/integration/learner-machines.test.ts': 4,
  'test/integration/learner-peers.test.ts': 4,
  'test/integration/platform-grpc-js.test.ts': 4,
  'test/integration/proposer-links.test.ts': 8,
  'test/unit/console/play.test.ts': 1,
  'test/integration/client-cluster.test.ts': 4,
  'test/integration/two-clusters.test.ts': 4,
  'test/integration/quorums.test.ts': 5,
  'test/linear/check.test.ts': 4,
  'test/sim/sim.test.ts': 6,
  'test/unit/cli/change.test.ts': 1,
  'test/tidy/learn.test.ts': 6,
  'test/tidy/links.test.ts': 1,
  'test/unit/base/batch.test.ts': 4,
  'test/unit/cli/cert.test.ts': 4,
  'test/unit/cli/cli.test.ts': 4,
  'test/unit/cli/completion.test.ts': 1,
  'test/unit/cli/writer.test.ts': 5,
  'test/unit/learner/applier.test.ts': 2,
  'test/tidy/lengths.test.ts': 3,
  'test/unit/cli/sheet.test.ts': 1,
  'test/unit/local/ready.test.ts': 1,
  'test/unit/local/supervisor.test.ts': 1,
  'test/unit/learner/kept.test.ts': 1,
  'test/unit/learner/patience.test.ts': 1,
  'test/unit/client/client.test.ts': 3,
  'test/unit/client/held.test.ts': 1,
  'test/unit/console/proposals.test.ts': 1,
  'test/unit/client/places.test.ts': 1,
  'test/unit/client/silence.test.ts': 1,
  'test/unit/acceptor/gap.test.ts': 1,
  'test/unit/configurations/accidents.test.ts': 2,
  'test/unit/configurations/changes.test.ts': 2,
  'test/unit/configurations/codecs.test.ts': 1,
  'test/unit/configurations/configured.test.ts': 1,
  'test/unit/configurations/heir.test.ts': 3,
  'test/unit/learner/copy-streams.test.ts': 1,
  'test/unit/store/watches.test.ts': 8,
  'test/unit/configurations/histories.test.ts': 3,
  'test/unit/grpc-server/abuse.test.ts': 4,
  'test/unit/grpc-server/fuzz.test.ts': 4,
  'test/unit/grpc-server/handshakes.test.ts': 2,
  'test/unit/journal/crash.test.ts': 16,
  'test/unit/journal/restored.test.ts': 7,
  'test/unit/journal/scan.test.ts': 4,
  'test/unit/learner-store/faults.test.ts': 6,
  'test/unit/learner-store/machine.test.ts': 4,
  'test/unit/machine/counters.test.ts': 2,
  'test/unit/machine/sessions.test.ts': 5,
  'test/unit/paxos/histories-acceptor.test.ts': 12,
  'test/unit/paxos/phase1.test.ts': 5,
  'test/unit/paxos/faulty-members.test.ts': 5,
  'test/unit/runtime/full-journal.test.ts': 4,
  'test/unit/console/store.test.ts': 1,
  'test/unit/base/busy-map.test.ts': 1,
  'test/unit/platform/connection.test.ts': 1,
  'test/unit/learner-store/repairs.test.ts': 4,
  'test/unit/platform/output.test.ts': 3,
  'test/unit/store/clock.test.ts': 3,
  'test/unit/store/reads.test.ts': 5,
  'test/unit/store/store.test.ts': 13,
  'test/unit/tls/certificates.test.ts': 3,
  'test/unit/tls/strangers.test.ts': 2,
  'test/unit/views.test.ts': 3,
};

const OTHERS = 1;

/** `npm run test:quick` runs these folders, without the files above. None of them starts a process. */
const QUICK = /^test\/(linear|tidy|trace|unit|wire)\//;
const isQuick = (file) => QUICK.test(file) && !(file in LONG) && !(file in USUAL);

export const secondsOf = (file) => LONG[file] ?? USUAL[file] ?? OTHERS;

/** Processes that a file may start: what it costs, counted so that the machine has no say in it. */
export function processesMax(file) {
  if (file in LONG) return Infinity;
  return isQuick(file) ? 2 : 60;
}

/** The test files below the root of one kind: `usual`, `long` or `quick`. */
export function testFiles(root, kind) {
  const isWanted = {
    usual: (file) => !(file in LONG),
    long: (file) => file in LONG,
    quick: isQuick,
  }[kind];
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .map((name) => `test/${name.replaceAll('\\', '/')}`)
    .filter((file) => file.endsWith('.test.ts') && isWanted(file))
    .sort();
}
