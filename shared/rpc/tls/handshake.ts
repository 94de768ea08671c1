/** The client side of a TLS handshake. */
import type { Socket } from 'node:net';
import { connect, createSecureContext } from 'node:tls';
import type { ConnectionOptions, SecureContext, SecureContextOptions, TLSSocket } from 'node:tls';

/** Upgrades an open socket to TLS. Rejects if the server is not the expected one. */
export type Secure = (socket: Socket, servername: string) => Promise<TLSSocket>;

/** Creates a context for `shakeHands`. This parses all certificates, so reuse the context while they stay the same. */
export function callerContext(options: SecureContextOptions): SecureContext {
  return createSecureContext({ ...options, minVersion: 'TLSv1.3' });
}

/**
 * Performs a TLS 1.3 handshake on an open socket, offering HTTP/2 by default. Rejects unless the server's certificate
 * is valid. Destroy `socket` to abort. If `options` has a `secureContext`, it must come from `callerContext`.
 */
export function shakeHands(socket: Socket, options: ConnectionOptions): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const secured = connect({
      ALPNProtocols: ['h2'],
      ...options,
      socket,
      secureContext: options.secureContext ?? callerContext(options),
      rejectUnauthorized: true,
    });
    secured.on('error', reject).once('secureConnect', () => {
      resolve(secured);
    });
    secured.once('close', () => {
      reject(new Error('the connection was closed during the TLS handshake'));
    });
  });
}
