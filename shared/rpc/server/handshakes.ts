/**
 * Limits the bytes of a caller's TLS handshake. OpenSSL would take 100 KB of certificates from an unauthenticated client, and Node has no setting for that.
 *
 * Node's TLS reads from the system by itself, and a stream in between makes every call a fifth more costly. So it is stopped for the
 * handshake, and gets that from here.
 */
import { constants } from 'node:crypto';
import { readSync } from 'node:fs';
import { TLSSocket } from 'node:tls';
import type { Server } from 'node:tls';

/** What a caller may send before the server's hello. A key share for ML-KEM needs 1.2 KiB, and a session ticket of another server may hold the caller's certificate. */
const HELLO_BYTES_MAX = 12 * 1024;
/** What it may send from then to the end of the handshake. A chain of four RSA keys of 4,096 bits needs 7 KiB. */
export const CERTIFICATES_BYTES_MAX = 10 * 1024;

const LARGE_HELLO = `its hello takes more than ${HELLO_BYTES_MAX} bytes, which is a fixed limit`;
const LARGE_CHAIN = `its certificates take more than ${CERTIFICATES_BYTES_MAX} bytes, which is a fixed limit: show a shorter chain`;

/** SSL_OP_NO_RX_CERTIFICATE_COMPRESSION, which Node does not name. */
const NO_COMPRESSION = 2 ** 34;

/** Options for a server: each caller shows its certificates in full. A resumed session would skip their check, and compression or the renegotiation of TLS 1.2 their limit. */
export const FULL_HANDSHAKES = {
  secureOptions:
    constants.SSL_OP_NO_TICKET +
    constants.SSL_OP_NO_RENEGOTIATION +
    constants.SSL_OP_CIPHER_SERVER_PREFERENCE +
    NO_COMPRESSION,
  /** It is among the options above. Node would add it in a way that cuts them to 32 bits. */
  honorCipherOrder: false,
} as const;

/** Nothing says when bytes have come. The pause between two looks is this part of the time so far, up to a limit. */
const PAUSE_PART = 1 / 4;
const PAUSE_MS_MAX = 1_000;

/** TLS 1.3 makes this key before the server's hello leaves. Only with that hello can the caller encrypt its certificates. In TLS 1.2, they share the limit of the hello. */
const HELLO_KEY = 'CLIENT_HANDSHAKE_TRAFFIC_SECRET ';

/** Not documented by Node, which itself uses `receive` for bytes that were read before TLS began. */
interface Handle {
  /** Negative once it is closed, and on Windows. */
  readonly fd: number;
  /** While it is true, Node does not call `readStart`. */
  reading: boolean;
  readStart(): void;
  readStop(): void;
  receive(bytes: Buffer): void;
}

const scratch = Buffer.allocUnsafeSlow(HELLO_BYTES_MAX);

/** What each server does with a new socket. */
let onSockets: WeakMap<object, (socket: TLSSocket) => void> | undefined;

/** No event of Node names a socket before its hello was handled. So this follows its private `_init`; other servers are left alone. */
function onNewSocket(server: Server, onSocket: (socket: TLSSocket) => void): void {
  if (onSockets === undefined) {
    const known = (onSockets = new WeakMap<object, (socket: TLSSocket) => void>());
    const prototype = TLSSocket.prototype as unknown as { _init(...args: unknown[]): unknown };
    const init = Reflect.get(prototype, '_init');
    prototype._init = function (this: TLSSocket, ...args) {
      const result = init.apply(this, args);
      // A client's socket has none, whatever Node's types say.
      const { server } = this as { readonly server?: object };
      if (server) known.get(server)?.(this);
      return result;
    };
  }
  onSockets.set(server, onSocket);
}

/** A caller that sends too much in its handshake is reported as `tlsClientError`. */
export function boundHandshakes(server: Server): void {
  const handshakes = new WeakMap<TLSSocket, Handshake>();
  onNewSocket(server, (socket) => {
    const handle = handleOf(socket);
    if (handle !== undefined) handshakes.set(socket, new Handshake(socket, handle));
  });
  server.on('keylog', (line: Buffer, socket: TLSSocket) => {
    if (line.toString('latin1', 0, HELLO_KEY.length) === HELLO_KEY) handshakes.get(socket)?.greeted();
  });
}

/** Undefined if the socket has no descriptor from which to read. */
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
    // Node keeps the address once it was asked for. A refusal is logged after the socket has ended.
    Reflect.get(socket, 'remoteAddress');
    handle.readStop();
    handle.reading = true;
    // First, so that those who get the socket find it as Node left it.
    socket.prependOnceListener('secure', () => {
      this.#isSecure = true;
      handle.readStart();
    });
    this.#plan();
  }

  /** The server's hello leaves, and the caller's certificates come next. */
  greeted(): void {
    this.#began = performance.now();
    this.#leftBytes = CERTIFICATES_BYTES_MAX;
    this.#tooMuch = LARGE_CHAIN;
  }

  get #isOver(): boolean {
    return this.#isSecure || this.#socket.destroyed;
  }

  #plan(): void {
    if (this.#isOver) return;
    const pauseMs = Math.ceil((performance.now() - this.#began) * PAUSE_PART);
    // A socket that does not read keeps no process alive, so this must: a stop waits for it.
    setTimeout(this.#look, Math.min(pauseMs, PAUSE_MS_MAX));
  }

  readonly #look = (): void => {
    if (this.#isOver) return;
    if (this.#leftBytes === 0) this.#socket.destroy(new Error(this.#tooMuch));
    else this.#feed();
    this.#plan();
  };

  #feed(): void {
    const bytes = this.#read();
    if (bytes === 0) this.#socket.destroy();
    else if (bytes !== undefined) {
      this.#leftBytes -= bytes;
      this.#handle.receive(scratch.subarray(0, bytes));
    }
  }

  /** How many bytes are now in `scratch`. Undefined: none have come. 0: the caller has left. */
  #read(): number | undefined {
    try {
      // The descriptor is asked for each time: after a close, its number may be that of another file.
      return readSync(this.#handle.fd, scratch, 0, this.#leftBytes, null);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? undefined : 0;
    }
  }
}
