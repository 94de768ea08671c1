import type { Content } from './port.ts';

/**
 * Regroups a byte stream into pieces of exactly `size` bytes, followed by one shorter piece, which may be empty. So the
 * last piece can be recognised by its length. The first piece has `firstSize` bytes.
 */
export async function* inPieces(content: Content, size: number, firstSize = size): AsyncGenerator<Buffer, void> {
  let buffered: Uint8Array[] = [];
  let lacking = firstSize;
  for await (let rest of content) {
    while (rest.length >= lacking) {
      const piece = Buffer.concat([...buffered, rest.subarray(0, lacking)]);
      rest = rest.subarray(lacking);
      buffered = [];
      lacking = size;
      yield piece;
    }
    buffered.push(rest);
    lacking -= rest.length;
  }
  yield Buffer.concat(buffered);
}
