import type { Content } from './port.ts';

/**
 * The same bytes in pieces of exactly `size`, and then one that is shorter, perhaps empty. So a piece tells by its
 * length whether it is the last. The first has `firstSize`.
 */
export async function* inPieces(content: Content, size: number, firstSize = size): AsyncGenerator<Buffer, void> {
  let held: Uint8Array[] = [];
  let lacking = firstSize;
  for await (let rest of content) {
    while (rest.length >= lacking) {
      const piece = Buffer.concat([...held, rest.subarray(0, lacking)]);
      rest = rest.subarray(lacking);
      held = [];
      lacking = size;
      yield piece;
    }
    held.push(rest);
    lacking -= rest.length;
  }
  yield Buffer.concat(held);
}
