/** `synodctl snapshot save` and `restore`, and `synodctl import`: a whole store to a file, from a file, and from a running etcd. */
import { messageOf } from '../../../shared/base/errors.ts';
import { ClientError } from '../../../shared/client/index.ts';
import type { Recorded } from '../../../shared/store/snapshot.ts';
import { KVService, RangeRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { OK } from '../context.ts';
import { EXIT, nothingDone, PartialError, exitCodeOf } from '../exit.ts';
import { UsageError } from '../../../shared/view/usage.ts';
import type { Io } from '../io.ts';
import { withStore } from '../../../shared/client/store/client.ts';
import type { StoreClient, StorePlace } from '../../../shared/client/store/client.ts';
import { ALL_KEYS } from '../../../shared/client/store/keys.ts';
import { parseStore, parseUser } from '../../../shared/view/store/place.ts';
import { storeContextOf } from '../store/place.ts';
import type { StoreContext, StoreOptions } from '../store/place.ts';
import { showKey } from '../store/shown.ts';
import { isRestorable, placeOf, saveSnapshot, withSnapshot } from '../store/snapshot-file.ts';
import { originOf, recordsOf } from '../store/source.ts';
import { StoreWriter } from '../store/writer.ts';
import type { Target, Written } from '../store/writer.ts';
import { bytesText, countText, showLine } from '../../../shared/view/text.ts';

export interface ReplaceOptions {
  readonly replace?: boolean;
}

export interface ImportOptions extends StoreOptions, ReplaceOptions {
  readonly from?: string;
  readonly to?: string;
  readonly toUser?: string;
  readonly fromTlsCa?: string;
  readonly fromTlsCert?: string;
  readonly fromTlsKey?: string;
}

/** Of one request to the source: a large etcd takes its time to count. Milliseconds. */
const SOURCE_MS = 60_000;
const PROGRESS_MS = 5_000;
/** Revisions that were compacted at the source before everything was read: each try has less to write. */
const TRIES_MAX = 10;
const LINES_MAX = 20;

export async function saveStore(path: string, { io, json, place }: StoreContext): Promise<number> {
  // The save renames a new file over the old one, and a name such as /dev/stdout then still leads to the old one.
  const saved = await placeOf(path);
  const bytes = await aloud(
    io,
    withStore(place, (client) => saveSnapshot(client, path, io.signal)),
  );
  io.out(json ? JSON.stringify({ file: path, bytes }) : `${path} holds a snapshot of the store: ${bytesText(bytes)}`);
  if (!(await isRestorable(saved)))
    io.err(
      `${path} has a format that this synodctl cannot restore. If the store is an etcd, use etcdutl snapshot restore; to copy it to Synod, use synodctl import`,
    );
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

export function restoreStore(path: string, options: ReplaceOptions, context: StoreContext): Promise<number> {
  return withSnapshot(path, (records) => {
    const restored = withStore(context.place, async (client) => {
      const { isEmpty } = await requireRoom(client, options);
      const writer = new StoreWriter(client, isEmpty, targetOf(options));
      await copy(records, writer, context);
      return report(writer, context);
    });
    return aloud(context.io, restored);
  });
}

export async function importStore(options: ImportOptions, io: Io): Promise<number> {
  const source = sourceOf(options, io);
  const { to, toUser, ...rest } = options;
  const target = await storeContextOf({ ...rest, ...(to === undefined ? {} : { endpoint: to }), user: toUser }, io);
  const imported = withStore(source, (from) =>
    withStore(target.place, async (client) => {
      const room = await requireRoom(client, options);
      let { isEmpty } = room;
      const written = targetOf(options);
      for (let tries = 1; ; tries++) {
        const origin = await originOf(from);
        // Clusters of one name look alike, but hardly at the same revision.
        const isSame = origin.store === room.store && origin.revision >= room.revision;
        if (isSame && origin.revision <= (await originOf(client)).revision)
          throw new UsageError(
            '--from and --to are the same store; --to names the store that is written. If they are two clusters with one id, at one revision by chance, put a key into one of them first',
          );
        if (!target.json) io.out(`copying ${countText(origin.keys, 'key')} as of revision ${String(origin.revision)}`);
        const writer = new StoreWriter(client, isEmpty, written);
        const records = recordsOf(from, origin, (key) => {
          writer.spare(key);
          writer.done.refused.push(`key ${showKey(key)}: its value is too large`);
        });
        try {
          await copy(records, writer, target);
          return report(writer, target);
        } catch (error) {
          if (!messageOf(error).includes('required revision has been compacted') || tries === TRIES_MAX) throw error;
          io.err('the source has compacted this revision meanwhile: going on with its newest one');
          isEmpty = false;
        }
      }
    }),
  );
  return aloud(io, imported);
}

function targetOf({ replace = false }: ReplaceOptions): Target {
  return { replace, own: new Set(), unanswered: [] };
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
  return { ...place, user: parseUser(user, '--user', io.env), timeoutMs: SOURCE_MS };
}

/** Throws FAILED_PRECONDITION if the store is not empty, and may not be changed. */
async function requireRoom(
  client: StoreClient,
  { replace = false }: ReplaceOptions,
): Promise<{ readonly isEmpty: boolean; readonly store: bigint; readonly revision: bigint }> {
  const request = RangeRequest.fromPartial({ ...ALL_KEYS, countOnly: true });
  const { count, header } = await client.call(KVService.range, request, { repeatable: true });
  if (count > 0n && !replace)
    throw new ClientError(
      'FAILED_PRECONDITION',
      `the store at ${(await client.connection()).address} has ${countText(count, 'key')} already. Check that it is the one you mean. With --replace, its keys become equal to what is copied, and the others are deleted`,
      'none',
    );
  return { isEmpty: count === 0n, store: header?.clusterId ?? 0n, revision: header?.revision ?? 0n };
}

/** Writes all records. Throws a PartialError that says how to go on, if something has been written by then. */
async function copy(records: AsyncIterable<Recorded>, writer: StoreWriter, { io, json }: StoreContext): Promise<void> {
  const { done } = writer;
  let saidAt = performance.now();
  io.changing?.();
  // Ctrl-C waits until it is known how far this came.
  const ended = io.undoing?.();
  try {
    for await (const record of records) {
      if (io.signal.aborted) throw new PartialError('interrupted', EXIT.interrupted);
      await writer.add(record);
      if (performance.now() - saidAt < PROGRESS_MS) continue;
      saidAt = performance.now();
      const { keys, written, bytes } = done;
      io.out(
        json
          ? JSON.stringify({ progress: { keys, written, bytes } })
          : `${countText(keys, 'key')}, ${bytesText(bytes)} written`,
      );
    }
    await writer.end();
  } catch (error) {
    await writer.close();
    const late = lateText(writer.target);
    if (!writer.hasBegun && late === undefined) throw error;
    const { keys, written, deleted } = done;
    const way = late ?? 'To go on, run the same again with --replace: what is there already is not written again';
    throw new PartialError(
      `${messageOf(error)}. So far: ${countText(written, 'key')} written, ${String(deleted)} deleted. ${way}`,
      io.signal.aborted || late !== undefined ? EXIT.unknown : exitCodeOf(error),
      { keys, written, deleted },
    );
  } finally {
    await writer.close();
    ended?.();
  }
}

/** What a person must know of requests that may still arrive; undefined if there are none. */
function lateText({ unanswered }: Target): string | undefined {
  if (unanswered.length === 0) return undefined;
  const all = [...new Set(unanswered)];
  const more = all.length > LINES_MAX ? ` and ${String(all.length - LINES_MAX)} more` : '';
  return `No answer came to: ${all.slice(0, LINES_MAX).join(', ')}${more}. That may still take effect, and undo later writes. Before clients write, restart the member that did not answer, and run the same again with --replace`;
}

function report({ done, target }: StoreWriter, context: StoreContext): number {
  const code = print(done, context);
  const late = lateText(target);
  if (late !== undefined) throw new PartialError(late, EXIT.unknown, { unanswered: target.unanswered });
  return code;
}

function print(done: Written, { io, json }: StoreContext): number {
  const { keys, written, deleted, bytes, leases, ended, longer, users, otherUsers, keptRoot, isOpen, refused } = done;
  const code = refused.length === 0 ? OK : EXIT.refused;
  if (json) {
    io.out(JSON.stringify(done));
    return code;
  }
  io.out(
    `${countText(keys, 'key')} and ${countText(leases, 'lease')} are in the store; ${countText(written, 'key')} written (${bytesText(bytes)}), ${String(deleted)} deleted`,
  );
  const left = [
    'revisions and history: a key gets a new revision when it is written here',
    ...(leases === 0
      ? []
      : [
          'the order in a lock, if its keys are not NAME/LEASE or it had waiters here before: restart the programs that use such a lock, or two may hold it',
        ]),
    ...(ended === 0 ? [] : [`${countText(ended, 'key')} whose lease ended meanwhile`]),
    ...(longer.length === 0
      ? []
      : [`the TTL of leases that were here with a greater one, so their keys last longer: ${listed(longer)}`]),
    ...(users.length === 0
      ? []
      : [`passwords of ${listed(users)}: users that are new here need one (etcdctl user passwd NAME)`]),
    ...(users.length === 0 || isOpen === false
      ? []
      : [
          isOpen === null
            ? 'whether users must log in: see etcdctl auth status'
            : 'whether users must log in: they need not, until you switch it on (etcdctl auth enable)',
        ]),
    ...refused.slice(0, LINES_MAX),
    ...(refused.length > LINES_MAX ? [`and ${String(refused.length - LINES_MAX)} more (--json lists all)`] : []),
  ];
  io.out('not copied:');
  for (const line of left) io.out(showLine(`- ${line}`));
  if (otherUsers.length > 0)
    io.out(
      showLine(
        `users that the source does not have keep their rights here: ${listed(otherUsers)} (etcdctl user delete NAME)`,
      ),
    );
  if (keptRoot.length > 0)
    io.out(
      showLine(
        `users that keep the role root here, although the source does not give it to them: ${listed(keptRoot)} (etcdctl user revoke-role NAME root)`,
      ),
    );
  return code;
}

function listed(names: readonly string[]): string {
  const more = names.length - LINES_MAX;
  return `${names.slice(0, LINES_MAX).join(', ')}${more > 0 ? ` and ${String(more)} more` : ''}`;
}
