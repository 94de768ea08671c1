/** Random mutations of messages. Each changes one field at any depth, or corrupts its bytes. */
import { LIMITS } from '#shared/base/limits.ts';
import type { Prng } from '../support/prng.ts';
import { damaged, randomBytes } from '../support/http2-traffic.ts';
import { encode } from './message.ts';
import type { Part, Tree, Value } from './message.ts';

const NUMBERS: readonly bigint[] = [
  ...[0n, 1n, 2n, 3n, 5n, 99n, 1_000n, 1_001n, 65_535n, 65_536n, 65_537n, 2n ** 20n, 2n ** 20n + 1n],
  ...[31n, 32n, 48n, 52n, 53n, 63n, 64n].flatMap((bits) => [2n ** bits - 1n, 2n ** bits]),
  ...[2n ** 31n + 1n, 2n ** 52n + 1n, 2n ** 53n - 2n],
].filter((each) => each < 2n ** 64n);

const TEXTS: readonly Buffer[] = [
  ...[
    '',
    '\0',
    'a\nb',
    '__proto__',
    'constructor',
    'toString',
    '../../x',
    'synod.',
    'synod.hostile',
    '%s%n',
    '{}',
    '[]',
    'null',
  ],
  ...['{"end":""}', '{"add":"__proto__","by":1}', '{"add":"hostile-x","by":1e999}', '{"keep":"hostile-x","slots":0}'],
  ...['\ufeff', '\u202e', '🙂', 'é'.repeat(128), 'a'.repeat(256), 'a'.repeat(257), 'ä'.repeat(200)],
].map((text) => Buffer.from(text));

const BAD_UTF8 = Buffer.from([0xff, 0xc0, 0x80, 0xed, 0xa0, 0x80]);

const SIZES = [1_000, 65_536, LIMITS.batchBytesMax, 1.5 * 1024 * 1024, LIMITS.valueBytesMax, LIMITS.valueBytesMax + 1];

/** The position of a field: the list that contains it, and its index there. */
interface Place {
  readonly parts: Part[];
  readonly at: number;
}

/** Lists every field of a message, including those of nested messages. */
function placesIn({ parts }: Tree): Place[] {
  return parts.flatMap(({ value }, at) => [{ parts, at }, ...(value.kind === 'message' ? placesIn(value) : [])]);
}

/** Applies one random mutation in place. The result may be invalid or merely unusual. */
export function mutate(prng: Prng, message: Tree): void {
  const places = placesIn(message);
  if (places.length === 0) {
    message.parts.push(unknown(prng));
    return;
  }
  const { parts, at } = prng.pick(places);
  const part = parts[at]!;
  const other = prng.pick(places);
  const act = prng.below(20);
  if (act < 3) parts.splice(at, 1);
  else if (act === 3) parts.splice(at, 0, ...repeated(prng, part));
  else if (act === 4) parts.push(unknown(prng));
  else if (act === 5) part.value = copied(other.parts[other.at]!.value);
  else if (act === 6) part.number = 1 + prng.below(12);
  else if (act === 7) parts.reverse();
  else part.value = changed(prng, part.value);
}

/** Returns copies of a field: usually one, and sometimes thousands, up to just above the maximum message size. */
function repeated(prng: Prng, part: Part): Part[] {
  const size = encode({ kind: 'message', type: '', parts: [part] }).length;
  const most = Math.ceil(LIMITS.messageBytesMax / size) + 1;
  return Array.from({ length: Math.min(most, prng.chance(0.9) ? 1 : prng.pick([100, 1_000, 20_000])) }, () =>
    cloned(part),
  );
}

/**
 * Makes a deep copy of a field. If the copies were shared, a later mutation that enlarges one would enlarge thousands,
 * and exhaust the test's memory.
 */
function cloned(part: Part): Part {
  const { value } = part;
  return { ...part, value: value.kind === 'message' ? { ...value, parts: value.parts.map(cloned) } : value };
}

/** Copies a nested message as encoded bytes, so that a message can never contain itself. */
const copied = (value: Value): Value => (value.kind === 'message' ? { kind: 'bytes', bytes: encode(value) } : value);

function changed(prng: Prng, value: Value): Value {
  switch (value.kind) {
    case 'number':
      return { kind: 'number', number: prng.chance(0.8) ? prng.pick(NUMBERS) : BigInt(prng.below(70_000)) };
    case 'fixed':
      return { kind: 'fixed', number: prng.pick([0, 1, 2 ** 31, 2 ** 32 - 1]) };
    case 'bytes':
      return { kind: 'bytes', bytes: otherBytes(prng, value.bytes) };
    case 'message':
      return { kind: 'bytes', bytes: prng.chance(0.2) ? Buffer.alloc(0) : damaged(prng, encode(value)) };
  }
}

function otherBytes(prng: Prng, bytes: Buffer): Buffer {
  const act = prng.below(40);
  if (act === 0) return Buffer.alloc(prng.pick(SIZES), 97);
  if (act < 4) return Buffer.concat([bytes, BAD_UTF8]);
  if (act < 14) return prng.pick(TEXTS);
  if (act < 18) return Buffer.concat([bytes, Buffer.from([0])]);
  if (act < 22) return bytes.subarray(0, -1);
  if (act < 28) return randomBytes(prng, bytes.length);
  return damaged(prng, bytes);
}

function unknown(prng: Prng): Part {
  const value: Value = prng.chance(0.5)
    ? { kind: 'number', number: prng.pick(NUMBERS) }
    : { kind: 'bytes', bytes: randomBytes(prng, prng.below(50)) };
  return { name: 'unknown', number: prng.pick([0, 19, 1_000, 19_000, 2 ** 29 - 1]), value };
}
