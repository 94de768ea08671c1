/**
 * Inspects LMDB's files before LMDB opens them. LMDB maps its data file into memory and trusts it, so a truncated file,
 * another program's file, or one that cannot be opened would crash the process without a message.
 *
 * A "head" is one of LMDB's meta pages (`MDB_meta`), which point to the root of a transaction.
 */
import { accessSync, closeSync, constants, fstatSync, openSync, readSync, writeSync } from 'node:fs';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { diskErrorCode } from '#shared/base/disk.ts';
import { ReplicaDamage } from '../damage.ts';
import { isThere } from '#shared/process/files.ts';

const MAGIC = 0xbeefc0de;
const VERSION = 2;
/** The page flag that marks a meta page (a "head"). */
const HEAD_KIND = 0x08;
/** Byte offsets of the fields of a meta page (`MDB_meta`), for 64-bit machines. The fields are in native byte order. */
const AT = {
  kind: 18,
  magic: 24,
  version: 28,
  pageSize: 48,
  flags: 52,
  trees: [48, 96],
  transaction: 152,
  end: 160,
} as const;
/**
 * Byte offsets within a tree's descriptor: its three page counts, and its root page, which is `NO_PAGE` if it is empty.
 */
const IN_TREE = { pages: [8, 16, 24], root: 40 } as const;
const NO_PAGE = 2n ** 64n - 1n;
/** The flag of a meta page that was written before its transaction was synced (`MDB_OVERLAPPINGSYNC`). */
const EARLY = 0x1000;
const ENCRYPTED = 0x2000;
/** The number of meta pages at the start of the file. */
const HEAD_PAGES = 2n;
const PAGE_BYTES_MAX = 65_536;

/**
 * Throws DATA_LOSS, with advice, if the data file is truncated or not an LMDB file. Throws the system's error if LMDB
 * would fail to open its files. Changes nothing.
 */
export function checkLmdbFiles(directory: string, isReadOnly: boolean): void {
  if (!isThere(directory)) return;
  const open: number[] = [];
  const tryOpen = (name: string, mode: 'r' | 'r+'): number => {
    const file = join(directory, name);
    const fd = isThere(file) ? openSync(file, mode) : openSync(directory, 'r');
    open.push(fd);
    return fd;
  };
  try {
    // Hold as many descriptors at once as LMDB will (the lock file, and the data file twice), to check that enough are
    // available.
    try {
      tryOpen('lock.mdb', 'r+');
    } catch (error) {
      // On a read-only file system, LMDB works without the lock file.
      if (!isReadOnly || diskErrorCode(error) !== 'EROFS') throw error;
    }
    tryOpen('data.mdb', 'r');
    const data = tryOpen('data.mdb', isReadOnly ? 'r' : 'r+');
    const damage = isThere(join(directory, 'data.mdb')) ? findDamage(data) : undefined;
    if (damage !== undefined) throw new ReplicaDamage(directory, damage);
  } finally {
    for (const fd of open) closeSync(fd);
  }
}

/** Throws NOT_FOUND if the directory has no `data.mdb`, and FAILED_PRECONDITION if the file is inaccessible. */
export function requireReplicaIn(directory: string): void {
  try {
    accessSync(join(directory, 'data.mdb'), constants.R_OK);
  } catch (error) {
    const code = diskErrorCode(error);
    if (code === 'ENOENT' || code === 'ENOTDIR')
      throw new SynodError('NOT_FOUND', `${directory} holds no learner's replica: there is no data.mdb in it`);
    const advice = code === 'EACCES' ? '. Run this as the owner of the directory' : '';
    throw new SynodError('FAILED_PRECONDITION', `${directory} cannot be read: ${messageOf(error)}${advice}`);
  }
}

