/** Opens a socket to an address: DNS lookup, TCP connection and TLS handshake. */
import { once } from 'node:events';
import { connect, isIP } from 'node:net';
import type { Socket } from 'node:net';
import { messageOf } from '#shared/base/errors.ts';
import { FAILED } from '../call-error.ts';
import { hostOf, requireLoopback } from '../loopback.ts';
import { lookUp } from '../names.ts';
import type { Secure } from '../tls/handshake.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';

export interface DialOptions {
  /** Performs the TLS handshake. Default: no TLS. */
  readonly secure?: Secure;
  /** If true, refuses a name that resolves to a non-loopback address. Default false. */
  readonly isLoopbackOnly?: boolean;
}

/**
 * Resolves to the socket, or to a status that explains the failure; never rejects. Aborting `signal` destroys the
 * socket, even after this has resolved.
 */
export async function dial(
  address: string,
  { secure, isLoopbackOnly = false }: DialOptions,
  signal: AbortSignal,
): Promise<Socket | ReceivedStatus> {
  const host = hostOf(address);
  const port = Number(address.slice(address.lastIndexOf(':') + 1));
  const isName = isIP(host) === 0;
  const hosts = isName ? (await lookUp(host)).map((each) => each.address) : [host];
  if (hosts.length === 0 || signal.aborted) return FAILED.name(address);
  // Errors can be ignored here, because each is followed by `close`.
  const sockets = hosts.map((each) =>
    connect({ host: each, port, noDelay: true, signal }).on('error', () => undefined),
  );
  let tcp: Socket | undefined;
  try {
    // Try all addresses at once. They belong to one member, which may listen on only one of them.
    tcp = await Promise.any(sockets.map((each) => once(each, 'connect').then(() => each)));
    for (const other of sockets) if (other !== tcp) other.destroy();
    if (isLoopbackOnly) requireLoopback(tcp);
    // The TLS server name must not be an IP address (RFC 6066, section 3), so send a placeholder for one.
    return secure === undefined ? tcp : await secure(tcp, isName ? host : 'localhost');
  } catch (error) {
    tcp?.destroy();
    return FAILED.connect(error instanceof AggregateError ? error.errors.map(messageOf).join('; ') : messageOf(error));
  }
}
