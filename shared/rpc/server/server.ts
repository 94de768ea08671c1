/**
 * A gRPC server on plain sockets: HTTP/2 (RFC 9113) without what gRPC does not use. Everything that one read brings is handled in one turn,
 * and what it causes leaves in one write. See README.md.
 */
import { createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import type { Server as TlsServer, TLSSocket, TlsOptions } from 'node:tls';
import type { Route } from './call.ts';
import { Connection } from './connection.ts';
import { endsOf, peerOf } from './peer.ts';
import { Places } from './places.ts';
import type { Place, Reason } from './places.ts';
import { relieve, relieveAnswers, Room } from './relief.ts';
import { boundWrites } from './tls-writes.ts';
import type { Hub } from './connection.ts';
import { CODE, ConnectionError, PREFACE } from './frames.ts';
import { boundHandshakes } from './handshakes.ts';
import type { RequestHeaders } from './headers.ts';
import type { Fields } from './response-headers.ts';
import { SERVER_LIMITS } from './limits.ts';
import type { Refusal, ServerLimits } from './limits.ts';

export interface GrpcServerOptions {
  readonly limits?: Partial<ServerLimits>;
  /** The methods, by path, such as `/synod.v1.ProposerService/Propose`. */
  readonly routes: ReadonlyMap<string, Route>;
  /** Certificate and key. Without them, the connections are plain. */
  readonly tls?: TlsOptions;
  /** With TLS: what calls say of their caller (`ServedCall.identity`). If it throws, the connection is refused. */
  readonly identify?: (socket: TLSSocket) => unknown;
  /**
   * The name in an identity. Connections with the same one are one caller. Default, and without a name: each is a caller of its own. With
   * this, a connection that finds all places taken gets one of the caller that gives way (`whoGivesWay`).
   */
  readonly callerOf?: Hub['callerOf'];
  /**
   * Whether a caller gets a place although all are taken: by its identity with TLS, else by the headers of its first call. Until then such
   * callers are guests (`Places`). A caller that has one by its first call is trusted:
   * what it sends is read in turns of its own, and its requests are the last to give way. Default: none gets one.
   */
  readonly hasPlace?: (by: { readonly identity: unknown } | { readonly headers: RequestHeaders }) => boolean;
  /** Takes connections whose callers speak HTTP/1, with what `identify` returned. Default: they are refused. */
  readonly onHttp1?: (socket: Socket, identity: unknown) => void;
  /** Shared with other servers of the process. Default: this one has all room to itself. */
  readonly room?: Room;
  /** What the status of a call says that was refused before a handler saw it. Default: nothing more. */
  readonly refusalFields?: Fields;
  /** A connection was refused or ended, because it went beyond a limit or broke the protocol. */
  readonly onRefused?: (peer: string, why: string, refusal: Refusal) => void;
}

/** How often deadlines are looked at. Milliseconds. */
const SWEEP_MS = 20;
const TICK_MS = 1_000;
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
  readonly #room: Room;
  readonly #places: Places;
  /** With TLS: those whose handshake has not ended, by their ends. */
  readonly #greeting = new Map<string, Place>();
  /** How many connections and calls were refused, and why. */
  readonly refusals = new Map<Refusal, number>();
  /** Connections that have something to send. */
  #dirty: Connection[] = [];
  readonly #timers: NodeJS.Timeout[] = [];

  constructor(options: GrpcServerOptions) {
    const { limits, routes, tls, refusalFields = [], onRefused = () => undefined, room = new Room() } = options;
    this.#room = room;
    this.#options = options;
    this.#limits = { ...SERVER_LIMITS, ...limits };
    this.#places = new Places(this.#limits, room, this.#refuse.bind(this));
    this.#hub = {
      limits: this.#limits,
      routes,
      room,
      refusalFields,
      callerOf: options.callerOf,
      later: (connection) => {
        if (this.#dirty.push(connection) === 1) queueMicrotask(this.#flush);
      },
      inTurn: (connection, work) => {
        (connection.isTrusted ? room.trustedTurns : room.turns).do(connection.caller, work);
      },
      onClosed: (connection) => {
        this.#connections.delete(connection);
      },
      refused: (refusal, peer, why) => {
        this.refusals.set(refusal, (this.refusals.get(refusal) ?? 0) + 1);
        if (peer !== undefined && why !== undefined) onRefused(peer, why, refusal);
      },
      relieve: () => {
        relieve(room, this.#hub);
      },
      admit: (ends, headers) => {
        const reason = this.#whyNoPlace(ends, { headers });
        if (reason !== undefined) throw new ConnectionError(CODE.calm, reason.why, reason.refusal);
        return options.hasPlace?.({ headers }) === true;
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
  }

  /** Counts among `refusals` what was refused above this server. `peer` and `why`: a connection ends for that. */
  countRefusal(refusal: Refusal, peer?: string, why?: string): void {
    this.#hub.refused(refusal, peer, why);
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
      const place = this.#greeting.get(endsOf(socket));
      this.#greeting.delete(endsOf(socket));
      // It has lost its place meanwhile.
      if (place === undefined || place.socket.destroyed) {
        socket.destroy();
        return;
      }
      let identity: unknown;
      try {
        identity = this.#options.identify?.(socket);
      } catch (error) {
        this.#refuse(socket, { refusal: 'tls', why: error instanceof Error ? error.message : String(error) });
        return;
      }
      place.name = this.#options.callerOf?.(identity);
      boundWrites(socket, { name: place.name, isMember: this.#options.hasPlace?.({ identity }) });
      const reason = this.#whyNoPlace(place.ends, { identity });
      if (reason !== undefined) this.#refuse(socket, reason);
      else if (socket.alpnProtocol === 'http/1.1') this.#serveHttp1(socket, place, identity);
      else this.#serve(socket, place, socket.alpnProtocol === 'h2', identity);
    });
    // Node leaves connections open that never come to speak TLS.
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket: Socket) => {
      // It left, as the checks of load balancers do, or was refused before its handshake.
      if (error.code === 'ECONNRESET') {
        socket.destroy();
        return;
      }
      this.#refuse(socket, { refusal: 'tls', why: whyNoHandshake(error) });
    });
  }

  get connections(): number {
    return this.#connections.size;
  }

  /** Bytes of requests that are not complete. */
  get unfinishedBytes(): number {
    return [...this.#connections].reduce((sum, { heldBytes }) => sum + heldBytes, 0);
  }

  /** Resolves with the port. Rejects with the error of the system where the address cannot be used. */
  listen(host: string, port: number): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(port, host, () => {
        this.#server.off('error', reject);
        this.#room.servers.add(this.#connections);
        // Such as a lack of descriptors: the next connection may succeed.
        this.#server.on('error', (error) => {
          this.#hub.refused('connections.max', '', error.message);
        });
        this.#timers.push(
          setInterval(() => {
            this.#every((connection, now) => {
              if (connection.calls.size > 0) connection.expire(now);
            });
          }, SWEEP_MS).unref(),
          setInterval(() => {
            this.#every((connection, now) => {
              connection.tick(now);
            });
            relieveAnswers(this.#room, this.#hub, performance.now());
          }, TICK_MS).unref(),
        );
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
    this.#timers.push(setInterval(retire, RETIRE_MS));
    // They have no calls.
    for (const { socket } of this.#greeting.values()) socket.destroy();
    const late = setTimeout(() => {
      for (const connection of this.#connections) connection.destroy();
      for (const socket of this.#places.sockets) socket.destroy();
    }, graceMs);
    await closed;
    clearTimeout(late);
    for (const timer of this.#timers) clearInterval(timer);
    this.#room.servers.delete(this.#connections);
  }

  readonly #flush = (): void => {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const connection of dirty) connection.flush();
  };

  #every(look: (connection: Connection, now: number) => void): void {
    const now = performance.now();
    for (const connection of this.#connections) look(connection, now);
  }

  /** Gives a place to a socket, before any handshake. */
  #accept(socket: Socket, isPlain: boolean): void {
    const { hasPlace, callerOf } = this.#options;
    const place = this.#places.accept(socket, hasPlace !== undefined || (!isPlain && callerOf !== undefined));
    if (place === undefined) return;
    if (isPlain) return this.#serve(socket, place, false);
    this.#greeting.set(place.ends, place);
    socket.once('close', () => {
      if (this.#greeting.get(place.ends) === place) this.#greeting.delete(place.ends);
    });
  }

  /** `isHttp2`: the handshake of TLS said so. Some probes say nothing in theirs, and speak HTTP/1. */
  #serve(socket: Socket, place: Place, isHttp2: boolean, identity?: unknown): void {
    if (isHttp2 || this.#options.onHttp1 === undefined) this.#connect(socket, place, identity);
    else this.#listenFirst(socket, place, identity);
  }

  #connect(socket: Socket, place: Place, identity: unknown): void {
    const connection = new Connection(socket, this.#tlsServer === undefined, this.#hub, identity);
    place.isIdle = () => connection.calls.size === 0;
    this.#connections.add(connection);
  }

  #serveHttp1(socket: Socket, place: Place, identity: unknown): void {
    // Its requests are not seen here, and it ends soon after the last one.
    place.isIdle = () => false;
    this.#options.onHttp1?.(socket, identity);
  }

  /** HTTP/2 begins with a preface that is no request of HTTP/1. */
  #listenFirst(socket: Socket, place: Place, identity: unknown): void {
    const late = setTimeout(() => {
      this.#refuse(socket, { refusal: 'first.request.time', why: 'it sent nothing' });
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
      if (isPreface) this.#connect(socket, place, identity);
      else this.#serveHttp1(socket, place, identity);
      socket.resume();
    };
    socket.on('data', onData);
  }

  /** Why a caller has no place. A guest that has one is no longer a guest. */
  #whyNoPlace(ends: string, by: Parameters<NonNullable<GrpcServerOptions['hasPlace']>>[0]): Reason | undefined {
    const [guest, reason] = this.#places.guest(ends) ?? [];
    if (guest === undefined) return undefined;
    const { hasPlace, callerOf } = this.#options;
    if (hasPlace?.(by) !== true) return 'identity' in by && callerOf !== undefined ? this.#places.claim(guest) : reason;
    return this.#places.claimReserve(guest);
  }

  #refuse(socket: Socket, { refusal, why }: Reason): void {
    this.#hub.refused(refusal, peerOf(socket), why);
    socket.destroy();
  }
}

/** Such calls must end first: after GOAWAY, the client's next ping would end them (grpc-node issue 3068). A watch of health never ends. */
function hasCallsOfGrpcJs({ calls }: Connection): boolean {
  return [...calls.values()].some(
    ({ headers }) =>
      !headers.path.startsWith('/grpc.') &&
      headers.metadata.some(({ name, value }) => name === 'user-agent' && value.includes('grpc-node-js')),
  );
}

/** The message of an error of OpenSSL has addresses and source lines around its reason. */
function whyNoHandshake({ code, message, reason }: NodeJS.ErrnoException & { readonly reason?: string }): string {
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_HTTP_REQUEST')
    return 'this port has TLS, and the caller spoke without it';
  return reason === undefined ? message : `its handshake failed: ${reason}`;
}
