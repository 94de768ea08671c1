/** A gRPC server as every role runs one: guarded handlers, limits, health, reflection on request, and an end in order. */
import type { TlsOptions } from 'node:tls';
import { LIMITS } from '../base/limits.ts';
import type { Route } from './server/call.ts';
import { LIMIT_NAMES, SERVER_LIMITS } from './server/limits.ts';
import type { LimitSetting, ServerLimits } from './server/limits.ts';
import { Room } from './server/relief.ts';
import { GrpcServer } from './server/server.ts';
import type { GrpcServerOptions } from './server/server.ts';
import { OUTCOME_TRAILER, statusOf } from '../wire/status.ts';
import { bindError } from './bind-error.ts';
import { connectionLimits } from './descriptors.ts';
import { Guard, throwLater } from './guard.ts';
import type { GuardOptions } from './guard.ts';
import { Health } from './health.ts';
import type { HttpServer } from './http.ts';
import type { ServedService } from './methods.ts';
import { reflectionServices } from './reflection.ts';

/** Before the end of the grace, for answers that say so. */
const LAST_WORDS_MS = 100;
/** Connections of clients that have no call for so long are ended. Milliseconds. */
const IDLE_MS_MAX = 300_000;

/** The settings of a role that say what its callers may use. */
export type LimitSettings = Readonly<Record<LimitSetting, number>>;

/** TLS of a server, and what its calls say of their callers (`CallHead.identity`). */
export interface SecuredServer
  extends Required<Pick<GrpcServerOptions, 'identify'>>, Pick<GrpcServerOptions, 'callerOf'> {
  /** As they are now. */
  readonly tls: () => TlsOptions;
}

export type ServerCounts = Pick<GrpcServer, 'connections' | 'unfinishedBytes' | 'refusals'>;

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
  /** What the calls of each method pass through. Default: nothing. */
  readonly around?: (path: string, route: Route) => Route;
  /** What callers may use (`connections.max` and others). Default: those of `shared/rpc/server`. */
  readonly limits?: Partial<LimitSettings>;
  /** Shared with other servers of the process. */
  readonly room?: Room;
  /** Certificates. Default: no TLS. */
  readonly secured?: SecuredServer;
  /** Whether a caller gets a place although all are taken. Default: none does. */
  readonly hasPlace?: GrpcServerOptions['hasPlace'];
  /** Answers callers that speak HTTP/1, with the methods of this server at hand. Default: they are refused. */
  readonly http1?: ((routes: ReadonlyMap<string, Route>) => HttpServer) | undefined;
}

export interface RunningServer {
  /** The address with the port that was bound. */
  readonly address: string;
  readonly port: number;
  /** Unary calls whose handlers are at work. */
  readonly calls: number;
  readonly streams: number;
  readonly counts: ServerCounts;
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
  const { around = (_path: string, route: Route): Route => route, secured, room = new Room(), http1 } = options;
  const limits = limitsOf(options, ageMsMax);
  const routes = new Map<string, Route>();
  const pages = http1?.(routes);
  const server = serverOf(options, { routes, limits, room, ...(pages && { onHttp1: pages.take.bind(pages) }) });
  const basics = { log: options.log, toStatus: statusOf, deadlineMs: 5_000, onInvariant: throwLater };
  const guard = new Guard({ ...basics, ...options, streamAgeMsMax: ageMsMax });
  const health = new Health();
  const reflection = options.reflectionFile === undefined ? [] : reflectionServices(options.reflectionFile);
  // gRPC's own services are open to everybody, also while the server stops.
  const open = routesOf(new Guard(basics), [health.service, ...reflection]);
  for (const [path, route] of [...routesOf(guard, options.services), ...open]) routes.set(path, around(path, route));

  const port = await bind(server, options.address, options.setting ?? '--listen');
  const address = `${options.address.slice(0, options.address.lastIndexOf(':'))}:${port}`;
  let closing: Promise<void> | undefined;
  const end = async (graceMs: number): Promise<void> => {
    guard.drain();
    const late = setTimeout(
      () => {
        guard.cutOff();
      },
      Math.max(0, graceMs - LAST_WORDS_MS),
    );
    pages?.drain();
    await server.close(graceMs);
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
    counts: server,
    renew() {
      if (secured !== undefined) server.renew(secured.tls());
    },
    refer() {
      server.refer();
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

function serverOf({ secured, hasPlace, log }: ServeOptions, parts: GrpcServerOptions): GrpcServer {
  const server = new GrpcServer({
    ...parts,
    ...(secured && { identify: secured.identify, callerOf: secured.callerOf, tls: secured.tls() }),
    ...(hasPlace && { hasPlace }),
    refusalFields: [[OUTCOME_TRAILER, 'none']],
    onRefused: (peer, why, refusal) => {
      // Lines are limited by their message, and a flood of one kind must not hide the others.
      log.warn(
        { peer, why, sinceStart: server.refusals.get(refusal) },
        `a connection was refused or ended: ${refusal}`,
      );
    },
  });
  return server;
}

function limitsOf({ limits: settings = {}, facing }: ServeOptions, ageMsMax: number | undefined): ServerLimits {
  const given: Partial<Record<keyof typeof LIMIT_NAMES, number>> = {};
  for (const [limit, name] of Object.entries(LIMIT_NAMES) as [keyof typeof LIMIT_NAMES, LimitSetting][]) {
    const value = settings[name];
    if (value !== undefined) given[limit] = value;
  }
  return {
    ...SERVER_LIMITS,
    ...given,
    ...connectionLimits(settings['connections.max']),
    ...(facing === 'clients' ? CLIENT_WINDOWS : MEMBER_WINDOWS),
    ...(ageMsMax === undefined ? {} : { ageMsMax, idleMsMax: IDLE_MS_MAX }),
    messageBytesMax: LIMITS.messageBytesMax,
  };
}

function routesOf(guard: Guard, services: readonly ServedService[]): [path: string, Route][] {
  return services.flatMap(({ definition, handlers }) =>
    Object.entries(definition).map(([name, method]): [string, Route] => {
      const handler = handlers[name];
      if (typeof handler !== 'function') throw new Error(`the method ${method.path} has no handler`);
      return [method.path, guard.route(method, handler)];
    }),
  );
}

/**
 * What may arrive before this side has to answer. With the 64 KiB that are the default, a value of 1 MiB needs sixteen round trips, and a
 * leader takes a distant acceptor for broken.
 */
const MEMBER_WINDOWS = { streamWindowBytes: 16 * 1024 * 1024, connectionWindowBytes: 16 * 1024 * 1024 };
const CLIENT_WINDOWS = { streamWindowBytes: 1024 * 1024, connectionWindowBytes: 4 * 1024 * 1024 };

async function bind(server: GrpcServer, address: string, setting: string): Promise<number> {
  const at = address.lastIndexOf(':');
  try {
    return await server.listen(address.slice(0, at).replace(/^\[(.*)\]$/, '$1'), Number(address.slice(at + 1)));
  } catch (error) {
    throw bindError(error, address, setting);
  }
}
