/**
 * An external merge sort, for data that does not fit in memory. It is needed because an etcd snapshot orders keys by
 * revision, while Synod's snapshot records order them by name.
 */
import { randomBytes } from 'node:crypto';
import { appendFileSync, closeSync, openSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { ByteReader, putVarint, varintSize } from '#shared/machine/bytes.ts';
import { readAt } from '../read-at.ts';

export interface Pair {
  /** The key's bytes as a Latin-1 string, which sorts in the same order as the bytes. */
  readonly key: string;
  readonly value: Uint8Array;
}

export interface SorterLimits {
  /** The size of a run: this many bytes are sorted in memory and then written to the scratch file. */
  readonly runBytes: number;
  /** Maximum number of runs merged at once. Each needs one block in memory. */
  readonly runs: number;
}

const LIMITS: SorterLimits = { runBytes: 32 * 1024 * 1024, runs: 32 };
/** The estimated memory overhead of the JavaScript objects for one pair. */
const PAIR_BYTES = 192;
/** The approximate size of a block of pairs in the scratch file. Each block is preceded by its length. */
const BLOCK_BYTES = 64 * 1024;
const LENGTH_BYTES = 4;

/** Sorts pairs by key. Add all pairs first, then iterate as often as needed. The sort is stable. */
export class Sorter implements Iterable<Pair> {
  readonly #directory: string;
  readonly #limits: SorterLimits;
  #pairs: Pair[] = [];
  #bytes = 0;
  #runs: Iterable<Pair>[] = [];
  #file: number | undefined;
  #fileBytes = 0;

  /** A scratch file is created in the given directory if the pairs do not fit in memory. */
  constructor(directory: string, limits = LIMITS) {
    this.#directory = directory;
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
      const file = (this.#file ??= scratchFile(this.#directory));
      const from = this.#fileBytes;
      for (const block of blocksOf(pairs)) {
        appendFileSync(file, block);
        this.#fileBytes += block.length;
      }
      const to = this.#fileBytes;
      return { [Symbol.iterator]: () => pairsIn(file, from, to) };
    } catch (error) {
      const message = `the keys cannot be sorted in a scratch file in ${this.#directory}: ${messageOf(error)}`;
      throw new SynodError('FAILED_PRECONDITION', message);
    }
  }
}

/** Opens a file and unlinks it immediately, so that it disappears when this process ends, even by a crash. */
function scratchFile(directory: string): number {
  const path = join(directory, `synod-sort-${randomBytes(8).toString('hex')}`);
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
