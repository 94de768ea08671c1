/**
 * The HTTP/1 server behind a role's admin endpoints, a store's JSON API, the console and the scaler. It either listens
 * on its own port or takes over connections that the gRPC server has accepted.
 */
import { createServer } from 'node:http';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { TlsOptions, TLSSocket } from 'node:tls';
import { memoryOf } from '#shared/base/budget.ts';
import type { Memory, Permit } from '#shared/base/budget.ts';
import { Fifo } from '#shared/base/fifo.ts';
import type { Log } from '#shared/base/log.ts';
import { Shortage } from '#shared/base/shortage.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';
import { realClock } from '#shared/process/clock.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import { bindError } from './bind-error.ts';
import { Exchange } from './exchange.ts';
import type { Handler, Page, PageHeaders, Resources } from './exchange.ts';
import { boundHandshakes } from './server/handshakes.ts';
import { serverLimitsOf } from './server/limits.ts';
import { patienceMs, Liveness } from './server/liveness.ts';
import { peerOf } from './server/socket.ts';
import { boundWrites } from './server/tls-writes.ts';

export type { Page };
export type HttpHandler = Handler<Http1Exchange>;

export interface HttpOptions {
  /** The handlers, by exact path. */
  readonly routes: Readonly<Record<string, HttpHandler>>;
  /** The handler for all other paths. Default: respond with 404. */
  readonly otherwise?: HttpHandler;
  readonly log: Log;
  /** Default: no TLS. */
  readonly tls?: HttpTls | undefined;
  /** The memory budget and timing of the role. Other programs omit them and get defaults. */
  readonly memory?: Pick<Memory, 'requests' | 'answers'> | undefined;
  readonly timing?: Timing | undefined;
  /** Called once, when the server closes. */
  readonly onClose?: () => void;
}

export interface HttpTls {
  /** Returns the TLS options with the current certificates. */
  readonly options: () => TlsOptions;
  /**
   * Called after the handshake. If it returns false, the connection is closed. Default: all connections are accepted.
   */
  readonly admits?: (socket: TLSSocket) => boolean;
}

/** Maximum number of connections when the server listens on its own port. This leaves descriptors for files. */
const CONNECTIONS_MAX = 256;
/** Maximum number of pipelined requests that may wait on one connection. Node itself has no limit. */
const PIPELINED_MAX = 16;
/** The memory budget of a server that is not part of a role. */
const MEMORY_BYTES = 256 * 1024 * 1024;

/** Starts a server at `address`. If it cannot listen, throws an error from `bindError` that names `setting`. */
export async function serveHttp(options: HttpOptions, address: HostPort, setting = '--http'): Promise<HttpServer> {
  const server = new HttpServer(options);
  await server.listen(address, setting);
  return server;
}

export class HttpServer {
  readonly #options: HttpOptions;
  readonly #resources: Resources;
  readonly #server: Server;
  /** All accepted sockets. Node's own list omits those that are still in the TLS handshake. */
  readonly #accepted = new Set<Socket>();
  readonly #identities = new WeakMap<Socket, unknown>();
  readonly #pipelined = new WeakMap<Socket, number>();
  #state: 'new' | 'open' | 'closed' = 'new';

