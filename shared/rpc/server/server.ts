/**
 * A gRPC server on raw sockets, which implements the parts of HTTP/2 (RFC 9113) that gRPC uses. All frames from one
 * read are handled together, as far as the scheduler allows, and the resulting output is sent in one write. See
 * README.md.
 */
import { createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import type { Server as TlsServer, TLSSocket, TlsOptions } from 'node:tls';
import type { Route } from './call.ts';
import { Connection } from './connection.ts';
import { soon } from './output.ts';
import { peerOf } from './socket.ts';
import { boundWrites } from './tls-writes.ts';
import type { Hub } from './connection.ts';
import { PREFACE } from './frames.ts';
import { boundHandshakes } from './handshakes.ts';
import { Http2Exchange, onlyGrpc } from './http2-exchange.ts';
import type { Handler } from '../exchange.ts';
import type { RequestHeaders } from './headers.ts';
import type { CallStatus, Fields } from './response-headers.ts';
import { serverLimitsOf } from './limits.ts';
import type { Refusal, ServerLimits } from './limits.ts';
import { Admission } from './admission.ts';
import { STATUS } from './response-headers.ts';
import type { Log } from '#shared/base/log.ts';
import { Shortage } from '#shared/base/shortage.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import { backgroundClock, realClock, TIMER_MS_MAX } from '#shared/process/clock.ts';

export interface GrpcServerOptions {
  readonly limits?: Partial<ServerLimits>;
  /** The methods, by path, such as `/synod.v1.ProposerService/Propose`. */
  readonly routes: ReadonlyMap<string, Route>;
  /** The TLS options, with certificate and key. Default: no TLS. */
  readonly tls?: TlsOptions;
  /** With TLS, determines a connection's `ServedCall.identity`. If this throws, the connection is refused. */
  readonly identify?: (socket: TLSSocket) => unknown;
  /**
   * Which connections belong to members, who need no memory permits. `only` means all of them; a function decides from
   * the headers of the first call. Default: none.
   */
  readonly members?: 'only' | ((headers: RequestHeaders) => boolean);
  /**
   * Takes over a connection that speaks HTTP/1, with the result of `identify`. Default: such connections are refused.
   */
  readonly onHttp1?: (socket: Socket, identity: unknown) => void;
  /** Handles plain (non-gRPC) HTTP/2 requests. Default: they are refused. */
  readonly onHttp2?: Handler;
  /** The admission control that the servers of this process share. Default: a new one with the whole memory budget. */
  readonly admission?: Admission;
  /**
   * The tenant that all connections of this server belong to, for fair sharing of memory and CPU time. Default: none.
   */
  readonly tenant?: string | undefined;
  /** The status for a request that is refused for lack of memory. */
  readonly overloaded?: CallStatus;
  /** Default: nothing is logged. */
  readonly log?: Log;
  /** Returns the trailers for a status that the server itself creates. Default: none. */
  readonly errorFields?: (code: number, isHandled: boolean) => Fields;
  /**
   * Until this promise resolves, connections are accepted but get no response, so clients with several addresses use
   * the others. Default: serve immediately.
   */
  readonly opening?: Promise<void> | undefined;
  /** Called when a connection is refused or closed because it exceeded a limit or violated the protocol. */
  readonly onRefused?: (peer: string, why: string, refusal: Refusal) => void;
}

const ignore = (): void => undefined;
const NO_LOG: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore, fatal: ignore };

/** One timer enforces all deadlines. This is its minimum delay, in milliseconds. */
const SWEEP_MS = 20;

/** This many bytes are enough to distinguish the HTTP/2 preface from any HTTP/1 method. */
const SNIFF_BYTES = 3;

export class GrpcServer {
  readonly #limits: ServerLimits;
  readonly #hub: Hub;
  readonly #server: Server;
  /** The same object as `#server` if TLS is on, and otherwise undefined. */
  readonly #tlsServer: TlsServer | undefined;
  readonly #options: GrpcServerOptions;
  readonly #connections = new Set<Connection>();
  /** All accepted sockets, including those in the TLS handshake and those that speak HTTP/1. */
  readonly #sockets = new Set<Socket>();
  /** The sockets that are still in the TLS handshake, keyed by their remote and local addresses. */
  readonly #handshaking = new Map<string, Socket>();
  /**
   * The connections that wait for `opening`, each with the function that serves it. Undefined once the server is open.
   */
  #waiting: Map<Socket, () => void> | undefined;
  /** The counter that `connectionsMax` limits. Client ports share one, and a port for members has its own. */
  readonly #open: { count: number };
  readonly #shortage: Shortage;
  #sweep: { readonly at: number; readonly timer: NodeJS.Timeout } | undefined;
  /** The number of refused connections and calls, by reason. */
  readonly refusals = new Map<Refusal, number>();
  /** Connections with buffered output, to be flushed at the end of this tick. */
  #dirty: Connection[] = [];
  #stopTicking: (() => void) | undefined;
  #isClosing = false;

