/** The backup as a program: `synod backup --help`. */
import { SynodError } from '#shared/base/errors.ts';
import { openTarget } from '#shared/backup/target.ts';
import { configure, runMain } from '#shared/host/main.ts';
import { locateCluster } from '#shared/ops/locate.ts';
import { UsageError } from '#shared/base/usage.ts';
import { realClock } from '#shared/process/clock.ts';
import { Lifecycle } from '#shared/process/lifecycle.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { listens } from '#shared/rpc/listens.ts';
import { backupSettings } from './config.ts';
import { Follower } from './follower.ts';
import { GrpcLearner } from './grpc.ts';
import type { Learner } from './learner.ts';
import { Reporter } from './reporter.ts';
import { expectBackup, sendReport } from './send-report.ts';
import type { Learners } from './send-report.ts';

const SUMMARY = 'follows a cluster, and keeps a backup from which it can be restored as of any second.';

runMain(async () => {
  const { config, shown, warnings } = configure(backupSettings, 'synod backup', SUMMARY);
  const log = createLogger({ role: 'backup', id: 1, level: config['log.level'] });
  const lifecycle = new Lifecycle({ log, graceMs: config['stop.grace'] });
  lifecycle.install();
  for (const warning of warnings) log.warn({}, warning);
  log.info({ settings: shown }, 'starting');
  const isFlag = (key: string): boolean => shown[key]?.includes('(--') === true;
  // As in synodctl, an explicit --port-base flag overrides endpoints that come from the environment.
  const named = isFlag('port.base') && !isFlag('endpoints') ? undefined : config.endpoints;
  const where = named === undefined ? { portBase: String(config['port.base']) } : { endpoints: named };
  const files = { tlsCa: config['tls.ca'], tlsCert: config['tls.cert'], tlsKey: config['tls.key'] };
  // The settings have read all other variables already.
  const env = { SYNOD_DISCOVERY_SERVER: process.env['SYNOD_DISCOVERY_SERVER'] };
  const findAll = async (): Promise<Learners> => {
    try {
      const { endpoints, tls } = await locateCluster({ ...where, ...files, secret: config.secret }, { env, listens });
      return { addresses: endpoints.reachable('learner'), tls };
    } catch (error) {
      throw error instanceof UsageError ? new SynodError('INVALID_ARGUMENT', error.message) : error;
    }
  };
  const findLearners = async (): Promise<(() => Learner)[]> => {
    const { addresses, tls } = await findAll();
    return addresses.map((address) => () => new GrpcLearner(address, tls));
  };
  const target = await openTarget(config.to, { keyFile: config['key.file'] }).catch(async (error: unknown) => {
    // Before failing, record in the cluster that a backup is expected. Otherwise a backup with an unreadable key would
    // never report, and nobody would be alerted.
    await findAll()
      .then((learners) => expectBackup(learners, ''))
      .catch(() => undefined);
    throw error;
  });
  const follower = new Follower(
    { target, findLearners, log, clock: realClock, unixMs: Date.now },
    { intervalMs: config.interval, snapshotMs: config['snapshot.interval'], keepMs: config.keep },
  );
  const reporter = new Reporter({
    follower,
    where: target.where,
    send: async (report) => sendReport(await findAll(), follower.cluster ?? '', report),
    expect: async () => expectBackup(await findAll(), follower.cluster ?? ''),
    log,
    clock: realClock,
    unixMs: Date.now,
  });
  const stop = new AbortController();
  const running = follower.run(stop.signal);
  lifecycle.onStop('backup', async () => {
    stop.abort();
    await running;
    target.close();
  });
  await reporter.runWith(running);
});
