/** The scaler as a program: `synod scaler --help`. */
import { securedBy } from '#shared/client/tls.ts';
import { sleep } from '#shared/base/retry.ts';
import { realClock } from '#shared/process/clock.ts';
import { createApi } from '#shared/process/kubernetes.ts';
import { Lifecycle } from '#shared/process/lifecycle.ts';
import { configure, runMain } from '#shared/host/main.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { Identities } from '#shared/rpc/tls/identity.ts';
import { Acceptors } from './acceptors.ts';
import { scalerSettings } from './config.ts';
import { GoneNodes } from './deleted-nodes.ts';
import { readLearnerSet, readPod, readPods } from './kubernetes.ts';
import type { LearnerSet } from './kubernetes.ts';
import { SurplusLearners } from './learners.ts';
import { serverOf } from './server.ts';
import { Scaler } from './scaler.ts';
import { StoreQueries } from './store-queries.ts';
import { StoreServices } from './store-services.ts';

const SUMMARY = 'on Kubernetes, makes the members of the cluster follow the StatefulSets of acceptors and learners.';
/** The pause between two rounds, in milliseconds. */
const ROUND_MS = 2_000;

runMain(async () => {
  const { config, shown } = configure(scalerSettings, 'synod scaler', SUMMARY);
  const log = createLogger({ role: 'scaler', id: 1, level: config['log.level'] });
  new Lifecycle({ log, graceMs: 0 }).install();
  log.info({ settings: shown }, 'starting');
  const [api, afterMs] = [createApi(process.env), config['replace.after']];
  const { 'tls.ca': ca, 'tls.cert': cert, 'tls.key': key, 'tls.id': idForm } = config;
  const identities = new Identities(config.cluster, idForm);
  const tls = { files: { ca, cert, key }, identities };
  const acceptors = new Acceptors(config.cluster, { secured: securedBy(tls.files, 'acceptor') });
  const [learnerSets, prefix] = [config['learners.statefulset']?.split(','), config['store.services']];
  const readSets =
    learnerSets && ((): Promise<LearnerSet[]> => Promise.all(learnerSets.map((name) => readLearnerSet(api, name))));
  const learners = new StoreQueries(config.cluster, { secured: securedBy(tls.files, 'learner') });
  const scaler = new Scaler({
    readPods: () => readPods(api, config.statefulset),
    readPod: (name) => readPod(api, name),
    gone: afterMs === undefined ? undefined : new GoneNodes(afterMs, { api, clock: realClock, log }),
    acceptors,
    learners: readSets && new SurplusLearners({ readSets, remove: (surplus) => acceptors.remove(surplus), log }),
    services:
      readSets && prefix !== undefined ? new StoreServices(prefix, { api, readSets, learners, log }) : undefined,
    clock: realClock,
    log,
  });
  await serverOf(scaler, tls, log).listen(config.http, '--http');
  for (;;) {
    await scaler.round();
    await sleep(realClock, ROUND_MS);
  }
});
