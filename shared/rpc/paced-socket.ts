/** A socket as Node's server for HTTP/1 sees it. That server would parse whatever comes at once, from all connections in one turn. */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { reset } from './server/reset.ts';
import type { Turns, Work } from './server/turns.ts';

/** Bytes that are parsed at a time: about a millisecond of work, whatever they are. */
const PIECE_BYTES = 2_048;

export class PacedSocket extends Duplex {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  readonly #socket: Socket;
  readonly #turns: Turns;
  readonly #caller: string;
  /** What came, and was not handed on. The socket is paused until it was. */
  #rest: Buffer = Buffer.alloc(0);
  #isWanted = false;
  #isInLine = false;

  constructor(socket: Socket, turns: Turns, caller: string) {
    // What waited in a buffer here would be parsed outside the turns.
    super({ readableHighWaterMark: 1, decodeStrings: false });
    this.remoteAddress = socket.remoteAddress;
    this.remotePort = socket.remotePort;
    this.#socket = socket;
    this.#turns = turns;
    this.#caller = caller;
    socket.on('data', (chunk: Buffer) => {
      this.#rest = chunk;
      socket.pause();
      this.#plan();
    });
    socket.on('end', this.#plan);
    socket.on('timeout', () => this.emit('timeout'));
    // It is followed by `close`.
    socket.on('error', () => undefined);
    socket.on('close', () => this.destroy());
  }

  readonly #plan = (): void => {
    if (this.#isInLine || !this.#isWanted || (this.#rest.length === 0 && !this.#socket.readableEnded)) return;
    this.#isInLine = true;
    this.#turns.do(this.#caller, this.#work);
  };

  readonly #work: Work = (until) => {
    while (this.#rest.length > 0 && this.#isWanted && !this.destroyed) {
      const piece = this.#rest.subarray(0, PIECE_BYTES);
      this.#rest = this.#rest.subarray(PIECE_BYTES);
      this.#isWanted = this.push(piece);
      if (this.#rest.length > 0 && performance.now() >= until) return false;
    }
    this.#isInLine = false;
    if (this.#rest.length > 0) return true;
    if (this.#socket.readableEnded) this.push(null);
    else this.#socket.resume();
    return true;
  };

  override _read(): void {
    this.#isWanted = true;
    // Within this call, a piece would go to the buffer.
    queueMicrotask(this.#plan);
  }

  override _writev(
    pieces: readonly { readonly chunk: Buffer | string; readonly encoding: BufferEncoding }[],
    done: (error?: Error | null) => void,
  ): void {
    this.#socket.cork();
    for (const [at, { chunk, encoding }] of pieces.entries())
      this.#socket.write(chunk, encoding, at === pieces.length - 1 ? done : undefined);
    this.#socket.uncork();
  }

  override _final(done: () => void): void {
    this.#socket.end(done);
  }

  override _destroy(_error: Error | null, done: () => void): void {
    // The caller has not taken what it was sent before.
    if (this.#socket.writableLength > 0) reset(this.#socket);
    else this.#socket.destroy();
    done();
  }

  /** For connections that wait for their next request. */
  setTimeout(ms: number): void {
    this.#socket.setTimeout(ms);
  }

  /** After the last answer. */
  destroySoon(): void {
    this.end(() => this.destroy());
  }
}
