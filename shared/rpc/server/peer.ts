/** How connections are told apart. */
import type { Socket } from 'node:net';

/** Address and port of the other side. Two connections can share them, if they go to different addresses of this host. */
export function peerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress.includes(':') ? `[${remoteAddress}]` : remoteAddress}:${remotePort}`;
}

/** Both ends: no two open connections of a port share them. */
export function endsOf(socket: Socket): string {
  return `${peerOf(socket)} to ${socket.localAddress ?? ''}`;
}
