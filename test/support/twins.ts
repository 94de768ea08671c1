/** Two connections from one address and port, to two addresses of this host. Only Linux has further loopback addresses by itself. */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { test } from '@jest/globals';

export const testOfTwins: (name: string, run: () => Promise<void>) => void =
  process.platform === 'linux' ? test : test.skip;

/** `port` must be open at all addresses. */
export async function twinsAt(port: number): Promise<[Socket, Socket]> {
  const open = async (host: string, localPort = 0): Promise<Socket> => {
    const socket = connect({ host, port, localAddress: '127.0.0.1', localPort });
    await once(socket, 'connect');
    return socket.on('error', () => undefined);
  };
  const first = await open('127.0.0.1');
  return [first, await open('127.0.0.2', first.localPort)];
}
