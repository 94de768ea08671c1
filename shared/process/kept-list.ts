/** A short list in a JSON file beside a role's data. The role goes on if the file cannot be read or written. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log.ts';
import { isThere, replaceFileWith } from './files.ts';

export interface ListKind<Row> {
  readonly file: string;
  /** For people. */
  readonly what: string;
  readonly isRow: (row: unknown) => row is Row;
}

/** Empty if there is no such file. Throws if it cannot be read. */
export function readList<Row>(folder: string, { file, isRow }: ListKind<Row>): Row[] {
  const path = join(folder, file);
  return isThere(path) ? (JSON.parse(readFileSync(path, 'utf8')) as unknown[]).filter(isRow) : [];
}

export class KeptList<Row> {
  readonly #file: string | undefined;
  readonly #what: string;
  readonly #log: Log;
  #rows: readonly Row[] = [];
  #writing = Promise.resolve();
  #hasFailed = false;
  #isClosed = false;

  /** The caller holds the folder's lock. Without a folder, the list is only in memory. */
  constructor(folder: string | undefined, kind: ListKind<Row>, log: Log) {
    this.#file = folder === undefined ? undefined : join(folder, kind.file);
    this.#what = kind.what;
    this.#log = log;
    try {
      if (folder !== undefined) this.#rows = readList(folder, kind);
    } catch (error) {
      log.warn({ file: this.#file, error: messageOf(error) }, `${kind.what} cannot be read`);
    }
  }

  get rows(): readonly Row[] {
    return this.#rows;
  }

  /** The last write failed, so the rows should be set again even if they are the same. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  set(rows: readonly Row[]): void {
    if (this.#isClosed) return;
    this.#hasFailed = false;
    this.#rows = rows;
    // Of several changes in a row, only the last one is written.
    this.#writing = this.#writing.then(() => (rows === this.#rows ? this.#write(rows) : undefined));
  }

  /** Nothing is written to the folder once this has resolved. */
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
