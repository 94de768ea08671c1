/** Credentials that are made anew for each connection. The certificate providers of grpc-js do that too, but take no version of TLS. */
import { TLSSocket } from 'node:tls';
import { CallCredentials, ChannelCredentials } from '@grpc/grpc-js';
import type { experimental } from '@grpc/grpc-js';

export class RenewedCredentials extends ChannelCredentials {
  readonly #make: () => ChannelCredentials;
  readonly #admits: (socket: TLSSocket) => boolean;

  /** `admits`: see `Certificates.admits`. */
  constructor(make: () => ChannelCredentials, admits: (socket: TLSSocket) => boolean) {
    super();
    this.#make = make;
    this.#admits = admits;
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
    return {
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => ofCalls,
      connect: async (socket) => {
        const secured = await this.#make()._createSecureConnector(target, options).connect(socket);
        if (secured.socket instanceof TLSSocket && this.#admits(secured.socket)) return secured;
        secured.socket.destroy();
        throw new Error('the certificate of the other side is revoked (see the file of tls.ca)');
      },
      destroy: () => undefined,
    };
  }
}
