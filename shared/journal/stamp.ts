/**
 * The stamp of a data folder says whose disk this is (R5). It is written once, in two copies, and compared at every
 * start, so that no process uses another member's disk, or a disk that has lost its journal.
 */
import { crc32 } from 'node:zlib';
import { SynodError } from '../base/errors.ts';
import { isNoMatter } from '../base/no-matter.ts';
import { decodeText } from '../base/text.ts';
import { REPLACE_DISK } from '../membership/refusals.ts';
import { diskErrorCode, isShortage } from '../base/disk.ts';
import type { Disk } from '../base/disk.ts';
import { journalOf } from './parts.ts';
import { replaceFile } from './small-file.ts';

/** The identity that the process claims. */
export interface StampOwner {
  readonly cluster: string;
  /** The configuration id. */
  readonly configuration: string;
  /** `acceptor` or `learner`. */
  readonly role: string;
  readonly id: number;
}

export interface Stamp extends StampOwner {
  readonly format: number;
  /** 32 hex digits, generated when the folder was first used. */
  readonly disk: string;
  /** True once the folder contains data. From then on, missing data is a loss, not a new folder. */
  readonly begun: boolean;
}

const FORMAT = 1;
/** Of a folder that knows a later configuration. */
const CHANGED_FORMAT = 2;
const STAMP_NAMES = ['identity.json', 'identity.copy.json'] as const;
const TEMPORARY = 'identity.new';
/** The file with which a restore marks a folder until the whole cluster is written. No member starts beside it. */
export const INCOMPLETE = 'restore.incomplete';
/** Names that may be in a folder before its stamp: the lock, and the remains of an interrupted first start. */
const BEFORE_STAMP = /^(lock\.|identity\.new$)/;

/**
 * Reads the stamp of a folder and compares it. In an empty folder, writes a stamp with the disk id that `draw` returns.
 * Rejects with FAILED_PRECONDITION for a folder of another member or a newer format, and with DATA_LOSS if both copies
 * are damaged. In these cases nothing is changed. `onUnmended`: a copy was damaged or missing, and there is no space to
 * write both again.
 */
export async function openStamp(
  disk: Disk,
  owner: StampOwner,
  draw: () => string,
  onUnmended?: () => void,
): Promise<Stamp> {
  const names = await disk.list();
  const copies = await readCopies(disk, names);
  const whole = copies.filter((copy) => copy !== undefined && copy !== 'damaged');
  const [one, two] = whole;
  if (one === undefined) {
    if (copies.includes('damaged'))
      throw new SynodError('DATA_LOSS', `both ${STAMP_NAMES.join(' and ')} are damaged; restore one of them`);
    return firstStamp(disk, owner, draw, names);
  }
  for (const copy of whole) compare(copy, owner);
  requireOneDisk(whole);
  const format = Math.max(...whole.map((copy) => copy.format));
  const stamp = { ...one, format, begun: whole.some((copy) => copy.begun) };
  // A copy that is damaged, missing, or outdated after a crash is written again from the good one. An outdated one must
  // not stay.
  if (two === undefined) await mend(disk, stamp, onUnmended);
  else if (one.begun !== two.begun || one.format !== two.format) await write(disk, stamp);
  return stamp;
}

/** On a full disk, one copy will do until the stamp changes, as at the first change of configuration. */
async function mend(disk: Disk, stamp: Stamp, onUnmended?: () => void): Promise<void> {
  try {
    await write(disk, stamp);
  } catch (error) {
    if (!isShortage(error)) throw error;
    onUnmended?.();
  }
}

/** Records durably that the folder contains data now. Call it once the journal or store has been created. */
export async function markBegun(disk: Disk, stamp: Stamp): Promise<Stamp> {
  if (stamp.begun) return stamp;
  const begun = { ...stamp, begun: true };
  await write(disk, begun);
  return begun;
}

/** Records durably that the folder knows a later configuration than the first. */
export async function markChanged(disk: Disk, stamp: Stamp): Promise<Stamp> {
  if (hasChanged(stamp)) return stamp;
  const changed = { ...stamp, format: CHANGED_FORMAT };
  await write(disk, changed);
  return changed;
}

export function hasChanged({ format }: Stamp): boolean {
  return format === CHANGED_FORMAT;
}

/** Reads the stamp of a folder without comparing or changing anything; undefined if there is no whole one. */
export async function readStamp(disk: Disk): Promise<Stamp | undefined> {
  return (await readCopies(disk, await disk.list(), () => true)).find((copy) => typeof copy === 'object');
}

/** Rejects as `openStamp` does if a copy of the stamp belongs to another disk. It changes nothing. */
export async function checkStamp(disk: Disk): Promise<void> {
  requireOneDisk((await readCopies(disk, await disk.list())).filter((copy) => typeof copy === 'object'));
}

