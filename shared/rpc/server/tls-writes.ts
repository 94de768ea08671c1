/**
 * R14: limits the memory that a TLS connection retains from its writes. Node encrypts a whole write into one buffer
 * outside the heap, and keeps that buffer until the connection closes. No budget accounts for it, so large writes are
 * split into sequential pieces.
 */
import type { Writable } from 'node:stream';

const PIECE_BYTES = 64 * 1024;
/**
 * The larger piece size for a limited number of connections. Each piece takes a tick of the event loop, so small pieces
 * are slow in a busy process.
 */
const LARGE_PIECE_BYTES = 1024 * 1024;
/** Maximum number of client connections that may use large pieces, first come first served. Members always may. */
export const LARGE_WRITERS_MAX = 32;

let largeWriters = 0;
const unwritten = new WeakMap<Writable, readonly Buffer[]>();

type Chunks = { chunk: Buffer | string; encoding: BufferEncoding }[];
type Done = (error?: Error | null) => void;

export function boundWrites(socket: Writable, isMember: boolean): void {
  let isLarge = isMember;
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket) as (chunks: Chunks, done: Done) => void;
  const inPieces = (chunks: Chunks, done: Done): void => {
    const rest = chunks
      .map(({ chunk, encoding }) => (typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk))
      .reverse();
    unwritten.set(socket, rest);
    const next: Done = (error) => {
      if (error instanceof Error || rest.length === 0) {
        done(error);
        return;
      }
      isLarge ||= mayWriteLarge(socket);
      writev(takePiece(rest, isLarge ? LARGE_PIECE_BYTES : PIECE_BYTES), next);
    };
    next();
  };
  socket._write = (chunk: Buffer | string, encoding, done) => {
    if (chunk.length <= PIECE_BYTES) write(chunk, encoding, done);
    else inPieces([{ chunk, encoding }], done);
  };
  socket._writev = (chunks: Chunks, done) => {
    if (chunks.reduce((sum, { chunk }) => sum + chunk.length, 0) <= PIECE_BYTES) writev(chunks, done);
    else inPieces(chunks, done);
  };
}

/**
 * Returns the bytes of the current write that have not been passed to TLS yet. A falling value shows that a slow reader
 * is making progress.
 */
export function unwrittenBytes(socket: Writable): number {
  return unwritten.get(socket)?.reduce((sum, { length }) => sum + length, 0) ?? 0;
}

/**
 * Claims one of the `LARGE_WRITERS_MAX` places. It is held until the connection closes, because Node keeps the buffer
 * that long.
 */
function mayWriteLarge(socket: Writable): boolean {
  if (socket.destroyed || largeWriters >= LARGE_WRITERS_MAX) return false;
  largeWriters++;
  socket.once('close', () => largeWriters--);
  return true;
}

/**
 * Removes up to `bytes` bytes from `rest`. The array is in reverse order, because `shift` would copy all of a long
 * array.
 */
function takePiece(rest: Buffer[], bytes: number): Chunks {
  const piece: Chunks = [];
  for (let left = bytes; left > 0 && rest.length > 0;) {
    const first = rest.pop() as Buffer;
    if (first.length > left) rest.push(first.subarray(left));
    piece.push({ chunk: first.subarray(0, left), encoding: 'binary' });
    left -= first.length;
  }
  return piece;
}
