import { once } from 'node:events';
import { connect } from 'node:net';
import type { Socket } from 'node:net';
import { Worker } from 'node:worker_threads';

/** The source of a worker thread that listens on a port and then blocks, so that it never accepts a connection. */
const SLEEPER = `
  const { parentPort } = require('node:worker_threads');
  const server = require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {
    parentPort.postMessage(server.address().port);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

export interface Swallower {
  readonly address: string;
  stop(): Promise<void>;
}

/**
 * Creates an address that drops packets, like a host that has just died: connections are neither accepted nor refused.
 */
export async function swallower(): Promise<Swallower> {
  const thread = new Worker(SLEEPER, { eval: true });
  const [port] = (await once(thread, 'message')) as [number];
  // Fill the accept queue. Linux queues one connection more than the backlog, and then drops further attempts.
  const kept: Socket[] = [];
  for (let count = 0; count < 2; count++) {
    const socket = connect(port, '127.0.0.1');
    socket.on('error', () => undefined);
    kept.push(socket);
    await once(socket, 'connect');
  }
  return {
    address: `127.0.0.1:${port}`,
    async stop() {
      for (const socket of kept) socket.destroy();
      await thread.terminate();
    },
  };
}
