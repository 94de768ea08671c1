/**
 * The rows of an old store. They are part of its log's fingerprint, so their format never changes for the commands that a
 * log may hold.
 *
 *   head                    → revision, compaction, clock of the leases, sizes
 *   event     revision, sub → one change of a key, with its value
 *   key       key           → the key's newest state; up to version 8 even if that is a deletion
 *   lease     id            → TTL, deadline on the lease clock, upper bound on its number of keys
 *   due       deadline, id  → check the lease at this time; it expires then unless it was renewed
 *   attached  id, key       → the key is attached to the lease
 *   alarm     member, kind  → the alarm is active
 *   rights                  → whether authentication is on, the auth revision, the key that signs tokens
 *   user      name          → password, roles
 *   role      name          → permissions
 *   member    id            → a learner that serves the store, with its URLs
 *   gone      key           → the key's `key` row is a deletion
 *   usage                   → how many leases there are, and the size of users and roles (since version 2)
 *
 * Since version 9:
 *
 *   mark      revision, sub → a large deletion (`marks.ts`)
 *   deleted   key           → a deleted key's state, kept here so that current reads need not skip it
 *   trie      node, chunk   → a part of one of the other rows, whose key exceeds `KEY_BYTES_MAX` (`trie.ts`)
 *   renewals  number        → later deadlines of leases (`renewals.ts`)
 *   install                 → the progress of the last install (`install.ts`); `banks.ts` says where its rows are
 */
import { numberAt, putNumber, putUint32, uint32At } from '#shared/base/bytes.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { KEY_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { KeyState, Place } from '../events.ts';

/** The first byte of a row's key. The numbers are part of the format. */
export const KIND = {
  head: 0,
  event: 1,
  key: 2,
  lease: 3,
  due: 4,
  attached: 5,
  alarm: 6,
  rights: 7,
  user: 8,
  role: 9,
  member: 10,
  gone: 11,
  usage: 12,
  mark: 13,
  deleted: 14,
  trie: 15,
  renewals: 20,
  install: 64,
  /** The member that `MoveLeader` has named (since version 9). */
  leader: 65,
} as const;

/**
 * The maximum length of a client's key and of a permission's bounds up to version 8. The longest row key adds nine
 * bytes to it.
 */
export const PLAIN_KEY_BYTES_MAX = KEY_BYTES_MAX - 9;
/** The maximum length of a user or role name. A user's name is part of each of their requests and tokens. */
export const NAME_BYTES_MAX = PLAIN_KEY_BYTES_MAX;

export interface Event extends KeyState {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The place of the event that this one replaced. Its revision is 0 if there is none. */
  readonly before: Place;
}

/**
 * A large deletion (`marks.ts`), whose events occupy `count` places from this one on. It covers the keys with from ≤
 * key < below that existed before it.
 */
export interface Mark extends Place {
  readonly count: number;
  readonly from: Uint8Array;
  readonly below: Uint8Array;
  /** If not 0, the mark covers only the keys attached to this lease. */
  readonly lease: bigint;
}

export interface Lease {
  /** The granted TTL in seconds. */
  readonly ttl: number;
  /** The deadline in milliseconds on the lease clock. The renewal queue may hold a later one. */
  readonly deadline: number;
  /** An upper bound on the number of attached keys. Undefined until they are first counted. */
  readonly keysAtMost?: number | undefined;
}

/** The placeholder value of a row whose key carries all its information. */
export const PRESENT = Uint8Array.of(1);

export type { KeyState, Place };

const NOTHING = new Uint8Array(0);

export const rowKeys = {
  head: Uint8Array.of(KIND.head),
  rights: Uint8Array.of(KIND.rights),
  usage: Uint8Array.of(KIND.usage),
  install: Uint8Array.of(KIND.install),
  leader: Uint8Array.of(KIND.leader),
  event: (place: Place): Uint8Array => placed(KIND.event, place),
  mark: (place: Place): Uint8Array => placed(KIND.mark, place),
  key: (key: Uint8Array): Uint8Array => prefixed(KIND.key, NOTHING, key),
  gone: (key: Uint8Array): Uint8Array => prefixed(KIND.gone, NOTHING, key),
  deleted: (key: Uint8Array): Uint8Array => prefixed(KIND.deleted, NOTHING, key),
  lease: (id: bigint): Uint8Array => prefixed(KIND.lease, idBytes(id)),
  due: (deadline: number, id: bigint): Uint8Array => {
    const bytes = prefixed(KIND.due, new Uint8Array(8), idBytes(id));
    putNumber(bytes, 1, deadline);
    return bytes;
  },
  attached: (id: bigint, key: Uint8Array): Uint8Array => prefixed(KIND.attached, idBytes(id), key),
  alarm: (member: bigint, kind: number): Uint8Array => prefixed(KIND.alarm, idBytes(member), Uint8Array.of(kind)),
  member: (id: bigint): Uint8Array => prefixed(KIND.member, idBytes(id)),
  user: (name: string): Uint8Array => prefixed(KIND.user, new TextEncoder().encode(name)),
  role: (name: string): Uint8Array => prefixed(KIND.role, new TextEncoder().encode(name)),
  /** Returns the key range [first, below) of all rows of one kind. */
  all: (kind: number): [Uint8Array, Uint8Array] => [Uint8Array.of(kind), Uint8Array.of(kind + 1)],
  /** Returns the key range [first, below) of a lease's `attached` rows. */
  attachedTo: (id: bigint): [Uint8Array, Uint8Array] => {
    const next = id === -1n ? Uint8Array.of(KIND.attached + 1) : prefixed(KIND.attached, idBytes(id + 1n));
    return [prefixed(KIND.attached, idBytes(id)), next];
  },
};

