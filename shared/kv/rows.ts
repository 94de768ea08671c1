/**
 * The rows of a store on disk. Their checksums add up to the fingerprint that learners compare, so the format must not change.
 *
 *   generation 0   head                   the revision, compaction and the clock of leases
 *                  member  id             a learner that serves the store
 *                  alarm   member, kind   an active alarm
 *                  leader                 the member that `MoveLeader` has named
 *                  install                the progress of the last install
 *   generation n   event   revision, sub  one change of one key, with its value
 *                  leases  page           the deadlines of up to 64 leases
 *                  login                  whether authentication is on, and the auth revision
 *                  user    name
 *                  role    name
 *
 * A generation is one whole set of keys, leases and users. An install fills a new one, and then replaces the live one with it.
 */
import { putUint32, uint32At } from '#shared/base/bytes.ts';
import type { Row } from '#shared/machine/state-machine.ts';

/** The storage that the replica provides to a store. Reading a row with a wrong checksum throws. */
export interface StoreRows {
  /** Reads a row. With `isLent`, the value is not copied, and is valid only until the next read. */
  get(key: Uint8Array, isLent?: boolean): Uint8Array | undefined;
  /**
   * Iterates over the rows with from ≤ key < below. This command's `set` and `delete` calls are not visible
   * yet. The caller must not yield to other work during the loop.
   */
  range(from: Uint8Array, below: Uint8Array): Iterable<Row>;
  /** Adds a new row with the value `header` + `value`. It may reach the disk before its command has ended. */
  append(key: Uint8Array, header: Uint8Array, value: Uint8Array): void;
  /** Changes made with `set` and `delete` are saved atomically at the end of their command. */
  set(key: Uint8Array, value: Uint8Array): void;
  delete(key: Uint8Array): void;
  /** Creates the error for a row that must exist but is missing. Throwing it stops the log at this learner. */
  damage(what: string): Error;
}

/** The kind of a row, stored in its key as the byte after the generation. */
export const KIND = {
  head: 0,
  member: 1,
  alarm: 2,
  leader: 3,
  install: 4,
  event: 5,
  leases: 6,
  login: 7,
  user: 8,
  role: 9,
} as const;

/** The generation number of rows that survive an install, such as the head and the members. */
export const COMMON = 0;

/** The offset of the rest of a row's key, after four bytes of generation and one byte of kind. */
export const REST_AT = 5;

/** This key is above those of all generations. */
export const END_OF_ROWS = Uint8Array.of(0xff);

const NOTHING = new Uint8Array(0);

export function rowKey(generation: number, kind: number, rest: Uint8Array = NOTHING): Uint8Array {
  const key = new Uint8Array(REST_AT + rest.length);
  putUint32(key, 0, generation);
  key[REST_AT - 1] = kind;
  key.set(rest, REST_AT);
  return key;
}

export function generationIn(key: Uint8Array): number {
  return uint32At(key, 0);
}

export function kindIn(key: Uint8Array): number {
  return key[REST_AT - 1] as number;
}
