import type { Duplex } from 'node:stream';

/** Destroys a socket after `ms` milliseconds, unless it closes before: a timer that stayed would keep its whole server in memory. */
export function linger(socket: Duplex, ms: number): void {
  if (socket.destroyed) return;
  const late = setTimeout(() => socket.destroy(), ms).unref();
  socket.once('close', () => {
    clearTimeout(late);
  });
}
