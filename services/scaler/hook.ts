/** How the pod of an acceptor asks the scaler whether it may stop. */
import { once } from 'node:events';
import { request } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import { sleep } from '../../shared/base/retry.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { Certificates } from '../../shared/rpc/tls/certificates.ts';
import type { CertificateFiles } from '../../shared/rpc/tls/certificates.ts';
import { shakeHands } from '../../shared/rpc/tls/handshake.ts';
import type { Identities } from '../../shared/rpc/tls/identity.ts';
import type { Clock } from '../../shared/base/clock.ts';

/** How long questions may fail in a row. Long enough for the scaler's pod to move to another node. Milliseconds. */
const UNKNOWN_MS = 30_000;
/** A failure counts for at most so long: after a question that hung, the scaler still needs its time to restart. Milliseconds. */
const FAILURE_MS_MAX = 5_000;
/** After so long a silence, TCP checks whether the scaler's node is still there. Milliseconds. */
const KEEPALIVE_MS = 5_000;
export const PAUSE_MS = 500;

export interface Asking {
  /** Of the scaler. */
  readonly host: string;
  readonly port: string;
  /** Of the acceptor. */
  readonly id: string;
  /** See `towardsOperator`. */
  readonly secure: (socket: Socket) => Promise<Socket>;
}

/**
 * For `Asking.secure`: shows the acceptor's certificate, and believes only an operator. Operators can change the acceptors anyway, so any
 * one will do, whatever its host.
 */
export function towardsOperator(files: CertificateFiles, identities: Identities): (socket: Socket) => Promise<Socket> {
  let certificates: Certificates | undefined;
  return async (socket) => {
    // Files that cannot be used, as in the middle of a renewal, fail one question and not the whole wait.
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

/** Resolves once the scaler lets the acceptor go, or with the reason why the wait was given up. */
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
 * The answer has no time limit: all pods that wait for a slow scaler would give up together. One that hangs is ended by its liveness probe,
 * which closes the connection.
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
    // A reset during the answer also fails `text`.
    sent.on('error', () => undefined);
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    return { status: response.statusCode, why: (await text(response)).trim() };
  } catch (error) {
    // A SynodError is about the acceptor's own files.
    return {
      status: undefined,
      why: error instanceof SynodError ? error.message : `the scaler does not answer: ${messageOf(error)}`,
    };
  } finally {
    cancel();
    socket.destroy();
  }
}
