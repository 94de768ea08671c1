/** Ends the connection of a caller that does not read. After a mere close, the system would keep megabytes for it that no limit counts. */
import { Socket } from 'node:net';

/** Not documented by Node: the socket below one with TLS. Only that can be reset, and the other closes with it. */
interface Wrapping {
  readonly _parent?: unknown;
}

export function reset(socket: Socket): void {
  const tcp = (socket as Wrapping)._parent ?? socket;
  // While a shutdown is under way, a reset fails, and Node then never closes the descriptor.
  const isShuttingDown = socket.writableEnded && socket.writableLength === 0 && !socket.writableFinished;
  if (tcp instanceof Socket && !tcp.destroyed && !socket.destroyed && !isShuttingDown) tcp.resetAndDestroy();
  else socket.destroy();
}
