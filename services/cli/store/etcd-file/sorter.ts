/**
 * A merge sort for more than fits into memory. etcd keeps keys in the order of their revisions, and a state has them in
 * that of their names.
 */
import { randomBytes } from 'node:crypto';
import { appendFileSync, closeSync, openSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf, SynodError } from '../../../../shared/base/errors.ts';
import { ByteReader, putVarint, varintSize } from '../../../../shared/machine/bytes.ts';
import { readAt } from '../read-at.ts';

export interface Pair {
  /** Bytes as Latin-1, which compares as they do. */
  readonly key: string;
  readonly value: Uint8Array;
}

export interface SorterLimits {
  /** Sorted in memory at a time. */
  readonly runBytes: number;
  /** Merged at a time, each with one block in memory. */
  readonly runs: number;
}

const LIMITS: SorterLimits = { runBytes: 32 * 1024 * 1024, runs: 32 };
/** What the objects of a pair take in memory. */
const PAIR_BYTES = 192;
/** Pairs lie in the file in blocks of about this size, each behind its length. */
const BLOCK_BYTES = 64 * 1024;
const LENGTH_BYTES = 4;

/** Add all pairs, and then go through it, as often as needed. Pairs of one key stay in their order. */
export class Sorter implements Iterable<Pair> {
  readonly #folder: string;
  readonly #limits: SorterLimits;
  #pairs: Pair[] = [];
  #bytes = 0;
  #runs: Iterable<Pair>[] = [];
  #file: number | undefined;
  #fileBytes = 0;

  /** `folder`: for a scratch file, if one is needed. */
  constructor(folder: string, limits = LIMITS) {
    this.#folder = folder;
    this.#limits = limits;
  }

  add(key: string, value: Uint8Array): void {
    this.#pairs.push({ key, value });
    this.#bytes += PAIR_BYTES + key.length + value.length;
    if (this.#bytes < this.#limits.runBytes) return;
    this.#runs.push(this.#spill(this.#pairs.sort(byKey)));
    [this.#pairs, this.#bytes] = [[], 0];
  }

  [Symbol.iterator](): Iterator<Pair> {
    while (this.#runs.length > this.#limits.runs) {
      const runs = this.#runs.splice(0);
      while (runs.length > 0) this.#runs.push(this.#spill(merged(runs.splice(0, this.#limits.runs))));
    }
    return merged([...this.#runs, this.#pairs.sort(byKey)])[Symbol.iterator]();
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #spill(pairs: Iterable<Pair>): Iterable<Pair> {
    try {
      const file = (this.#file ??= scratchFile(this.#folder));
      const from = this.#fileBytes;
      for (const block of blocksOf(pairs)) {
        appendFileSync(file, block);
        this.#fileBytes += block.length;
      }
      const to = this.#fileBytes;
      return { [Symbol.iterator]: () => pairsIn(file, from, to) };
    } catch (error) {
      const message = `the keys cannot be sorted in a scratch file in ${this.#folder}: ${messageOf(error)}`;
      throw new SynodError('FAILED_PRECONDITION', message);
    }
  }
}

/** It has no name, so it goes with this process, however that ends. */
function scratchFile(folder: string): number {
  const path = join(folder, `synod-sort-${randomBytes(8).toString('hex')}`);
  const file = openSync(path, 'ax+', 0o600);
  unlinkSync(path);
  return file;
}

function byKey(a: Pair, b: Pair): number {
  return a.key < b.key ? -1 : Number(a.key !== b.key);
}

function merged(runs: readonly Iterable<Pair>[]): Iterable<Pair> {
  const half = runs.length >> 1;
  return half === 0 ? (runs[0] ?? []) : mergedTwo(merged(runs.slice(0, half)), merged(runs.slice(half)));
}

function* mergedTwo(earlier: Iterable<Pair>, later: Iterable<Pair>): Generator<Pair, void, undefined> {
  const others = later[Symbol.iterator]();
  let other = others.next();
  for (const pair of earlier) {
    for (; other.done !== true && other.value.key < pair.key; other = others.next()) yield other.value;
    yield pair;
  }
  for (; other.done !== true; other = others.next()) yield other.value;
}

function* blocksOf(all: Iterable<Pair>): Generator<Buffer, void, undefined> {
  let pairs: Pair[] = [];
  let bytes = 0;
  for (const pair of all) {
    pairs.push(pair);
    const [key, value] = [pair.key.length, pair.value.length];
    bytes += varintSize(key) + key + varintSize(value) + value;
    if (bytes < BLOCK_BYTES) continue;
    yield blockOf(pairs, bytes);
    [pairs, bytes] = [[], 0];
  }
  yield blockOf(pairs, bytes);
}

function blockOf(pairs: readonly Pair[], bytes: number): Buffer {
  const block = Buffer.allocUnsafe(LENGTH_BYTES + bytes);
  let at = block.writeUInt32LE(bytes);
  for (const { key, value } of pairs) {
    at = putVarint(block, at, key.length);
    at += block.write(key, at, 'latin1');
    at = putVarint(block, at, value.length);
    block.set(value, at);
    at += value.length;
  }
  return block;
}

function* pairsIn(file: number, from: number, to: number): Generator<Pair, void, undefined> {
  for (let at = from; at < to;) {
    const block = readAt(file, at + LENGTH_BYTES, readAt(file, at, LENGTH_BYTES).readUInt32LE());
    at += LENGTH_BYTES + block.length;
    for (const reader = new ByteReader(block, 'the scratch file'); !reader.ended;) {
      const key = block.toString('latin1', reader.skip(reader.varint()), reader.at);
      yield { key, value: reader.raw(reader.varint()) };
    }
  }
}
