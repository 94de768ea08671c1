/**
 * R14: counts and limits an old store's leases, users and roles. The quota does not cover them, and some calls load all
 * of them into memory. The limits apply from the store's first command of version 2 on.
 */
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { Refusal } from '../errors.ts';
import type { Steps } from '../steps.ts';
import { eachRow } from './reading.ts';
import { KIND, rowKeys } from './rows.ts';

interface Usage {
  leases: number;
  /** Bytes of users and roles, by `sizeOfRights`. */
  rights: number;
}

const USAGE_MAX: Readonly<Usage> = { leases: 1_000_000, rights: 8 * 1024 * 1024 };

/**
 * The bytes charged in addition to the encoded size: for each user or role, and for each of its roles or permissions.
 * Even short ones take time and memory.
 */
const ROW_BYTES = 128;
const GRANT_BYTES = 64;

/** Reads the usage row. Returns undefined if the store has only applied commands of version 1. */
export function usageOf(rows: ReadableRows): Usage | undefined {
  const row = rows.get(rowKeys.usage);
  if (row === undefined) return undefined;
  const from = new ByteReader(row, 'the usage of the store');
  return { leases: from.varint(), rights: from.varint() };
}

/** Creates the usage row by counting the existing leases, users and roles, unless it already exists. */
export function* beginCounting(rows: WritableRows): Steps<void> {
  if (usageOf(rows) !== undefined) return;
  const usage = { leases: 0, rights: 0 };
  yield* eachRow(rows, rowKeys.all(KIND.lease), () => usage.leases++);
  for (const kind of [KIND.user, KIND.role])
    yield* eachRow(rows, rowKeys.all(kind), ({ key, value }) => (usage.rights += sizeOfRights(key, value)));
  write(rows, usage);
}

/**
 * Adds `more`, which may be negative, to a usage counter. Call this before the change, because it throws a Refusal if
 * the limit would be exceeded.
 */
export function count(rows: WritableRows, what: keyof Usage, more: number): void {
  const usage = usageOf(rows);
  if (usage === undefined) return;
  usage[what] += more;
  if (more > 0 && usage[what] > USAGE_MAX[what])
    throw new Refusal(what === 'leases' ? 'too many leases' : 'too many users, roles and permissions');
  write(rows, usage);
}

/** Returns the size that is charged for the row of a user or role, or 0 if there is no row. */
export function sizeOfRights(key: Uint8Array, row: Uint8Array | undefined): number {
  if (row === undefined) return 0;
  const grants = key[0] === KIND.user ? User.decode(row).roles : Role.decode(row).keyPermission;
  return ROW_BYTES + row.length + GRANT_BYTES * grants.length;
}

function write(rows: WritableRows, { leases, rights }: Usage): void {
  rows.set(rowKeys.usage, new ByteWriter(16).varint(leases).varint(rights).done());
}