  constructor(options: GrpcServerOptions) {
    const {
      routes,
      tls,
      members,
      errorFields = () => [],
      onRefused,
      log = NO_LOG,
      admission = Admission.standalone(log),
    } = options;
    this.#options = options;
    this.#limits = { ...serverLimitsOf(admission.timing), ...options.limits };
    this.#open = members === 'only' ? { count: 0 } : admission.connections;
    this.#shortage = new Shortage('connections', log, realClock);
    this.#hub = {
      limits: this.#limits,
      routes,
      openHttp: (call) => {
        const exchange = new Http2Exchange(call, admission);
        void exchange.serve(options.onHttp2 ?? onlyGrpc, log);
        return exchange;
      },
      admission,
      tenant: options.tenant,
      errorFields,
      overloaded: options.overloaded ?? {
        code: STATUS.resourceExhausted,
        message: 'out of memory',
      },
      isMember: (headers) => members === 'only' || members?.(headers) === true,
      expireAt: (at) => this.#expireAt(at),
      later: (connection) => {
        if (this.#dirty.push(connection) === 1) soon(this.#flush);
      },
      onClosed: (connection) => this.#connections.delete(connection),
      refused: (refusal, peer, why) => {
        this.refusals.set(refusal, (this.refusals.get(refusal) ?? 0) + 1);
        if (peer !== undefined && why !== undefined) onRefused?.(peer, why, refusal);
      },
    };
    // Sockets allow half-open connections, so that a client that closes its side still gets its pending responses. With
    // TLS, that is enabled only after the handshake; otherwise a client that left during it would linger until this
    // timeout.
    const handshakeTimeout = this.#limits.firstRequestMsMax;
    // Prefer HTTP/2, because some gRPC clients and proxies offer both protocols.
    const ALPNProtocols = options.onHttp1 === undefined ? ['h2'] : ['h2', 'http/1.1'];
    this.#tlsServer =
      tls === undefined ? undefined : createTlsServer({ noDelay: true, ALPNProtocols, handshakeTimeout, ...tls });
    this.#server = this.#tlsServer ?? createServer({ noDelay: true, allowHalfOpen: true });
    if (this.#tlsServer !== undefined) this.#listenToTls(this.#tlsServer);
    this.#server.on('connection', (socket: Socket) => {
      this.#accept(socket, tls === undefined);
    });
    this.#waiting = options.opening && new Map();
    void options.opening?.then(() => {
      const waiting = [...(this.#waiting?.values() ?? [])];
      this.#waiting = undefined;
      for (const serve of waiting) serve();
    });
  }

  #whenOpen(socket: Socket, serve: () => void): void {
    if (this.#waiting === undefined) return serve();
    this.#waiting.set(socket, serve);
    // Errors can be ignored here, because each is followed by `close`.
    socket.on('error', ignore).once('close', () => this.#waiting?.delete(socket));
  }

  /** Uses these keys and certificates for new connections. Open connections are not affected. */
  renew(tls: TlsOptions): void {
    this.#tlsServer?.setSecureContext(tls);
  }

  /**
   * Sends GOAWAY to clients that may have come through a load balancer, so that they reconnect. Their calls in progress
   * are still served.
   */
  refer(): void {
    for (const connection of this.#connections) connection.refer();
  }

  #listenToTls(server: TlsServer): void {
    boundHandshakes(server);
    server.on('secureConnection', (socket: TLSSocket) => {
      socket.allowHalfOpen = true;
      this.#handshaking.delete(endsOf(socket));
      let identity: unknown;
      try {
        identity = this.#options.identify?.(socket);
      } catch (error) {
        this.#refuse(socket, 'tls', error instanceof Error ? error.message : String(error));
        return;
      }
      boundWrites(socket, this.#options.members === 'only');
      this.#whenOpen(socket, () => {
        if (socket.alpnProtocol === 'http/1.1') this.#options.onHttp1?.(socket, identity);
        else this.#serve(socket, socket.alpnProtocol === 'h2', identity);
      });
    });
    // Close connections whose handshake fails or times out, because Node would leave them open.
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: Socket) => {
      // Do not report a client that disconnected, as load balancer checks do, or one that we refused before its
      // handshake.
      if (error.code === 'ECONNRESET') {
        socket.destroy();
        return;
      }
      this.#refuse(socket, 'tls', whyNoHandshake(error));
    });
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Starts listening, and resolves to the bound port. Rejects with the system's error if the address cannot be used.
   */
  listen(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(port, host, () => {
        this.#server.off('error', reject);
        // Later errors, such as running out of descriptors, are only logged, because the next connection may succeed.
        this.#server.on('error', (error) => this.#shortage.begin({ port, error: error.message }));
        this.#stopTicking = everyBeat(backgroundClock, this.#hub.admission.timing.tickMs, this.#tick);
        resolve((this.#server.address() as AddressInfo).port);
      });
    });
  }

