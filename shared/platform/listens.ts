/** Finds out whether a server is there, without sending anything. */
import { connect } from 'node:net';

/** Whether something takes connections at `host:port` within `timeoutMs`. Never rejects. */
export function listens(address: string, timeoutMs = 2_000): Promise<boolean> {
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
      answer(socket.localPort !== socket.remotePort || socket.localAddress !== socket.remoteAddress)();
    });
  });
}
