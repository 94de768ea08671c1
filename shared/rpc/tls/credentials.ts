/**
 * grpc-js credentials that use the current certificates for each new connection. The certificate providers of grpc-js
 * can do that too, but cannot set the TLS version or expose the socket before the handshake ends.
 */
import { CallCredentials, ChannelCredentials, experimental } from '@grpc/grpc-js';
import type { Secure } from './handshake.ts';

export class RenewedCredentials extends ChannelCredentials {
  readonly #secure: Secure;

  constructor(secure: Secure) {
    super();
    this.#secure = secure;
  }

  override _isSecure(): boolean {
    return true;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  override _createSecureConnector(
    ...[target, options, ofCalls = CallCredentials.createEmpty()]: Parameters<
      ChannelCredentials['_createSecureConnector']
    >
  ): experimental.SecureConnector {
    // With an HTTP proxy, `target` is the proxy, and the real server is in this option.
    const path = options['grpc.http_connect_target']?.replace(/^\w+:\/*/, '') ?? target.path;
    const servername = options['grpc.ssl_target_name_override'] ?? experimental.splitHostPort(path)?.host ?? path;
    return {
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => ofCalls,
      connect: async (socket) => ({ socket: await this.#secure(socket, servername), secure: true }),
      destroy: () => undefined,
    };
  }
}
