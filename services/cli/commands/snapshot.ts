/** `synodctl snapshot` and `synodctl import` copy a whole store: to a file, from a file, or from a running etcd. */
import { hasReason } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { OK } from '../context.ts';
import { EXIT, nothingDone, PartialError } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Io } from '../io.ts';
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient, StorePlace } from '#shared/client/store/client.ts';
import { parseStore } from '#shared/client/locate.ts';
import { parseUser } from '#shared/ops/store/place.ts';
import { copy } from '../store/copy.ts';
import type { Copied, CopyOptions } from '../store/copy.ts';
import { misfitError, misfitLine, tooLarge } from '../store/fitting.ts';
import { storeContextOf } from '../store/place.ts';
import type { StoreContext } from '../store/place.ts';
import { askPassword, givenPassword } from '../store/root-password.ts';
import { isRestorable, resolveTarget, saveEtcdSnapshot, saveSnapshot, withSnapshot } from '../store/snapshot-file.ts';
import { mayHaveV2Keys, fetchOrigin, fetchPosition, fetchRecords } from '../store/source.ts';
import { mirror } from '../mirror/mirror.ts';
import type { Mirrored } from '../mirror/mirror.ts';
import { parseSwitch, SWITCH_FLAGS } from '../mirror/switch.ts';

import { bytesText, countText, showLine } from '#shared/ops/text.ts';
import { Option } from '@commander-js/extra-typings';
import { HASH_CHECK_FLAG, snapshotStatusCommand } from './snapshot-status.ts';
import { command, storeCommand, group } from '../declare.ts';
import { syntax, JSON_FLAG, CONNECTION_FLAGS } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { wholeNumber } from '../parse.ts';

const REPLACE_FLAGS = syntax()
  .option('--replace', 'allow the store to have keys already; the copy replaces everything in it')
  .option(
    '--root-password-file <file>',
    "a file with root's new password, needed if the source uses authentication and its passwords cannot be copied; - is standard input (default: ask)",
  );

const SAVE_SYNTAX = syntax()
  .argument('<file>')
  .addOption(
    new Option('--format <name>', 'etcd: write a file for etcdutl snapshot restore').choices(['synod', 'etcd']),
  )
  .option(
    '--root-password-file <file>',
    'with --format etcd: a file with the password that root gets; - is standard input (default: keep the password, or else ask)',
  );

const IMPORT_FLAGS = syntax(CONNECTION_FLAGS, syntax(REPLACE_FLAGS, SWITCH_FLAGS))
  .option('--from <address>', 'HOST:PORT of the etcd; separate several with commas')
  .option('--user <name:password>', 'log in to the etcd as this user; the password can also be in SYNOD_PASSWORD')
  .option('--from-tls-ca <file>', 'connect to the etcd over TLS, and trust the CA certificates in this file')
  .option('--from-tls-cert <file>', 'your client certificate for the etcd')
  .option('--from-tls-key <file>', 'the private key of that certificate')
  .option('--to <address>', 'HOST:PORT of the store (SYNOD_ENDPOINT; default: the local cluster)')
  .option('--to-user <name:password>', 'log in to the store as this user');

/** The time limit of one request to the source, in milliseconds. A large etcd needs long to count its keys. */
const SOURCE_MS = 60_000;
/** How often an import is attempted if the source compacts its revision before everything is read. */
const TRIES_MAX = 10;
const LINES_MAX = 20;
const V2_KEYS =
  'this etcd may also have keys of API v2, which are not copied. To see whether it has any: ETCDCTL_API=2 etcdctl ls';
const STILL_FULL =
  'the store still has the alarm NOSPACE, so it refuses puts. If all learners have room on their disks, end it: synodctl kv alarm --off';

const save = storeCommand({
  name: 'save',
  summary: 'Save the keys, leases, users and roles of a store, as of one revision.',
  details: 'An existing file is replaced once the new one is complete.',
  examples: ['synodctl snapshot save store.snapshot', 'synodctl snapshot save etcd.snapshot --format etcd'],
  takes: SAVE_SYNTAX,
  async run([path], options, context) {
    if (options.format === 'etcd') return saveForEtcd(path, options, context);
    if (options.rootPasswordFile !== undefined) throw new UsageError('--root-password-file needs --format etcd');
    const { io, print, place } = context;
    // Resolve the path before saving. The save renames a new file over the old one, after which a name such as
    // /dev/stdout would still lead to the old file.
    const saved = await resolveTarget(path);
    const bytes = await reportInterruption(
      io,
      withStore(place, (client) => saveSnapshot(client, path, io.signal)),
    );
    print({ file: path, bytes }, () => `${path} holds a snapshot of the store: ${bytesText(bytes)}`);
    if (!(await isRestorable(saved))) io.err(`${path} has a format that this synodctl cannot restore`);
    return OK;
  },
});