/** Parses the place from the key of an `event` row. */
export function placeIn(key: Uint8Array): Place {
  return { revision: numberAt(key, 1), sub: uint32At(key, 9) };
}

/** The deadline in the key of a `due` row. */
export function deadlineIn(key: Uint8Array): number {
  return numberAt(key, 1);
}

/** Parses the lease or member id that starts at the offset `at` of a row's key. */
export function idIn(key: Uint8Array, at = 1): bigint {
  return new DataView(key.buffer, key.byteOffset, key.byteLength).getBigInt64(at);
}

export function writeKey(state: KeyState): Uint8Array {
  const to = new ByteWriter(24);
  putState(to, state);
  return to.done();
}

export function readKey(row: Uint8Array): KeyState {
  return stateFrom(new ByteReader(row, 'a key of the store'));
}

export function writeEvent(state: KeyState, key: Uint8Array, value: Uint8Array, before: Place): Uint8Array {
  const to = new ByteWriter(key.length + value.length + 48);
  putState(to, state);
  to.varint(before.revision).varint(before.sub).varint(key.length).raw(key).raw(value);
  return to.done();
}

export function readEvent(row: Uint8Array): Event {
  const from = new ByteReader(row, 'an event of the store');
  const { revision, sub, create, version, lease, size } = stateFrom(from);
  const before = { revision: from.varint(), sub: from.varint() };
  const key = from.raw(from.varint());
  return { revision, sub, create, version, lease, size, before, key, value: from.rest() };
}

export function writeLease({ ttl, deadline, keysAtMost }: Lease): Uint8Array {
  const to = new ByteWriter(16).varint(ttl).varint(deadline);
  return (keysAtMost === undefined ? to : to.varint(keysAtMost)).done();
}

export function readLease(row: Uint8Array): Lease {
  const from = new ByteReader(row, 'a lease of the store');
  return { ttl: from.varint(), deadline: from.varint(), keysAtMost: from.ended ? undefined : from.varint() };
}

export function writeMark({ revision, sub, count, lease, from, below }: Mark): Uint8Array {
  const to = new ByteWriter().varint(revision).varint(sub).varint(count).raw(idBytes(lease));
  return to.varint(from.length).raw(from).raw(below).done();
}

export function readMark(row: Uint8Array): Mark {
  const from = new ByteReader(row, 'a mark of the store');
  const numbers = { revision: from.varint(), sub: from.varint(), count: from.varint(), lease: idIn(from.raw(8), 0) };
  return { ...numbers, from: from.raw(from.varint()), below: from.rest() };
}

function putState(to: ByteWriter, { revision, sub, create, version, lease, size }: KeyState): void {
  to.varint(revision).varint(sub).varint(create).varint(version).varint(size);
  if (lease === 0n) to.varint(0);
  else to.varint(1).raw(idBytes(lease));
}

function stateFrom(from: ByteReader): KeyState {
  const revision = from.varint();
  const sub = from.varint();
  const create = from.varint();
  const version = from.varint();
  const size = from.varint();
  const lease = from.varint() === 0 ? 0n : idIn(from.raw(8), 0);
  return { revision, sub, create, version, lease, size };
}

function idBytes(id: bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigInt64(0, id);
  return bytes;
}

function placed(kind: number, { revision, sub }: Place): Uint8Array {
  const bytes = new Uint8Array(13);
  bytes[0] = kind;
  putNumber(bytes, 1, revision);
  putUint32(bytes, 9, sub);
  return bytes;
}

function prefixed(kind: number, first: Uint8Array, second: Uint8Array = NOTHING): Uint8Array {
  const bytes = new Uint8Array(1 + first.length + second.length);
  bytes[0] = kind;
  bytes.set(first, 1);
  bytes.set(second, 1 + first.length);
  return bytes;
}
