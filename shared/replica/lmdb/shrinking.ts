/**
 * Compacts the database file online. LMDB reuses free pages, but never returns them to the file system. So the rows are
 * copied to a new file in key order, a few at a time, and every transaction is also applied to the key range that is
 * already copied. This needs no snapshot and little memory, and blocks nobody. One rename then replaces the old file.
 * Until then the new file is a draft, which the next start removes.
 *
 * Rows are copied with their checksums, so a corrupt row is still detected afterwards (R16).
 */
import { chmodSync, mkdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { compareBytes } from '#shared/base/batch.ts';
import { after } from '#shared/base/bytes.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { isThere, syncDirectory } from '#shared/process/files.ts';
import type { Change } from '../disk.ts';
import { DataFile, unwrapCommitError } from './data-file.ts';
import { checkLmdbFiles } from './files.ts';
import { fillLockFile } from './lock-file.ts';

const DRAFT = 'shrinking';
/** Bytes copied in one step. Each row counts as `ROW_BYTES` more than its size, for its fixed cost. */
export const STEP_BYTES = 2 * 1024 * 1024;
const ROW_BYTES = 1024;

export class Shrinking {
  readonly file: DataFile;
  readonly #directory: string;
  /** The rows below this key have been copied. Undefined once all have. */
  #next: Uint8Array | undefined = Uint8Array.of(0);
  /**
   * Bytes written to the uncopied key range since the last step. The next step copies that much more, or the copy might
   * never catch up.
   */
  #addedBytes = 0;
  #failure: Error | undefined;

  /** `directory` is the replica's directory. The draft is created in a subdirectory. */
  constructor(directory: string) {
    const draft = join(directory, DRAFT);
    removeDraft(directory);
    mkdirSync(draft);
    checkLmdbFiles(draft, false);
    fillLockFile(draft);
    this.#directory = directory;
    this.file = new DataFile(draft);
  }

  get isComplete(): boolean {
    return this.#next === undefined;
  }

  /** Reads the next rows to copy from the old file. Returns undefined if a key is out of order. */
  nextRows({ db }: DataFile): Row[] | undefined {
    const rows: Row[] = [];
    if (this.#next === undefined) return rows;
    let left = STEP_BYTES + this.#addedBytes;
    this.#addedBytes = 0;
    // Renew the read transaction that lmdb-js shares between reads, because it may predate the last commit.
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

  /**
   * Writes to the draft those changes that fall in the copied key range. Never rejects, because a failure of the draft
   * must not fail the replica's own transaction; `requireSound` reports it instead.
   */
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
      this.#failure = (await unwrapCommitError(error)) as Error;
    }
  }

  /** Throws if a write to the draft has failed. */
  requireSound(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /**
   * Renames the draft over the old file. No transaction may be running. If this throws, the old file is still in place.
   */
  replace(old: DataFile): void {
    this.requireSound();
    // Compare the row counts, because a corrupt key can make the copy's searches skip intact rows.
    if (countOf(old) !== countOf(this.file))
      throw new Error(`only ${countOf(this.file)} of ${countOf(old)} rows were found`);
    const [from, to] = [join(this.#directory, DRAFT, 'data.mdb'), join(this.#directory, 'data.mdb')];
    chmodSync(from, statSync(to).mode & 0o777);
    renameSync(from, to);
  }

  /**
   * Makes `replace` durable. If this throws, nothing more may be written, because a power loss could bring the old file
   * back.
   */
  finish(): void {
    renameSync(join(this.#directory, DRAFT, 'lock.mdb'), join(this.#directory, 'lock.mdb'));
    removeDraft(this.#directory);
  }

  async discard(): Promise<void> {
    await this.file.db.close();
    removeDraft(this.#directory);
  }
}

/**
 * Removes a leftover draft, after syncing the directory. Call this before the first write to a replica, because the
 * previous process may have crashed between the rename and its sync.
 */
export function removeDraft(directory: string): void {
  if (!isThere(join(directory, DRAFT))) return;
  syncDirectory(directory);
  rmSync(join(directory, DRAFT), { recursive: true });
}

function bytesOf({ key, value }: Change): number {
  return ROW_BYTES + key.length + (value?.length ?? 0);
}

function countOf({ db }: DataFile): number {
  db.resetReadTxn();
  return (db.getStats() as { readonly entryCount: number }).entryCount;
}