/** A copy that the disk cannot read counts as damaged if the other one is whole. Otherwise its error says more. */
async function readCopies(
  disk: Disk,
  names: readonly string[],
  isTolerated = isUnreadable,
): Promise<(Stamp | 'damaged' | undefined)[]> {
  const failures: unknown[] = [];
  const unreadable = (error: unknown): 'damaged' => {
    if (!isTolerated(error)) throw error;
    failures.push(error);
    return 'damaged';
  };
  const copies = await Promise.all(
    STAMP_NAMES.map((name) =>
      names.includes(name) ? readCopy(disk, name).catch(unreadable) : Promise.resolve(undefined),
    ),
  );
  if (failures.length > 0 && !copies.some((copy) => typeof copy === 'object')) throw failures[0];
  return copies;
}

function isUnreadable(error: unknown): boolean {
  return diskErrorCode(error) === 'EIO';
}

function requireOneDisk([one, two]: readonly Stamp[]): void {
  if (one !== undefined && two !== undefined && two.disk !== one.disk)
    throw new SynodError('DATA_LOSS', `${STAMP_NAMES.join(' and ')} name different disks: ${one.disk} and ${two.disk}`);
}

/** Stamps a folder whose data was created without its process. Call it when all of the data is durable. */
export async function stampRestored(disk: Disk, owner: StampOwner, id: string): Promise<void> {
  const { cluster, configuration, role } = owner;
  await write(disk, { format: FORMAT, cluster, configuration, role, id: owner.id, disk: id, begun: true });
}

/** Rejects with FAILED_PRECONDITION if the folder contains anything unexpected for a restore. */
export async function requireUnused(disk: Disk, role: string): Promise<void> {
  const names = (await disk.list()).filter((name) => name !== INCOMPLETE);
  refuseUsed(names, role);
}

/**
 * The folder has a journal, and no stamp that can be read. The stamp never changes after the first start, so an old
 * copy will do.
 */
export function lostStampError(): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `the data folder is not empty: it holds a journal, but no whole ${STAMP_NAMES.join(' or ')}. If synodctl cluster restore was interrupted, restore again. Otherwise keep the folder, which has the acceptor's votes, and put only ${STAMP_NAMES[0]} back from a copy of this folder. Without such a copy, the disk must be replaced. ${REPLACE_DISK}`,
  );
}

function refuseUsed(names: readonly string[], role: string): void {
  const other = names.find((name) => !isNoMatter(name) && !BEFORE_STAMP.test(name));
  if (other !== undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the data folder is not empty: it holds ${other} and no ${STAMP_NAMES[0]}. Give the ${role} a folder of its own. If this one was its own, files were removed: put them back, or replace its disk as docs/operations.md says`,
    );
}

async function firstStamp(disk: Disk, owner: StampOwner, draw: () => string, names: string[]): Promise<Stamp> {
  if (names.some((name) => journalOf(name) !== undefined)) throw lostStampError();
  refuseUsed(names, owner.role);
  const { cluster, configuration, role, id } = owner;
  const stamp: Stamp = { format: FORMAT, cluster, configuration, role, id, disk: draw(), begun: false };
  await write(disk, stamp);
  return stamp;
}

function compare(stamp: Stamp, owner: StampOwner): void {
  if (stamp.format > CHANGED_FORMAT)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the data folder has format ${stamp.format}, and this version of Synod knows up to ${String(CHANGED_FORMAT)}; start a newer one`,
    );
  for (const key of ['cluster', 'configuration', 'role', 'id'] as const) {
    if (stamp[key] === owner[key]) continue;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the data folder belongs to ${key} ${stamp[key]}, and this process is of ${key} ${owner[key]}; ` +
        'give it its own data folder, or correct its configuration',
    );
  }
}

async function write(disk: Disk, stamp: Stamp): Promise<void> {
  const bytes = new TextEncoder().encode(JSON.stringify({ ...stamp, check: checkOf(stamp) }, undefined, 2) + '\n');
  // One copy is durable before the other is changed.
  for (const name of STAMP_NAMES) await replaceFile(disk, TEMPORARY, name, bytes);
}

async function readCopy(disk: Disk, name: string): Promise<Stamp | 'damaged'> {
  const file = await disk.open(name, 'read');
  try {
    return parse(decodeText(await file.read(0, Math.min(await file.size(), 65536))));
  } finally {
    await file.close();
  }
}

function parse(text: string): Stamp | 'damaged' {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return 'damaged'; // Not JSON: the other copy decides.
  }
  if (typeof value !== 'object' || value === null) return 'damaged';
  const { check, ...v } = value as Partial<Record<keyof Stamp | 'check', unknown>>;
  if (check !== checkOf(v)) return 'damaged';
  const { format, cluster, configuration, role, id, disk, begun } = v;
  if (typeof format !== 'number' || typeof cluster !== 'string' || typeof configuration !== 'string') return 'damaged';
  if (typeof role !== 'string' || typeof id !== 'number' || typeof disk !== 'string') return 'damaged';
  if (typeof begun !== 'boolean') return 'damaged';
  return { format, cluster, configuration, role, id, disk, begun };
}

/**
 * Covers all fields except itself, in their order, whatever they are, so that newer formats are checked in the same
 * way.
 */
function checkOf(fields: object): string {
  return crc32(JSON.stringify(fields)).toString(16).padStart(8, '0');
}
