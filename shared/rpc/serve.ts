/** A gRPC server as every role runs one: guarded handlers, limits, health, reflection on request, and an end in order. */
import type { TlsOptions } from 'node:tls';
import type { Route } from './server/call.ts';
import { GrpcServer } from './server/server.ts';
import type { GrpcServerOptions } from './server/server.ts';
import { isForMembers } from '../wire/rights.ts';
import { statusOf, transportTrailers } from '../wire/status.ts';
import { bindError } from './bind-error.ts';
import { connectionsMaxOf } from './descriptors.ts';
import { callStatusOf, Guard, throwLater } from './guard.ts';
import type { GuardOptions } from './guard.ts';
import { Health } from './health.ts';
import type { Handler } from './exchange.ts';
import { HttpServer } from './http.ts';
import type { ServedService } from './methods.ts';
import { reflectionServices } from './reflection.ts';
import { Admission } from './server/admission.ts';
import { SERVER_LIMITS } from './server/limits.ts';
import { SynodError } from '../base/errors.ts';

/** Before the end of the grace, for answers that say so. */
const LAST_WORDS_MS = 100;
/** Connections of clients that have no call for so long are ended. Milliseconds. */
const IDLE_MS_MAX = 300_000;

/** The settings of a role that limit connections. */
export type LimitSettings = Readonly<Record<'connections.max' | 'connection.calls.max', number>>;

/** TLS of a server, and what its calls say of their callers (`CallHead.identity`). */
export interface SecuredServer extends Required<Pick<GrpcServerOptions, 'identify'>> {
  /** As they are now. */
  readonly tls: () => TlsOptions;
}

export type ServerCounts = Pick<GrpcServer, 'connections' | 'refusals'>;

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
   * spread. Default one hour; Infinity: never. Only where `facing` is `clients`: the streams between roles last.
   */
  readonly connectionAgeMsMax?: number;
  /** Default: what members send each other. */
  readonly messageBytesMax?: number;
  /** A file with a FileDescriptorSet; given, the server answers gRPC reflection from it. */
  readonly reflectionFile?: string;
  /** What the calls of each method pass through. Default: nothing. */
  readonly around?: (path: string, route: Route) => Route;
  readonly limits?: Partial<LimitSettings>;
  /** Shared with the other servers of the process. Default: this one has the whole budget. */
  readonly admission?: Admission;
  readonly tenant?: GrpcServerOptions['tenant'];
  readonly opening?: GrpcServerOptions['opening'];
  /** Certificates. Default: no TLS. */
  readonly secured?: SecuredServer;
  readonly members?: NonNullable<GrpcServerOptions['members']>;
  /** Answers what is no gRPC, in any version of HTTP, with the methods of this server at hand. Default: it is refused. */
  readonly http?: ((routes: ReadonlyMap<string, Route>) => Handler) | undefined;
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
  const {
    around = (_path: string, route: Route): Route => route,
    secured,
    log,
    admission = Admission.standalone(log),
    connectionAgeMsMax = 3_600_000,
  } = options;
  const ageMsMax = options.facing === 'clients' ? connectionAgeMsMax : Infinity;
  const routes = new Map<string, Route>();
  const handler = options.http?.(routes);
  const { memory, timing } = admission;
  const pages = handler && new HttpServer({ log, memory, timing, routes: {}, otherwise: handler });
  const http = pages && { onHttp1: pages.take.bind(pages), onHttp2: handler };
  const server = serverOf(options, ageMsMax, {
    routes,
    admission,
    tenant: options.tenant,
    opening: options.opening,
    ...http,
  });
  const basics = { log, toStatus: statusOf, deadlineMs: 5_000, onInvariant: throwLater };
  const guard = new Guard({ ...basics, ...options, streamAgeMsMax: ageMsMax });
  const health = new Health();
  const reflection =
    options.reflectionFile === undefined
      ? []
      : reflectionServices(options.reflectionFile, listedServices(options, health.service));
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

function serverOf(options: ServeOptions, ageMsMax: number, parts: GrpcServerOptions): GrpcServer {
  const { secured, members, log, limits = {}, toStatus = statusOf } = options;
  const overloaded = new SynodError(
    'RESOURCE_EXHAUSTED',
    'too many requests are in progress here (memory); try again later or elsewhere',
  );
  const server = new GrpcServer({
    ...parts,
    ...(secured && { identify: secured.identify, tls: secured.tls() }),
    ...(members && { members }),
    log,
    limits: {
      connectionsMax: connectionsMaxOf(limits['connections.max']),
      callsPerConnectionMax: limits['connection.calls.max'] ?? SERVER_LIMITS.callsPerConnectionMax,
      messageBytesMax: options.messageBytesMax ?? SERVER_LIMITS.messageBytesMax,
      ageMsMax,
      idleMsMax: options.facing === 'clients' ? IDLE_MS_MAX : Infinity,
    },
    overloaded: callStatusOf(toStatus(overloaded)),
    errorFields: transportTrailers,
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

function routesOf(guard: Guard, services: readonly ServedService[]): [path: string, Route][] {
  return services.flatMap(({ definition, handlers }) =>
    Object.entries(definition).map(([name, method]): [string, Route] => {
      const handler = handlers[name];
      if (typeof handler !== 'function') throw new Error(`the method ${method.path} has no handler`);
      return [method.path, guard.route(method, handler)];
    }),
  );
}

async function bind(server: GrpcServer, address: string, setting: string): Promise<number> {
  const at = address.lastIndexOf(':');
  try {
    return await server.listen(address.slice(0, at).replace(/^\[(.*)\]$/, '$1'), Number(address.slice(at + 1)));
  } catch (error) {
    throw bindError(error, address, setting);
  }
}

/** The names of the services that somebody may call at this port. With TLS, members have a port of their own. */
function listedServices({ services, members }: ServeOptions, health: ServedService): string[] {
  const paths = [...services, health].flatMap(({ definition }) => Object.values(definition).map(({ path }) => path));
  const served = paths.filter((path) => members !== undefined || !isForMembers(path));
  return [...new Set(served.map((path) => path.slice(1, path.lastIndexOf('/'))))];
}
