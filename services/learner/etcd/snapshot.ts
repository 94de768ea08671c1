/** etcd's Snapshot: the store at one revision, in the format of shared/kv/snapshot.ts. */
import { CHECKSUM_BYTES, paddingAfter } from '../../../shared/kv/snapshot.ts';
import { beginning, PART_BYTES, partOf } from '../../../shared/kv/snapshot-parts.ts';
import type { SnapshotResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { sendPaced } from '../../../shared/wire/calls.ts';
import { isPrivileged } from './privilege.ts';
import type { ServedStore } from './served-store.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

const NOTHING = new Uint8Array(0);

export async function sendSnapshot(store: ServedStore, stream: Stream<SnapshotResponse>): Promise<void> {
  const sum = store.ports.secrets.cryptography.newHash();
  let size = 0;
  let header: SnapshotResponse['header'];
  /**
   * `left`: bytes that are to follow; nobody knows exactly. All of `bytes` goes to the stream at once, where the server
   * counts it (R14).
   */
  const send = (bytes: Uint8Array, left: number): Promise<boolean> => {
    for (let at = 0; at < bytes.length; at += PART_BYTES) {
      const message = { header, remainingBytes: BigInt(left), blob: bytes.subarray(at, at + PART_BYTES), version: '' };
      header = undefined;
      if (at + PART_BYTES >= bytes.length) return sendPaced(stream, message);
      stream.send(message);
    }
    return Promise.resolve(true);
  };
  const add = (bytes: Uint8Array, left: number): Promise<boolean> => {
    sum.update(bytes);
    size += bytes.length;
    return send(bytes, Math.max(CHECKSUM_BYTES, left));
  };
  // These two return before the caller has taken anything: a function that waited would keep its records, which nothing
  // counts.
  const begin = async (): Promise<{ revision: number; bytes: number; sent: Promise<boolean> }> => {
    const { revision, bytes, records } = await store.read(stream, 'linearizable', function* (rows, head) {
      const withHashes = isPrivileged(store, rows, stream);
      const records = yield* beginning(rows, head, store.node, withHashes);
      return { revision: head.revision, bytes: head.bytes, records };
    });
    header = store.header(BigInt(revision));
    return { revision, bytes, sent: add(records, bytes) };
  };
  const goOn = async (from: Uint8Array): Promise<{ next: Uint8Array | undefined; sent: Promise<boolean> }> => {
    const { records, next } = await store.read(stream, 'serializable', (rows, head) => {
      // It throws if the caller has lost the right meanwhile.
      isPrivileged(store, rows, stream);
      return partOf(rows, head, from, revision);
    });
    return { next, sent: add(records, bytes - size) };
  };
  const { revision, bytes, sent } = await begin();
  if (!(await sent)) return;
  for (let from: Uint8Array | undefined = NOTHING; from !== undefined;) {
    const part = await goOn(from);
    if (!(await part.sent)) return;
    from = part.next;
  }
  if ((await add(paddingAfter(size), 0)) && (await send(sum.digest(), 0))) stream.end();
}
