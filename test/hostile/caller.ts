/** A client that sends arbitrary bytes to a method, over gRPC or the JSON gateway, and reports how the call ended. */
import { Agent, request } from 'node:http';
import { Metadata, status as STATUS, type Client } from '@grpc/grpc-js';
import { SECRET_HEADER } from '#shared/rpc/keyring.ts';
import { grpcClient } from '../support/grpc-client.ts';
import type { Method } from './message.ts';

export type Step = { readonly send: Buffer } | 'half-close' | 'cancel' | 'pause';

export interface Answer {
  /** The gRPC status. A stream that is still open counts as OK. */
  readonly code: number;
  readonly details: string;
  /** The number of messages that were sent. */
  readonly requests: number;
}

export interface CallOptions {
  readonly deadlineMs: number;
  readonly token?: string | undefined;
}

/** A call that takes this long counts as hung. If the caller sets no deadline, the server applies its own of 5 s. */
const SILENT_MS = 60_000;
/** How long to keep a response stream open after all requests are sent, before cancelling it. */
const STREAM_MS = 60;
const PAUSE_MS = 10;

const same = (bytes: Buffer): Buffer => bytes;

async function take(
  steps: readonly Step[],
  call: { write(bytes: Buffer): void; end(): void; cancel(): void },
): Promise<void> {
  for (const step of steps) {
    if (step === 'pause') await new Promise((done) => setTimeout(done, PAUSE_MS));
    else if (step === 'cancel') call.cancel();
    else if (step === 'half-close') call.end();
    else call.write(step.send);
  }
}

/**
 * Extracts the gRPC status from a response of the JSON gateway. The body is empty if a stream ended without a message.
 */
function statusIn(text: string): Omit<Answer, 'requests'> {
  interface GatewayStatus {
    code?: number;
    message?: string;
  }
  try {
    const answer = JSON.parse(text || '{}') as GatewayStatus & { error?: GatewayStatus | string };
    const { code = STATUS.OK, message = '' } = typeof answer.error === 'object' ? answer.error : answer;
    return { code, details: message };
  } catch {
    return { code: STATUS.UNKNOWN, details: `the answer is no JSON: ${text.slice(0, 100)}` };
  }
}

export class Caller {
  readonly #clients = new Map<string, Client>();
  readonly #metadata = new Metadata();
  readonly #agent = new Agent({ keepAlive: true });

  constructor(secret: string) {
    this.#metadata.set(SECRET_HEADER, secret);
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
    this.#agent.destroy();
  }

  /** Makes a call and returns its status, or undefined if the server never responded. */
  call(address: string, method: Method, steps: readonly Step[], options: CallOptions): Promise<Answer | undefined> {
    return method.json === undefined
      ? this.#byGrpc(address, method, steps, options)
      : this.#asJson(`http://${address}${method.json}`, method, steps, options);
  }

  #asJson(
    url: string,
    method: Method,
    steps: readonly Step[],
    { deadlineMs, token }: CallOptions,
  ): Promise<Answer | undefined> {
    const headers = token === undefined ? {} : { authorization: token };
    const call = request(url, { method: 'POST', agent: this.#agent, headers });
    return new Promise((resolve) => {
      const requests = steps.filter((step) => typeof step === 'object').length;
      const end = (status?: Omit<Answer, 'requests'>): void => {
        clearTimeout(timer);
        resolve(status && { ...status, requests });
        call.destroy();
      };
      const timer = setTimeout(
        () => {
          end(deadlineMs === Infinity ? undefined : { code: STATUS.DEADLINE_EXCEEDED, details: 'the caller has left' });
        },
        Math.min(deadlineMs, SILENT_MS),
      );
      // The server may close the connection if it rejects a body before reading all of it.
      const cut = ({ message }: Error): void => {
        end({ code: STATUS.CANCELLED, details: message });
      };
      call.on('error', cut).on('response', (response) => {
        let body = '';
        response.setEncoding('utf8').on('error', cut);
        response.on('data', (part: string) => {
          body += part;
          if (method.responseStream && part.includes('\n')) end(statusIn(body.slice(0, body.indexOf('\n'))));
        });
        response.on('end', () => {
          end(statusIn(body));
        });
      });
      // Always end the request, because the gateway reads the whole body before it responds.
      const ended: readonly Step[] =
        steps.includes('half-close') || steps.includes('cancel') ? steps : [...steps, 'half-close'];
      void take(ended, { write: (bytes) => call.write(bytes), end: () => call.end(), cancel: () => call.destroy() });
    });
  }

  #byGrpc(
    address: string,
    method: Method,
    steps: readonly Step[],
    { deadlineMs, token }: CallOptions,
  ): Promise<Answer | undefined> {
    const metadata = this.#metadata.clone();
    if (token !== undefined) metadata.set('token', token);
    const client = this.#clientOf(address);
    const options = deadlineMs === Infinity ? {} : { deadline: Date.now() + deadlineMs };
    const call = client.makeBidiStreamRequest(method.path, same, same, metadata, options);
    return new Promise((resolve) => {
      const requests = steps.filter((step) => typeof step === 'object').length;
      let [hasHeaders, isSent] = [false, false];
      let timer: NodeJS.Timeout | undefined;
      const silence = setTimeout(() => {
        end(undefined);
      }, SILENT_MS);
      const end = (answer: Answer | undefined): void => {
        clearTimeout(timer);
        clearTimeout(silence);
        resolve(answer);
        call.cancel();
      };
      // Do not wait for a response stream to end. It may legitimately wait for new values, or for a log that other
      // calls have corrupted.
      const rest = (): void => {
        if (!hasHeaders || !isSent || !method.responseStream) return;
        timer ??= setTimeout(() => {
          end({ code: STATUS.OK, details: 'the stream goes on', requests });
        }, STREAM_MS);
      };
      call.on('metadata', () => {
        hasHeaders = true;
        rest();
      });
      call.resume();
      call.on('status', ({ code, details }) => {
        end({ code, details, requests });
      });
      call.on('error', () => undefined);
      void take(steps, call).then(() => {
        isSent = true;
        rest();
      });
    });
  }

  #clientOf(address: string): Client {
    const known = this.#clients.get(address);
    if (known !== undefined) return known;
    const client = grpcClient(address, { 'grpc.max_receive_message_length': -1, 'grpc.max_send_message_length': -1 });
    this.#clients.set(address, client);
    return client;
  }
}