  constructor(options: HttpOptions) {
    const { log, tls, timing = DEFAULT_TIMING, memory = memoryOf(MEMORY_BYTES, log, realClock) } = options;
    this.#options = options;
    this.#resources = { memory, timing };
    const limits = {
      headersTimeout: Math.ceil(timing.stallMs),
      requestTimeout: Math.ceil(timing.idleMs),
      keepAliveTimeout: Math.ceil(timing.idleMs),
      connectionsCheckingInterval: Math.ceil(timing.callMs),
    };
    this.#server =
      tls === undefined
        ? createServer(limits)
        : createTlsServer({ ...limits, handshakeTimeout: timing.callMs, ...tls.options() });
    if (this.#server instanceof TlsServer) boundHandshakes(this.#server);
    this.#server.prependListener('secureConnection', (socket: TLSSocket) => {
      if (tls?.admits?.(socket) === false) socket.destroy();
      else boundWrites(socket, false);
    });
    this.#server.on('connection', (socket: Socket) => {
      // TCP keepalive detects a client that has vanished while nothing was being sent to it.
      socket.setKeepAlive(true, timing.stallMs);
      this.#accepted.add(socket.once('close', () => this.#accepted.delete(socket)));
    });
    this.#server.on('request', (request, response) => this.#serveInOrder(request, response));
  }

  /** The port at which it listens. */
  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  async listen({ host, port }: HostPort, setting: string): Promise<void> {
    const shortage = new Shortage('connections for HTTP', this.#options.log, realClock);
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.on('drop', () => shortage.begin({ port, max: CONNECTIONS_MAX }));
    this.#server.on('connection', () => shortage.end());
    try {
      await new Promise<void>((resolve, reject) => {
        this.#server.on('error', reject).listen(port, host.replace(/^\[|\]$/g, ''), resolve);
      });
      this.#state = 'open';
    } catch (error) {
      this.close();
      throw bindError(error, hostPortText({ host, port }), setting);
    }
  }

  /**
   * Serves a connection that another server has accepted and counts against its own limit. Idle connections stay open,
   * as etcd's clients expect.
   */
  take(socket: Socket, identity: unknown): void {
    if (this.#state === 'closed') return void socket.destroy();
    if (this.#state === 'new') {
      this.#state = 'open';
      this.#server.keepAliveTimeout = 0;
      // Node starts enforcing its request timeouts only on the `listening` event.
      this.#server.emit('listening');
    }
    this.#identities.set(socket, identity);
    this.#server.emit('connection', socket);
  }

  /** Reloads the TLS options, so that new connections use the current certificates. */
  renew(): void {
    const { tls } = this.#options;
    if (tls !== undefined && this.#server instanceof TlsServer) this.#server.setSecureContext(tls.options());
  }

  /** Stops accepting connections, and closes the idle ones. */
  drain(): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#server.close();
    this.#options.onClose?.();
  }

  /** Destroys all connections. */
  disconnect(): void {
    for (const socket of this.#accepted) socket.destroy();
  }

  close(): void {
    this.drain();
    this.disconnect();
  }

  /**
   * Serves a pipelined request only after the responses before it are done. If the connection ends first, Node never
   * emits `close` on a queued response, so anything started for it would leak.
   */
  #serveInOrder(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    if (response.socket !== null) return void this.#serve(request, response);
    const count = (more: number): number => {
      const waiting = (this.#pipelined.get(socket) ?? 0) + more;
      this.#pipelined.set(socket, waiting);
      return waiting;
    };
    if (count(1) > PIPELINED_MAX) socket.destroy();
    response.once('socket', () => {
      count(-1);
      // Defer, because Node has not finished assigning the socket to the response yet.
      queueMicrotask(() => void this.#serve(request, response));
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { socket } = request;
    if (socket.destroyed) return;
    const { routes, log, otherwise = () => notFound(routes) } = this.#options;
    this.#evictIfStalled(socket, response);
    const exchange = new Http1Exchange(request, response, this.#identities.get(socket), this.#resources);
    const handler = (Object.hasOwn(routes, exchange.path) ? routes[exchange.path] : undefined) ?? otherwise;
    await exchange.serve(handler, log);
  }

  /**
   * Disconnects a client that stops reading its response, by the same rule as for HTTP/2. An idle watch has no unsent
   * data and is not affected.
   */
  #evictIfStalled(socket: Socket, response: ServerResponse): void {
    const { memory, timing } = this.#resources;
    const pulse = new Liveness(socket, serverLimitsOf(timing), performance.now());
    const timer = setInterval(() => {
      if (pulse.check(performance.now(), patienceMs(timing.stallMs, memory.answers.isFull, timing)) !== 'stalled')
        return;
      this.#options.log.warn({ peer: peerOf(socket) }, 'a client of HTTP is evicted: it took nothing of its answer');
      pulse.cutOff();
    }, timing.tickMs).unref();
    response.once('close', () => clearInterval(timer));
    response.once('finish', () => {
      if (this.#state === 'closed') socket.end();
    });
  }
}

function notFound(routes: HttpOptions['routes']): Page {
  return { code: 404, body: `no such page; there are ${Object.keys(routes).join(', ')}\n` };
}

export class Http1Exchange extends Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The memory permits for the parts of the response that are not sent yet. */
  readonly #permits = new Set<Permit>();
  /**
   * The queue of writes; the first one is in progress. Writes are made one at a time, because Node would merge those of
   * one tick into one chunk.
   */
  readonly #writes = new Fifo<() => void>();

  /** `identity` is the value that was passed to `HttpServer.take` with the connection. */
  constructor(request: IncomingMessage, response: ServerResponse, identity: unknown, resources: Resources) {
    const { method = '', url = '', socket } = request;
    super({ method, target: url, peer: peerOf(socket), identity }, resources);
    this.request = request;
    this.response = response;
    response.once('close', () => {
      for (const permit of this.#permits) permit.release();
      this.close();
    });
  }

  header(name: string): string | undefined {
    return this.request.headers[name]?.toString();
  }

  get hasBegun(): boolean {
    return this.response.headersSent;
  }

  begin(code: number, headers: PageHeaders): void {
    this.response.writeHead(code, headers);
  }

  /** Sends `bytes` as one HTTP chunk, because clients such as etcd3gw parse each chunk of a watch as one message. */
  write(bytes: Buffer, onSent?: () => void): void {
    if (this.isClosed) return;
    const permit = this.resources.memory.answers.force(bytes.length);
    this.#permits.add(permit);
    const onWritten = (error?: Error | null): void => {
      if (error) return;
      this.#permits.delete(permit);
      permit.release();
      this.#writes.shift();
      this.#writes.peek()?.();
      onSent?.();
    };
    this.#enqueue(() => this.response.write(bytes, onWritten));
  }

  end(): void {
    this.#enqueue(() => this.response.end());
  }

  protected abort(): void {
    this.response.destroy();
  }

  protected get length(): number | undefined {
    return this.header('transfer-encoding') === undefined ? Number(this.header('content-length') ?? 0) : undefined;
  }

  protected async read(take: (chunk: Buffer) => void): Promise<void> {
    try {
      for await (const chunk of this.request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) take(chunk);
    } finally {
      this.request.resume();
    }
  }

  #enqueue(write: () => void): void {
    this.#writes.push(write);
    if (this.#writes.length === 1) write();
  }
}
