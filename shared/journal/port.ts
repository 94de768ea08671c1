/**
 * An acceptor's write-ahead log: an ordered, durable list of entries. Positions count entries from 0 and are never
 * reused, even across restarts.
 *
 * Entries appended during a write go into the next record together, with one write, one checksum and one fdatasync
 * (R6). A failed write or sync is fatal: the journal's owner is notified once, and no later entry is reported as synced
 * (R4).
 */
export interface Journal {
  /**
   * Queues an entry and returns its position, one above that of the previous entry. The bytes must not change
   * afterwards. Throws INVALID_ARGUMENT for an entry above `entryBytesMax`, and RESOURCE_EXHAUSTED when even the
   * reserve is used up. In both cases nothing was queued (outcome none).
   */
  append(entry: Uint8Array): number;
  /** The position of the newest appended entry, −1 if there is none. */
  readonly newest: number;
  /** All entries up to and including this position are durable; −1 if none is. */
  readonly synced: number;
  /** Called after `synced` has increased. There is only one listener. */
  onSynced: (synced: number) => void;
  /**
   * Reads entries in order, from the first at or after `from`, until `to` or until `visit` returns false. Includes
   * entries that are not synced yet. The bytes stay valid, but are views of a larger buffer: copy what you keep for
   * long.
   */
  read(from: number, to: number, visit: (position: number, entry: Uint8Array) => boolean): Promise<void>;
  /**
   * Returns the last position that a read of `position` loads from disk anyway. A caller that needs entries up to there
   * should request them in the same `read`.
   */
  fetchedWith(position: number): number;
  /** Allows the entries below this position to be deleted. Only whole segments are deleted, so some may remain. */
  trim(below: number): Promise<void>;
  /** The first position that still exists. */
  readonly first: number;
  /** Bytes on disk, including preallocated space. */
  readonly bytes: number;
  /** Bytes of entries that wait to be written. The owner must limit them (R14). */
  readonly queuedBytes: number;
  /** The largest entry that `append` takes, in bytes. */
  readonly entryBytesMax: number;
  /**
   * False while the next segment cannot be preallocated, or the segments exceed `bytesMax`. The owner should then
   * refuse new work (R4).
   */
  readonly hasRoom: boolean;
  /**
   * The operating system's error message, if `hasRoom` is false because of a full disk or a lack of file descriptors.
   */
  readonly lack?: string | undefined;
  /**
   * Size in bytes of the largest entry that `append` would accept now; Infinity while the journal is far from its
   * limit. As the reserve runs out, the owner must check this and refuse work before it appends.
   */
  readonly room: number;
  /**
   * True once half of `bytesMax` is used. The owner should then append again the old entries that it still needs, so
   * that their segments can be deleted.
   */
  readonly wantsTrim: boolean;
  /**
   * The position up to which old entries must be released for a trim to free about a quarter of the journal, or as much
   * as possible. Equals `first` if no trim could free anything.
   */
  readonly pinnedBelow: number;
  /** Retries preallocating the next segment, in the background. Call it periodically while `hasRoom` is false. */
  seekRoom(): void;
  /**
   * Writes a sync mark after the last record, unless there is one (R6). Call it when nothing has been appended for a
   * while.
   */
  idle(): void;
  /** Writes what is queued and a sync mark, then closes the files. */
  close(): Promise<void>;
}
