/**
 * Bounds what the certificates of a caller cost before anybody knows who it is. OpenSSL takes 100 KB of them, and checks all of a chain
 * that it already knows to be untrusted: many seconds in one piece, and megabytes. Node has no setting for either.
 *
 * Node's TLS reads from the system by itself, and a stream in between makes every call a fifth more costly. So it is stopped for the one
 * part of the handshake that holds the certificates, and gets that part from here.
 */
import { readSync } from 'node:fs';
import type { Server, TLSSocket } from 'node:tls';

/** What a caller may send between the server's hello and the end of the handshake. A chain of four RSA keys of 4,096 bits needs 7 KiB. */
export const CERTIFICATES_BYTES_MAX = 10 * 1024;

/** Every handshake may cost this much processor time. Milliseconds. */
const USUAL_MS = 2;
/** An address waits so many times as long as it cost beyond that without a valid certificate. */
const WAIT_FACTOR = 9;

/** Nothing says when bytes have come. The pause between two looks is this part of the time so far, up to a limit. */
const PAUSE_PART = 1 / 4;
const PAUSE_MS_MAX = 1_000;

/** TLS 1.3 makes this key before the server's hello leaves. Only with that hello can the caller encrypt its certificates. */
const HELLO_KEY = 'SERVER_HANDSHAKE_TRAFFIC_SECRET ';

/** Not documented by Node, which itself uses `receive` for bytes that were read before TLS began. */
interface Handle {
  /** Negative once it is closed, and on Windows. */
  readonly fd: number;
  readStart(): void;
  readStop(): void;
  receive(bytes: Buffer): void;
}

const scratch = Buffer.allocUnsafeSlow(CERTIFICATES_BYTES_MAX);

/** A caller that sends too much is reported as `tlsClientError`. */
export function boundHandshakes(server: Server): void {
  const waiting = new Set<string>();
  server.on('keylog', (line: Buffer, socket: TLSSocket) => {
    if (line.toString('latin1', 0, HELLO_KEY.length) !== HELLO_KEY) return;
    const { _handle: handle } = socket as unknown as { readonly _handle: Handle | null };
    if (handle !== null && handle.fd >= 0) new Handshake(socket, handle, waiting).begin();
  });
}

class Handshake {
  readonly #socket: TLSSocket;
  readonly #handle: Handle;
  /** The addresses whose handshakes do not go on for now. */
  readonly #waiting: Set<string>;
  readonly #address: string;
  readonly #began = performance.now();
  #leftBytes = CERTIFICATES_BYTES_MAX;
  /** In processor time. What is done for the caller from then on is no cost of its handshake. */
  #endedAt: number | undefined;

  constructor(socket: TLSSocket, handle: Handle, waiting: Set<string>) {
    this.#socket = socket;
    this.#handle = handle;
    this.#waiting = waiting;
    this.#address = socket.remoteAddress ?? '';
  }

  begin(): void {
    this.#handle.readStop();
    // First, so that those who get the socket find it as Node left it.
    this.#socket.prependOnceListener('secure', () => {
      this.#endedAt = processorMs();
      this.#handle.readStart();
    });
    this.#plan();
  }

  get #isOver(): boolean {
    return this.#endedAt !== undefined || this.#socket.destroyed;
  }

  #plan(): void {
    if (this.#isOver) return;
    const pauseMs = Math.ceil((performance.now() - this.#began) * PAUSE_PART);
    setTimeout(this.#look, Math.min(pauseMs, PAUSE_MS_MAX)).unref();
  }

  readonly #look = (): void => {
    if (this.#isOver) return;
    if (this.#leftBytes === 0) {
      const why = `its certificates take more than ${CERTIFICATES_BYTES_MAX} bytes, which is a fixed limit: show a shorter chain`;
      this.#socket.destroy(new Error(why));
      return;
    }
    const bytes = this.#waiting.has(this.#address) ? undefined : this.#read();
    if (bytes === 0) this.#socket.destroy();
    else if (bytes !== undefined) this.#feed(bytes);
    this.#plan();
  };

  /** How many bytes are now in `scratch`. Undefined: none have come. 0: the caller has left. */
  #read(): number | undefined {
    try {
      // The descriptor is asked for each time: after a close, its number may be that of another file.
      return readSync(this.#handle.fd, scratch, 0, this.#leftBytes, null);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? undefined : 0;
    }
  }

  /** The time counts, and not the verdict: a caller can leave after its chain was checked, and before there is one. */
  #feed(bytes: number): void {
    this.#leftBytes -= bytes;
    const before = processorMs();
    this.#handle.receive(scratch.subarray(0, bytes));
    const excessMs = (this.#endedAt ?? processorMs()) - before - USUAL_MS;
    if (excessMs <= 0 || this.#socket.authorized) return;
    this.#waiting.add(this.#address);
    setTimeout(() => this.#waiting.delete(this.#address), excessMs * WAIT_FACTOR).unref();
  }
}

/** Not the clock, which on a busy machine would mostly count other processes. It does count the other threads of this one. */
function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
