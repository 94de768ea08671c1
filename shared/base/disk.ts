/**
 * What the journal needs from a disk: one flat directory of files. `shared/process` implements it with real files, and
 * the simulator with memory that loses and tears unsynced data. Every call may fail with an error that has a `code`
 * (`ENOSPC`, `EIO`, `ENOENT`, …). Implementations do not retry.
 */
export interface Disk {
  /** Returns the names in the directory, sorted. */
  list(): Promise<string[]>;
  /** Opens a file. `read` can only read; `write` also writes; `create` also makes an empty file where there is none. */
  open(name: string, mode: OpenMode): Promise<DiskFile>;
  /** Renames a file and replaces any file with the new name. Durable only after `syncDirectory`. */
  rename(from: string, to: string): Promise<void>;
  /** Removes the name. A file that is open stays readable until it is closed. Durable only after `syncDirectory`. */
  remove(name: string): Promise<void>;
  /** Makes all creations, renames and removals in the directory durable. */
  syncDirectory(): Promise<void>;
  /**
   * Returns the free bytes, or undefined if the file system does not report them. Only warnings depend on the result.
   */
  readonly freeBytes?: (() => Promise<number | undefined>) | undefined;
}

export type OpenMode = 'read' | 'write' | 'create';

export interface DiskFile {
  size(): Promise<number>;
  /** Reads up to `length` bytes into a new buffer that is not reused. Returns fewer bytes only at the end of the file. */
  read(offset: number, length: number): Promise<Uint8Array>;
  /** Writes all bytes or fails. After a failure, any part of them may be in the file. The buffer may be reused afterwards. */
  write(offset: number, bytes: Uint8Array): Promise<void>;
  /**
   * Makes the data written so far durable (fdatasync). After a failure, it is unknown which of that data is on disk.
   */
  sync(): Promise<void>;
  truncate(size: number): Promise<void>;
  /** Closes the file. Closing it again does nothing, and any other later call fails with `EBADF`. */
  close(): Promise<void>;
}

/** The `code` of a disk error, or the empty string. */
export function diskErrorCode(error: unknown): string {
  if (typeof error !== 'object' || error === null || !('code' in error)) return '';
  return typeof error.code === 'string' ? error.code : '';
}

const SHORTAGES = ['ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE'];

/**
 * True for errors that only mean that a resource is used up at the moment: disk space, a quota, or the open files of a process or a
 * machine.
 */
export function isShortage(error: unknown): boolean {
  return SHORTAGES.includes(diskErrorCode(error));
}

/** Whether the error means that the process lacks permission for a file or directory. */
export function isDenied(error: unknown): boolean {
  return ['EACCES', 'EPERM'].includes(diskErrorCode(error));
}
