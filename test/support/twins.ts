/** Defines a test that uses `twinsAt`. It runs only on Linux, where 127.0.0.2 exists without configuration. */
import { once } from 'node:events';
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { test } from '@jest/globals';

export const testOfTwins: (name: string, run: () => Promise<void>) => void =
  process.platform === 'linux' ? test : test.skip;

/**
 * Opens two connections from the same source address and port, to 127.0.0.1 and 127.0.0.2. The server must listen on
 * both.
 */
export async function twinsAt(port: number): Promise<[Socket, Socket]> {
  const open = async (host: string, localPort = 0): Promise<Socket> => {
    const socket = connect({ host, port, localAddress: '127.0.0.1', localPort });
    await once(socket, 'connect');
    return socket.on('error', () => undefined);
  };
  const first = await open('127.0.0.1');
  return [first, await open('127.0.0.2', first.localPort)];
}
