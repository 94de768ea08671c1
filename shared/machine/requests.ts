/**
 * The request ids of one log (R12), in the order of their slots. They are part of its session table.
 *
 * No clock decides when an id is forgotten. A proposer that saw a slot chosen five minutes ago says so in its entries
 * (`forgetBelow`), and applying such an entry forgets the ids below that slot.
 */
import { fnv1a, numberAt, putNumber, uint32At } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { partitionPoint } from '../base/search.ts';
import { sha256 } from '../base/sha256.ts';
import { encodeText } from './json.ts';

/** A tag stands for a request in an entry. It has 16 bytes of the id's SHA-256, and 8 bytes of that of the caller's value. */
export const TAG_BYTES = 24;
const ID_BYTES = 16;
/** A record is a tag and its slot. */
const RECORD_BYTES = TAG_BYTES + 8;
const NO_RECORDS = new Uint8Array(0);
const NO_LINKS = new Int32Array(0);

/** Throws INVALID_ARGUMENT for an id that is empty or too long. */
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

/** Where an id took effect, and whether it came with the same value. */
export interface EarlierRequest {
  readonly slot: number;
  readonly isSameValue: boolean;
}

/** A million ids must not be a million objects, so this is a hash table with chains in typed arrays. */
export class Requests {
  /** The records in use are those from `#from` up to `#end`. A record never changes once it is written. */
  #records = NO_RECORDS;
  #from = 0;
  #end = 0;
  /** Each bucket names its newest record, and each record the next older one. A chain ends below `#from`, so forgetting unlinks nothing. */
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

  /** How many ids `forget` would leave. */
  sizeFrom(slot: number): number {
    if (slot <= this.firstSlot) return this.size;
    return this.size - partitionPoint({ length: this.size }, (_, at) => this.#slotAt(this.#from + at) < slot);
  }

  forget(below: number): void {
    const from = this.#end - this.sizeFrom(below);
    for (; this.#from < from; this.#from++) this.#sum = (this.#sum - this.#checksumAt(this.#from)) >>> 0;
  }

  /** Adds the id at the start of `tag`, which must be new. Its slot is above all others. */
  add(tag: Uint8Array, slot: number): void {
    const capacity = this.#older.length;
    if (this.#end === capacity || capacity > 4 * (this.size + 2)) this.#resize();
    const offset = this.#end * RECORD_BYTES;
    for (let at = 0; at < TAG_BYTES; at++) this.#records[offset + at] = tag[at] as number;
    putNumber(this.#records, offset + TAG_BYTES, slot);
    this.#sum = (this.#sum + this.#checksumAt(this.#end)) >>> 0;
    this.#link(this.#end++);
  }

  /** A view of all records. Later changes of the table leave it as it is. */
  export(): Uint8Array {
    return this.#records.subarray(this.#from * RECORD_BYTES, this.#end * RECORD_BYTES);
  }

  /** Adds the output of `export`, with pauses. */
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
