/**
 * A short list that is stored as a JSON file in a role's data directory. Read and write errors are logged and do not
 * stop the role.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { isThere, replaceFileWith } from './files.ts';

export interface ListKind<Row> {
  readonly file: string;
  /** A description of the list, for log messages. */
  readonly what: string;
  readonly isRow: (row: unknown) => row is Row;
}

/** Returns the valid rows of a list, or none if its file does not exist. Throws if the file cannot be read. */
export function readList<Row>(directory: string, { file, isRow }: ListKind<Row>): Row[] {
  const path = join(directory, file);
  return isThere(path) ? (JSON.parse(readFileSync(path, 'utf8')) as unknown[]).filter(isRow) : [];
}

export class PersistentList<Row> {
  readonly #file: string | undefined;
  readonly #what: string;
  readonly #log: Log;
  #rows: readonly Row[] = [];
  #writing = Promise.resolve();
  #hasFailed = false;
  #isClosed = false;

  /** The caller must hold the directory's lock. Without a directory, the list exists only in memory. */
  constructor(directory: string | undefined, kind: ListKind<Row>, log: Log) {
    this.#file = directory === undefined ? undefined : join(directory, kind.file);
    this.#what = kind.what;
    this.#log = log;
    try {
      if (directory !== undefined) this.#rows = readList(directory, kind);
    } catch (error) {
      log.warn({ file: this.#file, error: messageOf(error) }, `${kind.what} cannot be read`);
    }
  }

  get rows(): readonly Row[] {
    return this.#rows;
  }

  /** True if the last write failed. The caller should then call `set` again even if the rows have not changed. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  set(rows: readonly Row[]): void {
    if (this.#isClosed) return;
    this.#hasFailed = false;
    this.#rows = rows;
    // Skip this write if a later `set` has replaced the rows in the meantime.
    this.#writing = this.#writing.then(() => (rows === this.#rows ? this.#write(rows) : undefined));
  }

  /** Waits for pending writes. Nothing is written to the directory after this has resolved. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#writing;
  }

  async #write(rows: readonly Row[]): Promise<void> {
    if (this.#file === undefined) return;
    try {
      await replaceFileWith(this.#file, (file) => file.writeFile(JSON.stringify(rows)));
    } catch (error) {
      this.#hasFailed = true;
      this.#log.warn({ file: this.#file, error: messageOf(error) }, `${this.#what} cannot be saved`);
    }
  }
}
