/** Goal: header blocks are read as RFC 7541 says, and what is none ends the connection. Method: the examples of its appendix C. */
import { describe, expect, test } from '@jest/globals';
import { ConnectionError } from '#shared/rpc/server/frames.ts';
import { HeaderDecoder } from '#shared/rpc/server/hpack.ts';
import { decodeHuffman } from '#shared/rpc/server/huffman.ts';
import { Prng } from '../../../support/prng.ts';
import { encodeHuffman } from '../../../support/http2-reference.ts';

const LIMITS = { bytesMax: 16_384, fieldsMax: 100 };

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');

function decode(decoder: HeaderDecoder, block: string) {
  const bytes = hex(block);
  const { method, scheme, path, metadata, fault } = decoder.decode(bytes, 0, bytes.length);
  return { method, scheme, path, fields: metadata.map(({ name, value }) => `${name}: ${value}`), fault };
}

describe('a connection reads requests one after the other, and keeps what it is told to (C.3, C.4)', () => {
  const requests = [
    { method: 'GET', scheme: 'http', path: '/', fields: [], fault: undefined },
    { method: 'GET', scheme: 'http', path: '/', fields: ['cache-control: no-cache'], fault: undefined },
    { method: 'GET', scheme: 'https', path: '/index.html', fields: ['custom-key: custom-value'], fault: undefined },
  ];
  test.each([
    [
      'plain',
      [
        '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
        '8286 84be 5808 6e6f 2d63 6163 6865',
        '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
      ],
    ],
    [
      'with Huffman codes',
      [
        '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
        '8286 84be 5886 a8eb 1064 9cbf',
        '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
      ],
    ],
  ])('%s', (_, blocks) => {
    const decoder = new HeaderDecoder(LIMITS);
    expect(blocks.map((block) => decode(decoder, block))).toEqual(requests);
  });
});

test('fields that the table drops for newer ones cannot be named any more', () => {
  const decoder = new HeaderDecoder(LIMITS);
  const kept = (name: string, bytes: number): string =>
    Buffer.concat([
      Buffer.from([0x40, 1]),
      Buffer.from(name),
      Buffer.from([0x7f, 0x80 | ((bytes - 127) & 127), (bytes - 127) >> 7]),
      Buffer.alloc(bytes, 97),
    ]).toString('hex');
  decode(decoder, kept('a', 2_000));
  decode(decoder, kept('b', 2_000));
  expect(decode(decoder, 'bf').fields[0]).toMatch(/^a: aaa/);
  decode(decoder, kept('c', 2_000));
  expect(decode(decoder, 'bf').fields[0]).toMatch(/^b: aaa/);
  expect(() => decode(decoder, 'c0')).toThrow('which the table does not have');
  // An empty table drops all.
  expect(() => decode(decoder, '20 be')).toThrow('which the table does not have');
});

test.each([
  ['index 0', '80'],
  ['an index that nobody gave', 'be'],
  ['a number without an end', '7f ff ff ff ff ff 01'],
  ['a block that ends within a number', 'ff'],
  ['a text that goes beyond the block', '40 0a 61'],
  ['a Huffman code with the end of a string in it', '40 84 ff ff ff ff 01 61'],
  ['a Huffman code with eight bits of padding', '40 82 1f ff 01 61'],
  ['a table that is too large', '3f e2 1f'],
  ['a new size of the table after a field', '82 20'],
])('%s ends the connection', (_, block) => {
  expect(() => decode(new HeaderDecoder(LIMITS), block)).toThrow(ConnectionError);
});

test.each([
  ['a capital in a name', '40 01 41 01 61'],
  ['a line end in a value', '40 01 61 01 0a'],
  ['a path after other fields', '40 01 61 01 61 84'],
  ['two paths', '84 84'],
  ['a field of HTTP/1', '40 0a 636f6e6e656374696f6e 01 61'],
])('%s is malformed', (_, block) => {
  expect(decode(new HeaderDecoder(LIMITS), block).fault).toBe('malformed');
});

test('more fields than allowed are not kept, and the table stays right', () => {
  const decoder = new HeaderDecoder({ bytesMax: 100, fieldsMax: 100 });
  const [first, second] = ['40 01 61 01 61', '40 01 62 01 62'];
  const all = decode(decoder, `${first} ${second} be bf be bf`);
  expect(all).toMatchObject({ fault: 'headers.size.max', fields: ['a: a', 'b: b'] });
  expect(decode(decoder, 'be').fields).toEqual(['b: b']);
});

test('every text comes back from its Huffman code', () => {
  const prng = new Prng(7);
  const every = Uint8Array.from({ length: 256 }, (_, i) => i);
  const texts = [
    every,
    ...Array.from({ length: 200 }, () => Uint8Array.from({ length: prng.below(40) }, () => prng.below(256))),
  ];
  for (const text of texts) {
    const code = encodeHuffman(text);
    expect(decodeHuffman(code, 0, code.length)).toBe(Buffer.from(text).toString('latin1'));
  }
});
