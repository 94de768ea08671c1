/**
 * Represents protobuf messages as trees of fields. They are encoded here rather than by generated code, so that they
 * can be invalid: with oversized numbers, or with duplicate or unknown fields. The schemas are read from `proto/`.
 */
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import type { DescField } from '@bufbuild/protobuf';
import { FieldDescriptorProto_Type, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { loadSync } from '@grpc/proto-loader';
import { METHODS as GATEWAY } from '../../services/learner/etcd/grpc/json-methods.ts';
import { DESCRIPTORS } from '#shared/wire/gen-store/etcd/descriptors.ts';
import { camel, FILES, loadMessages, PROTO } from '../support/reflect.ts';
import type { Field } from '../support/reflect.ts';

export interface Part {
  readonly name: string;
  number: number;
  value: Value;
}

export type Value =
  | { readonly kind: 'number'; readonly number: bigint }
  | { readonly kind: 'fixed'; readonly number: number }
  | { readonly kind: 'bytes'; readonly bytes: Buffer }
  | Tree;

/** A message. Mutations edit `parts` in place. */
export interface Tree {
  readonly kind: 'message';
  readonly type: string;
  readonly parts: Part[];
}

/** A gRPC method, as declared in `proto/`. */
export interface Method {
  readonly path: string;
  readonly service: string;
  /** The full name of the request's type. */
  readonly request: string;
  readonly requestStream: boolean;
  readonly responseStream: boolean;
  /** If set, the method is called through a store's JSON gateway, at this path. */
  readonly json?: string;
}

/** Fields that hold an encoded message although their type is bytes. */
const NESTED: Readonly<Record<string, string>> = {
  'synod.v1.Accept.values': 'synod.v1.Values',
  'synod.v1.Votes.values': 'synod.v1.Values',
  'synod.v1.VoteRange.values': 'synod.v1.Values',
  'synod.v1.CatchUpBatch.values': 'synod.v1.Values',
  'synod.v1.Values.value': 'synod.v1.Entry',
  'synod.v1.Forward.entries': 'synod.v1.Values',
  'synod.v1.Chosen.entry': 'synod.v1.Entry',
};

const MESSAGES = loadMessages();
const DEFINITIONS = loadSync([...FILES], { includeDirs: [PROTO] });

/** All methods of all services of the roles. */
export const METHODS: readonly Method[] = Object.entries(DEFINITIONS).flatMap(([service, definition]) =>
  'format' in definition
    ? []
    : Object.values(definition).map(({ path, requestStream, responseStream, requestType }) => {
        const { name } = requestType.type as { name: string };
        const request = `${service.slice(0, service.lastIndexOf('.'))}.${name}`;
        return { path, service, request, requestStream, responseStream };
      }),
);

/**
 * The descriptors of `proto/etcd`. They are loaded separately, because only this registry resolves its nested and
 * cross-package types.
 */
const STORE = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(DESCRIPTORS, 'base64')));

export const STORE_METHODS: readonly Method[] = [...STORE.files]
  .flatMap(({ services }) => services.flatMap(({ methods }) => methods))
  .map(({ parent, name, input, proto }) => ({
    path: `/${parent.typeName}/${name}`,
    service: parent.typeName,
    request: input.typeName,
    requestStream: proto.clientStreaming,
    responseStream: proto.serverStreaming,
  }));

/** One method for each path of the JSON gateway. */
export const JSON_METHODS: readonly Method[] = [...GATEWAY].map(([json, { path }]) => ({
  ...STORE_METHODS.find((each) => each.path === path)!,
  json,
}));

export function isOfStore(type: string): boolean {
  return STORE.getMessage(type) !== undefined;
}

function storeField({ name, number, fieldKind, proto, oneof }: DescField): Field {
  const type = `TYPE_${FieldDescriptorProto_Type[proto.type]}`;
  return { name, number, repeated: fieldKind === 'list', type, typeName: proto.typeName.slice(1), oneof: oneof?.name };
}

const ENUMS = new Map(
  Object.entries(DEFINITIONS).flatMap(([name, definition]) => {
    const { value } = ('type' in definition ? definition.type : {}) as { value?: { number: number }[] };
    return value === undefined ? [] : [[name, value.map(({ number }) => number)] as const];
  }),
);

