/**
 * The identity file records which member a data directory belongs to (R5). It is stored in two copies and checked at
 * every start, so that no process runs on another member's disk, or on a disk that has lost its journal.
 */
import { crc32 } from 'node:zlib';
import { SynodError } from '#shared/base/errors.ts';
import { isSystemFile } from '#shared/base/system-files.ts';
import { decodeText } from '#shared/base/text.ts';
import { REPLACE_DISK } from '#shared/membership/refusals.ts';
import { diskErrorCode, isShortage } from '#shared/base/disk.ts';
import type { Disk } from '#shared/base/disk.ts';
import { journalOf } from './parts.ts';
import { replaceFile } from './small-file.ts';

/** The member that a process claims to be, according to its settings. */
export interface DiskOwner {
  readonly cluster: string;
  /** The configuration id. */
  readonly configuration: string;
  /** `acceptor` or `learner`. */
  readonly role: string;
  readonly id: number;
}

export interface DiskIdentity extends DiskOwner {
  readonly format: number;
  /** The disk id: 32 hex digits, generated when the directory was first used. */
  readonly disk: string;
  /** True once the directory contains data. From then on, missing data means data loss rather than a new directory. */
  readonly begun: boolean;
}

const FORMAT = 1;
/** The `format` of a directory that has recorded a reconfiguration. */
const CHANGED_FORMAT = 2;
const IDENTITY_NAMES = ['identity.json', 'identity.copy.json'] as const;
const TEMPORARY = 'identity.new';
/**
 * Marker file that a restore leaves in each directory until the whole cluster is written. No member starts while it
 * exists.
 */
export const INCOMPLETE = 'restore.incomplete';
/** Files that may exist before the identity does: the lock, and the temporary file of an interrupted first start. */
const BEFORE_IDENTITY = /^(lock\.|identity\.new$)/;

/**
 * Reads a directory's identity and checks it against `owner`. In an empty directory, writes a new identity with the
 * disk id that `draw` returns. Rejects, without changing anything, with FAILED_PRECONDITION if the directory belongs to
 * another member or has a newer format, and with DATA_LOSS if both copies are damaged. `onUnrepaired` is called if one
 * copy is damaged or missing and there is no space to rewrite it.
 */
export async function openDiskIdentity(
  disk: Disk,
  owner: DiskOwner,
  draw: () => string,
  onUnrepaired?: () => void,
): Promise<DiskIdentity> {
  const names = await disk.list();
  const copies = await readCopies(disk, names);
  const whole = copies.filter((copy) => copy !== undefined && copy !== 'damaged');
  const [one, two] = whole;
  if (one === undefined) {
    if (copies.includes('damaged'))
      throw new SynodError('DATA_LOSS', `both ${IDENTITY_NAMES.join(' and ')} are damaged; restore one of them`);
    return firstIdentity(disk, owner, draw, names);
  }
  for (const copy of whole) compare(copy, owner);
  requireOneDisk(whole);
  const format = Math.max(...whole.map((copy) => copy.format));
  const diskIdentity = { ...one, format, begun: whole.some((copy) => copy.begun) };
  // Rewrite a damaged or missing copy from the good one, if there is space. A copy that a crash left outdated must be
  // rewritten in any case, because it passes its checksum and could be trusted later.
  if (two === undefined) await repair(disk, diskIdentity, onUnrepaired);
  else if (one.begun !== two.begun || one.format !== two.format) await write(disk, diskIdentity);
  return diskIdentity;
}

/**
 * Rewrites both copies, but tolerates a full disk. One good copy suffices until the identity next changes, as at the
 * first reconfiguration.
 */
async function repair(disk: Disk, diskIdentity: DiskIdentity, onUnrepaired?: () => void): Promise<void> {
  try {
    await write(disk, diskIdentity);
  } catch (error) {
    if (!isShortage(error)) throw error;
    onUnrepaired?.();
  }
}

/** Durably records that the directory contains data. Call it once the journal or store has been created. */
export async function markBegun(disk: Disk, diskIdentity: DiskIdentity): Promise<DiskIdentity> {
  if (diskIdentity.begun) return diskIdentity;
  const begun = { ...diskIdentity, begun: true };
  await write(disk, begun);
  return begun;
}

/** Durably records that this directory has seen a reconfiguration. */
export async function markChanged(disk: Disk, diskIdentity: DiskIdentity): Promise<DiskIdentity> {
  if (hasChanged(diskIdentity)) return diskIdentity;
  const changed = { ...diskIdentity, format: CHANGED_FORMAT };
  await write(disk, changed);
  return changed;
}

export function hasChanged({ format }: DiskIdentity): boolean {
  return format === CHANGED_FORMAT;
}

/** Reads a directory's identity without checking or changing anything. Returns undefined if no copy is intact. */
export async function readDiskIdentity(disk: Disk): Promise<DiskIdentity | undefined> {
  return (await readCopies(disk, await disk.list(), () => true)).find((copy) => typeof copy === 'object');
}

/** Rejects with DATA_LOSS, as `openDiskIdentity` does, if the two copies name different disks. Changes nothing. */
export async function checkDiskIdentity(disk: Disk): Promise<void> {
  requireOneDisk((await readCopies(disk, await disk.list())).filter((copy) => typeof copy === 'object'));
}

/**
 * Reads both copies. A copy that fails with an I/O error counts as damaged if the other is intact. If neither is
 * intact, the I/O error is thrown, because it is more informative.
 */
