/**
 * Bounds what the handshake of a caller costs before anybody knows who it is. OpenSSL takes 100 KB of certificates, and checks all of a
 * chain that it already knows to be untrusted: many seconds in one piece, and megabytes. It takes as much of a hello, and looks each key
 * share up among all groups. Node has no setting for any of these.
 *
 * Node's TLS reads from the system by itself, and a stream in between makes every call a fifth more costly. So it is stopped for the
 * handshake, and gets that from here, after `Flight` has looked at the certificates.
 *
 * It also bounds KeyUpdate messages, the part of the handshake that may come again at any time. They bring no data, so no other limit sees them.
 */
import { constants } from 'node:crypto';
import { readSync } from 'node:fs';
import { TLSSocket } from 'node:tls';
import type { Server } from 'node:tls';
import { CERTIFICATES_BYTES_MAX, Flight, NO_COMPRESSION, TOO_MANY_CERTIFICATES } from './flight.ts';
import { LongChains } from './long-chains.ts';

/** What a caller may send before the server's hello. A key share for ML-KEM needs 1.2 KiB, and a session ticket of another server may hold the caller's certificate. */
export const HELLO_BYTES_MAX = 12 * 1024;

/** How much the other side may send before and after the key of the handshake is made, and what is said beyond that. */
interface Bounds {
  readonly before: { readonly bytes: number; readonly why: string };
  readonly after: { readonly bytes: number; readonly why: string };
  /** Undefined: no address is charged. */
  readonly waiting?: Waiting;
}

const HELLO = {
  bytes: HELLO_BYTES_MAX,
  why: `its hello takes more than ${HELLO_BYTES_MAX} bytes, which is a fixed limit`,
};
/** A server also names all authorities that it trusts, which may take 64 KiB. `Flight` limits its certificates. */
const OF_SERVER = { bytes: 96 * 1024, why: 'its handshake takes more than 96 KiB, which is a fixed limit' };

/**
 * Options for a server. A stranger can repeat a recorded hello, and is charged nothing for it here, so no hello may cost much more than
 * another one.
 */
export const CHEAP_HELLOS = {
  /** P-521 costs six times as much as these. OpenSSL knows the hybrid with ML-KEM from version 3.5 on. */
  ecdhCurve: `${/^(?:[0-2]|3\.[0-4])\./.test(process.versions.openssl) ? '' : 'X25519MLKEM768:'}X25519:P-256`,
  /** No session is resumed. OpenSSL would decrypt every ticket that a hello offers, and parse the certificate in each. */
  secureOptions: constants.SSL_OP_NO_TICKET + constants.SSL_OP_CIPHER_SERVER_PREFERENCE + NO_COMPRESSION,
  /** It is among the options above. Node would add it in a way that cuts them to 32 bits. */
  honorCipherOrder: false,
} as const;

/** Every handshake may cost this much processor time. Milliseconds. */
const USUAL_MS = 2;
/** An address waits so many times as long as it cost beyond that without a valid certificate. */
const WAIT_FACTOR = 9;
/** Others may share the address, so the wait ends soon after the trouble. Milliseconds. */
const OWED_MS_MAX = 60_000;

/** Nothing says when bytes have come. The pause between two looks is this part of the time so far, up to a limit. */
const PAUSE_PART = 1 / 4;
const PAUSE_MS_MAX = 1_000;

/** TLS 1.3 makes this key before the server's hello leaves. Only with that hello can the caller encrypt its certificates. */
const HELLO_KEY = 'CLIENT_HANDSHAKE_TRAFFIC_SECRET ';
/** A caller makes this one when it has read that hello. */
const SERVER_KEY = 'SERVER_HANDSHAKE_TRAFFIC_SECRET ';

/** OpenSSL makes this key for each KeyUpdate of the caller. */
const UPDATED_KEY = 'CLIENT_TRAFFIC_SECRET_N ';
/** So many may come in so many milliseconds. Libraries send one after gigabytes. */
export const KEY_UPDATES_MAX = 10;
const KEY_UPDATES_MS = 10_000;
/** TLS still handles all that it has read from a connection that is closed: up to 64 KiB, which cost about this much. Milliseconds. */
const LAST_READ_MS = 50;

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

const longChains = new LongChains();

const distrusted = new WeakSet<TLSSocket>();

/** A trusted authority has signed the caller's certificate, but it is refused here. Its handshake then counts like a stranger's, if this is called synchronously in `secureConnection`. */
export function distrust(socket: TLSSocket): void {
  distrusted.add(socket);
}

/** Whether a line of a server's key log tells of a KeyUpdate. */
export function isKeyUpdate(line: Buffer): boolean {
  return line.toString('latin1', 0, UPDATED_KEY.length) === UPDATED_KEY;
}

/** What each server does with a new socket. */
let onSockets: WeakMap<object, (socket: TLSSocket) => void> | undefined;

