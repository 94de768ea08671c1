/** `synodctl snapshot save` and `restore`, and `synodctl import`: a whole store to a file, from a file, and from a running etcd. */
import { hasReason } from '../../../shared/base/errors.ts';
import { ClientError } from '../../../shared/client/index.ts';
import type { Recorded } from '../../../shared/kv/snapshot.ts';
import { OK } from '../context.ts';
import { EXIT, nothingDone, PartialError } from '../exit.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { Io } from '../io.ts';
import { withStore } from '../../../shared/client/store/client.ts';
import type { StoreClient, StorePlace } from '../../../shared/client/store/client.ts';
import { parseStore } from '../../../shared/client/locate.ts';
import { parseUser } from '../../../shared/ops/store/place.ts';
import { copy } from '../store/copy.ts';
import type { Copied, CopyOptions } from '../store/copy.ts';
import { misfitError, misfitLine, tooLarge } from '../store/fitting.ts';
import { storeContextOf } from '../store/place.ts';
import type { StoreContext, StoreOptions } from '../store/place.ts';
import { askPassword, givenPassword } from '../store/root-password.ts';
import { isRestorable, resolveTarget, saveEtcdSnapshot, saveSnapshot, withSnapshot } from '../store/snapshot-file.ts';
import type { CheckOptions } from '../store/snapshot-file.ts';
import { mayHaveV2Keys, fetchOrigin, fetchPosition, fetchRecords } from '../store/source.ts';
import { mirror } from '../mirror/mirror.ts';
import type { Mirrored } from '../mirror/mirror.ts';
import { parseSwitch } from '../mirror/switch.ts';
import type { SwitchOptions } from '../mirror/switch.ts';
import { bytesText, countText, showLine } from '../../../shared/ops/text.ts';

export interface ReplaceOptions {
  readonly replace?: boolean;
  readonly rootPasswordFile?: string;
}

export interface SaveOptions extends Pick<ReplaceOptions, 'rootPasswordFile'> {
  readonly format?: string;
}

export interface ImportOptions extends StoreOptions, ReplaceOptions, SwitchOptions {
  readonly from?: string;
  readonly to?: string;
  readonly toUser?: string;
  readonly fromTlsCa?: string;
  readonly fromTlsCert?: string;
  readonly fromTlsKey?: string;
}

/** Of one request to the source: a large etcd takes its time to count. Milliseconds. */
const SOURCE_MS = 60_000;
/** Revisions that were compacted at the source before everything was read. */
const TRIES_MAX = 10;
const LINES_MAX = 20;
const V2_KEYS =
  'this etcd may also have keys of API v2, which are not copied. To see whether it has any: ETCDCTL_API=2 etcdctl ls';
const STILL_FULL =
  'the store still has the alarm NOSPACE, so it refuses puts. If all learners have room on their disks, end it: synodctl kv alarm --off';

export async function saveStore(path: string, options: SaveOptions, context: StoreContext): Promise<number> {
  if (options.format === 'etcd') return saveForEtcd(path, options, context);
  if (options.rootPasswordFile !== undefined) throw new UsageError('--root-password-file needs --format etcd');
  const { io, json, place } = context;
  // The save renames a new file over the old one, and a name such as /dev/stdout then still leads to the old one.
  const saved = await resolveTarget(path);
  const bytes = await aloud(
    io,
    withStore(place, (client) => saveSnapshot(client, path, io.signal)),
  );
  io.out(json ? JSON.stringify({ file: path, bytes }) : `${path} holds a snapshot of the store: ${bytesText(bytes)}`);
  if (!(await isRestorable(saved))) io.err(`${path} has a format that this synodctl cannot restore`);
  return OK;
}

async function saveForEtcd(path: string, options: SaveOptions, { io, json, place }: StoreContext): Promise<number> {
  const passwords = await copyOptionsOf(options, io, [place.user]);
  const { bytes, facts } = await aloud(
    io,
    withStore(place, (client) => saveEtcdSnapshot(client, path, passwords, io.signal)),
  );
  const lines = [`${path} holds a snapshot for etcdutl snapshot restore: ${bytesText(bytes)}`];
  if (facts !== undefined) {
    lines.push(`etcd goes on at revision ${facts.revision}; login is ${facts.isOpen ? 'off' : 'on'}`);
    if (facts.users.length > 0) lines.push('not copied:', `- ${passwordsText(facts.users)}`);
  }
  for (const line of json ? [JSON.stringify({ file: path, bytes, ...facts })] : lines.map((each) => showLine(each)))
    io.out(line);
  return OK;
}

/** Whoever runs this in a script must hear that Ctrl-C or a signal came before it was done. */
async function aloud<T>({ signal }: Io, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!signal.aborted || error instanceof PartialError) throw error;
    throw nothingDone();
  }
}

export async function restoreStore(
  path: string,
  options: ReplaceOptions & CheckOptions,
  context: StoreContext,
): Promise<number> {
  const how = await copyOptionsOf(options, context.io, [context.place.user]);
  const copied = await withSnapshot(
    path,
    (records) => withStore(context.place, (client) => copy(records, client, how, context)),
    options,
  );
  return report(copied, context);
}

export async function importStore(options: ImportOptions, io: Io): Promise<number> {
  const source = sourceOf(options, io);
  const switching = await parseSwitch(options);
  const { to, toUser, ...rest } = options;
  const target = await storeContextOf({ ...rest, ...(to === undefined ? {} : { endpoint: to }), user: toUser }, io);
  const how = await copyOptionsOf(options, io, [source.user, target.place.user]);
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
  return aloud(io, imported);
}

async function copyFrom(from: StoreClient, to: StoreClient, how: CopyOptions, context: StoreContext): Promise<Copied> {
  const origin = await fetchOrigin(from);
  if (!context.json) context.io.out(`copying ${countText(origin.keys, 'key')} as of revision ${origin.revision}`);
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

export async function copyOptionsOf(
  { replace = false, rootPasswordFile }: ReplaceOptions,
  io: Io,
  logins: readonly StorePlace['user'][],
): Promise<CopyOptions> {
  let asked: Promise<string> | undefined;
  const rootPassword = await givenPassword(rootPasswordFile, io);
  return { replace, rootPassword, askPassword: () => (asked ??= askPassword(io, logins)) };
}

/** A store that was copied into itself would lose what is written meanwhile. */
async function requireOther(from: StoreClient, to: StoreClient): Promise<void> {
  // The cause of a refusal shows again when the copy begins.
  const before = await fetchPosition(to).catch((error: unknown) => {
    if (!(error instanceof ClientError) || error.silent || error.unreachable) throw error;
  });
  const { store, revision } = await fetchOrigin(from);
  // Clusters of one name look alike, but hardly at the same revision.
  if (store === before?.store && revision >= before.revision && revision <= (await fetchPosition(to)).revision)
    throw new UsageError(
      '--from and --to are the same store; --to names the store that is written. If they are two clusters with one id, at one revision by chance, put a key into one of them first',
    );
}

function sourceOf({ from, user, ...options }: ImportOptions, io: Io): StorePlace {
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

export function report(copied: Copied | Mirrored, { io, json }: StoreContext): number {
  for (const line of json ? [JSON.stringify(copied)] : linesOf(copied).map((each) => showLine(each))) io.out(line);
  // Not the code of a refusal, which would tell a script that the store is as it was.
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
