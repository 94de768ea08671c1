/** `npm run monitor` runs Prometheus in the foreground, with Synod's rules, against the cluster of `npm start`. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { findEndpoints } from '#shared/ops/endpoints.ts';
import { listens } from '#shared/rpc/listens.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { integer, text, yesNo } from '#shared/process/config/values.ts';
import { EXIT } from '#shared/process/lifecycle.ts';
import { makeDirectory, replaceFile } from '#shared/process/files.ts';
import { prometheusConfig } from '../deploy/monitoring/prometheus/config.ts';
import { filesFor } from '../services/local/certificates.ts';
import { stopRequest } from '../services/local/signals.ts';
import { portBase, readFlags } from '../services/local/flags.ts';
import { httpOf, isFree } from '../services/local/layout.ts';
import { HOW_TO_GET, findProgram, startPrometheus } from './prometheus.ts';
import type { RunningPrometheus } from './prometheus.ts';

const HELP_MORE = `
For example, beside npm start in another terminal:

  npm run monitor -- --port 9091

Members that are started later are found and scraped, too. A removed member counts as down until you restart this command.
Ctrl-C stops it; the data is kept. The program is looked up on the PATH. ${HOW_TO_GET}

Exit codes: 0 stopped as asked; 1 it could not be started or ended by itself; 2 wrong usage.
`;

const flags = z.object({
  port: integer({
    describe: 'the port on 127.0.0.1 on which Prometheus listens',
    default: '9090',
    min: 1,
    max: 65_535,
  }),
  'port.base': portBase,
  cluster: text({ describe: 'the label synod_cluster of every series', default: 'local', form: 'NAME' }),
  interval: integer({
    describe: 'seconds between two scrapes, and between two evaluations of the rules',
    default: '5',
    min: 1,
    max: 300,
  }),
  data: text({
    describe: "the cluster's data directory; Prometheus stores its data in DIR/prometheus",
    default: 'data',
    form: 'DIR',
  }),
  tls: yesNo({ describe: 'the cluster runs with TLS: npm start -- --tls', default: 'false' }),
  json: yesNo({
    describe: 'print the address and the targets as one JSON object, once Prometheus is ready',
    default: 'false',
  }),
});

const RULES = 'deploy/monitoring/prometheus/rules/*.yaml';

export type MonitorOptions = z.output<typeof flags>;

/** Starts Prometheus, prints its URLs, and runs until a signal asks it to stop. `root` is the repository's root. */
async function main(argv: readonly string[], root: string): Promise<void> {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
  const asked = stopRequest(new AbortController());
  let options: MonitorOptions | string;
  try {
    options = readOptions(argv, process.env);
  } catch (error) {
    process.stderr.write(`${messageOf(error)}\n`);
    process.exit(2);
  }
  if (typeof options === 'string') {
    process.stdout.write(options + HELP_MORE);
    process.exit(EXIT.ok);
  }
  let monitor: Monitor;
  try {
    monitor = await startMonitor(options, root);
  } catch (error) {
    process.stderr.write(`npm run monitor: ${messageOf(error)}\n`);
    process.exit(EXIT.failed);
  }
  process.stdout.write(`${monitor.readyText}\n`);
  const lastOutput = await Promise.race([asked, monitor.prometheus.ended]);
  if (lastOutput !== undefined) process.stderr.write(`npm run monitor: Prometheus ended: ${lastOutput}\n`);
  await monitor.stop();
  process.exit(lastOutput === undefined ? EXIT.ok : EXIT.failed);
}

export interface Monitor {
  readonly prometheus: RunningPrometheus;
  /** The text to print once Prometheus is ready. */
  readonly readyText: string;
  stop(): Promise<void>;
}

/**
 * Starts Prometheus and keeps its list of targets up to date. Throws FAILED_PRECONDITION if Prometheus is not installed
 * or its certificate is missing, and UNAVAILABLE if the port is in use or Prometheus does not start.
 */
