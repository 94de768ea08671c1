/**
 * `synodctl init` creates a cluster, or adopts an existing one. It skips every step that is already done, so it can
 * always be run again.
 */
import { fewLearnersText } from '#shared/ops/configuration/words.ts';
import { recommendedLearners } from '#shared/paxos/quorum/losses.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { createApi, readAccountFile } from '#shared/process/kubernetes.ts';
import { initialise } from '#shared/ops/init.ts';
import { showLine } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { normalizeHosts } from '#shared/ops/cert/names.ts';
import type { Files } from '#shared/ops/cert/keys.ts';
import { idFormOf } from '#shared/ops/cert/provide.ts';
import { adoptRestored } from '#shared/ops/directory/changes.ts';
import { ClusterDirectory } from '#shared/ops/directory/directory.ts';
import { settle, settleHosts } from '#shared/ops/directory/founding.ts';
import { assignGroups, parseHosts } from '#shared/ops/directory/hosts.ts';
import { OPERATOR, certifySite, chooseRecord } from '#shared/ops/directory/site.ts';
import type { Site } from '#shared/ops/directory/site.ts';
import { EXIT } from '../exit.ts';
import { Secrets } from '../secrets.ts';
import type { Io } from '../io.ts';
import { Option } from '@commander-js/extra-typings';
import { WITNESS_FLAG } from './host.ts';
import { command } from '../declare.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { repeated } from '../parse.ts';

const INIT_SYNTAX = syntax(WITNESS_FLAG)
  .argument('[hosts...]')
  .option('--dir <dir>', "the directory for the cluster's record, settings and keys")
  .option(
    '--group <group=hosts>',
    'put the learners of these hosts into a group: GROUP=HOST,…; can be repeated',
    repeated(String),
  )
  .option(
    '--acceptors <list>',
    'instead of hosts that run all roles, list the first acceptors: ID=HOST:PORT,… or 1-3=HOST-*:PORT (default: as in cluster.env)',
  )
  .option('--proposers <list>', 'the proposers, in the same form')
  .option(
    '--learners <list>',
    'the learners, in the same form (default: as in cluster.env, or one beside each acceptor)',
  )
  .option('--name <name>', 'the prefix of the id of a new cluster', parseName, 'synod')
  .option(
    '--cluster <id>',
    'do not create a cluster, but adopt the existing one with this id, such as one from an earlier release',
  )
  .option(
    '--restored <dir>',
    'continue with the cluster that a restore has written into this directory; clients keep their certificates',
  )
  .option('--hosts <list>', 'further DNS names and IP addresses for the certificates of all members')
  .addOption(
    new Option(
      '--certificates <whose>',
      'own: you provide the certificates, and the command waits for that of an operator',
    )
      .choices(['made', 'own'])
      .default('made'),
  )
  .addOption(
    new Option('--console <role>', "the rights of the console's certificate")
      .choices(['reader', 'operator'])
      .default('reader'),
  )
  .option('--no-wait', 'only write the files; start the acceptors, then run the command again without this flag')
  .option(
    '--secret <name>',
    'on Kubernetes, instead of --dir: the Secret for the record; SYNOD_ACCEPTORS and SYNOD_CLUSTER then stand for --acceptors and --cluster',
  );

export const initCommand = command({
  name: 'init',
  summary: 'Create a cluster: its id, settings and certificates.',
  details: 'Run the command again to resume it, or to renew the certificates.',
  examples: [
    'synodctl init --dir prod 10.0.0.1 10.0.0.2 10.0.0.3',
    'synodctl init --dir prod east=10.0.0.1 east=10.0.0.2 west=10.1.0.1 west=10.1.0.2 --witness cloud=10.2.0.1',
    "synodctl init --dir prod --acceptors '1-3=10.0.0.*:7101' --proposers '1-3=10.0.0.*:7201' \\",
    "  --learners '1-3=10.0.0.*:7301'",
  ],
  takes: INIT_SYNTAX,
  async run([hosts], options, { io }) {
    const say = (line: string): void => {
      io.out(showLine(line));
    };
    const named = assignGroups(parseHosts(hosts, options.witness), options.group ?? []);
    if (
      named.length > 0 &&
      (options.secret ?? options.acceptors ?? options.proposers ?? options.learners) !== undefined
    )
      throw new UsageError(
        'name either hosts, or the members of each role with --acceptors, --proposers and --learners; --secret takes neither hosts nor a witness',
      );
    const site = await openSite(options, io);
    const given = options.cluster ?? (options.secret === undefined ? undefined : io.env['SYNOD_CLUSTER']);
    // Docker Compose passes an unset variable as an empty string.
    const record = chooseRecord(site, { name: options.name, cluster: given === '' ? undefined : given });
    await (site instanceof ClusterDirectory
      ? named.length > 0
        ? settleHosts(site, record, named)
        : settle(site, record, options)
      : site.save(record));
    const { cluster } = record;
    say(`The id of the cluster is ${cluster}.`);
    for (const warning of learnerWarnings(site)) say(warning);
    const hasTls = site.holders.length > 0;
    if (hasTls && options.certificates === 'made') await certifySite(site, record, say);
    if (!hasTls) say('All members are on loopback, so they get a secret, and no certificates.');
    const operator = hasTls ? await waitForOperator(site, say, io.signal) : undefined;
    const idForm = operator && idFormOf(operator, cluster);
    const secret = await site.publish({
      SYNOD_CLUSTER: cluster,
      ...(idForm === undefined ? {} : { SYNOD_TLS_ID: idForm }),
    });
    say('Members can start: their settings and keys are there.');
    if (!options.wait) return EXIT.ok;
    if (record.isFinished === true)
      say(
        'It was initialised before, and stays as it is. Only if all acceptors wait with empty disks do they need their volumes, a restore or a new cluster: see docs/run/backup.md',
      );
    else {
      if (record.isAdopted === true && record.disks === undefined)
        say(`Its data is adopted. For a new cluster instead, name no id, and ${site.reset}.`);
      await withFiles(operator, (tls) =>
        initialise(site.record ?? record, {
          ...{ acceptors: site.acceptors, credentials: { tls, secret }, say, signal: io.signal },
          save: (next) => site.save({ ...site.record, ...next }),
        }),
      );
      say('It is initialised.');
    }
    for (const line of ['', 'To connect:', ...site.usage()]) say(line);
    return EXIT.ok;
  },
});

