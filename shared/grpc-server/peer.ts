/** How connections are told apart. */
import type { Socket } from 'node:net';

/** Address and port of the other side. */
export function peerOf({ remoteAddress = '', remotePort = 0 }: Socket): string {
  return `${remoteAddress.includes(':') ? `[${remoteAddress}]` : remoteAddress}:${remotePort}`;
}
