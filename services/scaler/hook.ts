/** The client with which an acceptor's pod asks the scaler whether it may stop. */
import { once } from 'node:events';
import { request } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { sleep } from '#shared/base/retry.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { Certificates } from '#shared/rpc/tls/certificates.ts';
import type { CertificateFiles } from '#shared/rpc/tls/certificates.ts';
import { shakeHands } from '#shared/rpc/tls/handshake.ts';
import type { Identities } from '#shared/rpc/tls/identity.ts';
import type { Clock } from '#shared/base/clock.ts';

/**
 * How long requests may keep failing before the pod stops anyway, in milliseconds. It is long enough for the scaler's
 * pod to move to another node.
 */
const UNKNOWN_MS = 30_000;
/**
 * One failed request counts for at most this many milliseconds of `UNKNOWN_MS`. After a request that hung for long, the
 * scaler still needs time to restart.
 */
const FAILURE_MS_MAX = 5_000;
/** Idle time, in milliseconds, after which TCP keepalive checks whether the scaler's node is still there. */
const KEEPALIVE_MS = 5_000;
export const PAUSE_MS = 500;

export interface Asking {
  /** The scaler's host and port. */
  readonly host: string;
  readonly port: string;
  /** The id of the acceptor that wants to stop. */
  readonly id: string;
  /** Performs the TLS handshake; see `operatorHandshake`. */
  readonly secure: (socket: Socket) => Promise<Socket>;
}

/**
 * Returns a TLS handshake that presents the acceptor's certificate, and accepts only an operator's certificate from the
 * server. The host name is not checked, because any operator may change the acceptors anyway.
 */
export function operatorHandshake(
  files: CertificateFiles,
  identities: Identities,
): (socket: Socket) => Promise<Socket> {
  let certificates: Certificates | undefined;
  return async (socket) => {
    // Load the files here, so that unusable ones, as in the middle of a renewal, fail only this request and not the
    // whole wait.
    certificates ??= new Certificates({ files, use: 'member' });
    const secured = await shakeHands(socket, {
      cert: certificates.own?.cert,
      key: certificates.own?.key,
      ca: certificates.clientsCa,
      ALPNProtocols: ['http/1.1'],
      checkServerIdentity: (_, { subjectaltname }) => {
        const owner = identities.read(subjectaltname);
        if (typeof owner === 'string') return new Error(`its certificate names nobody: ${owner}`);
        return owner.role === 'operator' ? undefined : new Error(`its certificate is of ${owner.name}, no operator`);
      },
    });
    if (certificates.admits(secured)) return secured;
    throw new Error('its certificate is revoked');
  };
}

/**
 * Polls the scaler. Resolves with undefined once the acceptor may stop, or with the last error after `UNKNOWN_MS`
 * without a definite answer.
 */
export async function waitToStop(asking: Asking, clock: Clock): Promise<string | undefined> {
  for (let failedMs = 0; ;) {
    const began = clock.now();
    const { status, why } = await ask(asking, clock);
    if (status === 200) return undefined;
    failedMs = status === 409 ? 0 : failedMs + Math.min(clock.now() - began, FAILURE_MS_MAX) + PAUSE_MS;
    if (failedMs > UNKNOWN_MS) return why;
    await sleep(clock, PAUSE_MS);
  }
}

/**
 * Sends one request. Only connecting has a timeout: with a timeout on the response, all pods waiting for a slow scaler
 * would give up together. A hung scaler is killed by its liveness probe, which closes the connection.
 */
async function ask(asking: Asking, clock: Clock): Promise<{ status: number | undefined; why: string }> {
  const { host, port, id, secure } = asking;
  let cancel = (): void => undefined;
  const socket = new Socket();
  try {
    const connected = new Promise<Socket>((resolve, reject) => {
      cancel = clock.after(DEFAULT_TIMING.callMs, () =>
        reject(new Error(`no connection within ${String(DEFAULT_TIMING.callMs)} ms`)),
      );
      socket.on('error', reject).connect({ host, port: Number(port) }, () => {
        socket.setKeepAlive(true, KEEPALIVE_MS);
        secure(socket).then(resolve, reject);
      });
    });
    const connection = await connected;
    const sent = request({ host, port, path: `/may-stop/${id}`, method: 'POST', createConnection: () => connection });
    // Ignore the error event. A reset during the response also makes `text` below reject.
    sent.on('error', () => undefined);
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    return { status: response.statusCode, why: (await text(response)).trim() };
  } catch (error) {
    // A SynodError concerns the acceptor's own certificate files, so do not blame the scaler.
    return {
      status: undefined,
      why: error instanceof SynodError ? error.message : `the scaler does not answer: ${messageOf(error)}`,
    };
  } finally {
    cancel();
    socket.destroy();
  }
}
