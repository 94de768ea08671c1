/** Names, reads and ends of sockets. */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { hostname } from 'node:os';
import { TLSSocket } from 'node:tls';

/** Address and port of the other side. Two connections can share them, if they go to different addresses of this host. */
export function peerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress.includes(':') ? `[${remoteAddress}]` : remoteAddress}:${remotePort}`;
}

/** All plain sockets read into it. */
const incoming = Buffer.allocUnsafeSlow(64 * 1024);

/** Not documented by Node: what its option `onread` calls. */
interface Reading {
  readonly _handle?: { readonly useUserBuffer?: (buffer: Buffer) => void } | null;
}

/**
 * Hands on what comes on a socket. The bytes are good only until `onBytes` returns. A plain socket goes past Node's streams, which take new
 * memory for each read. The option `onread` does that too, but accepted sockets cannot have it, so this sets what it would.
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

/** Destroys a socket after `ms` milliseconds, unless it closes before: a timer that stayed would keep its whole server in memory. */
export function linger(socket: Duplex, ms: number): void {
  if (socket.destroyed) return;
  const late = setTimeout(() => socket.destroy(), ms).unref();
  socket.once('close', () => {
    clearTimeout(late);
  });
}

/** Not documented by Node: the socket below one with TLS. Only that can be reset, and the other closes with it. */
interface Wrapping {
  readonly _parent?: unknown;
}

/** For a client that does not read. After a mere close, the system would keep megabytes for it. */
export function reset(socket: Socket): void {
  const tcp = (socket as Wrapping)._parent ?? socket;
  // While a shutdown is under way, a reset fails, and Node then never closes the descriptor.
  const isShuttingDown = socket.writableEnded && socket.writableLength === 0 && !socket.writableFinished;
  if (tcp instanceof Socket && !tcp.destroyed && !socket.destroyed && !isShuttingDown) tcp.resetAndDestroy();
  else socket.destroy();
}

const firstLabel = (name: string): string => name.toLowerCase().replace(/\..*/, '');

/** Whether the address that a client dialled names this machine, and so no balancer. `localAddress`: where the connection arrived. */
export function namesThisHost(authority: string, localAddress = '', ownName = hostname()): boolean {
  const host = authority.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  if (host === localAddress.replace(/^::ffff:/, '') || host === '::1' || host.startsWith('127.')) return true;
  return ['localhost', firstLabel(ownName)].includes(firstLabel(host));
}