async function readCopies(
  disk: Disk,
  names: readonly string[],
  isTolerated = isUnreadable,
): Promise<(DiskIdentity | 'damaged' | undefined)[]> {
  const failures: unknown[] = [];
  const unreadable = (error: unknown): 'damaged' => {
    if (!isTolerated(error)) throw error;
    failures.push(error);
    return 'damaged';
  };
  const copies = await Promise.all(
    IDENTITY_NAMES.map((name) =>
      names.includes(name) ? readCopy(disk, name).catch(unreadable) : Promise.resolve(undefined),
    ),
  );
  if (failures.length > 0 && !copies.some((copy) => typeof copy === 'object')) throw failures[0];
  return copies;
}

function isUnreadable(error: unknown): boolean {
  return diskErrorCode(error) === 'EIO';
}

function requireOneDisk([one, two]: readonly DiskIdentity[]): void {
  if (one !== undefined && two !== undefined && two.disk !== one.disk)
    throw new SynodError(
      'DATA_LOSS',
      `${IDENTITY_NAMES.join(' and ')} name different disks: ${one.disk} and ${two.disk}`,
    );
}

/** Writes the identity of a directory that a restore has filled. Call it last, when all the data is durable. */
export async function identifyRestored(disk: Disk, owner: DiskOwner, id: string): Promise<void> {
  const { cluster, configuration, role } = owner;
  await write(disk, { format: FORMAT, cluster, configuration, role, id: owner.id, disk: id, begun: true });
}

/** Rejects with FAILED_PRECONDITION unless the directory is empty enough to restore into. */
export async function requireUnused(disk: Disk, role: string): Promise<void> {
  const names = (await disk.list()).filter((name) => name !== INCOMPLETE);
  refuseUsed(names, role);
}

/**
 * The error for a directory that has a journal but no readable identity. The message suggests an old copy of the
 * identity file, which is safe because the ids in it never change.
 */
export function lostIdentityError(): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `the data directory is not empty: it holds a journal, but no whole ${IDENTITY_NAMES.join(' or ')}. If synodctl cluster restore was interrupted, restore again. Otherwise keep the directory, which has the acceptor's votes, and put only ${IDENTITY_NAMES[0]} back from a copy of this directory. Without such a copy, the disk must be replaced. ${REPLACE_DISK}`,
  );
}

function refuseUsed(names: readonly string[], role: string): void {
  const other = names.find((name) => !isSystemFile(name) && !BEFORE_IDENTITY.test(name));
  if (other !== undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the data directory is not empty: it holds ${other} and no ${IDENTITY_NAMES[0]}. Give the ${role} a directory of its own. If this one was its own, files were removed: put them back, or replace its disk as docs/run/maintain.md says`,
    );
}

async function firstIdentity(disk: Disk, owner: DiskOwner, draw: () => string, names: string[]): Promise<DiskIdentity> {
  if (names.some((name) => journalOf(name) !== undefined)) throw lostIdentityError();
  refuseUsed(names, owner.role);
  const { cluster, configuration, role, id } = owner;
  const diskIdentity: DiskIdentity = { format: FORMAT, cluster, configuration, role, id, disk: draw(), begun: false };
  await write(disk, diskIdentity);
  return diskIdentity;
}

function compare(diskIdentity: DiskIdentity, owner: DiskOwner): void {
  if (diskIdentity.format > CHANGED_FORMAT)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the data directory has format ${diskIdentity.format}, and this version of Synod knows up to ${String(CHANGED_FORMAT)}; start a newer one`,
    );
  for (const key of ['cluster', 'configuration', 'role', 'id'] as const) {
    if (diskIdentity[key] === owner[key]) continue;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the data directory belongs to ${key} ${diskIdentity[key]}, and this process is of ${key} ${owner[key]}; ` +
        'give it its own data directory, or correct its configuration',
    );
  }
}

async function write(disk: Disk, diskIdentity: DiskIdentity): Promise<void> {
  const bytes = new TextEncoder().encode(
    JSON.stringify({ ...diskIdentity, check: computeChecksum(diskIdentity) }, undefined, 2) + '\n',
  );
  // Write the copies one after the other, so that a crash always leaves one intact.
  for (const name of IDENTITY_NAMES) await replaceFile(disk, TEMPORARY, name, bytes);
}

async function readCopy(disk: Disk, name: string): Promise<DiskIdentity | 'damaged'> {
  const file = await disk.open(name, 'read');
  try {
    return parse(decodeText(await file.read(0, Math.min(await file.size(), 65536))));
  } finally {
    await file.close();
  }
}

function parse(text: string): DiskIdentity | 'damaged' {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return 'damaged'; // Not JSON: the other copy decides.
  }
  if (typeof value !== 'object' || value === null) return 'damaged';
  const { check, ...v } = value as Partial<Record<keyof DiskIdentity | 'check', unknown>>;
  if (check !== computeChecksum(v)) return 'damaged';
  const { format, cluster, configuration, role, id, disk, begun } = v;
  if (typeof format !== 'number' || typeof cluster !== 'string' || typeof configuration !== 'string') return 'damaged';
  if (typeof role !== 'string' || typeof id !== 'number' || typeof disk !== 'string') return 'damaged';
  if (typeof begun !== 'boolean') return 'damaged';
  return { format, cluster, configuration, role, id, disk, begun };
}

/**
 * Computes the checksum over all fields in their order, including unknown ones, so that files of newer formats can be
 * verified too.
 */
function computeChecksum(fields: object): string {
  return crc32(JSON.stringify(fields)).toString(16).padStart(8, '0');
}
