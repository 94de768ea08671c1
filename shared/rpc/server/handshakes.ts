/**
 * Limits the size of a client's TLS handshake. OpenSSL would accept 100 KB of certificates from an unauthenticated
 * client, and Node has no setting for that.
 *
 * Node's TLS layer reads directly from the socket, and a counting stream in between would make every call 20% more
 * expensive. So its reading is stopped during the handshake, and this file reads the bytes and feeds them in.
 */
import { constants } from 'node:crypto';
import { readSync } from 'node:fs';
import { TLSSocket } from 'node:tls';
import type { Server } from 'node:tls';

/**
 * Maximum bytes from a client before the ServerHello. An ML-KEM key share needs 1.2 KiB, and a session ticket from
 * another server may contain the client's certificate.
 */
const HELLO_BYTES_MAX = 12 * 1024;
/**
 * Maximum bytes from a client between the ServerHello and the end of the handshake. A chain of four 4,096-bit RSA
 * certificates needs 7 KiB.
 */
export const CERTIFICATES_BYTES_MAX = 10 * 1024;

const LARGE_HELLO = `its hello takes more than ${HELLO_BYTES_MAX} bytes, which is a fixed limit`;
const LARGE_CHAIN = `its certificates take more than ${CERTIFICATES_BYTES_MAX} bytes, which is a fixed limit: show a shorter chain`;

/** OpenSSL's SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, for which Node exports no constant. */
const NO_COMPRESSION = 2 ** 34;

/**
 * TLS server options that force a full handshake. Session resumption would skip the certificate check. Certificate
 * compression and TLS 1.2 renegotiation would bypass the size limit.
 */
export const FULL_HANDSHAKES = {
  secureOptions:
    constants.SSL_OP_NO_TICKET +
    constants.SSL_OP_NO_RENEGOTIATION +
    constants.SSL_OP_CIPHER_SERVER_PREFERENCE +
    NO_COMPRESSION,
  /**
   * The server's cipher preference is already set in `secureOptions`. If this were true, Node would add it with a
   * bitwise OR, which truncates the options to 32 bits.
   */
  honorCipherOrder: false,
} as const;

/**
 * No event signals new bytes, so the socket is polled. The polling interval is this fraction of the time waited so far,
 * up to `PAUSE_MS_MAX`.
 */
const PAUSE_PART = 1 / 4;
const PAUSE_MS_MAX = 1_000;

/**
 * The key log line that marks the ServerHello in TLS 1.3; the client cannot encrypt its certificates before then. TLS
 * 1.2 has no such line, so its whole handshake counts against `HELLO_BYTES_MAX`.
 */
const HELLO_KEY = 'CLIENT_HANDSHAKE_TRAFFIC_SECRET ';

/**
 * Node's undocumented handle of a TLS socket. Node itself uses `receive` for bytes that were read before TLS started.
 */
interface Handle {
  /** The file descriptor. It is negative after the socket is closed, and always on Windows. */
  readonly fd: number;
  /** While it is true, Node does not call `readStart`. */
  reading: boolean;
  readStart(): void;
  readStop(): void;
  receive(bytes: Buffer): void;
}

const scratch = Buffer.allocUnsafeSlow(HELLO_BYTES_MAX);

/** For each registered server, the callback for its new sockets. Undefined until `_init` has been patched. */
let onSockets: WeakMap<object, (socket: TLSSocket) => void> | undefined;

/**
 * Calls `onSocket` for each new TLS socket of `server`. Node has no event for a socket before its ClientHello is
 * processed, so this patches the private `_init`. Sockets of other servers are not affected.
 */
function onNewSocket(server: Server, onSocket: (socket: TLSSocket) => void): void {
  if (onSockets === undefined) {
    const known = (onSockets = new WeakMap<object, (socket: TLSSocket) => void>());
    const prototype = TLSSocket.prototype as unknown as { _init(...args: unknown[]): unknown };
    const init = Reflect.get(prototype, '_init');
    prototype._init = function (this: TLSSocket, ...args) {
      const result = init.apply(this, args);
      // An outgoing socket has no `server`, despite Node's types.
      const { server } = this as { readonly server?: object };
      if (server) known.get(server)?.(this);
      return result;
    };
  }
  onSockets.set(server, onSocket);
}

/** Applies the handshake size limits to `server`. A client that exceeds them is reported through `tlsClientError`. */
export function boundHandshakes(server: Server): void {
  const handshakes = new WeakMap<TLSSocket, Handshake>();
  onNewSocket(server, (socket) => {
    const handle = handleOf(socket);
    if (handle !== undefined) handshakes.set(socket, new Handshake(socket, handle));
  });
  server.on('keylog', (line: Buffer, socket: TLSSocket) => {
    if (line.toString('latin1', 0, HELLO_KEY.length) === HELLO_KEY) handshakes.get(socket)?.onServerHello();
  });
}

/** Returns the socket's handle, or undefined if it has no file descriptor to read from. */
function handleOf(socket: TLSSocket): Handle | undefined {
  const { _handle: handle } = socket as unknown as { readonly _handle: Handle | null };
  return handle !== null && handle.fd >= 0 ? handle : undefined;
}

class Handshake {
  readonly #socket: TLSSocket;
  readonly #handle: Handle;
  #began = performance.now();
  #leftBytes = HELLO_BYTES_MAX;
  #tooMuch = LARGE_HELLO;
  #isSecure = false;

  constructor(socket: TLSSocket, handle: Handle) {
    this.#socket = socket;
    this.#handle = handle;
    // Read the address now so that Node caches it. A refusal is logged only after the socket has closed.
    Reflect.get(socket, 'remoteAddress');
    handle.readStop();
    handle.reading = true;
    // Run before the other listeners, so that they get a socket that reads normally again.
    socket.prependOnceListener('secure', () => {
      this.#isSecure = true;
      handle.readStart();
    });
    this.#schedulePoll();
  }

  /** Call this when the ServerHello is sent. It starts the limit for the client's certificates. */
  onServerHello(): void {
    this.#began = performance.now();
    this.#leftBytes = CERTIFICATES_BYTES_MAX;
    this.#tooMuch = LARGE_CHAIN;
  }

  get #isOver(): boolean {
    return this.#isSecure || this.#socket.destroyed;
  }

  #schedulePoll(): void {
    if (this.#isOver) return;
    const pauseMs = Math.ceil((performance.now() - this.#began) * PAUSE_PART);
    // Do not unref this timer. A socket that is not reading does not keep the process alive, but a shutdown waits for
    // it.
    setTimeout(this.#poll, Math.min(pauseMs, PAUSE_MS_MAX));
  }

  readonly #poll = (): void => {
    if (this.#isOver) return;
    if (this.#leftBytes === 0) this.#socket.destroy(new Error(this.#tooMuch));
    else this.#feed();
    this.#schedulePoll();
  };

  #feed(): void {
    const bytes = this.#read();
    if (bytes === 0) this.#socket.destroy();
    else if (bytes !== undefined) {
      this.#leftBytes -= bytes;
      this.#handle.receive(scratch.subarray(0, bytes));
    }
  }

  /**
   * Reads into `scratch` without blocking. Returns the number of bytes, undefined if none are available, or 0 if the
   * client has disconnected.
   */
  #read(): number | undefined {
    try {
      // Get the descriptor from the handle each time, because after a close the same number may belong to another file.
      return readSync(this.#handle.fd, scratch, 0, this.#leftBytes, null);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? undefined : 0;
    }
  }
}
