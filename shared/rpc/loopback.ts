/** Which hosts only this machine can reach. */
import { isIP } from 'node:net';
import type { Socket } from 'node:net';

/** Of all names, only `localhost` counts. */
export function isLoopback(host: string): boolean {
  const bare = host.replace(/^\[(.*)\]$/, '$1').replace(/^::ffff:/, '');
  return bare === 'localhost' || bare === '::1' || (isIP(bare) === 4 && bare.startsWith('127.'));
}

/** For a connection that is to carry the cluster's secret. */
export function requireLoopback({ remoteAddress }: Pick<Socket, 'remoteAddress'>): void {
  if (!isLoopback(remoteAddress ?? ''))
    throw new Error(`${remoteAddress ?? 'it'} is beyond loopback, where members need TLS`);
}

/** The same host, so many ports higher. */
export function portAbove(address: string, ports: number): string {
  const at = address.lastIndexOf(':') + 1;
  return `${address.slice(0, at)}${Number(address.slice(at)) + ports}`;
}

/** The host of `host:port`, without brackets. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':')).replace(/^\[(.*)\]$/, '$1');
}
