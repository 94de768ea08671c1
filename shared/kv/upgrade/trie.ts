/**
 * Rows with keys of any length, on top of rows whose keys are limited to `KEY_BYTES_MAX`. A longer key is cut into
 * chunks, and stored as a path through a trie, so that keys stay in order however long their common prefix is:
 *
 *   trie, node, last chunk      → the value
 *   trie, node, other chunk, 0  → how many rows the next node has
 *
 * The first node is all zeros, and each further one is the SHA-256 of the key of the row that leads to it. All that is
 * part of the format. A store that never had such a key does not look for any.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { after, joined } from '#shared/base/bytes.ts';
import { sha256 } from '#shared/base/sha256.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { KEY_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { ReadableRows, Row, WritableRows } from '#shared/machine/state-machine.ts';
import type { Head } from './head.ts';
import { KIND } from './rows.ts';

const CHUNK_BYTES = 1_800;
const NODE_BYTES = 32;
const CHUNK_AT = 1 + NODE_BYTES;
const FIRST_NODE = new Uint8Array(NODE_BYTES);
const TRIE = Uint8Array.of(KIND.trie);
const LINK = Uint8Array.of(0);
/** A suffix that sorts after every chunk in a node, for use as the end of a range. */
const NODE_END = new Uint8Array(CHUNK_BYTES + 1).fill(0xff);

export function readableWithTrie(rows: ReadableRows): ReadableRows {
  return { get: (key) => rows.get(rowKeyOf(key)), range: (from, below) => rangeOf(rows, from, below) };
}

/** Wraps `rows` to accept keys of any length. Writing the first long key sets `head.hasTrie`. */
export function writableWithTrie(rows: WritableRows, head: Pick<Head, 'hasTrie'>): WritableRows {
  return {
    get: (key) => rows.get(rowKeyOf(key)),
    range: (from, below) => (head.hasTrie ? rangeOf(rows, from, below) : rows.range(from, below)),
    isTimeToPause: () => rows.isTimeToPause?.() === true,
    set: (key, value) => {
      if (key.length <= KEY_BYTES_MAX) return rows.set(key, value);
      head.hasTrie = true;
      const { links, leaf } = pathOf(key);
      if (rows.get(leaf) === undefined) count(rows, links, 1);
      rows.set(leaf, value);
    },
    delete: (key) => {
      if (key.length <= KEY_BYTES_MAX) return rows.delete(key);
      const { links, leaf } = pathOf(key);
      if (rows.get(leaf) === undefined) return;
      count(rows, links, -1);
      rows.delete(leaf);
    },
  };
}

/** Returns the key of the stored row that holds the value for `key`. */
export function rowKeyOf(key: Uint8Array): Uint8Array {
  return key.length <= KEY_BYTES_MAX ? key : pathOf(key).leaf;
}

function pathOf(key: Uint8Array): { readonly links: Uint8Array[]; readonly leaf: Uint8Array } {
  const links: Uint8Array[] = [];
  let [node, at]: [Uint8Array, number] = [FIRST_NODE, 0];
  for (; key.length - at > CHUNK_BYTES; at += CHUNK_BYTES) {
    const link = joined([TRIE, node, key.subarray(at, at + CHUNK_BYTES), LINK]);
    links.push(link);
    node = sha256(link);
  }
  return { links, leaf: joined([TRIE, node, key.subarray(at)]) };
}

/**
 * Updates the row counts along a path after its last node has gained or lost a row. A link exists only while the node
 * behind it has rows.
 */
function count(rows: WritableRows, links: readonly Uint8Array[], more: 1 | -1): void {
  for (const link of [...links].reverse()) {
    const row = rows.get(link);
    const before = row === undefined ? 0 : new ByteReader(row, 'a link of a long key').varint();
    const now = before + more;
    if (now === 0) rows.delete(link);
    else rows.set(link, new ByteWriter(8).varint(now).done());
    if (before > 0 && now > 0) return;
  }
}

/** Merges ordinary rows and trie rows in key order, without ever having two range iterators open at once. */
function* rangeOf(rows: ReadableRows, from: Uint8Array, below: Uint8Array | undefined): Iterable<Row> {
  for (let next = from; ;) {
    const long = firstIn(rows, next, below);
    yield* rows.range(next, long?.key ?? below);
    if (long === undefined) return;
    yield long;
    next = after(long.key);
  }
}

/** The first row of the trie with from ≤ key < below. */
function firstIn(rows: ReadableRows, from: Uint8Array, below: Uint8Array | undefined): Row | undefined {
  const isInside = (key: Uint8Array): boolean => below === undefined || compareBytes(key, below) < 0;
  // Walk up the path of `from` until a node has a row at or after that path.
  const { links, leaf } = pathOf(from);
  let row = firstOfNode(rows, leaf);
  while (row === undefined) {
    const link = links.pop();
    if (link === undefined) return undefined;
    row = firstOfNode(rows, after(link));
  }
  const chunks = [from.subarray(0, links.length * CHUNK_BYTES), chunkOf(row)];
  if (!isInside(joined(chunks))) return undefined;
  // Then walk down to a leaf, always taking the first row of each node.
  while (row.key.length > CHUNK_AT + CHUNK_BYTES) {
    row = firstOfNode(rows, joined([TRIE, sha256(row.key)]));
    if (row === undefined) throw new Error('the rest of a long key is missing');
    chunks.push(chunkOf(row));
  }
  const key = joined(chunks);
  return isInside(key) ? { key, value: row.value } : undefined;
}

/** The first row from this key on that is in the same node. */
function firstOfNode(rows: ReadableRows, from: Uint8Array): Row | undefined {
  for (const row of rows.range(from, joined([from.subarray(0, CHUNK_AT), NODE_END]))) return row;
  return undefined;
}

function chunkOf({ key }: Row): Uint8Array {
  return key.subarray(CHUNK_AT, CHUNK_AT + CHUNK_BYTES);
}
