/** etcd's Snapshot: the store at one revision, in the format of shared/kv/snapshot.ts. */
import { after } from '../../../shared/base/bytes.ts';
import { ByteWriter } from '../../../shared/machine/bytes.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Head } from '../../../shared/kv/head.ts';
import { leaseOf } from '../../../shared/kv/leases.ts';
import { Listed } from '../../../shared/kv/listed.ts';
import { eachKey } from '../../../shared/kv/reading.ts';
import { readRights, roleOf, userOf } from '../../../shared/kv/rights.ts';
import { idIn, KIND, rowKeys } from '../../../shared/kv/rows.ts';
import {
  asRecords,
  CHECKSUM_BYTES,
  KEY_RECORD,
  paddingAfter,
  SNAPSHOT_START,
  writeRecord,
} from '../../../shared/kv/snapshot.ts';
import { PAGE } from '../../../shared/kv/steps.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { namesOf } from '../../../shared/kv/users.ts';
import type { Role, User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { SnapshotResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { sendPaced } from '../../../shared/wire/calls.ts';
import type { StoreNode } from './node.ts';
import { isPrivileged } from './privilege.ts';
import type { ServedStore } from './served-store.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

/** Bytes of keys and values that are read at a time, and of one message. */
const PART_BYTES = 1024 * 1024;
/** What a key counts at least: a part is encoded without a pause, and each key costs time however short it is. */
const KEY_BYTES = 256;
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

/** All but the keys. */
function* beginning(rows: ReadableRows, { revision }: Head, node: StoreNode, withHashes: boolean): Steps<Uint8Array> {
  const { now } = node;
  const deadlineOf = yield* node.deadlines(rows);
  const to = new ByteWriter(4_096).raw(SNAPSHOT_START);
  writeRecord(to, { $case: 'origin', value: { revision: BigInt(revision), auth: readRights(rows).isOn } });
  const [first, end] = rowKeys.all(KIND.lease);
  for (let from: Uint8Array | undefined = first; from !== undefined;) {
    const page: { readonly key: Uint8Array }[] = [];
    for (const row of rows.range(from, end)) if (page.push(row) === PAGE) break;
    for (const { key } of page) {
      const lease = leaseOf(rows, idIn(key));
      // It has ended, and the last of its keys are about to go.
      if (lease === undefined) continue;
      const [grantedTtl, deadline] = [lease.ttl, deadlineOf(idIn(key), lease)];
      const ttl = Math.min(grantedTtl, Math.max(1, Math.ceil((deadline - now) / 1_000)));
      writeRecord(to, {
        $case: 'lease',
        value: { id: idIn(key), grantedTtl: BigInt(grantedTtl), ttl: BigInt(ttl) },
      });
    }
    const last = page.at(-1);
    from = last === undefined || page.length < PAGE ? undefined : after(last.key);
    if (from !== undefined) yield;
  }
  yield* writeRights(to, rows, withHashes);
  return to.done();
}

function* writeRights(to: ByteWriter, rows: ReadableRows, withHashes: boolean): Steps<void> {
  let parts = 0;
  for (const name of yield* namesOf(rows, 'role')) {
    const role = roleOf(rows, name) as Role;
    writeRecord(to, { $case: 'role', value: role });
    if ((parts += 1 + role.keyPermission.length) < PAGE) continue;
    parts = 0;
    yield;
  }
  for (const name of yield* namesOf(rows, 'user')) {
    const user = userOf(rows, name) as User;
    writeRecord(to, { $case: 'user', value: withHashes ? user : { ...user, password: NOTHING } });
    if ((parts += 1 + user.roles.length) < PAGE) continue;
    parts = 0;
    yield;
  }
}

interface Part {
  readonly records: Uint8Array;
  /** Where the next part begins; undefined after the last one. */
  readonly next: Uint8Array | undefined;
}

/** The keys from `from` on, about `PART_BYTES` of them, as they were at the revision. */
function* partOf(rows: ReadableRows, head: Head, from: Uint8Array, revision: number): Steps<Part> {
  if (revision < head.compacted) throw new Refusal('mvcc: required revision has been compacted');
  const listed = new Listed(KEY_RECORD);
  let bytes = 0;
  /** The first key that does not fit. */
  let next: Uint8Array | undefined;
  const keys = eachKey(rows, head, { from, below: undefined }, revision, (each) => {
    if (bytes < PART_BYTES) bytes += Math.max(KEY_BYTES, listed.add(each));
    else next ??= each.key;
  });
  // It pauses now and then, and need not be brought to its end.
  while (keys.next().done !== true && next === undefined) yield;
  return { records: asRecords(listed.encode(rows), listed.count), next };
}
