/** `synodctl snapshot status`: checks a file as a restore would, and says what it holds. It needs no cluster. */
import type { Recorded } from '../../../shared/kv/snapshot.ts';
import { countText, showLine } from '../../../shared/ops/text.ts';
import { OK } from '../context.ts';
import type { Io } from '../io.ts';
import { withSnapshot } from '../store/snapshot-file.ts';
import type { CheckOptions } from '../store/snapshot-file.ts';

interface Contents {
  revision: number;
  keys: number;
  leases: number;
  users: number;
  roles: number;
  isOpen: boolean;
}

export async function snapshotStatus(
  path: string,
  options: CheckOptions & { readonly json?: boolean },
  io: Io,
): Promise<number> {
  const contents = await withSnapshot(path, (records) => count(records, io.signal), options);
  const { revision, keys, leases, users, isOpen } = contents;
  const counts = `${countText(keys, 'key')}, ${countText(leases, 'lease')} and ${countText(users, 'user')}`;
  const line = `${path} holds ${counts}, at revision ${revision}; login is ${isOpen ? 'off' : 'on'}`;
  io.out(options.json === true ? JSON.stringify({ file: path, ...contents }) : showLine(line));
  return OK;
}

async function count(records: AsyncIterable<Recorded>, signal: AbortSignal): Promise<Contents> {
  const contents: Contents = { revision: 0, keys: 0, leases: 0, users: 0, roles: 0, isOpen: true };
  for await (const record of records) {
    signal.throwIfAborted();
    if (record.$case !== 'origin') contents[`${record.$case}s`]++;
    else Object.assign(contents, { revision: Number(record.value.revision), isOpen: !record.value.auth });
  }
  return contents;
}
