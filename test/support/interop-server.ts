/**
 * Implements the service of gRPC's official interop tests on Synod's own server. interop.proto describes each method.
 */
import { join } from 'node:path';
import type { TlsOptions } from 'node:tls';
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import type { Fields } from '#shared/rpc/server/response-headers.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import type { Listener } from '#shared/wire/calls.ts';

export const PROTO = join(import.meta.dirname, '../interop/interop.proto');

/** Metadata under these names is echoed: the first in the response's headers, and the second in its trailers. */
const ECHO_INITIAL = 'x-grpc-test-echo-initial';
const ECHO_TRAILING = 'x-grpc-test-echo-trailing-bin';

interface Payload {
  readonly body: Buffer;
}

interface EchoStatus {
  readonly code: number;
  readonly message: string;
}

interface SimpleRequest {
  readonly responseSize: number;
  readonly responseStatus: EchoStatus | null;
  readonly fillServerId: boolean;
}

interface InputRequest {
  readonly payload: Payload | null;
}

interface OutputRequest {
  readonly responseParameters: readonly { readonly size: number }[];
  readonly responseStatus: EchoStatus | null;
}

const SERVICE = loadSync(PROTO, { defaults: true })['grpc.testing.TestService'] as ServiceDefinition;

export class InteropServer {
  port = 0;
  /** The reason for each connection that the server refused or closed. */
  readonly refusals: string[] = [];
  emptyCalls = 0;
  /** Streams that have not ended. */
  openStreams = 0;
  readonly #server: GrpcServer;

  private constructor(tls: TlsOptions | undefined) {
    const routes = [
      single('EmptyCall', (_request, call, encode) => {
        this.emptyCalls++;
        call.respond(encode({}));
      }),
      single('UnaryCall', answerOnce),
      single('StreamingOutputCall', (request: OutputRequest, call, encode) => {
        this.#watch(call);
        answerEach(request, call, encode);
        call.end();
      }),
      stream('StreamingInputCall', (call, encode) => {
        this.#watch(call);
        let bytes = 0;
        return {
          onMessage: ({ payload }: InputRequest) => void (bytes += payload?.body.length ?? 0),
          onEnd: () => call.respond(encode({ aggregatedPayloadSize: bytes })),
        };
      }),
      stream('FullDuplexCall', (call, encode) => {
        this.#watch(call);
        const fields = echo(call);
        return {
          onMessage: (request: OutputRequest) => answerEach(request, call, encode),
          onEnd: () => call.end({ code: 0, message: '', fields }),
        };
      }),
    ];
    this.#server = new GrpcServer({
      routes: new Map(routes),
      onRefused: (peer, why) => this.refusals.push(`${peer}: ${why}`),
      ...(tls === undefined ? {} : { tls }),
    });
  }

  static async start(tls?: TlsOptions): Promise<InteropServer> {
    const server = new InteropServer(tls);
    server.port = await server.#server.listen('127.0.0.1', 0);
    return server;
  }

  /** Stops the server at once, aborting any open calls. */
  close(): Promise<void> {
    return this.#server.close(0);
  }

  #watch(call: ServedCall): void {
    this.openStreams++;
    call.onEnded = () => this.openStreams--;
    call.onCancelled = () => {
      this.openStreams--;
      call.end();
    };
  }
}

type Encode = (answer: object) => Buffer;

function single(name: string, handle: (request: never, call: ServedCall, encode: Encode) => void): [string, Route] {
  const { path, requestDeserialize, responseSerialize } = SERVICE[name]!;
  return [
    path,
    { kind: 'single', handle: (bytes, call) => handle(requestDeserialize(bytes) as never, call, responseSerialize) },
  ];
}

function stream(name: string, open: (call: ServedCall, encode: Encode) => Listener<never>): [string, Route] {
  const { path, requestDeserialize, responseSerialize } = SERVICE[name]!;
  const route: Route = {
    kind: 'stream',
    open: (call) => {
      const listener = open(call, responseSerialize);
      return {
        onMessage: (bytes) => void listener.onMessage(requestDeserialize(bytes) as never),
        onEnd: () => listener.onEnd(),
      };
    },
  };
  return [path, route];
}

function answerOnce(
  { responseSize, responseStatus, fillServerId }: SimpleRequest,
  call: ServedCall,
  encode: Encode,
): void {
  const fields = echo(call);
  if (responseStatus !== null) return call.fail({ code: responseStatus.code, message: responseStatus.message, fields });
  const answer = { payload: payloadOf(responseSize), serverId: fillServerId ? 'synod' : '' };
  call.respond(encode(answer), { code: 0, message: '', fields });
}

function answerEach(request: OutputRequest, call: ServedCall, encode: Encode): void {
  if (request.responseStatus !== null) call.fail(request.responseStatus);
  else for (const { size } of request.responseParameters) call.write(encode({ payload: payloadOf(size) }));
}

const payloadOf = (size: number): Payload => ({ body: Buffer.alloc(size) });

/** Echoes the initial metadata in the response's headers, and returns the metadata to echo in the trailers. */
function echo(call: ServedCall): Fields {
  const copy = (name: string): Fields =>
    call.headers.metadata.filter((field) => field.name === name).map(({ value }) => [name, value]);
  if (copy(ECHO_INITIAL).length > 0) call.start(copy(ECHO_INITIAL));
  return copy(ECHO_TRAILING);
}
