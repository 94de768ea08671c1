/** Sends any bytes to any method, in any order, and says how the call ended. */
import { Metadata, status as STATUS, type Client } from '@grpc/grpc-js';
import { SECRET_HEADER } from '../../shared/platform/membership-secret.ts';
import { grpcClient } from '../support/grpc-client.ts';
import type { Method } from './message.ts';

export type Step = { readonly send: Buffer } | 'half-close' | 'cancel' | 'pause';

export interface Answer {
  /** The gRPC status; OK also for a stream that would go on. */
  readonly code: number;
  readonly details: string;
  /** Messages that were sent. */
  readonly requests: number;
}

/** Nothing may take as long: without a deadline of the caller, the server's own is 5 s. */
const SILENT_MS = 60_000;
/** A stream that has nothing more to say is left after this. */
const STREAM_MS = 60;
const PAUSE_MS = 10;

const same = (bytes: Buffer): Buffer => bytes;

export class Caller {
  readonly #clients = new Map<string, Client>();
  readonly #metadata = new Metadata();

  constructor(secret: string) {
    this.#metadata.set(SECRET_HEADER, secret);
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }

  /** Undefined if the server let the call hang. */
  call(address: string, method: Method, steps: readonly Step[], deadlineMs = Infinity): Promise<Answer | undefined> {
    const client = this.#clientOf(address);
    const options = deadlineMs === Infinity ? {} : { deadline: Date.now() + deadlineMs };
    const call = client.makeBidiStreamRequest(method.path, same, same, this.#metadata, options);
    return new Promise((resolve) => {
      const requests = steps.filter((step) => typeof step === 'object').length;
      let [isHeard, isSent] = [false, false];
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
      // Streams may last: for new values, or for a log that others have harmed.
      const rest = (): void => {
        if (!isHeard || !isSent || !method.responseStream) return;
        timer ??= setTimeout(() => {
          end({ code: STATUS.OK, details: 'the stream goes on', requests });
        }, STREAM_MS);
      };
      call.on('metadata', () => {
        isHeard = true;
        rest();
      });
      call.resume();
      call.on('status', ({ code, details }) => {
        end({ code, details, requests });
      });
      call.on('error', () => undefined);
      void (async () => {
        for (const step of steps) {
          if (step === 'pause') await new Promise((done) => setTimeout(done, PAUSE_MS));
          else if (step === 'cancel') call.cancel();
          else if (step === 'half-close') call.end();
          else call.write(step.send);
        }
        isSent = true;
        rest();
      })();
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
