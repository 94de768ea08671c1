/** TCP probes that check whether a server is running, without sending it any data. */
import { connect } from 'node:net';
import type { Socket } from 'node:net';

/** Whether `host:port` accepts a TCP connection within `timeoutMs`. Never rejects. */
export function listens(address: string, timeoutMs = 2_000): Promise<boolean> {
  return probe(address, timeoutMs, (_socket, yes) => {
    yes();
  });
}

/**
 * Like `listens`, but false for a frozen process, whose connections the kernel still accepts. Only a running process
 * sends data, or closes its side after we close ours. This needs no credentials.
 */
export function responds(address: string, timeoutMs = 2_000): Promise<boolean> {
  return probe(address, timeoutMs, (socket, yes) => {
    socket.once('data', yes).once('end', yes).end();
  });
}

function probe(
  address: string,
  timeoutMs: number,
  onConnect: (socket: Socket, yes: () => void) => void,
): Promise<boolean> {
  const at = address.lastIndexOf(':');
  const host = address.slice(0, at).replace(/^\[|\]$/g, '');
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(address.slice(at + 1)), timeout: timeoutMs });
    const answer = (yes: boolean) => (): void => {
      socket.destroy();
      resolve(yes);
    };
    // If this process was paused, the timeout fires before a pending `connect` event. `setImmediate` lets that event go
    // first.
    socket.once('error', answer(false)).once('timeout', () => setImmediate(answer(false)));
    socket.once('connect', () => {
      // Detect a TCP self-connection: the kernel can pick the probed port as the source port, and then connects the
      // socket to itself.
      if (socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress) answer(false)();
      else onConnect(socket, answer(true));
    });
  });
}
