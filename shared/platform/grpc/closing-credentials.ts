/**
 * Credentials that close the sockets of a closed channel. grpc-js leaves that to the peer: it waits for ever for a TLS handshake or the
 * settings of HTTP/2, and it closes only its own half of a connection. A peer that stays silent would keep a descriptor of ours for each try.
 */
import type { Socket } from 'node:net';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { experimental } from '@grpc/grpc-js';

/** How long a socket may stay open after its channel is closed. Milliseconds. */
export const GRACE_MS = 5_000;

export class ClosingCredentials extends ChannelCredentials {
  readonly #inner: ChannelCredentials;

  constructor(inner: ChannelCredentials) {
    super();
    this.#inner = inner;
  }

  override _isSecure(): boolean {
    return this.#inner._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return other instanceof ClosingCredentials && this.#inner._equals(other.#inner);
  }

  override _createSecureConnector(
    ...args: Parameters<ChannelCredentials['_createSecureConnector']>
  ): experimental.SecureConnector {
    return closing(this.#inner._createSecureConnector(...args));
  }
}

/** grpc-js destroys a connector when its channel is closed, or has dropped the address. */
function closing(connector: experimental.SecureConnector): experimental.SecureConnector {
  const sockets = new Set<Socket>();
  let isDestroyed = false;
  return {
    waitForReady: () => connector.waitForReady(),
    getCallCredentials: () => connector.getCallCredentials(),
    async connect(socket) {
      // grpc-js destroys the socket after an error.
      if (isDestroyed) throw new Error('the channel is closed');
      sockets.add(socket.once('close', () => sockets.delete(socket)));
      const connected = await connector.connect(socket);
      connected.socket.once('finish', () => connected.socket.destroy());
      return connected;
    },
    destroy() {
      isDestroyed = true;
      connector.destroy();
      if (sockets.size === 0) return;
      setTimeout(() => {
        for (const socket of sockets) socket.destroy();
      }, GRACE_MS).unref();
    },
  };
}
