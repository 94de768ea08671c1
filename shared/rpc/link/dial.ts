/** From an address to a socket: the name, TCP, and TLS. */
import { once } from 'node:events';
import { isIP, Socket } from 'node:net';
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

export interface Dialled {
  readonly socket: Socket;
  readonly isPlain: boolean;
  /** Begins to read. The bytes are good only until `onBytes` returns. */
  readonly listen: (onBytes: (bytes: Buffer) => void) => void;
}

/** All plain sockets read into it, past Node's streams, which take new memory for each read. */
const incoming = Buffer.allocUnsafeSlow(256 * 1024);

/** Never rejects: a status says why there is no socket. `signal` destroys the socket, also afterwards. */
export async function dial(
  address: string,
  { secure, isLoopbackOnly = false }: DialOptions,
  signal: AbortSignal,
): Promise<Dialled | ReceivedStatus> {
  const host = hostOf(address);
  const port = Number(address.slice(address.lastIndexOf(':') + 1));
  const isName = isIP(host) === 0;
  const hosts = isName ? (await lookUp(host)).map((each) => each.address) : [host];
  if (hosts.length === 0 || signal.aborted) return FAILED.name(address);
  let onBytes: (bytes: Buffer) => void = () => undefined;
  const callback = (length: number): boolean => {
    onBytes(incoming.subarray(0, length));
    return true;
  };
  const options = { signal, ...(secure === undefined && { onread: { buffer: incoming, callback } }) };
  // Each error is followed by `close`.
  const sockets = hosts.map(() => new Socket(options).on('error', () => undefined));
  let tcp: Socket | undefined;
  try {
    // A name stands for one member, which may listen at only one of its addresses.
    tcp = await Promise.any(sockets.map((each, at) => connected(each, hosts[at] ?? host, port)));
    for (const other of sockets) if (other !== tcp) other.destroy();
    if (isLoopbackOnly) requireLoopback(tcp);
    // TLS names hosts, not addresses (RFC 6066, section 3).
    const socket = secure === undefined ? tcp : await secure(tcp, isName ? host : 'localhost');
    const listen = (listener: typeof onBytes): void => void socket.on('data', (onBytes = listener)).resume();
    return { socket, isPlain: secure === undefined, listen };
  } catch (error) {
    tcp?.destroy();
    return FAILED.connect(error instanceof AggregateError ? error.errors.map(messageOf).join('; ') : messageOf(error));
  }
}

async function connected(socket: Socket, host: string, port: number): Promise<Socket> {
  await once(socket.pause().setNoDelay().connect(port, host), 'connect');
  return socket;
}
