/** What a place for backups can do. */

/** The bytes of a file, in pieces of any size. A piece must not be changed once it has been handed over. */
export type Content = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface StoredFile {
  readonly name: string;
  /** The space that it takes, which with a key is a little more than what was put. */
  readonly bytes: number;
}

/**
 * A flat set of files with one writer. Names consist of letters, digits, `-`, `_` and `.`, and do not begin with a dot.
 * Failures are SynodErrors that name the place, the file and the cause.
 */
export interface Target {
  /** The folder or the URL, for messages. */
  readonly where: string;
  /**
   * Writes a whole file, in the place of any that has this name. It is durable when this resolves, and nobody ever sees
   * a part of it. If `content` throws, nothing changes, and this rejects with that error.
   */
  put(name: string, content: Content): Promise<void>;
  /**
   * Reading throws NOT_FOUND if there is no such file, DATA_LOSS if an encrypted file is damaged, and
   * FAILED_PRECONDITION if the key is wrong or missing. The reader may stop early.
   */
  get(name: string): AsyncIterable<Uint8Array>;
  /** Whether the file exists. Unlike `list`, this takes one request. */
  has(name: string): Promise<boolean>;
  /** All files, sorted by name. None if the folder is not there. */
  list(): Promise<StoredFile[]>;
  /** Does nothing if there is no such file. */
  remove(name: string): Promise<void>;
  /** Gives up connections, so that the process can end. */
  close(): void;
}
