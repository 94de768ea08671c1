/**
 * An ordered, durable list of entries. Positions count entries from 0 and are never reused, across all starts of a
 * disk.
 *
 * Entries appended during a write go into the next record together: one write, one checksum and one fdatasync for all
 * of them (R6). A failed write or sync ends the process: the owner of the journal is told once, and nothing after it is
 * reported as synced (R4).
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
  /** Called after `synced` has grown. One listener. */
  onSynced: (synced: number) => void;
  /**
   * Reads entries in order, from the first at or after `from`, until `to` or until `visit` returns false. Includes
   * entries that are not synced yet. The bytes stay valid, but are views of a larger buffer: copy what you keep for
   * long.
   */
  read(from: number, to: number, visit: (position: number, entry: Uint8Array) => boolean): Promise<void>;
  /**
   * The last position that a read of this one fetches from the disk anyway. A reader that wants both should ask for
   * them in one read.
   */
  fetchedWith(position: number): number;
  /** Entries below this position may be deleted, one segment at a time. */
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
   * False while the next segment cannot be preallocated (no space) or `bytes` is at its limit. New work is refused then
   * (R4).
   */
  readonly hasRoom: boolean;
  /** The error of the system, if that is why it has no room: a full disk, or no file descriptor. */
  readonly lack?: string | undefined;
  /**
   * The largest entry that `append` accepts now, in bytes; Infinity while the next segment exists or is being created.
   * Once even the reserve is used up, the owner must refuse work before it appends.
   */
  readonly room: number;
  /**
   * Half of the space is used. Old entries that are still needed should be appended again so that their segments can be
   * deleted.
   */
  readonly wantsTrim: boolean;
  /**
   * The position below which entries must no longer be needed so that a trim frees about a quarter of the bytes, or as
   * much as it can; `first` while no trim could free anything.
   */
  readonly pinnedBelow: number;
  /** Tries again to preallocate the next segment, in the background. Call it now and then while `hasRoom` is false. */
  seekRoom(): void;
  /**
   * Call it when nothing was appended for a while: writes a sync mark after the last write, unless there is one (R6).
   */
  idle(): void;
  /** Writes what is queued and a sync mark, then closes the files. */
  close(): Promise<void>;
}