export async function startMonitor(options: MonitorOptions, root: string): Promise<Monitor> {
  const tls = options.tls ? certificateIn(options.data) : undefined;
  const program = findProgram('prometheus');
  if (program === undefined)
    throw new SynodError('FAILED_PRECONDITION', `there is no prometheus on the PATH. ${HOW_TO_GET}`);
  const { port } = options;
  if (!(await isFree(port)))
    throw new SynodError(
      'UNAVAILABLE',
      `port ${port} of 127.0.0.1 is in use; choose another: npm run monitor -- --port ${port + 1}`,
    );
  const directory = join(resolve(options.data), 'prometheus');
  const configFile = join(directory, 'prometheus.yaml');
  let targets = await findTargets(options['port.base']);
  const write = (): void => {
    const { cluster, interval: intervalSeconds } = options;
    replaceFile(
      configFile,
      prometheusConfig({ cluster, targets: targets.all, ruleFiles: join(root, RULES), intervalSeconds, tls }),
    );
  };
  makeDirectory(directory);
  write();
  const prometheus = await startPrometheus({ program, configFile, data: join(directory, 'tsdb'), port });
  const discover = async (): Promise<void> => {
    const now = await findTargets(options['port.base']);
    // Never remove a target: a member that disappears should show as down and raise an alert.
    const all = [...new Set([...targets.all, ...now.all])];
    if (all.length === targets.all.length) return;
    targets = { all, listening: now.listening };
    write();
    prometheus.reload();
  };
  const timer = setInterval(() => {
    // Ignore a failed search for members. The current targets stay, and the next interval tries again.
    discover().catch(() => undefined);
  }, 5 * DEFAULT_TIMING.tickMs);
  return {
    prometheus,
    readyText: options.json
      ? JSON.stringify({ url: prometheus.url, cluster: options.cluster, targets: targets.all, folder: directory })
      : readyLines(prometheus.url, options, targets, directory),
    stop: async () => {
      clearInterval(timer);
      await prometheus.stop();
    },
  };
}

/** Returns the paths of the TLS files that `npm start -- --tls` created for Prometheus. Throws if one is missing. */
function certificateIn(data: string): Required<TlsFiles> {
  const files = filesFor(data, 'reader/prometheus');
  const missing = Object.values(files).find((file) => !existsSync(file));
  if (missing === undefined) return files;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `there is no ${missing}, which Prometheus needs for --tls: first start the cluster with npm start -- --tls, or name its directory with --data`,
  );
}

interface Targets {
  /** The HTTP addresses of all expected members, whether or not they are running, such as `127.0.0.1:8101`. */
  readonly all: readonly string[];
  readonly listening: number;
}

async function findTargets(base: number): Promise<Targets> {
  const { places } = await findEndpoints({ portBase: String(base) }, { env: {}, listens });
  return {
    all: places.map(({ address }) => httpOf(address)),
    listening: places.filter(({ listening }) => listening).length,
  };
}

function readyLines(url: string, options: MonitorOptions, { all, listening }: Targets, directory: string): string {
  const graph = encodeURIComponent('sum by (outcome) (rate(synod_proposer_proposals_total{protocol!="probe"}[1m]))');
  const rows = [
    [`${url}/alerts`, 'what is wrong; docs/run/alerts.md says what to do'],
    [`${url}/targets`, 'who is scraped'],
    [`${url}/graph?g0.tab=0&g0.expr=${graph}`, 'proposals by outcome'],
  ] as const;
  return [
    listening === 0
      ? `Nobody listens on port base ${options['port.base']} yet: start a cluster with npm start. Prometheus waits for ${all.length} members.`
      : `Prometheus scrapes ${listening} members on port base ${options['port.base']} every ${options.interval} s.`,
    `What it stores is in ${directory}. Open:`,
    '',
    ...rows.map(([address, what]) => `  ${what}:\n    ${address}`),
    '',
    'The dashboards (deploy/monitoring/grafana/dashboards) need a Grafana, which is not in Debian: deploy/monitoring/README.md says how.',
    'Ctrl-C stops it.',
  ].join('\n');
}

/**
 * Parses flags and environment variables. Returns the help text for `--help`. Throws INVALID_ARGUMENT, listing every
 * invalid setting.
 */
export function readOptions(
  argv: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): MonitorOptions | string {
  return readFlags('npm run monitor --', flags, argv, env);
}

if (import.meta.main) await main(process.argv.slice(2), join(import.meta.dirname, '..'));
