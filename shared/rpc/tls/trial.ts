/** A handshake of this process with itself, in memory. Node has no other way to learn all that TLS will object to in a certificate. */
import { Duplex } from 'node:stream';
import { connect, createServer } from 'node:tls';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import { messageOf } from '../../base/errors.ts';
import { CERTIFICATES_BYTES_MAX } from '../server/handshakes.ts';

/** As what a process shows its certificate. A member is both server and client. */
export type Use = 'member' | 'client' | 'server';

const TRIAL_MS = 4_000;
/** The one fault that says nothing about the certificate. */
export const TOO_SLOW = `it does not end within ${TRIAL_MS} ms, and is tried again`;
/** Signatures differ by some bytes from one handshake to the next. */
const SPARE_BYTES = 8;

interface Outcome {
  /** What each side has against the certificate of the other. */
  readonly ofClient: string | undefined;
  readonly ofServer: string | undefined;
  /** What the client sent after the server's hello. */
  readonly bytes: number;
}

/** Why no connection can be made with these options. Without the certificate's authority among them, the verdicts on it say nothing. */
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
  // The text leaves out the size, which varies: a reason is logged only when it comes twice.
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
    // The sockets of TLS end with these.
    near.destroy();
    far.destroy();
  }
}

/** Bytes arrive in a later tick, as from a network: TLS is not called from within itself, and other work gets in between. */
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
  // The code is UNSPECIFIED for many causes. Only the handle, which Node does not document, has the words of OpenSSL.
  const { _handle: handle } = socket as unknown as { readonly _handle?: { verifyError?: () => Error | null } | null };
  return `${String(socket.authorizationError)} (${handle?.verifyError?.()?.message ?? 'no details'})`;
}