/** Returns the numbers of an enum's declared values. */
export function numbersOf(type: string): readonly number[] {
  const found = ENUMS.get(type) ?? STORE.getEnum(type)?.values.map(({ number }) => number);
  if (found === undefined) throw new Error(`proto/ has no enum ${type}`);
  return found;
}

export function fieldsOf(type: string): readonly Field[] {
  const found = MESSAGES.get(type)?.fields ?? STORE.getMessage(type)?.fields.map(storeField);
  if (found === undefined) throw new Error(`proto/ has no message ${type}`);
  return found;
}

/** Returns the message type of a field, including a bytes field listed in NESTED, or undefined for other fields. */
export function messageIn(type: string, field: Field): string | undefined {
  return field.type === 'TYPE_MESSAGE' ? field.typeName : NESTED[`${type}.${field.name}`];
}

const WIRE = { number: 0, bytes: 2, message: 2, fixed: 5 } as const;

export function encode({ parts }: Tree): Buffer {
  return Buffer.concat(
    parts.flatMap(({ number, value }) => {
      const key = varint(number * 8 + WIRE[value.kind]);
      if (value.kind === 'number') return [key, varint(value.number)];
      if (value.kind === 'fixed') {
        const bytes = Buffer.alloc(4);
        bytes.writeUInt32LE(value.number);
        return [key, bytes];
      }
      const bytes = value.kind === 'bytes' ? value.bytes : encode(value);
      return [key, varint(bytes.length), bytes];
    }),
  );
}

function varint(value: number | bigint): Buffer {
  if (value < 128) return Buffer.of(Number(value));
  const bytes: number[] = [];
  let rest = BigInt(value);
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128);
  return Buffer.from([...bytes, Number(rest)]);
}

/** Decodes a valid message, such as one from a member, into a tree. */
export function decode(type: string, bytes: Buffer): Tree {
  const parts: Part[] = [];
  for (let at = 0; at < bytes.length;) {
    const key = readVarint(bytes, at);
    const [number, wire] = [Number(key.value >> 3n), Number(key.value & 7n)];
    const field = fieldsOf(type).find((each) => each.number === number);
    const name = field?.name ?? '?';
    if (wire === WIRE.fixed) {
      parts.push({ name, number, value: { kind: 'fixed', number: bytes.readUInt32LE(key.end) } });
      at = key.end + 4;
      continue;
    }
    const read = readVarint(bytes, key.end);
    at = read.end;
    if (wire === WIRE.number) {
      parts.push({ name, number, value: { kind: 'number', number: read.value } });
      continue;
    }
    at += Number(read.value);
    const content = bytes.subarray(read.end, at);
    const inner = field === undefined ? undefined : messageIn(type, field);
    parts.push({
      name,
      number,
      value: inner === undefined ? { kind: 'bytes', bytes: content } : decode(inner, content),
    });
  }
  return { kind: 'message', type, parts };
}

function readVarint(bytes: Buffer, from: number): { readonly value: bigint; readonly end: number } {
  let value = 0n;
  for (let at = from, shift = 0n; ; at++, shift += 7n) {
    const byte = bytes[at];
    if (byte === undefined) throw new Error('the message ends within a number');
    value |= BigInt(byte & 127) << shift;
    if (byte < 128) return { value, end: at + 1 };
  }
}

const SHOWN_BYTES = 40;

/** Formats a value for the output of a failed test. */
export function show(value: Value): string {
  switch (value.kind) {
    case 'number':
    case 'fixed':
      return String(value.number);
    case 'bytes': {
      const { bytes } = value;
      const text = bytes.subarray(0, SHOWN_BYTES).toString('latin1');
      const start = /^[ -~]*$/.test(text)
        ? JSON.stringify(text)
        : `0x${bytes.subarray(0, SHOWN_BYTES).toString('hex')}`;
      return bytes.length > SHOWN_BYTES ? `${start}… (${bytes.length} bytes)` : start;
    }
    case 'message':
      return `{${value.parts.map((part) => `${camel(part.name)}#${part.number}: ${show(part.value)}`).join(', ')}}`;
  }
}
