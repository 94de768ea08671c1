/** The disk under a replica: sorted rows, changed in transactions. It is LMDB in production, and memory in the simulator. */
import type { Row } from '../machine/state-machine.ts';

/** Writes a row, or removes it if the value is undefined. */
export interface Change {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** The values that it returns are lent: the next read may overwrite them. */
export interface DiskView {
  get(key: Uint8Array): Uint8Array | undefined;
  /** The rows with from ≤ key < below, ascending. */
  range(from: Uint8Array, below: Uint8Array): Iterable<Row>;
}

/** The rows at one moment. While it is open, the file cannot use freed pages again, and grows by all that is written. */
export interface DiskSnapshot extends DiskView {
  /** Whether that growth is using up the last of the disk. */
  isTooCostly(): boolean;
  close(): void;
}

/** Bytes. */
export interface Space {
  /** What can still be written. */
  readonly left: number;
  /** With less than this left, the disk is nearly full: the learner refuses growth, and keeps the rest for what frees space. */
  readonly reserve: number;
}

/** Bytes of the file that holds the rows. */
export interface FileUse {
  readonly used: number;
  /** What `shrink` would give back. */
  readonly free: number;
}

export interface RowDisk extends DiskView {
  /** The greatest key with from ≤ key ≤ to. */
  lastKey(from: Uint8Array, to: Uint8Array): Uint8Array | undefined;
  /** Applies all changes or none, and resolves when they can be read. On a full disk it waits. One call at a time. */
  commit(changes: readonly Change[]): Promise<void>;
  /** Resolves when everything that was committed survives a loss of power. */
  flush(): Promise<void>;
  snapshot(): DiskSnapshot;
  close(): Promise<void>;
  readonly space: Space;
  readonly fileUse: FileUse;
  /** Throws `ReplicaDamage` unless all keys are in order and a lookup finds each. Commits may happen while it pauses. */
  checkKeys(): Generator<void, void>;
  /**
   * Gives the free part of the file back to the system, while reads and commits go on. It awaits `pause` before each step. One call at
   * a time. After DATA_LOSS, nothing more may be committed; any other error has changed nothing.
   */
  shrink(pause: () => Promise<void>): Promise<void>;
}

/** The disk did not take a transaction. This says nothing against the rows that were to be written. */
export class WriteFailure extends Error {}

/** Whether this error, or one of its causes, is a `WriteFailure`. */
export function isWriteFailure(error: unknown): boolean {
  return error instanceof WriteFailure || (error instanceof Error && isWriteFailure(error.cause));
}
