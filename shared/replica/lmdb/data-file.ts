/**
 * One open LMDB file. After a smaller file has replaced it (`shrinking.ts`), it stays open until its last reader
 * finishes.
 */
import { open } from 'lmdb';
import type { RootDatabase, RootDatabaseOptions } from 'lmdb';
import { briefPart } from '#shared/base/bytes.ts';
import type { Change, FileUse } from '../disk.ts';

/**
 * By default, lmdb-js keeps its list of free pages between transactions and writes only the parts that changed. It can miss a part, and
 * then fails the commit (lmdb-js issue 321). With this option, every transaction loads the parts that it needs, and writes all of those.
 */
export const FREE_PAGE_OPTIONS = { maxFreeSpaceToRetain: 0 };

/**
 * Overrides for the internal fields that lmdb-js derives from `keyEncoder` and `encoder`, so that reads do not copy
 * values.
 */
const LENDING = { readKey: briefPart, decoder: { decode: (bytes: Uint8Array) => bytes }, decoderCopies: true };

/** The result of `getStats`, which lmdb-js leaves untyped. `free` describes the tree that lists the free pages. */
type Stats = Record<'root' | 'free', Record<'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages', number>> &
  Record<'pageSize' | 'lastPageNumber', number>;

export class DataFile {
  readonly db: RootDatabase<Uint8Array, Uint8Array>;
  /**
   * A handle to the same file whose values are borrowed: each lies in an lmdb-js buffer until the next read. The copy
   * that lmdb-js normally makes takes longer than the lookup, so callers copy values themselves when they must.
   */
  readonly lending: RootDatabase<Uint8Array, Uint8Array>;
  #readers = 0;
  #onUnread: (() => void) | undefined;

  constructor(directory: string, options: RootDatabaseOptions = {}) {
    this.db = open<Uint8Array, Uint8Array>({
      path: directory,
      overlappingSync: false,
      ...options,
      ...FREE_PAGE_OPTIONS,
      // By default, lmdb-js treats a path with a dot in it as a file instead of a directory.
      noSubdir: false,
      encoding: 'binary',
      keyEncoding: 'binary',
    });
    this.lending = Object.assign(Object.create(this.db) as DataFile['db'], LENDING);
  }

  /** Writes one transaction, after those of earlier calls. */
  async write(changes: readonly Change[]): Promise<void> {
    const { db } = this;
    await db.batch(() => {
      let handled: Promise<unknown> | undefined;
      for (const { key, value } of changes) {
        // The batch's promise reports any failure. Silence the promises of the single writes, which are rejected with
        // it.
        const part = value === undefined ? db.remove(key) : db.put(key, value);
        if (part !== handled) part.catch(() => undefined);
        handled = part;
      }
    });
  }

  get use(): FileUse {
    const { root, free, pageSize, lastPageNumber } = this.db.getStats() as Stats;
    const pages = [root, free].reduce(
      (sum, tree) => sum + tree.treeBranchPageCount + tree.treeLeafPageCount + tree.overflowPages,
      0,
    );
    return { used: pages * pageSize, free: (lastPageNumber + 1 - pages) * pageSize };
  }

  get isRead(): boolean {
    return this.#readers > 0;
  }

  /** Registers a reader, which keeps the file open. Pair each call with `endRead`. */
  beginRead(): void {
    this.#readers++;
  }

  endRead(): void {
    if (--this.#readers === 0) this.#onUnread?.();
  }

  async closeWhenUnread(): Promise<void> {
    if (this.isRead) await new Promise<void>((resolve) => (this.#onUnread = resolve));
    await this.db.close();
  }
}

/**
 * Returns the real cause of a failed commit, which lmdb-js attaches to its error as the rejected promise `commitError`.
 */
export function unwrapCommitError(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> };
  return commitError === undefined ? Promise.resolve(error) : commitError.catch((reason: unknown) => reason);
}
