/** Limits what the answers on an HTTP/2 session may cost this process, where grpc-js has no option for it. */
import type { ClientHttp2Session, ClientHttp2Stream, Http2Session, IncomingHttpHeaders } from 'node:http2';
import type { ReadAhead } from './read-ahead.ts';

/** A flag, and the length of the message. */
const PREFIX_BYTES = 5;
/** What the pieces of one message may keep in memory, and what each counts for at least. The largest message may come in pieces of 256 bytes. */
const KEPT_BYTES_MAX = 64 * 1024 * 1024;
const PIECE_BYTES = 4 * 1024;
const OUTLIVE_MS = 1_000;

/**
 * Calls on this session take no compressed answers, and say so: a few kilobytes would become megabytes, which flow control does not see.
 * A call fails if its answer is compressed all the same, or comes in very small pieces.
 */
export function guardSession(session: ClientHttp2Session, readAhead: ReadAhead | undefined): void {
  let isKept = false;
  const request = session.request.bind(session);
  session.request = (headers, options) => {
    // Not before, because grpc-js removes all listeners once the session is connected.
    if (!isKept) outliveStreams(session);
    isKept = true;
    const stream = request({ ...headers, 'grpc-accept-encoding': 'identity' }, options);
    // These listeners come before those of grpc-js.
    stream.once('response', (answer: IncomingHttpHeaders) => {
      if ('grpc-encoding' in answer) answer['grpc-encoding'] = 'identity';
    });
    limitPieces(stream);
    readAhead?.follow(stream);
    return stream;
  };
}

/**
 * Keeps the native part of a connected session until its streams are freed. Node frees them a turn after they end, and aborts the process if
 * it collects the session before that while one still holds headers, as after an invalid header. Seen in Node 20 and 24.
 */
export function outliveStreams(session: Http2Session): void {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'kHandle');
  const handle: unknown = key === undefined ? undefined : Reflect.get(session, key);
  session.once('close', () => {
    setTimeout(() => handle, OUTLIVE_MS).unref();
  });
}

/** grpc-js keeps every piece until its message is whole, and a piece keeps all the bytes that were read from the socket with it. */
function limitPieces(stream: ClientHttp2Stream): void {
  const framing = new Framing();
  let keptBytes = 0;
  let lastRead: ArrayBufferLike | undefined;
  stream.on('data', (piece: Buffer) => {
    if (framing.endsIn(piece) > 0) {
      keptBytes = 0;
      lastRead = undefined;
      return;
    }
    keptBytes += Math.max(PIECE_BYTES, piece.buffer === lastRead ? 0 : piece.buffer.byteLength);
    lastRead = piece.buffer;
    if (keptBytes > KEPT_BYTES_MAX) stream.destroy(new Error('the server sent a message in too many small pieces'));
  });
}

/** Follows the boundaries of gRPC messages through the pieces of a stream. */
export class Framing {
  #prefixRead = 0;
  #left = 0;

  /** How many messages end in this piece. */
  endsIn(piece: Buffer): number {
    // Most pieces are one whole message.
    const length = piece.length - PREFIX_BYTES;
    if (this.#prefixRead === 0 && length >= 0 && piece.readUInt32BE(1) === length) return 1;
    let ends = 0;
    for (let at = 0; at < piece.length;) {
      if (this.#prefixRead < PREFIX_BYTES) {
        if (this.#prefixRead++ > 0) this.#left = this.#left * 256 + piece.readUInt8(at);
        at++;
      } else {
        const bytes = Math.min(this.#left, piece.length - at);
        this.#left -= bytes;
        at += bytes;
      }
      if (this.#prefixRead < PREFIX_BYTES || this.#left > 0) continue;
      this.#prefixRead = 0;
      ends++;
    }
    return ends;
  }
}