/** No event of Node names a socket before its hello was handled. So this follows its private `_init`; other servers are left alone. */
function onNewSocket(server: Server, onSocket: (socket: TLSSocket) => void): void {
  if (onSockets === undefined) {
    const known = (onSockets = new WeakMap<object, (socket: TLSSocket) => void>());
    const prototype = TLSSocket.prototype as unknown as { _init(...args: unknown[]): unknown };
    const init = Reflect.get(prototype, '_init');
    prototype._init = function (this: TLSSocket & { readonly server?: object }, ...args) {
      const result = init.apply(this, args);
      if (this.server) known.get(this.server)?.(this);
      return result;
    };
  }
  onSockets.set(server, onSocket);
}

/** A caller that sends too much in its handshake is reported as `tlsClientError`. `onCutOff` hears of those that do so later. */
export function boundHandshakes(server: Server, onCutOff?: (socket: TLSSocket, why: string) => void): void {
  const waiting = new Waiting();
  const updates = new WeakMap<TLSSocket, { count: number; readonly until: number }>();
  const onUpdate = (socket: TLSSocket): void => {
    const now = performance.now();
    let recent = updates.get(socket);
    if (recent === undefined || now > recent.until)
      updates.set(socket, (recent = { count: 0, until: now + KEY_UPDATES_MS }));
    if (++recent.count <= KEY_UPDATES_MAX || socket.destroyed) return;
    waiting.charge(socket.remoteAddress ?? '', LAST_READ_MS);
    onCutOff?.(
      socket,
      `it renewed its keys (KeyUpdate) more than ${KEY_UPDATES_MAX} times in ${KEY_UPDATES_MS / 1_000} s, which is a fixed limit`,
    );
    socket.destroy();
  };
  const handshakes = new WeakMap<TLSSocket, Handshake | undefined>();
  onNewSocket(server, (socket) => {
    const after = { bytes: CERTIFICATES_BYTES_MAX, why: TOO_MANY_CERTIFICATES };
    handshakes.set(socket, begin(socket, { before: HELLO, after, waiting }));
  });
  server.on('keylog', (line: Buffer, socket: TLSSocket) => {
    if (isKeyUpdate(line)) onUpdate(socket);
    if (line.toString('latin1', 0, HELLO_KEY.length) === HELLO_KEY) handshakes.get(socket)?.greeted(line);
  });
}

/** The same for a caller, in the turn in which it has made the socket. A server that sends too much ends it with an error. */
export function boundHandshakeWithServer(socket: TLSSocket): void {
  const handshake = begin(socket, { before: HELLO, after: OF_SERVER });
  const onKey = (line: Buffer): void => {
    if (line.toString('latin1', 0, SERVER_KEY.length) === SERVER_KEY) handshake?.greeted(line);
  };
  socket.on('keylog', onKey).once('secure', () => socket.off('keylog', onKey));
}

/** Undefined if the socket has no descriptor from which to read. */
export function handleOf(socket: TLSSocket): Handle | undefined {
  const { _handle: handle } = socket as unknown as { readonly _handle: Handle | null };
  return handle !== null && handle.fd >= 0 ? handle : undefined;
}

function begin(socket: TLSSocket, bounds: Bounds): Handshake | undefined {
  const handle = handleOf(socket);
  return handle && new Handshake(socket, handle, bounds).begin();
}

/** The addresses whose handshakes do not go on for now. */
class Waiting {
  /** Milliseconds that each must wait after the wait that has begun. */
  readonly #owedMs = new Map<string, number>();

  has(address: string): boolean {
    return this.#owedMs.has(address);
  }

  /** Waits add up, or many connections that were opened before would cost an address no more than one. */
  charge(address: string, costMs: number): void {
    const owedMs = this.#owedMs.get(address);
    if (owedMs === undefined) this.#wait(address, costMs * WAIT_FACTOR);
    else this.#owedMs.set(address, Math.min(owedMs + costMs * WAIT_FACTOR, OWED_MS_MAX));
  }

  #wait(address: string, ms: number): void {
    this.#owedMs.set(address, 0);
    setTimeout(() => {
      const owedMs = this.#owedMs.get(address) ?? 0;
      if (owedMs > 0) this.#wait(address, owedMs);
      else this.#owedMs.delete(address);
    }, ms).unref();
  }
}

class Handshake {
  readonly #socket: TLSSocket;
  readonly #handle: Handle;
  readonly #bounds: Bounds;
  readonly #address: string;
  #began = performance.now();
  #leftBytes: number;
  readonly #flight = new Flight();
  /** What `Flight` has passed of a long chain that waits for its turn. Nothing more is read meanwhile. */
  #held: Buffer | undefined;
  #secret: Buffer | undefined;
  /** In processor time. What is done for the caller from then on is no cost of its handshake. */
  #endedAt: number | undefined;

