/** `synodctl snapshot status`: checks a file as a restore would, and says what it holds. It needs no cluster. */
import type { Recorded } from '#shared/kv/snapshot.ts';
import { countText, showLine } from '#shared/ops/text.ts';
import { OK } from '../context.ts';
import { withSnapshot } from '../store/snapshot-file.ts';
import { command } from '../declare.ts';
import { syntax, JSON_FLAG } from '../flags.ts';

interface Contents {
  revision: number;
  keys: number;
  leases: number;
  users: number;
  roles: number;
  isOpen: boolean;
}

export const HASH_CHECK_FLAG = syntax().option(
  '--skip-hash-check',
  "accept an etcd file that has no checksum, such as a member's snap/db",
);

export const snapshotStatusCommand = command({
  name: 'status',
  summary: 'Check a snapshot of Synod or etcd, and print its revision and number of keys.',
  examples: ['synodctl snapshot status store.snapshot'],
  takes: syntax(JSON_FLAG, HASH_CHECK_FLAG).argument('<file>'),
  async run([path], options, { io, print }) {
    const contents = await withSnapshot(path, (records) => count(records, io.signal), options);
    const { revision, keys, leases, users, isOpen } = contents;
    const counts = `${countText(keys, 'key')}, ${countText(leases, 'lease')} and ${countText(users, 'user')}`;
    const line = `${path} holds ${counts}, at revision ${revision}; login is ${isOpen ? 'off' : 'on'}`;
    print({ file: path, ...contents }, () => showLine(line));
    return OK;
  },
});

async function count(records: AsyncIterable<Recorded>, signal: AbortSignal): Promise<Contents> {
  const contents: Contents = { revision: 0, keys: 0, leases: 0, users: 0, roles: 0, isOpen: true };
  for await (const record of records) {
    signal.throwIfAborted();
    if (record.$case !== 'origin') contents[`${record.$case}s`]++;
    else Object.assign(contents, { revision: Number(record.value.revision), isOpen: !record.value.auth });
  }
  return contents;
}