/** Whether the newest meta page was written before its transaction was synced, as in files written by Synod 0.1.0. */
export function hasEarlyHead(directory: string): boolean {
  let fd: number | undefined;
  try {
    fd = openSync(join(directory, 'data.mdb'), 'r');
    const first = headAt(fd, 0);
    if (first === undefined) return false;
    const pageSize = first.readUInt32LE(AT.pageSize);
    // Read the second meta page without checking its magic number, as LMDB does.
    const second = Buffer.alloc(AT.end);
    readSync(fd, second, 0, AT.end, pageSize);
    const isFirst = first.readBigUInt64LE(AT.transaction) >= second.readBigUInt64LE(AT.transaction);
    return ((isFirst ? first : second).readUInt16LE(AT.flags) & EARLY) !== 0;
  } catch {
    // Either the file does not exist yet, or `checkLmdbFiles` will report what is wrong with it.
    return false;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/**
 * Clears the third meta record, in which `overlappingSync` mode noted its last synced transaction. That transaction's
 * pages will be reused, and after a downgrade LMDB could roll back to them. Call this once `hasEarlyHead` is false; the
 * next transaction syncs the change.
 */
export function forgetSyncedHead(directory: string): void {
  const fd = openSync(join(directory, 'data.mdb'), 'r+');
  try {
    const pageSize = headAt(fd, 0)?.readUInt32LE(AT.pageSize);
    if (pageSize === undefined) return;
    const [transaction, at] = [Buffer.alloc(8), pageSize / 2 + AT.transaction];
    readSync(fd, transaction, 0, 8, at);
    // Write only if necessary: on a full copy-on-write file system, even an overwrite can fail.
    if (transaction.readBigUInt64LE() !== 0n) writeSync(fd, transaction.fill(0), 0, 8, at);
  } finally {
    closeSync(fd);
  }
}

/**
 * Describes what is wrong with the data file. Returns undefined if it looks intact, or is empty, which LMDB treats as
 * new.
 */
function findDamage(fd: number): string | undefined {
  const { size } = fstatSync(fd);
  if (size === 0 || endianness() !== 'LE') return undefined;
  const first = headAt(fd, 0);
  const pageSize = first?.readUInt32LE(AT.pageSize) ?? 0;
  if (first === undefined || !canOpen(first)) return 'data.mdb is no file of LMDB';
  // LMDB starts from the newest meta page whose transaction is known to be synced, so the file need only be long enough
  // for one of them.
  const heads = [first, headAt(fd, pageSize / 2), headAt(fd, pageSize)].filter((head) => head !== undefined);
  const pages = heads.map(minimumPages).reduce((least, each) => (each < least ? each : least));
  const bytes = pages * BigInt(pageSize);
  if (BigInt(size) >= bytes) return undefined;
  return `data.mdb was cut off: it has ${size} bytes, and at least ${bytes} belong to it`;
}

/** Whether LMDB accepts this as the first meta page. If it does not, lmdb-js crashes the process. */
function canOpen(head: Buffer): boolean {
  const pageSize = head.readUInt32LE(AT.pageSize);
  return (
    (head.readUInt16LE(AT.kind) & HEAD_KIND) !== 0 &&
    head.readUInt16LE(AT.version) === VERSION &&
    (head.readUInt16LE(AT.flags) & ENCRYPTED) === 0 &&
    pageSize >= AT.end &&
    pageSize <= PAGE_BYTES_MAX &&
    Number.isInteger(Math.log2(pageSize))
  );
}

/** Reads the meta page at byte offset `at`. Returns undefined if there is none. */
function headAt(fd: number, at: number): Buffer | undefined {
  const head = Buffer.alloc(AT.end);
  return readSync(fd, head, 0, AT.end, at) === AT.end && head.readUInt32LE(AT.magic) === MAGIC ? head : undefined;
}

/**
 * Returns a lower bound on the pages of a file with this meta page. Free pages are not counted, because LMDB does not
 * always write them.
 */
function minimumPages(head: Buffer): bigint {
  let used = HEAD_PAGES;
  let last = 0n;
  for (const tree of AT.trees) {
    for (const kind of IN_TREE.pages) used += head.readBigUInt64LE(tree + kind);
    const root = head.readBigUInt64LE(tree + IN_TREE.root);
    if (root !== NO_PAGE && root > last) last = root;
  }
  return used > last ? used : last + 1n;
}
