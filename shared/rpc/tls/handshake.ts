/** The handshake of a caller. */
import type { Socket } from 'node:net';
import { connect, createSecureContext } from 'node:tls';
import type { ConnectionOptions, SecureContext, SecureContextOptions, TLSSocket } from 'node:tls';

/** Makes a connection with TLS of an open one. Rejects if the other side is not the right one. */
export type Secure = (socket: Socket, servername: string) => Promise<TLSSocket>;

/** For `shakeHands`. Making one parses all certificates, so keep it for all connections with the same certificates. */
export function callerContext(options: SecureContextOptions): SecureContext {
  return createSecureContext({ ...options, minVersion: 'TLSv1.3' });
}

/**
 * TLS 1.3 over an open connection, by default for HTTP/2. Rejects unless the server's certificate is valid. Destroy `socket` to give up.
 * A `secureContext` among the options must come from `callerContext`.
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
