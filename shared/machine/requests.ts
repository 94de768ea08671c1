/**
 * The request ids of one log (R12), in the order of their slots. They are part of its session table.
 *
 * Learners use no clock to expire ids, because all of them must expire an id at the same slot. Instead, a proposer
 * writes into its entries a slot that it saw chosen five minutes ago (`forgetBelow`), and applying such an entry
 * forgets the ids below that slot.
 */
import { fnv1a, numberAt, putNumber, uint32At } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { partitionPoint } from '#shared/base/search.ts';
import { sha256 } from '#shared/base/sha256.ts';
import { encodeText } from './json.ts';

/**
 * A tag represents a request in an entry: 16 bytes of the SHA-256 of its id, then 8 bytes of the SHA-256 of its value.
 */
export const TAG_BYTES = 24;
const ID_BYTES = 16;
/** A record is a tag followed by the slot in which the request took effect. */
const RECORD_BYTES = TAG_BYTES + 8;
const NO_RECORDS = new Uint8Array(0);
const NO_LINKS = new Int32Array(0);

/**
 * Validates a request id and returns its UTF-8 bytes. Throws INVALID_ARGUMENT if it is empty, too long or malformed.
 */
export function readRequestId(id: string): Uint8Array {
  const bytes = encodeText(id);
  if (bytes.length > 0 && bytes.length <= LIMITS.requestIdBytesMax && id.isWellFormed()) return bytes;
  const rule = `it must be text of 1 to ${LIMITS.requestIdBytesMax} bytes, such as a UUID`;
  throw new SynodError('INVALID_ARGUMENT', `the request id has ${bytes.length} bytes: ${rule}`);
}

export function requestTag(id: string, value: Uint8Array): Uint8Array {
  const [ofId, ofValue] = [sha256(readRequestId(id)), sha256(value)];
  const tag = new Uint8Array(TAG_BYTES);
  for (let at = 0; at < TAG_BYTES; at++) tag[at] = (at < ID_BYTES ? ofId[at] : ofValue[at]) as number;
  return tag;
}

export function reusedIdError(slot: number): SynodError {
  const message = `this request id was used for other bytes, which took effect in slot ${slot}. Give each request an id of its own`;
  return new SynodError('INVALID_ARGUMENT', message).because('request-id-reused');
}

/** The slot in which a request id took effect earlier, and whether that request had the same value. */
export interface EarlierRequest {
  readonly slot: number;
  readonly isSameValue: boolean;
}

/**
 * A chained hash table of request ids. It lives in typed arrays, so that a million ids are not a million heap objects.
 */
export class Requests {
  /** The records in use are those from `#from` up to `#end`. A record never changes once it is written. */
  #records = NO_RECORDS;
  #from = 0;
  #end = 0;
  /**
   * `#newest` holds the index of each bucket's newest record, and `#older` links each record to the next older one in
   * its bucket. A lookup stops at an index below `#from`, so expired records need not be unlinked.
   */
  #newest = NO_LINKS;
  #older = NO_LINKS;
  #sum = 0;

  get size(): number {
    return this.#end - this.#from;
  }

  get bytes(): number {
    return this.#records.length + this.#newest.byteLength + this.#older.byteLength;
  }

  /** A checksum of all records, for the fingerprint of the session table. */
  get sum(): number {
    return this.#sum;
  }

  /** The slot of the oldest id, or 0 if there is none. */
  get firstSlot(): number {
    return this.size === 0 ? 0 : this.#slotAt(this.#from);
  }

  find(tag: Uint8Array): EarlierRequest | undefined {
    let at = this.#newest[uint32At(tag, 0) % this.#newest.length] ?? -1;
    for (; at >= this.#from; at = this.#older[at] as number) {
      let same = 0;
      while (same < TAG_BYTES && tag[same] === this.#records[at * RECORD_BYTES + same]) same++;
      if (same >= ID_BYTES) return { slot: this.#slotAt(at), isSameValue: same === TAG_BYTES };
    }
    return undefined;
  }

  /** Returns the number of ids in `slot` or later, which is how many `forget(slot)` would leave. */
  sizeFrom(slot: number): number {
    if (slot <= this.firstSlot) return this.size;
    return this.size - partitionPoint({ length: this.size }, (_, at) => this.#slotAt(this.#from + at) < slot);
  }

  forget(below: number): void {
    const from = this.#end - this.sizeFrom(below);
    for (; this.#from < from; this.#from++) this.#sum = (this.#sum - this.#checksumAt(this.#from)) >>> 0;
  }

  /** Records a new request from the first `TAG_BYTES` bytes of `tag`. `slot` must be above all recorded slots. */
  add(tag: Uint8Array, slot: number): void {
    const capacity = this.#older.length;
    if (this.#end === capacity || capacity > 4 * (this.size + 2)) this.#resize();
    const offset = this.#end * RECORD_BYTES;
    for (let at = 0; at < TAG_BYTES; at++) this.#records[offset + at] = tag[at] as number;
    putNumber(this.#records, offset + TAG_BYTES, slot);
    this.#sum = (this.#sum + this.#checksumAt(this.#end)) >>> 0;
    this.#link(this.#end++);
  }

  /** Returns a view of all records. Later changes to the table do not affect the view. */
  export(): Uint8Array {
    return this.#records.subarray(this.#from * RECORD_BYTES, this.#end * RECORD_BYTES);
  }

  /** Adds the records that `export` returned, yielding now and then. */
  *import(records: Uint8Array): Generator<void, void> {
    if (records.length % RECORD_BYTES !== 0)
      throw new SynodError('INVALID_ARGUMENT', 'a session table ends in the middle of a request id');
    for (let at = 0; at < records.length; at += RECORD_BYTES) {
      this.add(records.subarray(at, at + TAG_BYTES), numberAt(records, at + TAG_BYTES));
      if (this.size % 4_096 === 0) yield;
    }
  }

  #resize(): void {
    const [records, size] = [this.export(), this.size];
    const capacity = size + (size >> 1) + 2;
    this.#records = new Uint8Array(capacity * RECORD_BYTES);
    this.#records.set(records);
    this.#newest = new Int32Array(capacity).fill(-1);
    this.#older = new Int32Array(capacity);
    [this.#from, this.#end] = [0, size];
    for (let at = 0; at < size; at++) this.#link(at);
  }

  #link(at: number): void {
    const bucket = uint32At(this.#records, at * RECORD_BYTES) % this.#newest.length;
    this.#older[at] = this.#newest[bucket] as number;
    this.#newest[bucket] = at;
  }

  #slotAt(at: number): number {
    return numberAt(this.#records, at * RECORD_BYTES + TAG_BYTES);
  }

  #checksumAt(at: number): number {
    return fnv1a(this.#records, at * RECORD_BYTES, (at + 1) * RECORD_BYTES);
  }
}
