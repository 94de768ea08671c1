/**
 * Keeps a busy member with TLS reading. Node's HTTP/2 stops reading while it writes, and a write with TLS lasts until the next tick of the
 * event loop. A caller that writes in every tick would get only 16 to 64 KiB in each, however much waits: with long ticks, a learner
 * would fall behind. So what waits is read here, and given to TLS. A stream in between does that too, but nearly doubles the cost of a message.
 *
 * It has a price: grpc-js drops the messages that it has not handed on when a call ends with an error, and here many arrive at once.
 * Members ask again for what they have missed. Clients would get more unknown outcomes, so they do not read ahead.
 */
import { readSync } from 'node:fs';
import type { Readable } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { handleOf } from './server/handshakes.ts';

/** After so many bytes it looks whether more wait, so that few small messages cost no call of the system. */
const LOOK_BYTES = 8 * 1024;
/** HTTP/2 copies all that it has not parsed for each record that it gets. So it gets only so much, and only when it has little left. */
const AHEAD_BYTES = 512 * 1024;
const UNPARSED_BYTES_MAX = 16 * 1024;
/** A piece keeps the buffer that it lies in, so it is copied out of a larger one than this. */
const BUFFER_BYTES_MAX = 64 * 1024;

const scratch = Buffer.allocUnsafeSlow(AHEAD_BYTES);

export class ReadAhead {
  readonly #socket: TLSSocket;
  /** What has arrived since the last look. */
  #bytes = 0;
  #unparsedBytes = 0;
  #isPlanned = false;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
  }

  /** Call it for each stream on the socket. Its `data` would not do: for a slow reader, that comes long after a piece has arrived. */
  follow(stream: Readable): void {
    const push = stream.push.bind(stream);
    stream.push = (piece: Buffer | null) => {
      if (piece === null) return push(null);
      this.#arrived(piece);
      return push(piece.buffer.byteLength > BUFFER_BYTES_MAX ? Buffer.from(piece) : piece);
    };
  }

  #arrived(piece: Buffer): void {
    this.#bytes += piece.length;
    // A piece is a part of the buffer that HTTP/2 is parsing.
    this.#unparsedBytes = piece.buffer.byteLength - piece.byteOffset - piece.length;
    if (this.#isPlanned || this.#bytes < LOOK_BYTES) return;
    this.#isPlanned = true;
    setImmediate(this.#look);
  }

  readonly #look = (): void => {
    this.#isPlanned = false;
    const handle = handleOf(this.#socket);
    if (handle === undefined || this.#socket.destroyed || this.#unparsedBytes > UNPARSED_BYTES_MAX) return;
    this.#bytes = 0;
    const count = this.#read(handle.fd);
    if (count > 0) handle.receive(scratch.subarray(0, count));
  };

  /** 0 if nothing waits, or if the other side has ended the connection: Node's next read finds that out. */
  #read(fd: number): number {
    try {
      return readSync(fd, scratch);
    } catch (error) {
      // The system reports an error only once.
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') this.#socket.destroy(error as Error);
      return 0;
    }
  }
}
