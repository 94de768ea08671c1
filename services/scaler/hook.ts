/** How the pod of an acceptor asks the scaler whether it may stop. */
import { once } from 'node:events';
import { request } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { messageOf } from '../../shared/base/errors.ts';
import { pause } from '../../shared/node/configurations/peer.ts';
import type { Clock } from '../../shared/ports/clock.ts';

/** How long questions may fail in a row. Long enough for the scaler's pod to move to another node. Milliseconds. */
const UNKNOWN_MS = 30_000;
const CONNECT_MS = 5_000;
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
}

/** Resolves once the scaler lets the acceptor go, or with the reason why the wait was given up. */
export async function waitToStop(asking: Asking, clock: Clock): Promise<string | undefined> {
  for (let failedMs = 0; ;) {
    const began = clock.now();
    const { status, why } = await ask(asking, clock);
    if (status === 200) return undefined;
    failedMs = status === 409 ? 0 : failedMs + Math.min(clock.now() - began, FAILURE_MS_MAX) + PAUSE_MS;
    if (failedMs > UNKNOWN_MS) return why;
    await pause(clock, PAUSE_MS);
  }
}

/**
 * The answer has no time limit: all pods that wait for a slow scaler would give up together. One that hangs is ended by its liveness probe,
 * which closes the connection.
 */
async function ask({ host, port, id }: Asking, clock: Clock): Promise<{ status: number | undefined; why: string }> {
  let cancel = (): void => undefined;
  try {
    const sent = request({ host, port, path: `/may-stop/${id}`, method: 'POST', agent: false });
    cancel = clock.after(CONNECT_MS, () => sent.destroy(new Error(`no connection within ${String(CONNECT_MS)} ms`)));
    // A reset during the answer also fails `text`.
    sent.on('error', () => undefined);
    sent.once('socket', (socket) => socket.setKeepAlive(true, KEEPALIVE_MS).once('connect', cancel));
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    return { status: response.statusCode, why: (await text(response)).trim() };
  } catch (error) {
    return { status: undefined, why: `the scaler does not answer: ${messageOf(error)}` };
  } finally {
    cancel();
  }
}