  /**
   * Stops accepting connections and shuts the open ones down gracefully. Resolves when all calls have ended, or after
   * `graceMs`, when the remaining connections are destroyed.
   */
  async close(graceMs: number): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#isClosing = true;
    for (const connection of this.#connections) connection.retireForShutdown();
    // Sockets that are in the handshake or waiting for `opening` have no calls, so close them now.
    for (const socket of [...this.#handshaking.values(), ...(this.#waiting?.keys() ?? [])]) socket.destroy();
    const late = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy();
      for (const socket of this.#sockets) socket.destroy();
    }, graceMs);
    await closed;
    clearTimeout(late);
    this.#stopTicking?.();
    clearTimeout(this.#sweep?.timer);
  }

  readonly #flush = (): void => {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const connection of dirty) connection.flush();
  };

  readonly #tick = (): void => {
    const now = performance.now();
    for (const connection of this.#connections) connection.tick(now);
  };

  #expireAt(at: number): void {
    if (at + SWEEP_MS >= (this.#sweep?.at ?? Infinity)) return;
    clearTimeout(this.#sweep?.timer);
    const now = performance.now();
    const ms = Math.min(TIMER_MS_MAX, Math.max(SWEEP_MS, at - now));
    this.#sweep = { at: now + ms, timer: setTimeout(this.#expire, ms).unref() };
  }

  readonly #expire = (): void => {
    this.#sweep = undefined;
    const now = performance.now();
    let next = Infinity;
    for (const connection of this.#connections) next = Math.min(next, connection.expire(now));
    this.#expireAt(next);
  };

  /** Handles a new TCP connection, before any TLS handshake, and enforces the connection limit. */
  #accept(socket: Socket, isPlain: boolean): void {
    const { connectionsMax } = this.#limits;
    if (this.#open.count >= connectionsMax) {
      this.#shortage.begin({ peer: peerOf(socket), max: connectionsMax, setting: 'connections.max' });
      this.#hub.refused('connections.max');
      return void socket.destroy();
    }
    this.#shortage.end();
    this.#open.count++;
    this.#sockets.add(socket);
    const ends = endsOf(socket);
    socket.once('close', () => {
      this.#open.count--;
      this.#sockets.delete(socket);
      if (this.#handshaking.get(ends) === socket) this.#handshaking.delete(ends);
    });
    if (isPlain) this.#whenOpen(socket, () => this.#serve(socket, false));
    else this.#handshaking.set(ends, socket);
  }

  /**
   * Serves a connection. `isHttp2` is true if ALPN negotiated HTTP/2. Otherwise the first bytes decide, because some
   * probes negotiate nothing and speak HTTP/1.
   */
  #serve(socket: Socket, isHttp2: boolean, identity?: unknown): void {
    if (isHttp2 || this.#options.onHttp1 === undefined) this.#connect(socket, identity);
    else this.#sniffProtocol(socket, identity);
  }

  #connect(socket: Socket, identity: unknown): void {
    const connection = new Connection(socket, this.#tlsServer === undefined, this.#hub, identity);
    this.#connections.add(connection);
    // A socket that was accepted before `close` may send its first bytes only afterwards.
    if (this.#isClosing) connection.retireForShutdown();
  }

  /**
   * Reads the first bytes to tell the HTTP/2 preface from an HTTP/1 request, and then hands the socket to the right
   * server.
   */
  #sniffProtocol(socket: Socket, identity: unknown): void {
    const late = setTimeout(() => {
      this.#refuse(socket, 'first.request.time', 'it sent nothing');
    }, this.#limits.firstRequestMsMax).unref();
    // Errors can be ignored here, because each is followed by `close`.
    const onError = (): void => undefined;
    // Do not report a client that closes without sending anything, such as a TCP health check.
    const onEnd = (): void => void socket.destroy();
    socket.on('error', onError).on('end', onEnd);
    socket.once('close', () => {
      clearTimeout(late);
    });
    let head: Buffer = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk]);
      const isPreface = PREFACE.subarray(0, SNIFF_BYTES).equals(head.subarray(0, SNIFF_BYTES));
      if (head.length < SNIFF_BYTES) return;
      clearTimeout(late);
      socket.off('data', onData).off('error', onError).off('end', onEnd).pause();
      socket.unshift(head);
      if (isPreface) this.#connect(socket, identity);
      else this.#options.onHttp1?.(socket, identity);
      socket.resume();
    };
    socket.on('data', onData);
  }

  #refuse(socket: Socket, refusal: Refusal, why: string): void {
    this.#hub.refused(refusal, peerOf(socket), why);
    socket.destroy();
  }
}

/** Returns a key that is unique among the open connections of a port. */
function endsOf(socket: Socket): string {
  return `${peerOf(socket)} to ${socket.localAddress ?? ''}`;
}

/**
 * Returns a short reason for a failed handshake. OpenSSL's full message is cluttered with addresses and source
 * locations.
 */
function whyNoHandshake({ code, message, reason }: NodeJS.ErrnoException & { readonly reason?: string }): string {
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_HTTP_REQUEST')
    return 'this port has TLS, and the caller spoke without it';
  return reason === undefined ? message : `its handshake failed: ${reason}`;
}
