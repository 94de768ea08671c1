/**
 * Reserves fixed ports in Linux's ephemeral range. Each port becomes the local end of a loopback connection, so the
 * kernel assigns it to no outgoing connection. A server can still listen on it, because Node binds with SO_REUSEADDR.
 */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import type { EventEmitter } from 'node:events';
import type { Server, Socket } from 'node:net';
import { eventually } from '../support/cluster.ts';

const HOST = '127.0.0.1';

/**
 * Reserves the ports, waiting for any that are in use. The port `lock` serves as a mutex between concurrent test runs.
 * Returns a function that releases them all.
 */
export async function reservePorts(lock: number, ports: readonly number[]): Promise<() => void> {
  const server = await whenFree<Server>(lock, 'listening', () =>
    createServer((socket) => socket.on('error', () => undefined)).listen(lock, HOST),
  );
  const sockets: Socket[] = [];
  for (const localPort of ports)
    sockets.push(
      await whenFree(localPort, 'connect', () => connect({ host: HOST, port: lock, localAddress: HOST, localPort })),
    );
  return () => {
    // Close with a reset, so that no socket stays in TIME_WAIT and blocks the next run.
    for (const socket of sockets) socket.resetAndDestroy();
    server.close();
  };
}

function whenFree<T extends EventEmitter>(port: number, event: string, open: () => T): Promise<T> {
  return eventually(`port ${port} is free`, async () => {
    const opened = open();
    try {
      await once(opened, event);
      return opened;
    } catch (error) {
      if (!['EADDRINUSE', 'EADDRNOTAVAIL'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      return undefined;
    }
  });
}
