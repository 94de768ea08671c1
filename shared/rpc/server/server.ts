/**
 * A gRPC server on plain sockets: HTTP/2 (RFC 9113) without what gRPC does not use. Everything that one read brings is handled at once,
 * as far as the scheduler allows, and what it causes leaves in one write. See README.md.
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
import { everyMs } from '../../base/every.ts';
import type { Log } from '../../base/log.ts';
import { Shortage } from '../../base/shortage.ts';
import { everyBeat } from '../../base/ticker.ts';
import { backgroundClock, realClock, TIMER_MS_MAX } from '../../process/clock.ts';

export interface GrpcServerOptions {
  readonly limits?: Partial<ServerLimits>;
  /** The methods, by path, such as `/synod.v1.ProposerService/Propose`. */
  readonly routes: ReadonlyMap<string, Route>;
  /** Certificate and key. Without them, the connections are plain. */
  readonly tls?: TlsOptions;
  /** With TLS: what calls say of their caller (`ServedCall.identity`). If it throws, the connection is refused. */
  readonly identify?: (socket: TLSSocket) => unknown;
  /** Whether all connections are of members, or those whose first calls have such headers. Members need no permits. Default: none is. */
  readonly members?: 'only' | ((headers: RequestHeaders) => boolean);
  /** Takes connections whose callers speak HTTP/1, with what `identify` returned. Default: they are refused. */
  readonly onHttp1?: (socket: Socket, identity: unknown) => void;
  /** Answers requests by HTTP/2 that are no gRPC. Default: they are refused. */
  readonly onHttp2?: Handler;
  /** Shared with the other servers of the process. Default: this one has the whole budget. */
  readonly admission?: Admission;
  /** All connections of this server share the turns of this tenant. Default: those of no tenant. */
  readonly tenant?: string | undefined;
  /** The status of a request for which there is no memory. */
  readonly overloaded?: CallStatus;
  /** Default: nothing is logged. */
  readonly log?: Log;
  /** The trailers of a status that the transport makes. Default: none. */
  readonly errorFields?: (code: number, isHandled: boolean) => Fields;
  /** Until this resolves, connections get no answer, so clients with several addresses use the others. Default: none waits. */
  readonly opening?: Promise<void> | undefined;
  /** A connection was refused or ended, because it went beyond a limit or broke the protocol. */
  readonly onRefused?: (peer: string, why: string, refusal: Refusal) => void;
}

const ignore = (): void => undefined;
const NO_LOG: Log = { debug: ignore, info: ignore, warn: ignore, error: ignore, fatal: ignore };

/** One timer serves all deadlines, at most so often. Milliseconds. */
const SWEEP_MS = 20;
/** How often a server that closes looks for connections whose calls have ended. Milliseconds. */
const RETIRE_MS = 10;

/** So many bytes tell the preface of HTTP/2 from every method of HTTP/1. */
const TELLING_BYTES = 3;

export class GrpcServer {
  readonly #limits: ServerLimits;
  readonly #hub: Hub;
  readonly #server: Server;
  /** The same, with TLS. */
  readonly #tlsServer: TlsServer | undefined;
  readonly #options: GrpcServerOptions;
  readonly #connections = new Set<Connection>();
  /** Also those within their handshake, and those that speak HTTP/1. */
  readonly #sockets = new Set<Socket>();
  /** With TLS: those whose handshake has not ended, by their ends. */
  readonly #greeting = new Map<string, Socket>();
  /** The connections that wait for `opening`, and how each goes on. It is undefined once the server is open. */
  #waiting: Map<Socket, () => void> | undefined;
  /** What `connectionsMax` limits. A port for members has its own. */
  readonly #open: { count: number };
  readonly #shortage: Shortage;
  #sweep: { readonly at: number; readonly timer: NodeJS.Timeout } | undefined;
  /** How many connections and calls were refused, and why. */
  readonly refusals = new Map<Refusal, number>();
  /** Connections that have something to send. */
  #dirty: Connection[] = [];
  readonly #timers: (() => void)[] = [];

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
    // Without `allowHalfOpen`, a caller that closes its side would lose answers that are still in work.
    // TLS gets it only after the handshake, or a caller that leaves before would stay until its time is up.
    const handshakeTimeout = this.#limits.firstRequestMsMax;
    // Some clients and proxies of gRPC offer both.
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
    // An error is followed by `close`.
    socket.on('error', ignore).once('close', () => this.#waiting?.delete(socket));
  }

