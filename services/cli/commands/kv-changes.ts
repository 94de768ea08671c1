/** `synodctl kv changes` and `kv top`: who has written to a store lately, and what fills it. */
import { withStore } from '../../../shared/client/store/client.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { readPages, spanOf } from '../../../shared/client/store/keys.ts';
import { keyToBytes, keyToText } from '../../../shared/kv/bounds.ts';
import { countKeys, visitRevisionsSince } from '../../../shared/ops/store/changes.ts';
import type { Revision } from '../../../shared/ops/store/changes.ts';
import { table } from '../../../shared/ops/table.ts';
import { bytesText, showName, timeText } from '../../../shared/ops/text.ts';
import { OK, parseNumber } from '../context.ts';
import type { Io } from '../io.ts';
import type { StoreContext } from '../store/place.ts';
import { jsonAuthor, jsonKey, readKey, showKey } from '../store/shown.ts';
import { parseTime } from '../time.ts';

export interface ChangesOptions {
  readonly since?: string;
  readonly minKeys?: string;
  readonly prefix?: string;
  readonly limit?: string;
}

interface Usage {
  keys: number;
  bytes: number;
  writes: number;
}

export async function listChanges(options: ChangesOptions, { io, json, place }: StoreContext): Promise<number> {
  const sinceMs = readSince(options);
  const keysMin = parseNumber(options.minKeys ?? '1', '--min-keys', 1);
  const show = ({ revision, changes, ...author }: Revision): void => {
    const puts = changes.filter(({ deleted }) => deleted === 0).length;
    const deletions = changes.reduce((sum, { deleted }) => sum + deleted, 0);
    const first = changes[0]?.key ?? new Uint8Array(0);
    if (puts + deletions < keysMin) return;
    if (json) return io.out(JSON.stringify({ revision, ...jsonAuthor(author), puts, deletions, ...jsonKey(first) }));
    const counts = [...(puts > 0 ? [`${puts} put`] : []), ...(deletions > 0 ? [`${deletions} deleted`] : [])];
    const keys = `${showKey(first)}${puts + deletions > 1 ? ' …' : ''}`;
    io.out([revision, timeText(author.unixMs), showUser(author.user), counts.join(', '), keys].join('\t'));
  };
  await withStore(place, (client) => visitSince(client, sinceMs, io, show));
  return OK;
}

export async function showUsage(options: ChangesOptions, { io, json, place }: StoreContext): Promise<number> {
  const sinceMs = readSince(options);
  const rowsMax = parseNumber(options.limit ?? '20', '--limit', 1);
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
  if (json) {
    const byPrefix = largest.map(([name, usage]) => ({ ...jsonKey(keyToBytes(name)), ...usage }));
    const byUser = busiest.map(([user, writes]) => ({ user: user === '' ? null : user, writes }));
    io.out(JSON.stringify({ since: new Date(sinceMs).toISOString(), prefixes: byPrefix, users: byUser }));
    return OK;
  }
  const rows = largest.map(([name, { keys, bytes, writes }]) => [
    name === prefix ? '(no further slash)' : showKey(keyToBytes(name)),
    ...[String(keys), bytesText(bytes), String(writes)],
  ]);
  const lines = [
    ...table(['prefix', 'keys', 'size', 'writes'], rows),
    ...(prefixes.size > rowsMax ? [`and ${prefixes.size - rowsMax} smaller prefixes (--limit)`] : []),
    '',
    ...table(
      ['user', 'writes'],
      busiest.map(([user, writes]) => [showUser(user), String(writes)]),
    ),
    '',
    `Writes are keys put or deleted since ${timeText(sinceMs)}. --prefix looks into a prefix.`,
  ];
  for (const line of lines) io.out(line);
  return OK;
}

/** A key belongs to the prefix that ends with its next slash. Keys of Kubernetes begin with one, which therefore does not count. */
function groupOf(key: string, prefix: string): string {
  const slash = key.indexOf('/', prefix.length + 1);
  return slash < 0 ? prefix : key.slice(0, slash + 1);
}

function readSince({ since = '1h' }: ChangesOptions): number {
  return parseTime(since, '--since', Date.now());
}

async function visitSince(client: StoreClient, ms: number, io: Io, visit: (each: Revision) => void): Promise<void> {
  if ((await visitRevisionsSince(client, ms, io.signal, visit)) === undefined)
    io.err(`The history does not reach back to ${timeText(ms)}, so earlier writes are missing.`);
}

function showUser(user: string): string {
  return user === '' ? '–' : showName(user);
}
