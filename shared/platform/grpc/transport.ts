/** What carries the calls of a server: our own HTTP/2, or that of grpc-js. */
import type { TlsOptions } from 'node:tls';
import type { ServiceDefinition, UntypedServiceImplementation } from '@grpc/grpc-js';
import { Backlog } from '../../grpc-server/backlog.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Log } from '../../ports/telemetry.ts';
import type { Route } from '../../grpc-server/call.ts';
import { Services } from '../../grpc-server/grpc-js.ts';
import { OUTCOME_TRAILER } from '../../wire/status.ts';
import { LIMIT_NAMES, SERVER_LIMITS } from '../../grpc-server/limits.ts';
import type { LimitSetting, Refusal, ServerLimits } from '../../grpc-server/limits.ts';
import type { Room } from '../../grpc-server/relief.ts';
import { GrpcServer } from '../../grpc-server/server.ts';
import type { GrpcServerOptions } from '../../grpc-server/server.ts';
import { connectionLimits } from './descriptors.ts';
import { Http1 } from './http1.ts';
import type { Http1Listener } from './http1.ts';

export interface Transport {
  addService(definition: ServiceDefinition, implementation: UntypedServiceImplementation): void;
  /** Resolves with the port. Rejects with the error of the system. */
  listen(host: string, port: number): Promise<number>;
  /** Takes no more calls; resolves when all have ended, or soon after `graceMs`, when the rest was cut off. */
  close(address: string, graceMs: number): Promise<void>;
  /** New connections use the certificates of now. Only our own server has it. */
  readonly renew?: () => void;
  /** Clients of a balancer connect again. Only our own server has it. */
  readonly refer?: () => void;
  /** Counts what was refused above it. Only our own server has it. */
  readonly countRefusal?: (refusal: Refusal) => void;
  /** What it counts; undefined for grpc-js, which does not say. */
  readonly counts?: TransportCounts;
}

export interface TransportCounts {
  readonly connections: number;
  /** Bytes of requests that are not complete. */
  readonly unfinishedBytes: number;
  readonly refusals: ReadonlyMap<Refusal, number>;
}

export interface TransportOptions {
  /** When connections end; undefined: never. Milliseconds. */
  readonly ageMsMax: number | undefined;
  /** What may arrive on a stream, and on a connection, before this side has to answer. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
  /** What callers may use, by the names of the settings. The server of grpc-js keeps only to `connections.max` and `requests.size.max`. */
  readonly limits: Partial<LimitSettings>;
  readonly log: Log;
  /** Certificates; undefined: no TLS. */
  readonly secured: SecuredServer | undefined;
  readonly hasPlace: GrpcServerOptions['hasPlace'] | undefined;
  readonly room: Room | undefined;
  /** Answers callers that speak HTTP/1, with the methods of the server at hand. Default: they are refused. */
  readonly http1?: ((routes: ReadonlyMap<string, Route>) => Http1Listener) | undefined;
}

/** TLS of a server, and what its calls say of their callers (`CallHead.identity`). */
export interface SecuredServer
  extends Required<Pick<GrpcServerOptions, 'identify'>>, Pick<GrpcServerOptions, 'callerOf'> {
  /** As they are now. */
  readonly tls: () => TlsOptions;
}

/** The settings of a role that say what its callers may use. */
export type LimitSettings = Readonly<Record<LimitSetting, number>>;

/** Connections of clients that have no call for so long are ended. Milliseconds. */
const IDLE_MS_MAX = 300_000;

/** `around`: what the calls of each method pass through. */
export function ownTransport(
  { ageMsMax, streamWindowBytes, connectionWindowBytes, limits, log, secured, hasPlace, room, http1 }: TransportOptions,
  around: (path: string, route: Route) => Route = (_path, route) => route,
): Transport {
  const routes = new Map<string, Route>();
  const { requestMsMax, stallMsMax, unfinishedBytesMax: answerBytesMax } = { ...SERVER_LIMITS, ...limitsOf(limits) };
  const callerOf = secured?.callerOf;
  const pages =
    http1 === undefined
      ? undefined
      : new Http1(http1(routes), { requestMsMax, stallMsMax, answerBytesMax }, room, callerOf);
  const server = new GrpcServer({
    routes,
    limits: {
      ...limitsOf(limits),
      ...connectionLimits(limits['connections.max']),
      messageBytesMax: LIMITS.messageBytesMax,
      streamWindowBytes,
      connectionWindowBytes,
      ...(ageMsMax === undefined ? {} : { ageMsMax, idleMsMax: IDLE_MS_MAX }),
    },
    callerOf,
    refusalFields: [[OUTCOME_TRAILER, 'none']],
    ...(secured === undefined ? {} : { identify: secured.identify, tls: secured.tls() }),
    ...(hasPlace === undefined ? {} : { hasPlace }),
    ...(room === undefined ? {} : { room }),
    ...(pages === undefined ? {} : { onHttp1: pages.take.bind(pages) }),
    onRefused: (peer, why, refusal) => {
      // Lines are limited by their message, and a flood of one kind must not hide the others.
      log.warn(
        { peer, why, sinceStart: server.refusals.get(refusal) },
        `a connection was refused or ended: ${refusal}`,
      );
    },
  });
  if (pages !== undefined) pages.onEnded = server.countRefusal.bind(server);
  const services = new Services({
    backlog: room?.backlog ?? new Backlog(),
    trustedBacklog: room?.trustedBacklog ?? new Backlog(),
    bytesMax: answerBytesMax,
    onShed: server.countRefusal.bind(server),
  });
  return {
    addService: (definition, implementation) => {
      services.addService(definition, implementation);
    },
    listen: (host, port) => {
      for (const [path, route] of services.routes) routes.set(path, around(path, route));
      return server.listen(host, port);
    },
    close: (_address, graceMs) => {
      pages?.close();
      return server.close(graceMs);
    },
    renew: () => {
      if (secured !== undefined) server.renew(secured.tls());
    },
    refer: () => {
      server.refer();
    },
    countRefusal: server.countRefusal.bind(server),
    counts: server,
  };
}

function limitsOf(settings: Partial<LimitSettings>): Partial<ServerLimits> {
  const limits: Partial<Record<keyof typeof LIMIT_NAMES, number>> = {};
  for (const [limit, name] of Object.entries(LIMIT_NAMES) as [keyof typeof LIMIT_NAMES, keyof LimitSettings][]) {
    const value = settings[name];
    if (value !== undefined) limits[limit] = value;
  }
  return limits;
}
