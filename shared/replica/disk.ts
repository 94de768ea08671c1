/**
 * The storage interface of a replica: sorted rows, changed in transactions. It is LMDB in production, and memory in the
 * simulator.
 */
import type { Row } from '#shared/machine/state-machine.ts';

/** Writes a row, or removes it if the value is undefined. */
export interface Change {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** Read access to the disk. Returned values are borrowed: the next read may overwrite them. */
export interface DiskView {
  get(key: Uint8Array): Uint8Array | undefined;
  /** The rows with from ≤ key < below, ascending. */
  range(from: Uint8Array, below: Uint8Array): Iterable<Row>;
}

/** A snapshot of the rows. While it is open, the file cannot reuse freed pages, so it grows with every write. */
export interface DiskSnapshot extends DiskView {
  /** Whether the file's growth under this snapshot is about to fill the disk. */
  isTooCostly(): boolean;
  close(): void;
}

/** Disk space, in bytes. */
export interface Space {
  /** How much can still be written. */
  readonly left: number;
  /**
   * With less than this left, the learner refuses requests that add data. The reserve is for operations that free
   * space.
   */
  readonly reserve: number;
}

/** How the bytes of the database file are used. */
export interface FileUse {
  readonly used: number;
  /** Bytes in free pages, which `shrink` would return to the file system. */
  readonly free: number;
}

export interface RowDisk extends DiskView {
  /** The greatest key with from ≤ key ≤ to. */
  lastKey(from: Uint8Array, to: Uint8Array): Uint8Array | undefined;
  /**
   * Applies the changes atomically, and resolves when they can be read. Waits while the disk is full. Calls must not
   * overlap.
   */
  commit(changes: readonly Change[]): Promise<void>;
  /** Resolves when everything that was committed survives a loss of power. */
  flush(): Promise<void>;
  snapshot(): DiskSnapshot;
  close(): Promise<void>;
  readonly space: Space;
  readonly fileUse: FileUse;
  /**
   * Throws `ReplicaDamage` unless all keys are in order and a lookup finds each. Commits may happen while it yields.
   */
  checkKeys(): Generator<void, void>;
  /**
   * Returns the file's free pages to the file system, while reads and commits continue. Awaits `pause` before each
   * step. Calls must not overlap. After a DATA_LOSS error nothing more may be committed; any other error leaves the
   * file unchanged.
   */
  shrink(pause: () => Promise<void>): Promise<void>;
}

/** A transaction could not be written to the disk. This does not mean that the rows in it are bad. */
export class WriteFailure extends Error {}

/** Whether this error, or one of its causes, is a `WriteFailure`. */
export function isWriteFailure(error: unknown): boolean {
  return error instanceof WriteFailure || (error instanceof Error && isWriteFailure(error.cause));
}
