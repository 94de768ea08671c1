/** Credentials that are made anew for each connection. The certificate providers of grpc-js do that too, but take no version of TLS. */
import { CallCredentials, ChannelCredentials } from '@grpc/grpc-js';
import type { experimental } from '@grpc/grpc-js';

export class RenewedCredentials extends ChannelCredentials {
  readonly #make: () => ChannelCredentials;

  constructor(make: () => ChannelCredentials) {
    super();
    this.#make = make;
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
      connect: (socket) => this.#make()._createSecureConnector(target, options).connect(socket),
      destroy: () => undefined,
    };
  }
}
