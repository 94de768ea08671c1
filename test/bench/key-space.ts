/**
 * The key space of `bench compare`, and operations on random keys in it. By default it has far more keys than a cache
 * holds.
 */
import { randomBytes } from 'node:crypto';
import { KVService, PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request } from './load-connection.ts';
import { callAll, putAll, requestOf, updateOf } from './loads.ts';
import type { Call, Operation } from './loads.ts';
import type { Store } from './sides.ts';

export const KEY_BYTES = 40;
export const VALUE_BYTES = 256;

const KEYS_IN_TXN = 100;
/**
 * Only every 64th key has its version checked. Those keys share their first byte, so one short range request reads them
 * all.
 */
const CHECK_EVERY = 64;

/** Encodes a key number as etcd's `tools/benchmark` does: a signed varint, padded with zeros. */
export function keyOf(number: number): Buffer {
  const key = Buffer.alloc(KEY_BYTES);
  writeKey(key, 0, number);
  return key;
}

/** Writes a key at `offset`. The buffer must already contain zeros there, for the padding. */
function writeKey(bytes: Buffer, offset: number, number: number): void {
  let [rest, at] = [2 * number, offset];
  for (; rest >= 0x80; rest >>>= 7) bytes[at++] = 0x80 | (rest & 0x7f);
  bytes[at] = rest;
}

export class KeySpace {
  readonly size: number;
  readonly #checked: readonly string[];

  constructor(size: number) {
    this.size = size;
    const length = Math.floor((size - 1) / CHECK_EVERY);
    this.#checked = Array.from({ length }, (_, index) => keyOf((index + 1) * CHECK_EVERY).toString('latin1'));
  }

  /** Puts every key once. */
  async fill(store: Store): Promise<void> {
    const value = randomBytes(VALUE_BYTES);
    const txns: Request[] = [];
    for (let from = 0; from < this.size; from += KEYS_IN_TXN) {
      const keys = Array.from({ length: Math.min(KEYS_IN_TXN, this.size - from) }, (_, i) => keyOf(from + i));
      txns.push(putAll(keys, value));
    }
    await callAll(store, txns, 20);
  }

  /** Returns an operation that puts random keys. If `count` is above 1, each call is a `Txn` of that many puts. */
  puts(valueBytes: number, count = 1): Operation {
    const value = randomBytes(valueBytes);
    const build = templateOf(count, (keys) =>
      count === 1
        ? requestOf(KVService.put, PutRequest.fromPartial({ key: keys[0] as Buffer, value }))
        : putAll(keys, value),
    );
    return this.#writing(count, build);
  }

  /** Returns an operation in which each call compares a key's `mod_revision` and puts 4 KB. */
  updates(): Operation {
    return this.#writing(1, ([number = 0]) => updateOf(keyOf(number)));
  }

  gets(): Operation {
    const build = templateOf(1, ([key]) =>
      requestOf(KVService.range, RangeRequest.fromPartial({ key: key as Buffer })),
    );
    const next = (): Call => {
      const number = this.#pick();
      const { path, framed } = build([number]);
      return { path, framed, isRight: (answer) => hasOnly(answer, keyOf(number)) };
    };
    return { checked: [], next };
  }

  #writing(count: number, build: (numbers: readonly number[]) => Call): Operation {
    const next = (): Call => {
      // A transaction may not put a key twice.
      const picked = new Set<number>();
      while (picked.size < count) picked.add(this.#pick());
      const numbers = [...picked];
      const puts = numbers.filter((each) => each > 0 && each % CHECK_EVERY === 0).map((each) => each / CHECK_EVERY - 1);
      return Object.assign(build(numbers), { puts });
    };
    return { checked: this.#checked, next };
  }

  #pick(): number {
    return Math.floor(Math.random() * this.size);
  }
}

/**
 * Whether a get's response contains exactly this key. Only the value's length is checked, because etcd's tool writes
 * its own random values.
 */
function hasOnly(answer: Buffer, key: Buffer): boolean {
  const [found, ...more] = KVService.range.responseDeserialize(answer).kvs;
  return found !== undefined && more.length === 0 && key.equals(found.key) && found.value.length === VALUE_BYTES;
}

/**
 * Encodes a request once, and returns a function that copies it with other keys. Encoding each call would take
 * processor time from the servers, which share the machine.
 */
function templateOf(count: number, encode: (keys: Buffer[]) => Request): (numbers: readonly number[]) => Request {
  const placeholders = Array.from({ length: count }, () => randomBytes(KEY_BYTES));
  const { path, framed: template } = encode(placeholders);
  const offsets = placeholders.map((key) => template.indexOf(key));
  for (const offset of offsets) template.fill(0, offset, offset + KEY_BYTES);
  return (numbers) => {
    const framed = Buffer.from(template);
    offsets.forEach((offset, at) => writeKey(framed, offset, numbers[at] as number));
    return { path, framed };
  };
}
