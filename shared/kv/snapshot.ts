/**
 * A snapshot of a store as a file, and as the answer to etcd's `Snapshot`:
 *
 * `synod snapshot 1\n` the format and its version records each a varint with its length, and a SnapshotRecord
 * (proto/synod/store/v1/snapshot.proto) 1 to 512 zero bytes up to a multiple of 512, as clients of etcd expect 32 bytes
 * the SHA-256 of all before
 */
import { SynodError } from '../base/errors.ts';
import { decodeText } from '../base/text.ts';
import { ByteReader, ByteWriter } from '../machine/bytes.ts';
import { encoded } from '../wire/encoded.ts';
import { SnapshotRecord } from '../wire/gen-store/synod/store/v1/snapshot.ts';

export const SNAPSHOT_VERSION = 1;
export const CHECKSUM_BYTES = 32;

const NAME = 'synod snapshot ';
export const SNAPSHOT_START = new TextEncoder().encode(`${NAME}${String(SNAPSHOT_VERSION)}\n`);
const BLOCK_BYTES = 512;
/** No record is longer: keys and values together have up to 1.5 MiB in a store, and roles have 1,000 permissions. */
const RECORD_BYTES_MAX = 8 * 1024 * 1024;
/** Of the varint with a record's length. */
const LENGTH_BYTES_MAX = 4;

export type Recorded = NonNullable<SnapshotRecord['record']>;

export function writeRecord(to: ByteWriter, record: Recorded): void {
  const bytes = encoded(SnapshotRecord, { record });
  to.varint(bytes.length).raw(bytes);
}

/** What follows the records of a snapshot that has so many bytes up to here. */
export function paddingAfter(size: number): Uint8Array {
  return new Uint8Array(BLOCK_BYTES - (size % BLOCK_BYTES));
}

/** Whether a snapshot may have so many bytes; one that was cut off mostly has not. */
export function isWhole(size: number): boolean {
  return size >= BLOCK_BYTES + CHECKSUM_BYTES && size % BLOCK_BYTES === CHECKSUM_BYTES;
}

/** Reads the records of a snapshot, piece by piece, without its checksum. */
export class SnapshotReader {
  #rest: Uint8Array = new Uint8Array(0);
  #hasBegun = false;
  #hasEnded = false;

  /** The records that end in this piece. Throws INVALID_ARGUMENT for bytes that are no snapshot. */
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

  /** To be called after the last piece. Throws INVALID_ARGUMENT if more should follow. */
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

  /** The length of the next record; undefined while its bytes are not all here. */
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
