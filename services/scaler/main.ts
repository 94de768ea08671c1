/** The scaler as a program: `synod scaler --help`. */
import { z } from 'zod';
import { securedBy } from '../../shared/client/tls.ts';
import { sleep } from '../../shared/base/retry.ts';
import { realClock } from '../../shared/process/clock.ts';
import { commonSettings } from '../../shared/host/settings.ts';
import { duration, hostPort, optional, text } from '../../shared/process/config/values.ts';
import { apiOf } from '../../shared/process/kubernetes.ts';
import { Lifecycle } from '../../shared/process/lifecycle.ts';
import { configure, runMain } from '../../shared/host/main.ts';
import { createLogger } from '../../shared/process/telemetry/logger.ts';
import { Identities } from '../../shared/rpc/tls/identity.ts';
import { Acceptors } from './acceptors.ts';
import { GoneNodes } from './gone.ts';
import { readPod, readPods } from './kubernetes.ts';
import { serverOf } from './port.ts';
import { Scaler } from './scaler.ts';

const SUMMARY = "on Kubernetes, makes the pods of the acceptors' StatefulSet the members of the cluster.";
/** Between two rounds. Milliseconds. */
const ROUND_MS = 2_000;

const settings = z
  .object(commonSettings)
  .pick({
    cluster: true,
    'tls.id': true,
    'log.level': true,
  })
  .extend({
    'tls.cert': text({ describe: 'the certificate of operator/scaler, in PEM', form: 'FILE' }),
    'tls.key': text({ describe: 'the private key of the certificate', form: 'FILE' }),
    'tls.ca': text({ describe: 'the authorities that sign the certificates of members', form: 'FILE' }),
    statefulset: text({ describe: "the name of the acceptors' StatefulSet, in the namespace of this pod" }),
    http: hostPort({ describe: 'the address for probes, and for pods that ask whether they may stop' }),
    'replace.after': optional(
      duration({
        describe:
          'how long the pod of an acceptor waits for a disk on a node that was deleted, until the scaler deletes its claim and replaces it; if not set, the scaler deletes nothing',
        min: 1_000,
      }),
    ),
  });

runMain(async () => {
  const { config, shown } = configure(settings, 'synod-scaler', SUMMARY);
  const log = createLogger({ role: 'scaler', id: 1, level: config['log.level'] });
  new Lifecycle({ log, graceMs: 0 }).install();
  log.info({ settings: shown }, 'starting');
  const [api, afterMs] = [apiOf(process.env), config['replace.after']];
  const { 'tls.ca': ca, 'tls.cert': cert, 'tls.key': key, 'tls.id': idForm } = config;
  const identities = new Identities(config.cluster, idForm);
  const tls = { files: { ca, cert, key }, identities };
  const scaler = new Scaler({
    readPods: () => readPods(api, config.statefulset),
    readPod: (name) => readPod(api, name),
    gone: afterMs === undefined ? undefined : new GoneNodes(afterMs, { api, clock: realClock, log }),
    acceptors: new Acceptors(config.cluster, { secured: securedBy(tls.files, 'acceptor') }),
    clock: realClock,
    log,
  });
  await serverOf(scaler, tls, log).listen(config.http, '--http');
  for (;;) {
    await scaler.round();
    await sleep(realClock, ROUND_MS);
  }
});
