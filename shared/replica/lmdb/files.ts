/**
 * The files of an LMDB store, looked at before LMDB opens them. LMDB maps its file into memory and takes it for whole: a copy that was
 * cut off, a file of another program, or one that cannot be opened would end the process without a word.
 */
import { accessSync, closeSync, constants, fstatSync, openSync, readSync, writeSync } from 'node:fs';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { messageOf, SynodError } from '../../base/errors.ts';
import { diskErrorCode } from '../../base/disk.ts';
import { ReplicaDamage } from '../damage.ts';
import { isThere } from '../../process/files.ts';

const MAGIC = 0xbeefc0de;
const VERSION = 2;
/** The flag of a page that holds a head. */
const HEAD_KIND = 0x08;
/** Where the fields of a head stand in the first bytes of its page: numbers of this machine's order and 64 bits (`MDB_meta`). */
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
/** Within a tree: how many pages it has of each kind, and which one is its root. No root: all bits are set. */
const IN_TREE = { pages: [8, 16, 24], root: 40 } as const;
const NO_PAGE = 2n ** 64n - 1n;
/** The flag of a head that was written before its pages were synced (`MDB_OVERLAPPINGSYNC`). */
const EARLY = 0x1000;
const ENCRYPTED = 0x2000;
/** The first pages hold heads. */
const HEAD_PAGES = 2n;
const PAGE_BYTES_MAX = 65_536;

/**
 * Throws DATA_LOSS, with what to do, where the store's file is not whole, and the error of the system where LMDB could not open what it
 * needs. Nothing is changed.
 */
export function checkLmdbFiles(folder: string, isReadOnly: boolean): void {
  if (!isThere(folder)) return;
  const open: number[] = [];
  const tryOpen = (name: string, mode: 'r' | 'r+'): number => {
    const file = join(folder, name);
    const fd = isThere(file) ? openSync(file, mode) : openSync(folder, 'r');
    open.push(fd);
    return fd;
  };
  try {
    // All at once, and the store's file twice, as LMDB has them: so many more files can be opened.
    try {
      tryOpen('lock.mdb', 'r+');
    } catch (error) {
      // LMDB reads a read-only file system without this file.
      if (!isReadOnly || diskErrorCode(error) !== 'EROFS') throw error;
    }
    tryOpen('data.mdb', 'r');
    const data = tryOpen('data.mdb', isReadOnly ? 'r' : 'r+');
    const damage = isThere(join(folder, 'data.mdb')) ? damageOf(data) : undefined;
    if (damage !== undefined) throw new ReplicaDamage(folder, damage);
  } finally {
    for (const fd of open) closeSync(fd);
  }
}

/** Throws NOT_FOUND if the folder has no store, and FAILED_PRECONDITION if that cannot be seen or its file cannot be read. */
export function requireReplicaIn(folder: string): void {
  try {
    accessSync(join(folder, 'data.mdb'), constants.R_OK);
  } catch (error) {
    const code = diskErrorCode(error);
    if (code === 'ENOENT' || code === 'ENOTDIR')
      throw new SynodError('NOT_FOUND', `${folder} holds no learner's replica: there is no data.mdb in it`);
    const advice = code === 'EACCES' ? '. Run this as the owner of the folder' : '';
    throw new SynodError('FAILED_PRECONDITION', `${folder} cannot be read: ${messageOf(error)}${advice}`);
  }
}

/** Whether the newest head was written before its pages were synced, as Synod 0.1.0 had LMDB do. */
export function hasEarlyHead(folder: string): boolean {
  let fd: number | undefined;
  try {
    fd = openSync(join(folder, 'data.mdb'), 'r');
    const first = headAt(fd, 0);
    if (first === undefined) return false;
    const pageSize = first.readUInt32LE(AT.pageSize);
    // LMDB does not look at the magic number of the second head.
    const second = Buffer.alloc(AT.end);
    readSync(fd, second, 0, AT.end, pageSize);
    const isFirst = first.readBigUInt64LE(AT.transaction) >= second.readBigUInt64LE(AT.transaction);
    return ((isFirst ? first : second).readUInt16LE(AT.flags) & EARLY) !== 0;
  } catch {
    // There is no store yet, or `checkLmdbFiles` will say what is wrong.
    return false;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/**
 * Clears the third head, in which that mode named its last synced transaction. Its pages will be used again, and after a downgrade LMDB
 * could go back to them. Call it once the newest head is not early; the next transaction syncs it.
 */
export function forgetSyncedHead(folder: string): void {
  const fd = openSync(join(folder, 'data.mdb'), 'r+');
  try {
    const pageSize = headAt(fd, 0)?.readUInt32LE(AT.pageSize);
    if (pageSize === undefined) return;
    const [transaction, at] = [Buffer.alloc(8), pageSize / 2 + AT.transaction];
    readSync(fd, transaction, 0, 8, at);
    // On a full disk that copies on write, even this write can fail.
    if (transaction.readBigUInt64LE() !== 0n) writeSync(fd, transaction.fill(0), 0, 8, at);
  } finally {
    closeSync(fd);
  }
}

/** What is wrong with the store's file; undefined where nothing is found, and for an empty one, which LMDB begins anew. */
function damageOf(fd: number): string | undefined {
  const { size } = fstatSync(fd);
  if (size === 0 || endianness() !== 'LE') return undefined;
  const first = headAt(fd, 0);
  const pageSize = first?.readUInt32LE(AT.pageSize) ?? 0;
  if (first === undefined || !canOpen(first)) return 'data.mdb is no file of LMDB';
  // LMDB goes on from the newest head whose pages are known to be on disk: the file must be long enough for one of them.
  const heads = [first, headAt(fd, pageSize / 2), headAt(fd, pageSize)].filter((head) => head !== undefined);
  const pages = heads.map(pagesOf).reduce((least, each) => (each < least ? each : least));
  const bytes = pages * BigInt(pageSize);
  if (BigInt(size) >= bytes) return undefined;
  return `data.mdb was cut off: it has ${size} bytes, and at least ${bytes} belong to it`;
}

/** Whether LMDB accepts this as the first head. If it does not, lmdb-js ends the process. */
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

/** The head that begins there, undefined where none does. */
function headAt(fd: number, at: number): Buffer | undefined {
  const head = Buffer.alloc(AT.end);
  return readSync(fd, head, 0, AT.end, at) === AT.end && head.readUInt32LE(AT.magic) === MAGIC ? head : undefined;
}

/** Pages that a file with this head has at least. It may have more: LMDB does not always write those that are free. */
function pagesOf(head: Buffer): bigint {
  let used = HEAD_PAGES;
  let last = 0n;
  for (const tree of AT.trees) {
    for (const kind of IN_TREE.pages) used += head.readBigUInt64LE(tree + kind);
    const root = head.readBigUInt64LE(tree + IN_TREE.root);
    if (root !== NO_PAGE && root > last) last = root;
  }
  return used > last ? used : last + 1n;
}
