/** Helpers for loopback addresses and `host:port` strings. */
import { isIP } from 'node:net';
import type { Socket } from 'node:net';

/** Whether `host` is a loopback IP address or `localhost`. Other names are not resolved. */
export function isLoopback(host: string): boolean {
  const bare = host.replace(/^\[(.*)\]$/, '$1').replace(/^::ffff:/, '');
  return bare === 'localhost' || bare === '::1' || (isIP(bare) === 4 && bare.startsWith('127.'));
}

/** Throws unless the socket's peer is on loopback. Call this before sending the cluster's secret over the socket. */
export function requireLoopback({ remoteAddress }: Pick<Socket, 'remoteAddress'>): void {
  if (!isLoopback(remoteAddress ?? ''))
    throw new Error(`${remoteAddress ?? 'it'} is beyond loopback, where members need TLS`);
}

/** Returns `address` with its port increased by `ports`. */
export function portAbove(address: string, ports: number): string {
  const at = address.lastIndexOf(':') + 1;
  return `${address.slice(0, at)}${Number(address.slice(at)) + ports}`;
}

/** The host of `host:port`, without brackets. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[(.*)\]$/, '$1');
}
