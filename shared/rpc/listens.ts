/** Finds out whether a server is there, without sending anything. */
import { connect } from 'node:net';
import type { Socket } from 'node:net';

/** Whether something takes connections at `host:port` within `timeoutMs`. Never rejects. */
export function listens(address: string, timeoutMs = 2_000): Promise<boolean> {
  return probe(address, timeoutMs, (_socket, yes) => {
    yes();
  });
}

/**
 * Like `listens`, but false for a process that is frozen, for which the system still takes connections. Only one that runs greets a caller,
 * or closes its side after the caller has. That needs no credentials.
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
    // After a stall, the timer runs before a connection that was made long ago is seen.
    socket.once('error', answer(false)).once('timeout', () => setImmediate(answer(false)));
    socket.once('connect', () => {
      // The system may pick the very port that is probed as the source, and TCP then connects the socket to itself.
      if (socket.localPort === socket.remotePort && socket.localAddress === socket.remoteAddress) answer(false)();
      else onConnect(socket, answer(true));
    });
  });
}
