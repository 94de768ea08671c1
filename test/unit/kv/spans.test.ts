/** Goal: packed permissions allow exactly what was granted. Method: random ranges over a few keys, compared key by key. */
import { expect, test } from '@jest/globals';
import { Spans } from '#shared/kv/spans.ts';
import { Prng } from '../../support/prng.ts';

/** In their order. A range that ends behind the last one has no end. */
const KEYS = ['', 'a', 'a\0', 'ab', 'b'.repeat(70), 'c', 'cc', 'd', 'e'].map((key) => Buffer.from(key));

test('a range is covered exactly if each of its keys is granted', () => {
  const prng = new Prng(1);
  const draw = (): [number, number] => {
    const from = prng.below(KEYS.length);
    return [from, from + 1 + prng.below(Math.min(3, KEYS.length - from))];
  };
  const boundsOf = ([from, below]: [number, number]) => ({ from: KEYS[from]!, below: KEYS[below] });
  for (let i = 0; i < 2_000; i++) {
    const [granted, wanted] = [Array.from({ length: prng.below(6) }, draw), draw()];
    const isGranted = KEYS.map((_, key) => granted.some(([from, below]) => from <= key && key < below));
    expect(new Spans(granted.map(boundsOf)).covers(boundsOf(wanted))).toBe(isGranted.slice(...wanted).every(Boolean));
  }
});
