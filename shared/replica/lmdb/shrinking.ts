/**
 * LMDB uses free pages again, but never gives them back. So the rows are copied to a new file, a few at a time and in the order of their
 * keys, while every transaction also goes to the part that is copied. That takes no snapshot and no memory, and nobody waits for its end.
 * One rename puts the new file in the place of the old one; until then it is a draft, which the next start removes.
 *
 * Rows are copied with their checksums, so one that is damaged stays so (R16).
 */
import { chmodSync, mkdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { compareBytes } from '../../base/batch.ts';
import { after } from '../../base/bytes.ts';
import type { Row } from '../../machine/state-machine.ts';
import { isThere, syncFolder } from '../../process/files.ts';
import type { Change } from '../disk.ts';
import { DataFile, reasonOf } from './data-file.ts';
import { checkLmdbFiles } from './files.ts';
import { fillLockFile } from './lock-file.ts';

const DRAFT = 'shrinking';
/** Of one step. A row takes about as long as so many bytes do. */
export const STEP_BYTES = 2 * 1024 * 1024;
const ROW_BYTES = 1024;

export class Shrinking {
  readonly file: DataFile;
  readonly #folder: string;
  /** The rows below this key are copied; undefined: all. */
  #next: Uint8Array | undefined = Uint8Array.of(0);
  /** Written to the part that is not copied, since the last step. The next one takes as much more, or it might never reach the end. */
  #addedBytes = 0;
  #failure: Error | undefined;

  /** `folder`: of the store. */
  constructor(folder: string) {
    const draft = join(folder, DRAFT);
    removeDraft(folder);
    mkdirSync(draft);
    checkLmdbFiles(draft, false);
    fillLockFile(draft);
    this.#folder = folder;
    this.file = new DataFile(draft);
  }

  get isComplete(): boolean {
    return this.#next === undefined;
  }

  /** The rows for the next `add`, as they are in the old file now. Undefined if a key is out of order. */
  nextRows({ db }: DataFile): Row[] | undefined {
    const rows: Row[] = [];
    if (this.#next === undefined) return rows;
    let left = STEP_BYTES + this.#addedBytes;
    this.#addedBytes = 0;
    // The transaction that all reads share may have begun before the last commit.
    db.resetReadTxn();
    for (const row of db.getRange({ start: this.#next }) as Iterable<Row>) {
      if (compareBytes(row.key, this.#next) < 0) return undefined;
      rows.push(row);
      this.#next = after(row.key);
      if ((left -= bytesOf(row)) <= 0) return rows;
    }
    this.#next = undefined;
    return rows;
  }

  /** Never rejects: what goes wrong with the draft must not fail a transaction of the store. See `requireSound`. */
  async add(changes: readonly Change[]): Promise<void> {
    if (this.#failure !== undefined) return;
    const copied: Change[] = [];
    for (const change of changes)
      if (this.#next === undefined || compareBytes(change.key, this.#next) < 0) copied.push(change);
      else if (change.value !== undefined) this.#addedBytes += bytesOf(change);
    try {
      if (copied.length > 0) await this.file.write(copied);
    } catch (error) {
      this.#failure ??= error as Error;
      this.#failure = (await reasonOf(error)) as Error;
    }
  }

  /** Throws if a write has failed. */
  requireSound(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Call it while no transaction is under way. If it throws, the old file is still the store. */
  replace(old: DataFile): void {
    this.requireSound();
    // A key that changed on disk can make a search skip healthy rows.
    if (countOf(old) !== countOf(this.file))
      throw new Error(`only ${countOf(this.file)} of ${countOf(old)} rows were found`);
    const [from, to] = [join(this.#folder, DRAFT, 'data.mdb'), join(this.#folder, 'data.mdb')];
    chmodSync(from, statSync(to).mode & 0o777);
    renameSync(from, to);
  }

  /** Makes `replace` durable. If it throws, nothing more may be written: a loss of power could bring the old file back. */
  finish(): void {
    renameSync(join(this.#folder, DRAFT, 'lock.mdb'), join(this.#folder, 'lock.mdb'));
    removeDraft(this.#folder);
  }

  async discard(): Promise<void> {
    await this.file.db.close();
    removeDraft(this.#folder);
  }
}

/** Call it before the first write to a store: a process may have ended between a rename and its sync. */
export function removeDraft(folder: string): void {
  if (!isThere(join(folder, DRAFT))) return;
  syncFolder(folder);
  rmSync(join(folder, DRAFT), { recursive: true });
}

function bytesOf({ key, value }: Change): number {
  return ROW_BYTES + key.length + (value?.length ?? 0);
}

function countOf({ db }: DataFile): number {
  db.resetReadTxn();
  return (db.getStats() as { readonly entryCount: number }).entryCount;
}
