/** etcd's `Snapshot`: the store at one revision, in the format of `shared/kv/snapshot.ts`. */
import { CHECKSUM_BYTES, paddingAfter } from '#shared/kv/snapshot.ts';
import { snapshotParts } from '#shared/kv/snapshot-parts.ts';
import { sendPaced } from '#shared/wire/calls.ts';
import type { Stream } from '#shared/wire/calls.ts';
import type { SnapshotResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { isPrivileged } from './privilege.ts';
import type { ServedStore } from './served-store.ts';

/** Bytes of the snapshot in each message. Most clients accept no message above 4 MiB. */
const MESSAGE_BYTES = 1024 * 1024;

export async function sendSnapshot(store: ServedStore, stream: Stream<SnapshotResponse>): Promise<void> {
  const { node } = store;
  const taken = await store.read(stream, 'linearizable', function* (state) {
    // Wait for a running command to finish. It may already have changed leases, which must match the snapshot's
    // revision.
    while (state.isChanging) yield;
    const parts = snapshotParts(state, { now: node.now, withHashes: isPrivileged(store, stream) });
    return { parts, read: node.reads.open(stream, state), header: store.header(), bytes: state.live.events.bytes };
  });
  const sum = store.ports.secrets.cryptography.newHash();
  let size = 0;
  /**
   * Sends bytes in as many messages as needed; returns false if the client has left. `left` is only an estimate of the
   * remaining bytes.
   */
  const send = async (bytes: Uint8Array, left: number): Promise<boolean> => {
    for (let at = 0; at < bytes.length; at += MESSAGE_BYTES) {
      const header = size === 0 ? taken.header : undefined;
      const blob = bytes.subarray(at, at + MESSAGE_BYTES);
      size += blob.length;
      if (!(await sendPaced(stream, { header, remainingBytes: BigInt(left), blob, version: '' }))) return false;
    }
    return true;
  };
  const add = (bytes: Uint8Array): Promise<boolean> => {
    sum.update(bytes);
    return send(bytes, Math.max(CHECKSUM_BYTES, taken.bytes - size));
  };
  for await (const part of taken.read.all(taken.parts)) {
    // This throws if the caller has lost its permission meanwhile.
    isPrivileged(store, stream);
    if (!(await add(part))) return;
  }
  if ((await add(paddingAfter(size))) && (await send(sum.digest(), 0))) stream.end();
}
