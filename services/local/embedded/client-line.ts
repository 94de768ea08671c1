/**
 * A gRPC interceptor that lets a test cut one client off from its cluster. While it is cut off, the client's calls fail
 * as if the members were unreachable.
 */
import { InterceptingCall, Metadata, status } from '@grpc/grpc-js';
import type { Interceptor, NextCall } from '@grpc/grpc-js';
import { FAILED } from '#shared/rpc/call-error.ts';

const CUT_OFF = FAILED.connect('the test has cut this client off').details;

export class ClientLine {
  #isCut = false;
  readonly #calls = new Set<ReturnType<NextCall>>();

  readonly interceptor: Interceptor = (options, nextCall) => {
    const call = nextCall(options);
    return new InterceptingCall(call, {
      start: (metadata, listener, next) => {
        if (this.#isCut) {
          // The call is never started, so it sends nothing. It also has no listener attached yet, so deliver the status
          // to the listener directly.
          call.cancelWithStatus(status.UNAVAILABLE, CUT_OFF);
          const ended = { code: status.UNAVAILABLE, details: CUT_OFF, metadata: new Metadata() };
          return void setImmediate(() => listener.onReceiveStatus(ended));
        }
        this.#calls.add(call);
        next(metadata, {
          onReceiveStatus: (received, pass) => {
            this.#calls.delete(call);
            pass(received);
          },
        });
      },
    });
  };

  cut(): void {
    this.#isCut = true;
    for (const call of this.#calls) call.cancelWithStatus(status.UNAVAILABLE, FAILED.dropped.details);
  }

  heal(): void {
    this.#isCut = false;
  }
}