  constructor(socket: TLSSocket, handle: Handle, bounds: Bounds) {
    this.#socket = socket;
    this.#handle = handle;
    this.#bounds = bounds;
    this.#leftBytes = bounds.before.bytes;
    this.#address = socket.remoteAddress ?? '';
  }

  begin(): this {
    this.#handle.readStop();
    this.#handle.reading = true;
    // First, so that those who get the socket find it as Node left it.
    this.#socket.prependOnceListener('secure', () => {
      this.#endedAt = processorMs();
      this.#handle.readStart();
    });
    this.#socket.once('close', () => {
      longChains.leave(this.#checkHeld);
    });
    this.#plan();
    return this;
  }

  /** The key of the other side is made. `line`: as in a key log, with the secret last. */
  greeted(line: Buffer): void {
    this.#secret = Buffer.from(line.toString('latin1').trim().split(' ')[2] ?? '', 'hex');
    this.#began = performance.now();
    this.#leftBytes = this.#bounds.after.bytes;
  }

  get #isGreeted(): boolean {
    return this.#secret !== undefined;
  }

  get #isOver(): boolean {
    return this.#endedAt !== undefined || this.#socket.destroyed;
  }

  get #addressWaits(): boolean {
    return this.#isGreeted && this.#bounds.waiting?.has(this.#address) === true;
  }

  #plan(): void {
    if (this.#isOver) return;
    const pauseMs = Math.ceil((performance.now() - this.#began) * PAUSE_PART);
    // A socket that does not read keeps no process alive, so this must: a stop waits for it.
    setTimeout(this.#look, Math.min(pauseMs, PAUSE_MS_MAX));
  }

  readonly #look = (): void => {
    if (this.#held === undefined) this.#take();
    else this.#checkHeld();
    this.#plan();
  };

  #take(): void {
    if (this.#isOver) return;
    if (this.#leftBytes === 0) {
      const { why } = this.#isGreeted ? this.#bounds.after : this.#bounds.before;
      this.#socket.destroy(new Error(why));
      return;
    }
    const bytes = this.#addressWaits ? undefined : this.#read();
    if (bytes === 0) this.#socket.destroy();
    else if (bytes !== undefined) this.#feed(bytes);
  }

  /** How many bytes are now in `scratch`. Undefined: none have come. 0: the other side has left. */
  #read(): number | undefined {
    try {
      // The descriptor is asked for each time: after a close, its number may be that of another file.
      return readSync(this.#handle.fd, scratch, 0, Math.min(this.#leftBytes, scratch.length), null);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? undefined : 0;
    }
  }

  #feed(bytes: number): void {
    this.#leftBytes -= bytes;
    if (this.#isGreeted) return this.#charged(() => this.#inspect(bytes));
    // Not charged: with a large key of the server, every hello is costly.
    this.#pass(this.#inspect(bytes));
    if (this.#secret === undefined || this.#isOver) return;
    // A server's certificates come together with its hello.
    const kept = this.#inspect(0);
    if (kept.length > 0) this.#charged(() => kept);
  }

  /** If it has lost its place in the line, a look gets another, once its address does not wait. */
  readonly #checkHeld = (): void => {
    const held = this.#held;
    if (held === undefined || this.#isOver || this.#addressWaits) return;
    if (longChains.isResting) return longChains.join(this.#checkHeld, this.#address);
    this.#held = undefined;
    this.#charged(() => held);
  };

  /** The time counts, and not the verdict: a caller can leave after its chain was checked, and before there is one. */
  #charged(next: () => Buffer): void {
    const before = processorMs();
    this.#pass(next());
    const excessMs = (this.#endedAt ?? processorMs()) - before - USUAL_MS;
    if (excessMs <= 0 || (this.#socket.authorized && !distrusted.has(this.#socket))) return;
    this.#bounds.waiting?.charge(this.#address, excessMs);
    if (this.#flight.isLong) longChains.rest(excessMs, this.#address);
  }

  /** What OpenSSL may have, after so many more bytes in `scratch`. */
  #inspect(bytes: number): Buffer {
    try {
      const key = this.#secret && { secret: this.#secret, suite: this.#socket.getCipher().standardName };
      return this.#flight.pass(scratch.subarray(0, bytes), key);
    } catch (error) {
      this.#socket.destroy(error as Error);
      return Buffer.alloc(0);
    }
  }

  #pass(bytes: Buffer): void {
    if (bytes.length === 0) return;
    if (!this.#flight.isLong || !longChains.isResting) return this.#handle.receive(bytes);
    this.#held = bytes;
    longChains.join(this.#checkHeld, this.#address);
  }
}

/** Not the clock, which on a busy machine would mostly count other processes. It does count the other threads of this one. */
function processorMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}