async function saveForEtcd(
  path: string,
  options: FlagsOf<typeof SAVE_SYNTAX>,
  { io, print, place }: StoreContext,
): Promise<number> {
  const passwords = await readCopyOptions(options, io, [place.user]);
  const { bytes, facts } = await reportInterruption(
    io,
    withStore(place, (client) => saveEtcdSnapshot(client, path, passwords, io.signal)),
  );
  const lines = [`${path} holds a snapshot for etcdutl snapshot restore: ${bytesText(bytes)}`];
  if (facts !== undefined) {
    lines.push(`etcd goes on at revision ${facts.revision}; login is ${facts.isOpen ? 'off' : 'on'}`);
    if (facts.users.length > 0) lines.push('not copied:', `- ${passwordsText(facts.users)}`);
  }
  print({ file: path, bytes, ...facts }, () => lines.map(showLine));
  return OK;
}

/**
 * Turns an interruption into an error with a message. Most commands end silently on Ctrl-C, but the log of a script
 * must show that the copy was not made.
 */
async function reportInterruption<T>({ signal }: Io, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!signal.aborted || error instanceof PartialError) throw error;
    throw nothingDone();
  }
}

const restore = storeCommand({
  name: 'restore',
  summary: 'Write a snapshot of Synod or etcd into an empty store, or with --replace into any store.',
  details: "The store's revision jumps far ahead, so that no revision is used twice. Keys keep theirs.",
  examples: ['synodctl snapshot restore store.snapshot'],
  takes: syntax(REPLACE_FLAGS, HASH_CHECK_FLAG).argument('<file>'),
  async run([path], options, context) {
    const how = await readCopyOptions(options, context.io, [context.place.user]);
    const copied = await withSnapshot(
      path,
      (records) => withStore(context.place, (client) => copy(records, client, how, context)),
      options,
    );
    return report(copied, context);
  },
});

const salvage = command({
  name: 'salvage',
  summary: "Save the intact part of a damaged store, from a stopped learner's data directory.",
  details: 'Exit code 1 also if the file was written, but lacks something.',
  examples: ['synodctl snapshot salvage data/learner-1 salvaged.snapshot'],
  takes: syntax(JSON_FLAG)
    .argument('<dir>')
    .argument('<file>')
    .option(
      '--store-number <n>',
      "the N in the name of the store's log, synod.machine.store.N; 1 is the default store",
      wholeNumber('--store-number', 1),
      1,
    ),
  async run([directory, file], { storeNumber }, output) {
    // Imported on demand, because LMDB is slow to load.
    const { salvageStore } = await import('../restore/run-salvage.ts');
    return salvageStore(directory, file, storeNumber, output);
  },
});

export const snapshotCommands = group('snapshot', 'Save a store to a file, and restore it.', [
  save,
  restore,
  snapshotStatusCommand,
  salvage,
]);

export const importCommand = command({
  name: 'import',
  summary: 'Copy the keys, leases, users and roles of a running etcd into a store.',
  examples: [
    'synodctl import --from etcd-1:2379',
    'synodctl import --from etcd-1:2379 --user root:secret --replace',
    'synodctl import --from etcd-1:2379 --follow',
  ],
  takes: IMPORT_FLAGS,
  async run(_args, options, { io }) {
    const source = parseSource(options, io);
    const switching = await parseSwitch(options);
    const { to, toUser, ...rest } = options;
    const target = await storeContextOf({ ...rest, ...(to === undefined ? {} : { endpoint: to }), user: toUser }, io);
    const how = await readCopyOptions(options, io, [source.user, target.place.user]);
    const imported = withStore(source, (from) =>
      withStore(target.place, async (client) => {
        await requireOther(from, client);
        if (await mayHaveV2Keys(from)) io.err(V2_KEYS);
        for (let tries = 1; ; tries++)
          try {
            if (switching === undefined) return report(await copyFrom(from, client, how, target), target);
            return report(await mirror(from, client, { ...how, ...switching }, target), target);
          } catch (error) {
            if (!hasReason(error, 'compacted') || tries === TRIES_MAX) throw error;
            io.err('the source has compacted this revision meanwhile: beginning again with its newest one');
          }
      }),
    );
    return reportInterruption(io, imported);
  },
});

