/** A short list in a JSON file beside a role's data. The role goes on if the file cannot be read or written. */
import { lstatSync, readFileSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { messageOf } from '../base/errors.ts';
import { allLogsMax } from '../base/limits.ts';
import type { Log } from '../ports/telemetry.ts';

/** A list is parsed in one piece at the start, and JSON can take twenty times its size of the heap. */
const BYTES_MAX = Math.min(256 * 1024 * 1024, Math.floor(getHeapStatistics().heap_size_limit / 32));

/** Its users go through a list every second. None has more than a row for each log. */
const ROWS_MAX = allLogsMax();

export interface ListKind<Row> {
  readonly file: string;
  /** For people. */
  readonly what: string;
  readonly isRow: (row: unknown) => row is Row;
}

/** Empty if there is no such file. Throws if it cannot be read. */
export function readList<Row>(folder: string, { file, isRow }: ListKind<Row>): Row[] {
  const path = join(folder, file);
  const stat = lstatSync(path, { throwIfNoEntry: false });
  // A pipe would be waited for.
  if (stat?.isFile() !== true) return [];
  if (stat.size > BYTES_MAX) throw new Error(`it has ${String(stat.size)} bytes; the limit is ${String(BYTES_MAX)}`);
  const rows = (JSON.parse(readFileSync(path, 'utf8')) as unknown[]).filter(isRow);
  if (rows.length > ROWS_MAX) throw new Error(`it has ${String(rows.length)} rows; the limit is ${String(ROWS_MAX)}`);
  return rows;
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
    const draft = `${this.#file}.new`;
    try {
      // What has this name may be a pipe.
      await rm(draft, { force: true });
      await writeFile(draft, JSON.stringify(rows), { mode: 0o600, flush: true });
      await rename(draft, this.#file);
    } catch (error) {
      this.#hasFailed = true;
      this.#log.warn({ file: this.#file, error: messageOf(error) }, `${this.#what} cannot be saved`);
    }
  }
}
