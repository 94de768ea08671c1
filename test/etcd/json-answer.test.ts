/** Answers in JSON are written from their bytes. The generated `toJSON` says what is right. */
import { createFileRegistry, fromBinary, fromJson, ScalarType, toBinary } from '@bufbuild/protobuf';
import type { DescField, DescMessage, JsonObject, JsonValue } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { expect, test } from '@jest/globals';
import { METHODS } from '../../services/learner/etcd/grpc/json-methods.ts';
import { DESCRIPTORS } from '#shared/wire/gen-store/etcd/descriptors.ts';
import * as election from '#shared/wire/gen-store/etcd/election.ts';
import * as lock from '#shared/wire/gen-store/etcd/lock.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { built, runToEnd } from '../support/cluster.ts';

interface Generated {
  decode(bytes: Uint8Array): unknown;
  encode(message: unknown): { finish(): Uint8Array };
  toJSON(message: unknown): unknown;
}

const GENERATED = { ...rpc, ...lock, ...election } as unknown as Record<string, Generated>;
const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(DESCRIPTORS, 'base64')));

const EXTREMES: Partial<Record<ScalarType, JsonValue>> = {
  [ScalarType.INT64]: String(-(2n ** 63n)),
  [ScalarType.UINT64]: String(2n ** 64n - 1n),
  [ScalarType.UINT32]: 2 ** 32 - 1,
  [ScalarType.BOOL]: true,
  [ScalarType.STRING]: 'a "quote", \\ \n \u0000 € 🙂',
  [ScalarType.BYTES]: Buffer.alloc(20_000, 0xfb).toString('base64'),
};

/** Has every field, and four items in each list. Of a `oneof`, item `turn` of a list has field `turn`. */
function full(message: DescMessage, depth: number, turn = 0): JsonObject {
  const valueOf = (field: DescField, at: number): JsonValue => {
    if (field.message !== undefined) return depth === 0 ? {} : full(field.message, depth - 1, at);
    return field.enum?.values.at(-1)?.name ?? EXTREMES[field.scalar!]!;
  };
  const fields = message.fields.filter((field) => field.oneof === undefined || field.oneof.fields[turn] === field);
  return Object.fromEntries(
    fields.map((field) => [
      field.name,
      field.fieldKind === 'list' ? [0, 1, 2, 3].map((at) => valueOf(field, at)) : valueOf(field, 0),
    ]),
  );
}

test.each([...METHODS])('%s answers as the generated code would, with all fields and with none', (_, method) => {
  const [, service = '', name] = method.path.split('/');
  const { output } = registry.getService(service)!.methods.find((each) => each.name === name)!;
  const generated = GENERATED[output.name]!;
  for (const json of [{}, full(output, 0), full(output, 5)]) {
    const answer = generated.decode(toBinary(output, fromJson(output, json)));
    const text = Buffer.concat(method.write(Buffer.from(generated.encode(answer).finish()))).toString();
    expect(JSON.parse(text)).toEqual(generated.toJSON(answer));
  }
});

test('an answer with 200,000 keys becomes JSON in a heap of 32 MiB', async () => {
  await built();
  const run = (write: string): ReturnType<typeof runToEnd> =>
    runToEnd([
      ...['--max-old-space-size=32', '--input-type=module', '--eval'],
      `import { METHODS } from './services/learner/etcd/grpc/json-methods.ts';
       import { RangeResponse } from './shared/wire/gen-store/etcd/rpc.ts';
       const kv = { key: Buffer.from('key'), value: Buffer.from('value'), version: 1n };
       const one = RangeResponse.encode(RangeResponse.fromPartial({ kvs: [kv] })).finish();
       const bytes = Buffer.alloc(200_000 * one.length, one);
       console.log(${write}.length);`,
    ]);
  const one = '{"key":"a2V5","version":"1","value":"dmFsdWU="},';
  const { out } = await run(`Buffer.concat(METHODS.get('/v3/kv/range').write(bytes))`);
  expect(Number(out)).toBe('{"kvs":[]}'.length + 200_000 * one.length - 1);
  // Control: by way of objects.
  const { err } = await run('JSON.stringify(RangeResponse.toJSON(RangeResponse.decode(bytes)))');
  expect(err).toContain('heap out of memory');
});