async function copyFrom(from: StoreClient, to: StoreClient, how: CopyOptions, context: StoreContext): Promise<Copied> {
  const origin = await fetchOrigin(from);
  context.print([], () => `copying ${countText(origin.keys, 'key')} as of revision ${origin.revision}`);
  async function* records(): AsyncGenerator<Recorded, void, undefined> {
    let unread = 0;
    yield* fetchRecords(from, origin, (key) => {
      unread++;
      context.io.err(misfitLine(tooLarge(key)));
    });
    if (unread > 0) throw misfitError(unread);
  }
  return copy(records(), to, how, context);
}

export async function readCopyOptions(
  { replace = false, rootPasswordFile }: { readonly replace?: boolean; readonly rootPasswordFile?: string },
  io: Io,
  logins: readonly StorePlace['user'][],
): Promise<CopyOptions> {
  let asked: Promise<string> | undefined;
  const rootPassword = await givenPassword(rootPasswordFile, io);
  return { replace, rootPassword, askPassword: () => (asked ??= askPassword(io, logins)) };
}

/** Refuses to import a store into itself, which would lose the writes that arrive during the copy. */
async function requireOther(from: StoreClient, to: StoreClient): Promise<void> {
  // Ignore a refusal here; the copy will run into it again and report it.
  const before = await fetchPosition(to).catch((error: unknown) => {
    if (!(error instanceof ClientError) || error.silent || error.unreachable) throw error;
  });
  const { store, revision } = await fetchOrigin(from);
  // Stores of two clusters with the same name have the same id, so compare the revisions too, which rarely coincide.
  if (store === before?.store && revision >= before.revision && revision <= (await fetchPosition(to)).revision)
    throw new UsageError(
      '--from and --to are the same store; --to names the store that is written. If they are two clusters with one id, at one revision by chance, put a key into one of them first',
    );
}

function parseSource({ from, user, ...options }: FlagsOf<typeof IMPORT_FLAGS>, io: Io): StorePlace {
  if (from === undefined) throw new UsageError('--from HOST:PORT is needed: where the etcd is that is copied');
  const { fromTlsCa: ca, fromTlsCert: cert, fromTlsKey: key } = options;
  const files = {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
  };
  const tls = Object.keys(files).length === 0 ? undefined : files;
  const place = { ...parseStore(from, '--from', tls), tlsSetting: '--from-tls-ca' };
  return { ...place, user: parseUser(user, '--user', io.env), timeoutMs: SOURCE_MS, mayBeEtcd: true };
}

export function report(copied: Copied | Mirrored, { print }: StoreContext): number {
  print(copied, () => linesOf(copied).map(showLine));
  // If some records were refused, do not exit with 1, which would tell a script that the store is unchanged.
  return copied.refused.length === 0 ? OK : EXIT.unknown;
}

function linesOf(copied: Copied | Mirrored): string[] {
  const { keys, leases, ended, users, refused, revision, isOpen, keptLogin, isFull } = copied;
  const left = [
    ...(ended === 0 ? [] : [`${countText(ended, 'key')} whose lease had ended`]),
    ...(users.length === 0 ? [] : [passwordsText(users)]),
    ...refused,
  ];
  const login = keptLogin ? 'stays on, with the users that the store had' : `is ${isOpen ? 'off' : 'on'}`;
  const size = 'bytes' in copied ? ` (${bytesText(copied.bytes)})` : '';
  return [
    `${countText(keys, 'key')}${size} and ${countText(leases, 'lease')} are in the store, at revision ${revision}; login ${login}`,
    ...('sourceRevision' in copied
      ? [`stop the source now: what it gets after its revision ${copied.sourceRevision} is not copied`]
      : []),
    ...(left.length === 0 ? [] : ['not copied:', ...left.map((line) => `- ${line}`)]),
    ...(isFull ? [STILL_FULL] : []),
  ];
}

function passwordsText(users: readonly string[]): string {
  return `passwords of ${listed(users)}: set them with etcdctl user passwd NAME --user root`;
}

function listed(names: readonly string[]): string {
  const more = names.length - LINES_MAX;
  return `${names.slice(0, LINES_MAX).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}