function parseName(given: string): string {
  if (/^[a-z0-9][a-z0-9_-]{0,39}$/.test(given)) return given;
  throw new UsageError(
    `--name must be 1 to 40 small letters, digits, dashes or underscores, not ${JSON.stringify(given)}`,
  );
}

function learnerWarnings(site: Site): string[] {
  const { acceptors, learners, settings } = site;
  // The acceptors of a running cluster may have changed since it was created, so leave the warning to `synodctl
  // status`.
  if (site.record?.isFinished === true) return [];
  if (learners === undefined || acceptors.size < ACCEPTORS_MIN) return [];
  const quorum = quorumSystem(settings['SYNOD_QUORUM'] ?? 'majority', [...acceptors.keys()]);
  if (learners >= recommendedLearners(quorum)) return [];
  return [`Warning: ${fewLearnersText(quorum, learners)}`];
}

async function openSite(options: FlagsOf<typeof INIT_SYNTAX>, { env }: Io): Promise<Site> {
  const { dir = '', secret = '', restored } = options;
  if ((dir === '') === (secret === ''))
    throw new UsageError('give either --dir DIR, the directory for the record and the keys, or on Kubernetes --secret');
  const common = {
    hosts: normalizeHosts(options.hosts?.split(',').map((each) => each.trim()) ?? []),
    console: `${options.console}/console`,
  };
  if (restored !== undefined && (secret !== '' || options.cluster))
    throw new UsageError('--restored needs --dir, and gives the id in place of --cluster');
  if (secret === '') {
    const directory = new ClusterDirectory(dir, common);
    if (restored !== undefined) await adoptRestored(directory, restored, options);
    return directory;
  }
  const namespace = await readAccountFile('namespace').catch((error: unknown) => {
    throw new SynodError('FAILED_PRECONDITION', `--secret is for a pod with a service account: ${messageOf(error)}`);
  });
  const acceptors = options.acceptors ?? env['SYNOD_ACCEPTORS'];
  return Secrets.open({ ...common, api: createApi(env), namespace, record: secret, acceptors });
}

async function waitForOperator(site: Site, say: (line: string) => void, signal: AbortSignal): Promise<Files> {
  for (let hasPrinted = false; ; hasPrinted = true) {
    const files = await site.read(OPERATOR);
    if (['ca.crt', 'tls.crt', 'tls.key'].every((file) => file in files)) return files;
    if (!hasPrinted) say(`Waiting for ca.crt, tls.crt and tls.key of an operator in ${site.where(OPERATOR)} …`);
    await sleep(DEFAULT_TIMING.tickMs, undefined, { signal });
  }
}

function makeTemporaryDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'synod-init-'));
  } catch (error) {
    // In a container with a read-only root file system, /dev/shm is still writable.
    if (existsSync('/dev/shm')) return mkdtempSync('/dev/shm/synod-init-');
    throw error;
  }
}

/**
 * Writes the operator's certificate to a temporary directory while `use` runs. Connections read certificates only from
 * files, and these may come from a Kubernetes Secret.
 */
async function withFiles(files: Files | undefined, use: (tls: TlsFiles | undefined) => Promise<void>): Promise<void> {
  if (files === undefined) return use(undefined);
  const directory = makeTemporaryDirectory();
  const put = (name: string): string => {
    writeFileSync(join(directory, name), files[name] ?? '', { mode: 0o600 });
    return join(directory, name);
  };
  try {
    await use({ ca: put('ca.crt'), cert: put('tls.crt'), key: put('tls.key') });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
