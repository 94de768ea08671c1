/** Makes the records of a snapshot (`snapshot.ts`) from the live rows of a store, part by part. */
import { after } from '../base/bytes.ts';
import { ByteWriter } from '../machine/bytes.ts';
import type { ReadableRows } from '../machine/state-machine.ts';
import type { Role, User } from '../wire/gen-store/etcd/auth.ts';
import { Refusal } from './errors.ts';
import type { Head } from './head.ts';
import { leaseOf } from './leases.ts';
import { Listed } from './listed.ts';
import { eachKey } from './reading.ts';
import type { DeadlineOf } from './renewals.ts';
import { readRights, roleOf, userOf } from './rights.ts';
import { idIn, KIND, rowKeys } from './rows.ts';
import { asRecords, KEY_RECORD, SNAPSHOT_START, writeRecord } from './snapshot.ts';
import { PAGE } from './steps.ts';
import type { Steps } from './steps.ts';
import { namesOf } from './users.ts';

/** Bytes of keys and values that are read at a time. */
export const PART_BYTES = 1024 * 1024;
/** What a key counts at least: a part is encoded without a pause, and each key costs time however short it is. */
const KEY_BYTES = 256;
const NOTHING = new Uint8Array(0);

interface LeaseTime {
  /** On the clock of the store. */
  readonly now: number;
  deadlines(rows: ReadableRows): Steps<DeadlineOf>;
}

/** All but the keys. */
export function* beginning(
  rows: ReadableRows,
  { revision }: Head,
  time: LeaseTime,
  withHashes: boolean,
): Steps<Uint8Array> {
  const { now } = time;
  const deadlineOf = yield* time.deadlines(rows);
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
export function* partOf(rows: ReadableRows, head: Head, from: Uint8Array, revision: number): Steps<Part> {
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
