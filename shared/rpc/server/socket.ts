/** Helpers for naming, reading and closing sockets. */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { hostname } from 'node:os';
import { TLSSocket } from 'node:tls';

/** Returns the peer's `address:port`. Two connections can have the same one if they go to different local addresses. */
export function peerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress.includes(':') ? `[${remoteAddress}]` : remoteAddress}:${remotePort}`;
}

/** The read buffer that all sockets without TLS share. */
const incoming = Buffer.allocUnsafeSlow(64 * 1024);

/** The undocumented method behind Node's `onread` socket option. */
interface Reading {
  readonly _handle?: { readonly useUserBuffer?: (buffer: Buffer) => void } | null;
}

/**
 * Calls `onBytes` with the data received on a socket. The bytes are valid only until it returns.
 *
 * Without TLS, this bypasses Node's streams, which allocate a buffer for each read. The `onread` option does the same,
 * but is not available for accepted sockets, so its internal fields are set directly.
 */
export function readInto(socket: Socket, onBytes: (bytes: Buffer) => void): void {
  socket.on('data', onBytes);
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) => symbols.find((each) => each.description === name));
  const { _handle: handle } = socket as Reading;
  if (socket instanceof TLSSocket || !buffer || !callback || !handle?.useUserBuffer) return;
  Object.assign(socket, { [buffer]: incoming, [callback]: (length: number) => onBytes(incoming.subarray(0, length)) });
  handle.useUserBuffer(incoming);
}

/**
 * Destroys a socket after `ms` milliseconds. The timer is cleared if the socket closes first, because it would keep the
 * whole server in memory.
 */
export function linger(socket: Duplex, ms: number): void {
  if (socket.destroyed) return;
  const late = setTimeout(() => socket.destroy(), ms).unref();
  socket.once('close', () => {
    clearTimeout(late);
  });
}

/**
 * Node's undocumented link from a TLS socket to its TCP socket. Only the TCP socket can be reset, which closes both.
 */
interface Wrapping {
  readonly _parent?: unknown;
}

/**
 * Closes a connection with a TCP reset. After a normal close, the kernel could keep megabytes of unsent data for a
 * client that does not read.
 */
export function reset(socket: Socket): void {
  const tcp = (socket as Wrapping)._parent ?? socket;
  // A reset fails while a shutdown is in progress, and Node then never closes the descriptor.
  const isShuttingDown = socket.writableEnded && socket.writableLength === 0 && !socket.writableFinished;
  if (tcp instanceof Socket && !tcp.destroyed && !socket.destroyed && !isShuttingDown) tcp.resetAndDestroy();
  else socket.destroy();
}

const firstLabel = (name: string): string => name.toLowerCase().replace(/\..*/, '');

/**
 * Whether the address that a client dialled (`authority`) names this machine itself, rather than a load balancer.
 * `localAddress` is the IP address at which the connection arrived.
 */
export function namesThisHost(authority: string, localAddress = '', ownName = hostname()): boolean {
  const host = authority.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  if (host === localAddress.replace(/^::ffff:/, '') || host === '::1' || host.startsWith('127.')) return true;
  return ['localhost', firstLabel(ownName)].includes(firstLabel(host));
}
