/** One open file of LMDB. When a smaller one has taken its place (`shrinking.ts`), it stays open for those who still read it. */
import { open } from 'lmdb';
import type { RootDatabase, RootDatabaseOptions } from 'lmdb';
import { briefPart } from '../../base/bytes.ts';
import type { Change, FileUse } from '../disk.ts';

/**
 * By default, lmdb-js keeps its list of free pages between transactions and writes only the parts that changed. It can miss a part, and
 * then fails the commit (lmdb-js issue 321). With this option, every transaction loads the parts that it needs, and writes all of those.
 */
export const FREE_PAGE_OPTIONS = { maxFreeSpaceToRetain: 0 };

/** What lmdb-js makes of its options `keyEncoder` and `encoder`. */
const LENDING = { readKey: briefPart, decoder: { decode: (bytes: Uint8Array) => bytes }, decoderCopies: true };

/** What LMDB says of itself; its types leave that open. `free` is the tree that lists the free pages. */
type Stats = Record<'root' | 'free', Record<'treeBranchPageCount' | 'treeLeafPageCount' | 'overflowPages', number>> &
  Record<'pageSize' | 'lastPageNumber', number>;

export class DataFile {
  readonly db: RootDatabase<Uint8Array, Uint8Array>;
  /**
   * The same file for readers who copy a value themselves: it lies in a buffer of lmdb-js until the next read. The
   * copies that lmdb-js makes take longer than the search.
   */
  readonly lending: RootDatabase<Uint8Array, Uint8Array>;
  #readers = 0;
  #onUnread: (() => void) | undefined;

  constructor(folder: string, options: RootDatabaseOptions = {}) {
    this.db = open<Uint8Array, Uint8Array>({
      path: folder,
      overlappingSync: false,
      ...options,
      ...FREE_PAGE_OPTIONS,
      // A dot in the folder's name must not make it a file's.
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
        // One promise answers for the whole batch; those of its parts end with it.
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

  /** Each call needs an `endRead`. */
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

/** LMDB keeps the reason of a failed commit behind its error, as a promise that is rejected. */
export function reasonOf(error: unknown): Promise<unknown> {
  const { commitError } = error as { readonly commitError?: Promise<never> };
  return commitError === undefined ? Promise.resolve(error) : commitError.catch((reason: unknown) => reason);
}
