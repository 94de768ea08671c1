/** The service that the official interop tests of gRPC call, served by our own server. What each method does: interop.proto. */
import { join } from 'node:path';
import type { TlsOptions } from 'node:tls';
import { Metadata } from '@grpc/grpc-js';
import type {
  sendUnaryData,
  ServerDuplexStream,
  ServerReadableStream,
  ServerUnaryCall,
  ServerWritableStream,
  ServiceDefinition,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { Services } from '../../shared/rpc/server/grpc-js.ts';
import { GrpcServer } from '../../shared/rpc/server/server.ts';

export const PROTO = join(import.meta.dirname, 'interop.proto');

/** What a caller sends under these names comes back: the first with the headers, the second with the status. */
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

interface Answer {
  readonly payload: Payload;
}

/** What calls have in common that answer with a stream. */
interface Answering {
  write(answer: Answer): unknown;
  emit(event: 'error', error: object): unknown;
}

export class InteropServer {
  port = 0;
  /** Connections that the server refused or ended, and why. */
  readonly refusals: string[] = [];
  emptyCalls = 0;
  /** Streams that have not ended. */
  openStreams = 0;
  readonly #server: GrpcServer;

  private constructor(tls: TlsOptions | undefined) {
    const services = new Services();
    const definitions = loadSync(PROTO, { defaults: true });
    services.addService(definitions['grpc.testing.TestService'] as ServiceDefinition, {
      EmptyCall: (_: unknown, answer: sendUnaryData<object>) => {
        this.emptyCalls++;
        answer(null, {});
      },
      UnaryCall: answerOnce,
      StreamingInputCall: (call: ServerReadableStream<InputRequest, object>, answer: sendUnaryData<object>) => {
        this.#watch(call);
        let bytes = 0;
        call.on('data', ({ payload }: InputRequest) => (bytes += payload?.body.length ?? 0));
        call.on('end', () => {
          answer(null, { aggregatedPayloadSize: bytes });
        });
      },
      StreamingOutputCall: (call: ServerWritableStream<OutputRequest, Answer>) => {
        this.#watch(call);
        answerEach(call, call.request);
        call.end();
      },
      FullDuplexCall: (call: ServerDuplexStream<OutputRequest, Answer>) => {
        this.#watch(call);
        const trailers = echo(call);
        call.on('data', (request: OutputRequest) => {
          answerEach(call, request);
        });
        call.on('end', () => {
          call.end(trailers);
        });
      },
    });
    this.#server = new GrpcServer({
      routes: services.routes,
      onRefused: (peer, why) => this.refusals.push(`${peer}: ${why}`),
      ...(tls === undefined ? {} : { tls }),
    });
  }

  static async start(tls?: TlsOptions): Promise<InteropServer> {
    const server = new InteropServer(tls);
    server.port = await server.#server.listen('127.0.0.1', 0);
    return server;
  }

  /** Cuts off what still runs. */
  close(): Promise<void> {
    return this.#server.close(0);
  }

  #watch(call: ServerReadableStream<InputRequest, object> | ServerWritableStream<OutputRequest, Answer>): void {
    this.openStreams++;
    call.on('close', () => this.openStreams--);
  }
}

function answerOnce(call: ServerUnaryCall<SimpleRequest, object>, answer: sendUnaryData<object>): void {
  const { responseSize, responseStatus, fillServerId } = call.request;
  const trailers = echo(call);
  if (responseStatus !== null) return answer({ ...errorOf(responseStatus), metadata: trailers });
  answer(null, { payload: payloadOf(responseSize), serverId: fillServerId ? 'synod' : '' }, trailers);
}

function answerEach(call: Answering, request: OutputRequest): void {
  if (request.responseStatus !== null) call.emit('error', errorOf(request.responseStatus));
  else for (const { size } of request.responseParameters) call.write({ payload: payloadOf(size) });
}

const payloadOf = (size: number): Payload => ({ body: Buffer.alloc(size) });
const errorOf = ({ code, message }: EchoStatus) => ({ code, details: message });

/** Sends back what is to come with the headers; returns what is to come with the status. */
function echo(call: ServerUnaryCall<SimpleRequest, object> | ServerDuplexStream<OutputRequest, Answer>): Metadata {
  const copy = (name: string): Metadata => {
    const copied = new Metadata();
    for (const value of call.metadata.get(name)) copied.add(name, value);
    return copied;
  };
  const headers = copy(ECHO_INITIAL);
  if (headers.get(ECHO_INITIAL).length > 0) call.sendMetadata(headers);
  return copy(ECHO_TRAILING);
}
