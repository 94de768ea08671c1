/**
 * The program behind `npm start`: it parses the flags, starts a local cluster, prints how to use it, and stops it on a
 * signal.
 */
import { accessSync, constants, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { packageFile } from '#shared/process/package-files.ts';
import { messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { IS_INSTALLED, START_WITH } from '#shared/client/local-ports.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { recommendedLearners } from '#shared/paxos/quorum/losses.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { durationText } from '#shared/process/config/units.ts';
import { duration, integer, optional, setting, text, yesNo } from '#shared/process/config/values.ts';
import { EXIT } from '#shared/process/lifecycle.ts';
import { standardError, standardOutput } from '#shared/process/telemetry/output.ts';
import { Endpoints } from '#shared/ops/endpoints.ts';
import { gather } from '#shared/ops/gather.ts';
import { shellText } from '#shared/ops/text.ts';
import { table } from '#shared/ops/table.ts';
import { KEEP_FOLDERS, lineOf } from '#shared/ops/diagnosis/render.ts';
import { missingValues } from '#shared/ops/diagnosis/verdict.ts';
import { GROUP_FORM, GROUP_NAME } from '#shared/membership/groups.ts';
import { isReady } from '#shared/ops/member.ts';
import { exportLine, withoutTlsLines } from './certificates.ts';
import { startCluster } from './cluster.ts';
import type { Cluster } from './cluster.ts';
import { LocalConsole } from './console.ts';
import { portBase as portBaseFlag, readFlags } from './flags.ts';
import { learnersIn } from './data-directory.ts';
import { MAJORITY, idsUpTo } from './layout.ts';
import { outliveErrors, stopRequest } from './signals.ts';

/**
 * How long the start waits for the remaining members once the cluster can serve proposals. A learner that is far behind
 * must not hold up the start.
 */
const LAGGARDS_MS = 5_000;
/**
 * Maximum number of learners. An eleventh learner's port for the default store would collide with the first learner's
 * port for another store.
 */
const LEARNERS_MAX = 10;

/** Runs the cluster until a signal or a fatal error stops it, and then exits the process. */
export async function main(argv: readonly string[]): Promise<void> {
  // `standardOutput` neither blocks nor throws if the reader is slow or gone, so the roles stay supervised in that
  // case.
  const say = (line: string): void => {
    standardOutput().write(`${line}\n`);
  };
  // Set up stderr in the same way now. Node prints its own warnings there, and a failed write must not end the process.
  standardError();
  const abort = new AbortController();
  const asked = stopRequest(abort);
  let cluster: Cluster;
  let served: LocalConsole | undefined;
  try {
    const options = readOptions(argv, process.env);
    if (typeof options === 'string') {
      standardOutput().write(
        `${options}\nPress Ctrl-C to stop the cluster. The next start continues with the same data.\n`,
      );
      process.exit(EXIT.ok);
    }
    served = options.noConsole === true ? undefined : new LocalConsole({ ...options, say });
    const own = { laggardsMsMax: LAGGARDS_MS, watches: true, say, signal: abort.signal };
    cluster = await startCluster({
      ...options,
      ...own,
      onStarting: (starting) => {
        outliveErrors();
        served?.start(starting);
      },
      onLate: () => served?.sayAddress(),
    });
    for (const line of readyLines(cluster, options, await served?.address())) say(line);
    void sayMissingValues(cluster, whereToLook(options.data, options.learners), say, abort.signal);
  } catch (error) {
    await served?.stop();
    standardError().write(`${messageOf(error)}\n`);
    process.exit(abort.signal.aborted ? EXIT.ok : EXIT.failed);
  }
  const refusal = await Promise.race([asked, cluster.refused]);
  if (refusal !== undefined) standardError().write(`${refusal}\n`);
  say('Stopping …');
  await served?.stop();
  await cluster.stop().catch((error: unknown) => {
    standardError().write(`The members are stopped, but the data directory was not released: ${messageOf(error)}\n`);
  });
  say(refusal === undefined ? 'Stopped. The data is kept.' : 'Stopped.');
  process.exit(refusal === undefined ? EXIT.ok : EXIT.failed);
}

const startFlags = z
  .object({
    acceptors: integer({
      describe:
        'the initial number of acceptors: 3, 4, 5, 7, or 6 with a --quorum other than majority; change it later with synodctl acceptor',
      ...{ default: '3', min: ACCEPTORS_MIN, max: ACCEPTORS_MAX },
    }),
    quorum: text({
      describe: 'the initial quorum system, see synodctl quorum; change it later with synodctl quorum set',
      ...{ default: MAJORITY, form: 'SYSTEM' },
    }),
    proposers: integer({ describe: 'the number of proposers', default: '2', min: 1, max: 99 }),
    learners: optional(
      integer({
        describe:
          'the number of learners; by default as at the first start in this directory, or 3 for three acceptors, 4 for five and 5 for seven',
        min: 1,
        max: LEARNERS_MAX,
      }),
    ),
    groups: optional(
      setting(
        'NAME,…',
        { describe: 'the group of each learner, such as default,default,large,large; see docs/run/tenants.md' },
        (given) => {
          const value = given.split(',').map((name) => name.trim());
          return value.every((name) => GROUP_NAME.test(name)) ? { value } : { must: `must be names of ${GROUP_FORM}` };
        },
      ),
    ),
    data: text({ describe: 'the directory for all data', default: 'data', form: 'DIR' }),
    faults: yesNo({ describe: 'allow injecting faults between members, see synodctl fault --help', default: 'false' }),
    tls: yesNo({
      describe: 'use TLS, and authenticate members and users by certificates, see docs/run/security.md',
      default: 'false',
    }),
    'no.console': yesNo({
      describe: 'do not serve the console, whose port is 701 above the port base',
      default: 'false',
    }),
    'replace.after': optional(
      duration({
        describe: 'replace an acceptor whose data directory is lost after this time, such as 5s',
        min: 1_000,
      }),
    ),
    'port.base': portBaseFlag,
  })
  .superRefine(({ acceptors, quorum }, context) => {
    const fault = (message: string): void => {
      context.addIssue({ code: 'custom', message });
    };
    // With majority quorums, six acceptors tolerate no more failures than five.
    if (acceptors === 6 && quorum === MAJORITY)
      fault('--acceptors must be 3, 4, 5 or 7, not "6"; six need another --quorum than majority');
    try {
      quorumSystem(quorum, idsUpTo(acceptors));
    } catch (error) {
      fault(`--quorum with ${acceptors} acceptors: ${messageOf(error)}`);
    }
  });

type StartOptions = Omit<z.output<typeof startFlags>, 'port.base' | 'replace.after' | 'no.console'> & {
  readonly learners: number;
  readonly noConsole?: true;
  readonly portBase: number;
  readonly replaceAfter?: string;
};

/**
 * Parses the flags and environment variables. For `--help`, returns the help text instead. Throws INVALID_ARGUMENT with
 * a list of every invalid flag.
 */
export function readOptions(
  argv: readonly string[],
  env: Readonly<Record<string, string | undefined>>,
): StartOptions | string {
  const flags = readFlags(START_WITH, startFlags, argv, env);
  if (typeof flags === 'string') return flags;
  const { 'port.base': base, 'replace.after': ms, 'no.console': noConsole, ...options } = flags;
  return {
    ...options,
    learners:
      options.learners ??
      learnersIn(options.data) ??
      recommendedLearners(quorumSystem(options.quorum, idsUpTo(options.acceptors))),
    portBase: base,
    ...(noConsole ? { noConsole } : {}),
    ...(ms === undefined ? {} : { replaceAfter: durationText(ms) }),
  };
}

/**
 * Prints a warning if some log has values that no learner has. The start does not reveal this by itself, because a
 * missing data directory is recreated and learners report ready without such logs.
 *
 * The learners are polled until they are ready, since only then do they know all that they are missing. Nothing is
 * printed while a running learner is unreachable, because that learner may have the values.
 */
async function sayMissingValues(
  cluster: Cluster,
  advice: string,
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const places = cluster.members.flatMap(({ role, id, grpc }) =>
      role === 'learner' ? { role, id, address: grpc, listening: true } : [],
    );
    const reach = {
      endpoints: new Endpoints(places, 'the local cluster'),
      timeoutMs: DEFAULT_TIMING.callMs,
      tls: cluster.tls,
    };
    const learners = (await gather(reach, { all: false, logsMax: 0 })).filter(({ place }) => place.role === 'learner');
    // `gather` also asks the learners of an earlier start, which the acceptors still list and this start does not run.
    const running = learners
      .filter(({ place }) => places.some(({ id }) => id === place.id && cluster.refusal('learner', id) === undefined))
      .map(({ response }) => response);
    const haveAllAnswered = running.every((response) => typeof response !== 'string');
    const missing = haveAllAnswered ? missingValues(learners) : undefined;
    if (missing !== undefined) say(`\nVALUES ARE MISSING: ${lineOf({ reason: missing })} ${advice}.`);
    if (missing !== undefined || (haveAllAnswered && running.every((response) => isReady(response)))) return;
    await sleep(DEFAULT_TIMING.callMs, undefined, { ref: false });
  }
}

/**
 * Returns advice on where missing values may be. If an earlier start ran more learners, their unused directories may
 * still have them.
 */
function whereToLook(data: string, learners: number): string {
  const directoryOf = (id: number): string => join(data, `learner-${id}`);
  const last = idsUpTo(LEARNERS_MAX).findLast((id) => id > learners && existsSync(directoryOf(id)));
  if (last === undefined) return KEEP_FOLDERS;
  return `${directoryOf(last)} is not in use, and may have them: start again with --learners ${last}. ${KEEP_FOLDERS}`;
}

function readyLines(cluster: Cluster, { data, faults, tls }: StartOptions, consoleUrl: string | undefined): string[] {
  const scheme = tls ? 'https' : 'http';
  const rows = cluster.members.map((member) => [
    `${member.role} ${member.id}`,
    member.grpc,
    `${scheme}://${member.http}`,
    member.data ?? '–',
    cluster.refusal(member.role, member.id) === undefined
      ? String(cluster.pid(member.role, member.id) ?? '–')
      : 'refused',
  ]);
  const base = cluster.portBase === 7000 ? '' : ` --port-base ${cluster.portBase}`;
  const commands = [
    [`synodctl propose hello${base}`, 'propose a value'],
    [`synodctl log${base}`, 'what was chosen, slot by slot'],
    [`synodctl status${base}`, 'leaders, ballots, watermarks'],
    [`etcdctl ${etcdFlag(cluster)}put greeting hello`, 'any client of etcd works'],
    ...(IS_INSTALLED ? [] : [['npm run bench', 'how fast it is on this machine'] as const]),
    ...(faults ? [[`synodctl fault --help`, 'cut, lose and hold messages on purpose'] as const] : []),
  ] as const;
  const width = Math.max(...commands.map(([command]) => command.length));
  const logs = isWritable(`${data}/logs/.`)
    ? `logs in ${data}/logs`
    : `LOGS MAY BE LOST: ${data}/logs cannot be written`;
  return [
    '',
    ...table(['role', 'gRPC', 'metrics and health', 'data', 'pid'], rows).map((line) => `  ${line}`),
    '',
    `  The store, with the API of etcd, is at ${new Intl.ListFormat('en-GB').format(cluster.members.flatMap(({ etcd }) => etcd ?? []))}${tls ? ', with TLS' : ''}.`,
    '',
    `Synod is ready. Cluster ${cluster.id}, data in ${data}, ${logs}. Next:`,
    '',
    `  export PATH=${shellText(packageFile('bin'))}:"$PATH"`,
    ...(consoleUrl === undefined ? [] : [`  Open the console, and watch the cluster decide: ${consoleUrl}`, '']),
    ...(tls ? exportLine(cluster.tls) : withoutTlsLines(data)),
    ...commands.map(([command, what]) => `  ${command.padEnd(width)}    ${what}`),
    '',
    'Press Ctrl-C to stop the cluster.',
  ];
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

/** Returns the `--endpoints` flag for etcdctl, or an empty string if the first learner is on etcdctl's default port. */
function etcdFlag({ members }: Cluster): string {
  const addresses = members.flatMap(({ etcd }) => etcd ?? []);
  return addresses[0]?.endsWith(':2379') === true ? '' : `--endpoints ${addresses.join(',')} `;
}
