// Goal: a batch is its list of values, whatever is cut and joined, and short byte strings mean the same as arrays. Method: random ones against arrays; damaged bytes.
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { Batch, bytesEqual } from '#shared/base/batch.ts';
import { briefBytes, briefCopy, numberAt, putNumber, putUint32, textOfBytes, uint32At } from '#shared/base/bytes.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { Prng } from '../../support/prng.ts';
import { Values } from '#shared/wire/gen/synod/v1/values.ts';

fc.configureGlobal({ seed: 20261123, numRuns: 300 });

const value = fc.oneof(fc.uint8Array({ maxLength: 12 }), fc.uint8Array({ minLength: 120, maxLength: 140 }));
const values = fc.array(value, { maxLength: 12 });

const lists = (of: readonly Uint8Array[]): number[][] => of.map((v) => [...v]);

describe('a batch', () => {
  test('gives back the values that it was made of, empty ones included', async () => {
    await fc.assert(
      fc.property(values, (of) => {
        const batch = Batch.of(of);
        expect([batch.count, lists(batch.values())]).toEqual([of.length, lists(of)]);
        expect(lists(Batch.from(Uint8Array.from(batch.bytes), of.length).values())).toEqual(lists(of));
      }),
    );
  });

  test('is the protobuf message that it says it is', async () => {
    await fc.assert(
      fc.property(values, (of) => {
        expect(lists(Values.decode(Batch.of(of).bytes).value)).toEqual(lists(of));
      }),
    );
  });

  test('is cut and joined like an array', async () => {
    await fc.assert(
      fc.property(values, fc.nat(12), fc.nat(12), (of, a, b) => {
        const [from, to] = [Math.min(a, of.length), Math.min(b, of.length)];
        const batch = Batch.of(of);
        const part = batch.slice(from, to);
        expect([part.count, lists(part.values())]).toEqual([Math.max(0, to - from), lists(of.slice(from, to))]);
        const cut = batch.cutter(from);
        if (from < to && to < of.length)
          expect([cut(to - from), cut(of.length - to)]).toEqual([part, batch.slice(to, of.length)]);
        const again = Batch.concat([batch.slice(0, from), batch.slice(from, of.length)]);
        expect(again.equals(batch)).toBe(true);
        expect(again.equals(Batch.of([...of, new Uint8Array()]))).toBe(false);
      }),
    );
  });

  test('is refused when its bytes are not so many whole values', async () => {
    await fc.assert(
      fc.property(fc.array(value, { minLength: 1, maxLength: 6 }), fc.nat(), (of, at) => {
        const { bytes } = Batch.of(of);
        expect(() => Batch.from(bytes, of.length + 1)).toThrow(
          `the batch says ${of.length + 1} values and holds ${of.length}`,
        );
        expect(() => Batch.from(bytes.subarray(0, at % bytes.length), of.length)).toThrow();
      }),
    );
    expect(() => Batch.from(Uint8Array.of(0x12, 0), 1)).toThrow('a batch has byte 18 where a value begins');
    expect(() => Batch.from(Uint8Array.of(0x0a, 5, 1), 1)).toThrow('a batch ends inside a value');
    expect(() => Batch.from(Uint8Array.of(0x0a, 0x80), 1)).toThrow('a batch ends inside a length');
    expect(() => Batch.from(Uint8Array.of(0x0a, 0xff, 0xff, 0xff, 0xff, 0xff), 1)).toThrow(
      'a batch ends inside a length',
    );
  });
});

describe('small things', () => {
  test('bytes are equal when they are the same, byte for byte', async () => {
    await fc.assert(
      fc.property(value, value, (a, b) => {
        expect(bytesEqual(a, b)).toBe(Buffer.compare(a, b) === 0);
        expect(bytesEqual(a, Uint8Array.from(a))).toBe(true);
      }),
    );
  });

  test('a fifo gives what came first, over long use', () => {
    const fifo = new Fifo<number>();
    const model: number[] = [];
    const prng = new Prng(1);
    const given: (number | undefined)[] = [];
    const wanted: (number | undefined)[] = [];
    for (let i = 0; i < 20_000; i++) {
      if (prng.chance(0.52)) {
        fifo.push(i);
        model.push(i);
      } else {
        given.push(fifo.shift());
        wanted.push(model.shift());
      }
      given.push(fifo.length, fifo.peek());
      wanted.push(model.length, model[0]);
    }
    expect(given.findIndex((each, at) => each !== wanted[at])).toBe(-1);
    expect(fifo.toArray()).toEqual(model);
    expect(fifo.drain()).toEqual(model);
    expect(fifo.shift()).toBeUndefined();
  });

  test('a seed gives the same numbers on every machine', () => {
    const prng = new Prng(42);
    expect([prng.uint32(), prng.uint32(), prng.uint32()]).toMatchInlineSnapshot(`
      [
        2837322924,
        544945897,
        479756282,
      ]
    `);
    const other = new Prng(43);
    expect(new Prng(42).uint32()).not.toBe(other.uint32());
    for (let i = 0; i < 1_000; i++) {
      const n = other.below(7);
      expect(n >= 0 && n < 7 && Number.isInteger(n)).toBe(true);
    }
  });
});

test('byte strings that share a block do not overlap', async () => {
  const lengths = fc.array(fc.nat({ max: 5_000 }), { maxLength: 100 });
  await fc.assert(
    fc.property(lengths, (all) => {
      const made = all.map((length, at) => briefBytes(length).fill(at));
      for (const [at, bytes] of made.entries()) expect([...new Set(bytes)]).toEqual(bytes.length === 0 ? [] : [at]);
      const copies = made.map(briefCopy);
      for (const bytes of made) bytes.fill(255);
      for (const [at, bytes] of copies.entries()) expect(bytes.every((byte) => byte === at)).toBe(true);
    }),
  );
});

test('texts are ordered like the bytes that they stand for', async () => {
  const bytes = fc.uint8Array({ maxLength: 6 });
  await fc.assert(
    fc.property(bytes, bytes, (a, b) => {
      const [x, y] = [textOfBytes(a), textOfBytes(b)];
      expect(Math.sign(Buffer.compare(a, b))).toBe(x < y ? -1 : x > y ? 1 : 0);
    }),
  );
  const long = Buffer.from(Array.from({ length: 10_000 }, (_, i) => i % 256));
  expect(textOfBytes(long)).toBe(long.toString('latin1'));
});

test('numbers are written in the order of their bytes', async () => {
  await fc.assert(
    fc.property(fc.maxSafeNat(), (n) => {
      const bytes = new Uint8Array(10);
      putNumber(bytes, 1, n);
      expect(Buffer.from(bytes).readBigUInt64BE(1)).toBe(BigInt(n));
      expect(numberAt(bytes, 1)).toBe(n);
      putUint32(bytes, 2, n % 2 ** 32);
      expect(uint32At(bytes, 2)).toBe(n % 2 ** 32);
    }),
  );
});

test('a cutter gives no value twice, and none beyond the last', () => {
  const cut = Batch.of([Uint8Array.of(1), Uint8Array.of(2)]).cutter(0);
  expect([cut(1), cut(1)].map((part) => part.values()[0]?.[0])).toEqual([1, 2]);
  expect(() => cut(1)).toThrow();
});