  /** New connections use these keys and certificates. Those that are open stay. */
  renew(tls: TlsOptions): void {
    this.#tlsServer?.setSecureContext(tls);
  }

  /** Tells callers that may have come through a balancer to connect again. Their calls in progress are still served. */
  refer(): void {
    for (const connection of this.#connections) connection.refer();
  }

  #listenToTls(server: TlsServer): void {
    boundHandshakes(server);
    server.on('secureConnection', (socket: TLSSocket) => {
      socket.allowHalfOpen = true;
      this.#greeting.delete(endsOf(socket));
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
    // Node leaves connections open that never come to speak TLS.
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: Socket) => {
      // It left, as the checks of load balancers do, or was refused before its handshake.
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

  /** Resolves with the port. Rejects with the error of the system where the address cannot be used. */
  listen(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(port, host, () => {
        this.#server.off('error', reject);
        // Such as a lack of descriptors: the next connection may succeed.
        this.#server.on('error', (error) => this.#shortage.begin({ port, error: error.message }));
        this.#timers.push(everyBeat(backgroundClock, this.#hub.admission.timing.tickMs, this.#tick));
        resolve((this.#server.address() as AddressInfo).port);
      });
    });
  }

  /** Takes no more connections, and retires those that it has. Resolves when all calls have ended, or after `graceMs`, when the rest is cut off. */
  async close(graceMs: number): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    const retire = (): void => {
      for (const connection of this.#connections) if (!hasCallsOfGrpcJs(connection)) connection.retire();
    };
    retire();
    this.#timers.push(everyMs(realClock, RETIRE_MS, retire));
    // They have no calls.
    for (const socket of [...this.#greeting.values(), ...(this.#waiting?.keys() ?? [])]) socket.destroy();
    const late = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy();
      for (const socket of this.#sockets) socket.destroy();
    }, graceMs);
    await closed;
    clearTimeout(late);
    for (const stop of this.#timers) stop();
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

  /** Before any handshake. */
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
      if (this.#greeting.get(ends) === socket) this.#greeting.delete(ends);
    });
    if (isPlain) this.#whenOpen(socket, () => this.#serve(socket, false));
    else this.#greeting.set(ends, socket);
  }

  /** `isHttp2`: the handshake of TLS said so. Some probes say nothing in theirs, and speak HTTP/1. */
  #serve(socket: Socket, isHttp2: boolean, identity?: unknown): void {
    if (isHttp2 || this.#options.onHttp1 === undefined) this.#connect(socket, identity);
    else this.#listenFirst(socket, identity);
  }

  #connect(socket: Socket, identity: unknown): void {
    this.#connections.add(new Connection(socket, this.#tlsServer === undefined, this.#hub, identity));
  }

  /** HTTP/2 begins with a preface that is no request of HTTP/1. */
  #listenFirst(socket: Socket, identity: unknown): void {
    const late = setTimeout(() => {
      this.#refuse(socket, 'first.request.time', 'it sent nothing');
    }, this.#limits.firstRequestMsMax).unref();
    // It is followed by `close`.
    const onError = (): void => undefined;
    // A caller that only looks whether the port is open has done nothing wrong.
    const onEnd = (): void => void socket.destroy();
    socket.on('error', onError).on('end', onEnd);
    socket.once('close', () => {
      clearTimeout(late);
    });
    let head: Buffer = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk]);
      const isPreface = PREFACE.subarray(0, TELLING_BYTES).equals(head.subarray(0, TELLING_BYTES));
      if (head.length < TELLING_BYTES) return;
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

/** No two open connections of a port share both ends. */
function endsOf(socket: Socket): string {
  return `${peerOf(socket)} to ${socket.localAddress ?? ''}`;
}

/** Such calls must end first: after GOAWAY, the client's next ping would end them (grpc-node issue 3068). A watch of health never ends. */
function hasCallsOfGrpcJs({ calls }: Connection): boolean {
  return [...calls.values()].some(({ headers }) => !headers.path.startsWith('/grpc.') && headers.isOfGrpcJs);
}

/** The message of an error of OpenSSL has addresses and source lines around its reason. */
function whyNoHandshake({ code, message, reason }: NodeJS.ErrnoException & { readonly reason?: string }): string {
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_HTTP_REQUEST')
    return 'this port has TLS, and the caller spoke without it';
  return reason === undefined ? message : `its handshake failed: ${reason}`;
}
