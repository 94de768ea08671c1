/** A gRPC server as every role runs one: guarded handlers, limits, health, reflection on request, and an end in order. */
import type { ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import type { InvariantError } from '../../base/assert.ts';
import { SynodError } from '../../base/errors.ts';
import type { Route } from '../../grpc-server/call.ts';
import { Room } from '../../grpc-server/relief.ts';
import type { GrpcServerOptions } from '../../grpc-server/server.ts';
import { statusOf } from '../../wire/status.ts';
import { bindError } from '../bind-error.ts';
import { Guard } from './guard.ts';
import type { GuardOptions } from './guard.ts';
import { Health } from './health.ts';
import type { BidiHandler, ServedService, ServerStreamHandler, UnaryHandler } from './methods.ts';
import { grpcJsTransport } from './grpc-js-transport.ts';
import { addReflection } from './reflection.ts';
import { ownTransport } from './transport.ts';
import type { LimitSettings, SecuredServer, Transport, TransportCounts, TransportOptions } from './transport.ts';

/** Before the end of the grace, for answers that say so. */
const LAST_WORDS_MS = 100;

export interface ServeOptions extends Pick<GuardOptions, 'log'>, Partial<Omit<GuardOptions, 'log' | 'streamAgeMsMax'>> {
  /** `127.0.0.1:7101`; port 0 takes a free one. */
  readonly address: string;
  /** The setting that says so, for messages. Default `--listen`. */
  readonly setting?: string;
  readonly services: readonly ServedService[];
  /** Which peers connect to this port. Clients are limited in ways that would only break the long streams between roles. */
  readonly facing: 'clients' | 'roles';
  /**
   * Milliseconds after which a client connection takes no new call, and a stream ends with a status; clients connect anew and so
   * spread. Default one hour. Only where `facing` is `clients`: the streams between roles last.
   */
  readonly connectionAgeMsMax?: number;
  /** A file with a FileDescriptorSet; given, the server answers gRPC reflection from it. */
  readonly reflectionFile?: string;
  /** What the calls of each method pass through. Only the server of this project has it. Default: nothing. */
  readonly around?: (path: string, route: Route) => Route;
  /** What callers may use (`connections.max` and others). Default: those of `shared/grpc-server`. */
  readonly limits?: Partial<LimitSettings>;
  /** Certificates. Default: no TLS. Only the server of this project has it. */
  readonly secured?: SecuredServer;
  /** Whether a caller gets a place although all are taken. Default: none does. */
  readonly hasPlace?: GrpcServerOptions['hasPlace'];
  /** Answers callers that speak HTTP/1. Only the server of this project has it. Default: they are refused. */
  readonly http1?: TransportOptions['http1'];
  /** Whose HTTP/2 carries the calls (`grpc.server`): that of `shared/grpc-server`, which is the default, or that of grpc-js. */
  readonly transport?: 'synod' | 'grpc-js';
}

export interface RunningServer {
  /** The address with the port that was bound. */
  readonly address: string;
  readonly port: number;
  /** Unary calls whose handlers are at work. */
  readonly calls: number;
  readonly streams: number;
  /** What the server of this project counts. */
  readonly counts: TransportCounts | undefined;
  /** Sets what gRPC health says of the whole server (service name empty). It begins as NOT_SERVING. */
  setServing(serving: boolean): void;
  /** New connections use the certificates of now. */
  renew(): void;
  /** Clients that may have come through a balancer are told to connect again. */
  refer(): void;
  /** Stops taking calls, ends streams, waits up to `graceMs` for calls in progress, then cuts them off. Never fails. */
  close(graceMs: number): Promise<void>;
}

/** Binds and serves. Throws UNAVAILABLE when the address is in use or does not exist yet, RESOURCE_EXHAUSTED without descriptors, FAILED_PRECONDITION when it can never be bound. */
export async function serve(options: ServeOptions): Promise<RunningServer> {
  const ageMsMax = options.facing === 'clients' ? (options.connectionAgeMsMax ?? 3_600_000) : undefined;
  const { around, limits = {}, log, secured, hasPlace, room = new Room(), http1 } = options;
  const guard = new Guard({
    toStatus: statusOf,
    callsMax: 10_000,
    streamsMax: 1_000,
    requestMemory: room.requests,
    deadlineMs: 5_000,
    onInvariant: throwLater,
    ...options,
    streamAgeMsMax: ageMsMax,
    onRefused: (refusal) => {
      server.countRefusal?.(refusal);
    },
  });
  if (options.transport === 'grpc-js' && (around !== undefined || secured !== undefined)) {
    const what = around === undefined ? 'TLS (tls.cert)' : 'faults';
    throw new SynodError('FAILED_PRECONDITION', `${what} needs grpc.server synod, and it is set to grpc-js`);
  }
  const windows = options.facing === 'clients' ? CLIENT_WINDOWS : MEMBER_WINDOWS;
  const carried = { ...windows, ageMsMax, limits, log, secured, hasPlace, room, http1 };
  const server = options.transport === 'grpc-js' ? grpcJsTransport(carried) : ownTransport(carried, around);
  for (const served of options.services) server.addService(undecoded(served.definition), guarded(guard, served));
  const health = new Health();
  health.addTo(server);
  if (options.reflectionFile !== undefined) addReflection(server, options.reflectionFile);

  const port = await bind(server, options.address, options.setting ?? '--listen');
  const address = `${options.address.slice(0, options.address.lastIndexOf(':'))}:${String(port)}`;
  let closing: Promise<void> | undefined;
  const end = async (graceMs: number): Promise<void> => {
    guard.drain();
    const late = setTimeout(
      () => {
        guard.cutOff();
      },
      Math.max(0, graceMs - LAST_WORDS_MS),
    );
    await server.close(address, graceMs);
    clearTimeout(late);
  };
  return {
    address,
    port,
    get calls() {
      return guard.calls;
    },
    get streams() {
      return guard.streams;
    },
    counts: server.counts,
    renew() {
      server.renew?.();
    },
    refer() {
      server.refer?.();
    },
    setServing(serving) {
      health.set(serving);
    },
    close(graceMs) {
      health.set(false);
      closing ??= end(graceMs);
      return closing;
    },
  };
}

/** The guard decodes the request of a call that has only one. */
function undecoded(definition: ServiceDefinition): ServiceDefinition {
  const requestDeserialize = (bytes: Buffer): Buffer => bytes;
  return Object.fromEntries(
    Object.entries(definition).map(([name, method]) => [
      name,
      method.requestStream ? method : { ...method, requestDeserialize },
    ]),
  );
}

function guarded(guard: Guard, served: ServedService): UntypedServiceImplementation {
  const out: UntypedServiceImplementation = {};
  for (const [name, method] of Object.entries(served.definition)) {
    const handler = served.handlers[name];
    if (typeof handler !== 'function') throw new Error(`the method ${method.path} has no handler`);
    if (!method.responseStream)
      out[name] = guard.unary(handler as UnaryHandler<unknown, unknown>, method.requestDeserialize);
    else if (!method.requestStream)
      out[name] = guard.serverStream(handler as ServerStreamHandler<unknown, unknown>, method.requestDeserialize);
    else out[name] = guard.bidi(handler as BidiHandler<unknown, unknown>);
  }
  return out;
}

/**
 * What may arrive before this side has to answer. With the 64 KiB that are the default, a value of 1 MiB needs sixteen round trips, and a
 * leader takes a distant acceptor for broken.
 */
const MEMBER_WINDOWS = { streamWindowBytes: 16 * 1024 * 1024, connectionWindowBytes: 16 * 1024 * 1024 };
const CLIENT_WINDOWS = { streamWindowBytes: 1024 * 1024, connectionWindowBytes: 4 * 1024 * 1024 };

async function bind(server: Transport, address: string, setting: string): Promise<number> {
  const at = address.lastIndexOf(':');
  try {
    return await server.listen(address.slice(0, at).replace(/^\[(.*)\]$/, '$1'), Number(address.slice(at + 1)));
  } catch (error) {
    throw bindError(error, address, setting);
  }
}

function throwLater(error: InvariantError): void {
  setImmediate(() => {
    throw error;
  });
}
