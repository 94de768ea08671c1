/**
 * Encodes etcd's `KeyValue` directly from the index and the events. Creating a protobuf object for each key of a list
 * would cost more than reading the key.
 */
import { putVarint, varintSize } from '#shared/machine/bytes.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event } from './events.ts';
import type { Found } from './reader.ts';

/** The tags of the fields of a `KeyValue`. */
const TAG = { key: 0x0a, create: 0x10, revision: 0x18, version: 0x20, value: 0x2a, lease: 0x30 };

/** Converts an event to a `KeyValue` object, for messages that the generated code encodes. */
export function keyValueOf({ key, create, revision, version, value, lease }: Event): KeyValue {
  return { key, createRevision: BigInt(create), modRevision: BigInt(revision), version: BigInt(version), value, lease };
}

/** The encoded size of a `KeyValue`. Fields that are empty or 0 are left out. */
export function keyValueSize({ key, state }: Found, keysOnly: boolean): number {
  const numbers = numberSize(state.create) + numberSize(state.revision) + numberSize(state.version);
  const value = keysOnly || state.size === 0 ? 0 : fieldSize(state.size);
  const lease = state.lease === 0n ? 0 : 1 + Math.ceil(BigInt.asUintN(64, state.lease).toString(2).length / 7);
  return fieldSize(key.length) + numbers + value + lease;
}

/** Writes a `KeyValue` at `begin`, and returns the position after it. `value` is undefined for a keys-only list. */
export function putKeyValue(out: Buffer, begin: number, { key, state }: Found, value: Uint8Array | undefined): number {
  let at = putTagged(out, begin, TAG.key, key.length);
  at += out.write(key, at, 'latin1');
  at = putTagged(out, at, TAG.create, state.create);
  at = putTagged(out, at, TAG.revision, state.revision);
  at = putTagged(out, at, TAG.version, state.version);
  if (value !== undefined && value.length > 0) {
    at = putTagged(out, at, TAG.value, value.length);
    out.set(value, at);
    at += value.length;
  }
  if (state.lease === 0n) return at;
  out[at++] = TAG.lease;
  let rest = BigInt.asUintN(64, state.lease);
  for (; rest > 127n; rest >>= 7n) out[at++] = Number(rest & 127n) | 128;
  out[at] = Number(rest);
  return at + 1;
}

/** The encoded size of a field that holds this many bytes. All tags here have one byte. */
export function fieldSize(bytes: number): number {
  return 1 + varintSize(bytes) + bytes;
}

/** Writes a tag and a number, which is the value of the field or its length. */
export function putTagged(out: Uint8Array, at: number, tag: number, number: number): number {
  out[at] = tag;
  return putVarint(out, at + 1, number);
}

function numberSize(number: number): number {
  return 1 + varintSize(number);
}
