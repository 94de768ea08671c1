/** The storage interface for backups. */

/** The bytes of a file, in pieces of any size. A piece must not be changed once it has been handed over. */
export type Content = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface StoredFile {
  readonly name: string;
  /** The size in storage. With encryption, it is slightly more than the content. */
  readonly bytes: number;
}

/**
 * A flat set of files with a single writer. Names consist of letters, digits, `-`, `_` and `.`, and do not begin with a
 * dot. Failures are SynodErrors that name the target, the file and the cause.
 */
export interface Target {
  /** The directory or URL, for use in messages. */
  readonly where: string;
  /**
   * Atomically writes a whole file, replacing any with the same name. It is durable when the promise resolves. If
   * `content` throws, nothing changes, and the promise rejects with that error.
   */
  put(name: string, content: Content): Promise<void>;
  /**
   * Streams a file. Iterating throws NOT_FOUND if it does not exist, DATA_LOSS if an encrypted file is damaged, and
   * FAILED_PRECONDITION if the key is wrong or missing. The caller may stop early.
   */
  get(name: string): AsyncIterable<Uint8Array>;
  /** Whether the file exists. Unlike `list`, this takes one request. */
  has(name: string): Promise<boolean>;
  /** Lists all files, sorted by name. Returns none if the directory does not exist. */
  list(): Promise<StoredFile[]>;
  /** Deletes a file. Does nothing if it does not exist. */
  remove(name: string): Promise<void>;
  /** Closes open connections, so that the process can exit. */
  close(): void;
}
