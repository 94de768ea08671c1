/**
 * The format of a store's snapshot, both as a file and in the response to etcd's `Snapshot`:
 *
 * 1. `synod snapshot 1\n`, which names the format and its version.
 * 2. The records, each a varint length and a SnapshotRecord (proto/synod/store/v1/snapshot.proto).
 * 3. From 1 to 512 zero bytes, padding to a multiple of 512 as etcd's clients expect.
 * 4. The SHA-256 of all preceding bytes.
 */
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { encoded } from '#shared/wire/encoded.ts';
import { SnapshotRecord } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';

export const SNAPSHOT_VERSION = 1;
export const CHECKSUM_BYTES = 32;

const NAME = 'synod snapshot ';
export const SNAPSHOT_START = new TextEncoder().encode(`${NAME}${String(SNAPSHOT_VERSION)}\n`);
const BLOCK_BYTES = 512;
/**
 * The size limit of a record. It is ample: a key and its value total at most 1.5 MiB, and a role has at most 1,000
 * permissions.
 */
const RECORD_BYTES_MAX = 8 * 1024 * 1024;
/** The maximum size of the varint that holds a record's length. */
const LENGTH_BYTES_MAX = 4;

export type Recorded = NonNullable<SnapshotRecord['record']>;

export function writeRecord(to: ByteWriter, record: Recorded): void {
  const bytes = encoded(SnapshotRecord, { record });
  to.varint(bytes.length).raw(bytes);
}

/** Returns the zero padding for a snapshot that has `size` bytes up to the end of its records. */
export function paddingAfter(size: number): Uint8Array {
  return new Uint8Array(BLOCK_BYTES - (size % BLOCK_BYTES));
}

/** Whether `size` is a possible size for a complete snapshot. Most truncated snapshots fail this check. */
export function isWhole(size: number): boolean {
  return size >= BLOCK_BYTES + CHECKSUM_BYTES && size % BLOCK_BYTES === CHECKSUM_BYTES;
}

/** Parses the records of a snapshot incrementally. It does not verify the checksum. */
export class SnapshotReader {
  #rest: Uint8Array = new Uint8Array(0);
  #hasBegun = false;
  #hasEnded = false;

  /** Yields the records that this piece completes. Throws INVALID_ARGUMENT if the bytes are not a valid snapshot. */
  *read(piece: Uint8Array): Generator<Recorded, void, undefined> {
    this.#rest = this.#rest.length === 0 ? piece : new ByteWriter().raw(this.#rest).raw(piece).done();
    if (!this.#hasBegun && !this.#begin()) return;
    while (!this.#hasEnded) {
      const length = this.#length();
      if (length === undefined) return;
      if (length === 0) {
        this.#hasEnded = true;
        return;
      }
      const from = new ByteReader(this.#rest, 'the snapshot');
      from.varint();
      if (from.at + length > this.#rest.length) return;
      const { record } = SnapshotRecord.decode(from.raw(length));
      this.#rest = from.rest();
      if (record === undefined) throw damaged('holds a record of an unknown kind');
      yield record;
    }
  }

  /** Call this after the last piece. Throws INVALID_ARGUMENT if the snapshot is truncated. */
  end(): void {
    if (!this.#hasEnded) throw damaged('ends too early');
  }

  #begin(): boolean {
    if (this.#rest.length < SNAPSHOT_START.length) return false;
    const start = decodeText(this.#rest.subarray(0, SNAPSHOT_START.length));
    if (start !== decodeText(SNAPSHOT_START))
      throw new SynodError(
        'INVALID_ARGUMENT',
        start.startsWith(NAME)
          ? `this is a snapshot of a later version of Synod; this one reads version ${String(SNAPSHOT_VERSION)}`
          : 'this is not a snapshot of Synod or etcd',
      );
    this.#rest = this.#rest.subarray(SNAPSHOT_START.length);
    this.#hasBegun = true;
    return true;
  }

  /** Returns the length of the next record, or undefined if its varint is incomplete. */
  #length(): number | undefined {
    const end = this.#rest.subarray(0, LENGTH_BYTES_MAX).findIndex((byte) => byte < 128);
    if (end < 0 && this.#rest.length < LENGTH_BYTES_MAX) return undefined;
    const length = end < 0 ? Infinity : new ByteReader(this.#rest, 'the snapshot').varint();
    if (length > RECORD_BYTES_MAX) throw damaged('holds a record that is too long');
    return length;
  }
}

function damaged(how: string): SynodError {
  return new SynodError('INVALID_ARGUMENT', `the snapshot is damaged: it ${how}`);
}
