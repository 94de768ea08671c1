/** Decodes strings with the Huffman code of header compression (RFC 7541, section 5.2), four bits at a time. */
import { HUFFMAN_BITS } from './tables.ts';

const END_OF_STRING = 256;
const FAULT = -1;
/** A string ends with at most this many padding bits, all of which are ones. */
const PADDING_BITS_MAX = 7;

/**
 * The tree of the Huffman code. Each node has two children: the index of another node, or a leaf that is stored as `-1
 * - byte`.
 */
type Tree = [zero: number, one: number][];

function makeTree(): Tree {
  const tree: Tree = [[0, 0]];
  const order = HUFFMAN_BITS.map((bits, byte) => ({ bits, byte })).sort((a, b) => a.bits - b.bits || a.byte - b.byte);
  let code = 0;
  let length = 0;
  for (const { bits, byte } of order) {
    // Codes have at most 30 bits, so this shift never reaches the sign bit.
    code <<= bits - length;
    length = bits;
    let node = 0;
    for (let at = bits - 1; at > 0; at--) {
      const children = tree[node] as Tree[number];
      const bit = (code >>> at) & 1;
      if (children[bit] === 0) children[bit] = tree.push([0, 0]) - 1;
      node = children[bit] as number;
    }
    (tree[node] as Tree[number])[code & 1] = -1 - byte;
    code++;
  }
  return tree;
}

/**
 * The transition table, indexed by `node * 16 + nibble`. The low 8 bits of an entry are the next node. The higher bits
 * are the decoded byte plus one, or 0 if no byte was completed.
 */
const STEPS = new Int32Array(256 * 16);
/** Has a 1 for each node at which a string may end, that is, after valid padding. */
const MAY_END = new Uint8Array(256);

function makeSteps(): void {
  const tree = makeTree();
  for (let from = 0; from < tree.length; from++)
    for (let bits = 0; bits < 16; bits++) {
      let node = from;
      let completed = 0;
      for (let at = 3; at >= 0 && completed !== FAULT; at--) {
        node = (tree[node] as Tree[number])[(bits >>> at) & 1] as number;
        if (node >= 0) continue;
        const byte = -1 - node;
        completed = byte === END_OF_STRING ? FAULT : byte + 1;
        node = 0;
      }
      STEPS[from * 16 + bits] = completed === FAULT ? FAULT : node | (completed << 8);
    }
  for (let bits = 0, node = 0; bits <= PADDING_BITS_MAX; bits++) {
    MAY_END[node] = 1;
    node = (tree[node] as Tree[number])[1];
  }
}
makeSteps();

/** The largest ratio of decoded to encoded size, since the shortest code has five bits. */
const GROWTH = 8 / 5;
let decoded = Buffer.allocUnsafeSlow(4_096);

/** Decodes the range [from, to) of `bytes` as a Latin-1 string. Returns undefined if the code is invalid. */
export function decodeHuffman(bytes: Buffer, from: number, to: number): string | undefined {
  const most = Math.ceil((to - from) * GROWTH);
  if (most > decoded.length) decoded = Buffer.allocUnsafeSlow(most);
  let node = 0;
  let length = 0;
  for (let at = from; at < to; at++) {
    const byte = bytes[at] as number;
    for (const bits of [byte >> 4, byte & 15]) {
      const step = STEPS[node * 16 + bits] as number;
      if (step === FAULT) return undefined;
      if (step > 255) decoded[length++] = (step >> 8) - 1;
      node = step & 255;
    }
  }
  return MAY_END[node] === 1 ? decoded.toString('latin1', 0, length) : undefined;
}
