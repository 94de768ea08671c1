/**
 * Assembles the gRPC server of a role: guarded handlers, limits, health, optional reflection, and graceful shutdown.
 */
import type { TlsOptions } from 'node:tls';
import type { Route } from './server/call.ts';
import { GrpcServer } from './server/server.ts';
import type { GrpcServerOptions } from './server/server.ts';
import { isForMembers } from '#shared/wire/rights.ts';
import { statusOf, transportTrailers } from '#shared/wire/status.ts';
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
import { SynodError } from '#shared/base/errors.ts';

/**
 * Calls that are still running this long before the grace period ends are failed, so that their status can still be
 * sent.
 */
const FINAL_STATUS_MS = 100;
/** A client connection without calls for this many milliseconds is closed. */
const IDLE_MS_MAX = 300_000;

/** The settings of a role that limit connections. */
export type LimitSettings = Readonly<Record<'connections.max' | 'connection.calls.max', number>>;

/** The TLS settings of a server. `identify` supplies `CallHead.identity` for each connection. */
export interface SecuredServer extends Required<Pick<GrpcServerOptions, 'identify'>> {
  /** Returns the TLS options with the current certificates. */
  readonly tls: () => TlsOptions;
}

export type ServerCounts = Pick<GrpcServer, 'connections' | 'refusals'>;

export interface ServeOptions extends Pick<GuardOptions, 'log'>, Partial<Omit<GuardOptions, 'log' | 'streamAgeMsMax'>> {
  /** The address to listen on, such as `127.0.0.1:7101`. Port 0 picks a free port. */
  readonly address: string;
  /** The name of the setting that holds `address`, for error messages. Default `--listen`. */
  readonly setting?: string;
  readonly services: readonly ServedService[];
  /**
   * Who connects to this port. The limits on age and idle time apply only to `clients`, because they would break the
   * long-lived streams between roles.
   */
  readonly facing: 'clients' | 'roles';
  /**
   * After this many milliseconds, a client's connection takes no new calls and a stream is ended, so that clients
   * reconnect and spread over the members. Default one hour; Infinity turns it off. Applies only if `facing` is
   * `clients`.
   */
  readonly connectionAgeMsMax?: number;
  /** The size limit of a request message. Default: the limit for messages between members. */
  readonly messageBytesMax?: number;
  /** A file with a FileDescriptorSet. If it is given, the server offers gRPC reflection. */
  readonly reflectionFile?: string;
  /** Wraps the route of each method, for fault injection. Default: no wrapper. */
  readonly around?: (path: string, route: Route) => Route;
  readonly limits?: Partial<LimitSettings>;
  /** The admission control that the servers of this process share. Default: a new one with the whole memory budget. */
  readonly admission?: Admission;
  readonly tenant?: GrpcServerOptions['tenant'];
  readonly opening?: GrpcServerOptions['opening'];
  /** The TLS settings. Default: no TLS. */
  readonly secured?: SecuredServer;
  readonly members?: NonNullable<GrpcServerOptions['members']>;
  /**
   * Creates the handler for requests that are not gRPC, in any HTTP version. It gets this server's routes, so that it
   * can call them. Default: such requests are refused.
   */
  readonly http?: ((routes: ReadonlyMap<string, Route>) => Handler) | undefined;
}

export interface RunningServer {
  /** The address with the port that was bound. */
  readonly address: string;
  readonly port: number;
  /** The number of unary calls whose handlers are running. */
  readonly calls: number;
  readonly streams: number;
  readonly counts: ServerCounts;
  /** Sets the status that the gRPC health service reports. It is NOT_SERVING at first. */
  setServing(serving: boolean): void;
  /** Reloads the TLS options, so that new connections use the current certificates. */
  renew(): void;
  /** Sends GOAWAY to clients that may have come through a load balancer, so that they reconnect to another member. */
  refer(): void;
  /** Stops taking calls, ends streams, waits up to `graceMs` for calls in progress, then cuts them off. Never fails. */
  close(graceMs: number): Promise<void>;
}

/**
 * Starts a server. Throws UNAVAILABLE if the address is in use or does not exist yet, RESOURCE_EXHAUSTED if no file
 * descriptor is left, and FAILED_PRECONDITION if the address can never be bound.
 */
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
  const server = createGrpcServer(options, ageMsMax, {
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
  // Health and reflection get their own guard, so that they need no credentials and keep working during shutdown.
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
      Math.max(0, graceMs - FINAL_STATUS_MS),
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

function createGrpcServer(options: ServeOptions, ageMsMax: number, parts: GrpcServerOptions): GrpcServer {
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
      // The kind of refusal is part of the message because the logger rate-limits per message. A flood of one kind then
      // cannot hide the others.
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

/**
 * Returns the services that reflection lists at this port. Services for members are omitted if members use another
 * port, as they do with TLS.
 */
function listedServices({ services, members }: ServeOptions, health: ServedService): string[] {
  const paths = [...services, health].flatMap(({ definition }) => Object.values(definition).map(({ path }) => path));
  const served = paths.filter((path) => members !== undefined || !isForMembers(path));
  return [...new Set(served.map((path) => path.slice(1, path.lastIndexOf('/'))))];
}
