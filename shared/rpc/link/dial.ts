/** From an address to a socket: the name, TCP, and TLS. */
import { once } from 'node:events';
import { connect, isIP } from 'node:net';
import type { Socket } from 'node:net';
import { messageOf } from '../../base/errors.ts';
import { FAILED } from '../call-error.ts';
import { hostOf, requireLoopback } from '../loopback.ts';
import { lookUp } from '../names.ts';
import type { Secure } from '../tls/handshake.ts';
import type { ReceivedStatus } from '../../wire/status.ts';

export interface DialOptions {
  /** Default: no TLS. */
  readonly secure?: Secure;
  /** It refuses a name that leads to another machine. Default false. */
  readonly isLoopbackOnly?: boolean;
}

/** Never rejects: a status says why there is no socket. `signal` destroys the socket, also afterwards. */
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
  // Each error is followed by `close`.
  const sockets = hosts.map((each) =>
    connect({ host: each, port, noDelay: true, signal }).on('error', () => undefined),
  );
  let tcp: Socket | undefined;
  try {
    // A name stands for one member, which may listen at only one of its addresses.
    tcp = await Promise.any(sockets.map((each) => once(each, 'connect').then(() => each)));
    for (const other of sockets) if (other !== tcp) other.destroy();
    if (isLoopbackOnly) requireLoopback(tcp);
    // TLS names hosts, not addresses (RFC 6066, section 3).
    return secure === undefined ? tcp : await secure(tcp, isName ? host : 'localhost');
  } catch (error) {
    tcp?.destroy();
    return FAILED.connect(error instanceof AggregateError ? error.errors.map(messageOf).join('; ') : messageOf(error));
  }
}
