/**
 * Decodes objects as Kubernetes stores them: `k8s\0` followed by a protobuf envelope. The schemas of the kinds are not
 * available, so only the envelope and the metadata get field names. Other fields are shown by number, and their types
 * are guessed.
 */
import { isUtf8 } from 'node:buffer';
import type { Field } from '../../api/store.ts';

const MAGIC = Buffer.from('k8s\0');
const FIELDS_MAX = 1_500;
const DEPTH_MAX = 24;
const TEXT_MAX = 1_000;
/** The maximum number of fields in one protobuf message. */
const PARTS_MAX = 20_000;

/** The names and types of a message's fields, by field number. */
type Schema = Readonly<Record<number, readonly [name: string, kind?: Schema | 'map' | 'time']>>;

const METADATA: Schema = {
  1: ['name'],
  2: ['generateName'],
  3: ['namespace'],
  4: ['selfLink'],
  5: ['uid'],
  6: ['resourceVersion'],
  7: ['generation'],
  8: ['creationTimestamp', 'time'],
  9: ['deletionTimestamp', 'time'],
  10: ['deletionGracePeriodSeconds'],
  11: ['labels', 'map'],
  12: ['annotations', 'map'],
  13: [
    'ownerReferences',
    { 1: ['kind'], 3: ['name'], 4: ['uid'], 5: ['apiVersion'], 6: ['controller'], 7: ['blockOwnerDeletion'] },
  ],
  14: ['finalizers'],
  17: [
    'managedFields',
    {
      1: ['manager'],
      2: ['operation'],
      3: ['apiVersion'],
      4: ['time', 'time'],
      6: ['fieldsType'],
      7: ['fieldsV1', { 1: ['raw'] }],
      8: ['subresource'],
    },
  ],
};

export interface KubernetesObject {
  readonly fields: readonly Field[];
  readonly isCut: boolean;
}

/** Decodes a Kubernetes object. Returns undefined if the value is not one. */
export function decodeKubernetes(value: Buffer): KubernetesObject | undefined {
  if (!value.subarray(0, MAGIC.length).equals(MAGIC)) return undefined;
  const tree = new Tree();
  const fields = tree.ofEnvelope(value.subarray(MAGIC.length));
  return fields && { fields, isCut: tree.isCut };
}

/** Builds the tree of fields, and stops at the limits on size and depth. */
class Tree {
  isCut = false;
  #left = FIELDS_MAX;

  ofEnvelope(bytes: Buffer): Field[] | undefined {
    const envelope = parseMessage(bytes);
    const type = parseMessage(bytesAt(envelope, 1));
    if (type === undefined || type.length === 0) return undefined;
    const raw = bytesAt(envelope, 2);
    const object = parseMessage(raw);
    return [
      ...this.#ofMessage(type, { 1: ['apiVersion'], 2: ['kind'] }, 0),
      ...(object === undefined ? [this.#leaf('raw', raw)] : this.#ofMessage(object, { 1: ['metadata', METADATA] }, 0)),
    ];
  }

  #ofMessage(parts: readonly Part[], schema: Schema, depth: number): Field[] {
    const fields: Field[] = [];
    const maps = new Map<string, Field[]>();
    for (const { number, value } of parts) {
      // Skip empty strings, which Kubernetes writes for every unset string field.
      if (typeof value !== 'bigint' && value.length === 0) continue;
      if (!this.#hasRoom(depth)) break;
      const [name, kind] = schema[number] ?? [`#${number}`];
      if (typeof value === 'bigint') fields.push({ name, value: String(value) });
      else if (kind === 'map') {
        const [entries, pair] = [maps.get(name) ?? [], parseMessage(value)];
        if (entries.length === 0) fields.push({ name, fields: entries });
        maps.set(name, entries);
        entries.push(this.#leaf(bytesAt(pair, 1).toString(), bytesAt(pair, 2)));
      } else fields.push(this.#ofBytes(name, value, kind, depth));
    }
    return fields;
  }

  #ofBytes(name: string, bytes: Buffer, kind: Schema | 'time' | undefined, depth: number): Field {
    const parts = kind === undefined && isPlain(bytes) ? undefined : parseMessage(bytes);
    if (parts === undefined) return this.#leaf(name, bytes);
    if (kind !== 'time') return { name, fields: this.#ofMessage(parts, kind ?? {}, depth + 1) };
    const seconds = parts[0]?.value;
    const time = new Date(typeof seconds === 'bigint' ? Number(seconds) * 1_000 : NaN);
    return this.#leaf(name, Number.isNaN(time.getTime()) ? bytes : time.toISOString().replace('.000', ''));
  }

  #leaf(name: string, value: string | Buffer): Field {
    const text = typeof value === 'string' || isUtf8(value) ? value.toString() : `0x${value.toString('hex')}`;
    return { name: this.#short(name), value: this.#short(text) };
  }

  #short(text: string): string {
    const isLong = text.length > TEXT_MAX;
    this.isCut ||= isLong;
    // Every 100 characters count as one more field against the size limit.
    this.#left -= Math.floor(Math.min(text.length, TEXT_MAX) / 100);
    return isLong ? `${text.slice(0, TEXT_MAX)}…` : text;
  }

  #hasRoom(depth: number): boolean {
    const hasRoom = depth < DEPTH_MAX && this.#left-- > 0;
    this.isCut ||= !hasRoom;
    return hasRoom;
  }
}

/**
 * Guesses whether bytes are text rather than a nested message. Many words happen to parse as protobuf, but real
 * messages nearly always contain a control character (the tag of field 1 is a line feed).
 */
function isPlain(bytes: Buffer): boolean {
  return isUtf8(bytes) && !bytes.some((byte) => byte < 0x20);
}

interface Part {
  readonly number: number;
  readonly value: bigint | Buffer;
}

function bytesAt(parts: readonly Part[] | undefined, number: number): Buffer {
  const value = parts?.find((part) => part.number === number)?.value;
  return typeof value === 'object' ? value : Buffer.alloc(0);
}

/**
 * Splits a protobuf message into its fields, or returns undefined if the bytes are not a message. Fixed-width numbers
 * are not supported, because Kubernetes uses none.
 */
function parseMessage(bytes: Buffer): Part[] | undefined {
  let at = 0;
  const varint = (): bigint | undefined => {
    for (let [value, shift] = [0n, 0n]; at < bytes.length && shift < 70n; shift += 7n) {
      const byte = bytes.readUInt8(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return undefined;
  };
  const parts: Part[] = [];
  while (at < bytes.length) {
    const [tag = 0n, value] = [varint(), varint()];
    const [number, type] = [Number(tag >> 3n), tag & 7n];
    if (number === 0 || value === undefined || parts.length === PARTS_MAX) return undefined;
    if (type === 0n) parts.push({ number, value: BigInt.asIntN(64, value) });
    else if (type === 2n && value <= bytes.length - at) {
      parts.push({ number, value: bytes.subarray(at, at + Number(value)) });
      at += Number(value);
    } else return undefined;
  }
  return parts;
}
