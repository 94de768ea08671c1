/**
 * Tests a certificate with an in-memory TLS handshake of this process with itself. Node offers no other way to run all
 * of OpenSSL's checks.
 */
import { Duplex } from 'node:stream';
import { connect, createServer } from 'node:tls';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { messageOf } from '#shared/base/errors.ts';
import { CERTIFICATES_BYTES_MAX } from '../server/handshakes.ts';

/** The side of a connection on which a process presents its certificate. A member is both server and client. */
export type Use = 'member' | 'client' | 'server';

const TRIAL_MS = 4_000;
/** The result of a trial that timed out. Unlike other failures, it says nothing about the certificate. */
export const TOO_SLOW = `it does not end within ${TRIAL_MS} ms, and is tried again`;
/** A margin for the size check, because signatures vary by a few bytes between handshakes. */
const SPARE_BYTES = 8;

interface Outcome {
  /** The verification error of the client side and of the server side, if any. */
  readonly ofClient: string | undefined;
  readonly ofServer: string | undefined;
  /** The number of bytes that the client sent after the ServerHello. */
  readonly bytes: number;
}

/**
 * Runs a trial handshake, and returns why it fails, or undefined. If `hasAuthority` is false, `tls.ca` lacks the
 * certificate's CA, so verification errors are ignored.
 */
export async function faultInHandshake(
  tls: SecureContextOptions,
  use: Use,
  hasAuthority: boolean,
): Promise<string | undefined> {
  let outcome: Outcome;
  try {
    outcome = await shakeHands(tls);
  } catch (error) {
    return messageOf(error);
  }
  const { ofClient, ofServer, bytes } = outcome;
  // The message omits the actual size, which varies, because an error is logged only when the same text occurs twice.
  if (use !== 'server' && bytes + SPARE_BYTES > CERTIFICATES_BYTES_MAX)
    return `the chain does not fit into the members' fixed limit of ${CERTIFICATES_BYTES_MAX} bytes: use a shorter chain`;
  if (!hasAuthority) return undefined;
  const advice =
    'check the dates, signatures (no SHA-1), key usages, constraints and critical extensions of the certificate and of its authorities';
  if (use !== 'client' && ofClient !== undefined) return `a client refuses it with ${ofClient}: ${advice}`;
  if (use !== 'server' && ofServer !== undefined) return `a server refuses it with ${ofServer}: ${advice}`;
  return undefined;
}

async function shakeHands(tls: SecureContextOptions): Promise<Outcome> {
  let isAnswered = false;
  let bytes = 0;
  const near: Duplex = writingTo((chunk) => {
    if (isAnswered) bytes += chunk.length;
    far.push(chunk);
  });
  const far: Duplex = writingTo((chunk) => {
    isAnswered = true;
    near.push(chunk);
  });
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise<Outcome>((resolve, reject) => {
      timer = setTimeout(reject, TRIAL_MS, new Error(TOO_SLOW));
      const options = { ...tls, rejectUnauthorized: false };
      const server = createServer({ ...options, requestCert: true }).on('tlsClientError', reject);
      const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined }).on('error', reject);
      // In TLS 1.3, the server is the last to finish.
      server.on('secureConnection', (socket) => {
        resolve({ ofClient: objectionOf(client), ofServer: objectionOf(socket), bytes });
      });
      server.emit('connection', far);
    });
  } finally {
    clearTimeout(timer);
    // Destroying these streams also closes the TLS sockets on top of them.
    near.destroy();
    far.destroy();
  }
}

/**
 * Returns a stream that passes its writes to `receive` in a later tick, as a network would. This avoids reentering TLS,
 * and lets other work run in between.
 */
function writingTo(receive: (chunk: Buffer) => void): Duplex {
  return new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _, done) {
      setImmediate(receive, chunk);
      done();
    },
  });
}

function objectionOf(socket: TLSSocket): string | undefined {
  if (socket.authorized) return undefined;
  // The code is UNSPECIFIED for many causes, so add OpenSSL's own message from Node's undocumented handle.
  const { _handle: handle } = socket as unknown as { readonly _handle?: { verifyError?: () => Error | null } | null };
  return `${String(socket.authorizationError)} (${handle?.verifyError?.()?.message ?? 'no details'})`;
}
