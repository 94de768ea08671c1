/** `synodctl kv changes` and `kv top` show who has written to a store recently, and which keys take up its space. */
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { readPages, spanOf } from '#shared/client/store/keys.ts';
import { keyToBytes, keyToText } from '#shared/kv/bounds.ts';
import { countKeys, visitRevisionsSince } from '#shared/ops/store/changes.ts';
import type { Revision } from '#shared/ops/store/changes.ts';
import { table } from '#shared/ops/table.ts';
import { bytesText, showName, timeText } from '#shared/ops/text.ts';
import { OK } from '../context.ts';
import type { Io } from '../io.ts';
import { jsonAuthor, jsonKey, readKey, showKey } from '../store/shown.ts';
import { storeCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber, pointInTime } from '../parse.ts';

const HOUR_MS = 3_600_000;

const SINCE_FLAG = syntax().option(
  '--since <time>',
  'a time such as "2027-01-05 09:30" (local), or how long ago (default 1h)',
  pointInTime('--since'),
);

interface Usage {
  keys: number;
  bytes: number;
  writes: number;
}

export const changesCommand = storeCommand({
  name: 'changes',
  summary: 'List recent revisions, the newest first, with their time, user and number of keys.',
  examples: ['synodctl kv changes --since 1h', 'synodctl kv changes --since 24h --min-keys 100'],
  takes: syntax(SINCE_FLAG).option(
    '--min-keys <n>',
    'list only revisions that changed at least n keys',
    wholeNumber('--min-keys', 1),
    1,
  ),
  async run(_args, { since: sinceMs = Date.now() - HOUR_MS, minKeys }, { io, print, place }) {
    const show = ({ revision, changes, ...author }: Revision): void => {
      const puts = changes.filter(({ deleted }) => deleted === 0).length;
      const deletions = changes.reduce((sum, { deleted }) => sum + deleted, 0);
      const first = changes[0]?.key ?? new Uint8Array(0);
      if (puts + deletions < minKeys) return;

      const counts = [...(puts > 0 ? [`${puts} put`] : []), ...(deletions > 0 ? [`${deletions} deleted`] : [])];
      const keys = `${showKey(first)}${puts + deletions > 1 ? ' …' : ''}`;
      print({ revision, ...jsonAuthor(author), puts, deletions, ...jsonKey(first) }, () =>
        [revision, timeText(author.unixMs), showUser(author.user), counts.join(', '), keys].join('\t'),
      );
    };
    await withStore(place, (client) => visitSince(client, sinceMs, io, show));
    return OK;
  },
});

export const usageCommand = storeCommand({
  name: 'top',
  summary: 'Show keys, bytes and recent writes by prefix, and writes by user.',
  details: 'This reads all keys.',
  examples: ['synodctl kv top', 'synodctl kv top --prefix /registry/ --since 10m'],
  takes: syntax(SINCE_FLAG)
    .option('--prefix <text>', 'count only keys with this prefix, grouped up to their next slash')
    .option('--limit <n>', 'maximum number of rows in each table', wholeNumber('--limit', 1), 20),
  async run(_args, options, { io, print, place }) {
    const { since: sinceMs = Date.now() - HOUR_MS, limit: rowsMax } = options;
    const prefix = keyToText(readKey(options.prefix ?? ''));
    const prefixes = new Map<string, Usage>();
    const users = new Map<string, number>();
    const usageOf = (key: string): Usage =>
      prefixes.getOrInsertComputed(groupOf(key, prefix), () => ({ keys: 0, bytes: 0, writes: 0 }));
    await withStore(place, async (client) => {
      for await (const { kvs } of readPages(client, spanOf(keyToBytes(prefix), true))) {
        io.signal.throwIfAborted();
        for (const { key, value } of kvs) {
          const usage = usageOf(keyToText(key));
          usage.keys++;
          usage.bytes += key.length + value.length;
        }
      }
      await visitSince(client, sinceMs, io, ({ user, changes }) => {
        for (const change of changes) {
          const key = keyToText(change.key);
          if (!key.startsWith(prefix)) continue;
          usageOf(key).writes += countKeys(change);
          users.set(user, (users.get(user) ?? 0) + countKeys(change));
        }
      });
    });
    const largest = [...prefixes].sort(([, a], [, b]) => b.bytes - a.bytes || b.writes - a.writes).slice(0, rowsMax);
    const busiest = [...users].sort(([, a], [, b]) => b - a).slice(0, rowsMax);
    const byPrefix = largest.map(([name, usage]) => ({ ...jsonKey(keyToBytes(name)), ...usage }));
    const byUser = busiest.map(([user, writes]) => ({ user: user === '' ? null : user, writes }));

    const rows = largest.map(([name, { keys, bytes, writes }]) => [
      name === prefix ? '(no further slash)' : showKey(keyToBytes(name)),
      ...[String(keys), bytesText(bytes), String(writes)],
    ]);
    print({ since: new Date(sinceMs).toISOString(), prefixes: byPrefix, users: byUser }, () => [
      ...table(['prefix', 'keys', 'size', 'writes'], rows),
      ...(prefixes.size > rowsMax ? [`and ${prefixes.size - rowsMax} smaller prefixes (--limit)`] : []),
      '',
      ...table(
        ['user', 'writes'],
        busiest.map(([user, writes]) => [showUser(user), String(writes)]),
      ),
      '',
      `Writes are keys put or deleted since ${timeText(sinceMs)}. --prefix looks into a prefix.`,
    ]);
    return OK;
  },
});

/**
 * Returns the key up to and including its first slash after `prefix`. A slash directly after the prefix is skipped,
 * because all keys of Kubernetes begin with one.
 */
function groupOf(key: string, prefix: string): string {
  const slash = key.indexOf('/', prefix.length + 1);
  return slash < 0 ? prefix : key.slice(0, slash + 1);
}

async function visitSince(client: StoreClient, ms: number, io: Io, visit: (each: Revision) => void): Promise<void> {
  if ((await visitRevisionsSince(client, ms, io.signal, visit)) === undefined)
    io.err(`The history does not reach back to ${timeText(ms)}, so earlier writes are missing.`);
}

function showUser(user: string): string {
  return user === '' ? '–' : showName(user);
}
