/**
 * Credentials that guard the sockets of a channel against its peer. They are the only place where grpc-js shows its sockets.
 *
 * A socket ends with its channel. grpc-js leaves that to the peer: it waits for ever for a TLS handshake or the settings of HTTP/2, and it
 * closes only its own half of a connection. A peer that never answers would keep a descriptor of ours for each try.
 *
 * The peer may not push streams. grpc-js allows them and does not listen to them, so the error of one would end this process.
 */
import http2 from 'node:http2';
import type { ClientHttp2Session, ClientSessionOptions, IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { experimental } from '@grpc/grpc-js';
import { requireLoopback } from './loopback.ts';

/** How long a socket may stay open after its channel is closed. Milliseconds. */
export const GRACE_MS = 5_000;

const guardedSockets = new WeakSet<object>();

// grpc-js has no option against pushes and does not show its sessions, so the setting is added on its way to Node. It holds before the peer
// has acknowledged it. Sessions on other sockets, such as those of an application that uses our client, stay as they are.
const { connect } = http2;
http2.connect = ((authority: string | URL, options?: ClientSessionOptions, listener?: () => void) => {
  const { createConnection: create, settings } = options ?? {};
  if (create === undefined || settings === undefined) return connect(authority, options, listener);
  const dialled = { isGuarded: false };
  const createConnection: typeof create = (...args) => {
    const socket = create(...args);
    dialled.isGuarded = guardedSockets.has(socket);
    // Node reads the settings after this. They are not copied, because a second copy of this module may wrap this function again.
    if (dialled.isGuarded) settings.enablePush = false;
    return socket;
  };
  const session = connect(authority, { ...options, createConnection }, listener);
  if (dialled.isGuarded) guardSession(session);
  return session;
}) as typeof connect;

interface Guards {
  /** Nothing is sent to a peer on another machine. */
  readonly isLoopbackOnly?: boolean | undefined;
}

export class GuardedCredentials extends ChannelCredentials {
  readonly #inner: ChannelCredentials;
  readonly #guards: Guards;

  constructor(inner: ChannelCredentials, guards: Guards = {}) {
    super();
    this.#guards = guards;
    this.#inner = inner;
  }

  override _isSecure(): boolean {
    return this.#inner._isSecure();
  }

  override _equals(other: ChannelCredentials): boolean {
    return (
      other instanceof GuardedCredentials &&
      this.#guards.isLoopbackOnly === other.#guards.isLoopbackOnly &&
      this.#inner._equals(other.#inner)
    );
  }

  override _createSecureConnector(
    ...args: Parameters<ChannelCredentials['_createSecureConnector']>
  ): experimental.SecureConnector {
    return guarded(this.#inner._createSecureConnector(...args), this.#guards);
  }
}

/** grpc-js destroys a connector when its channel is closed, or has dropped the address. */
function guarded(
  connector: experimental.SecureConnector,
  { isLoopbackOnly = false }: Guards,
): experimental.SecureConnector {
  const sockets = new Set<Socket>();
  let isDestroyed = false;
  return {
    waitForReady: () => connector.waitForReady(),
    getCallCredentials: () => connector.getCallCredentials(),
    async connect(socket) {
      // grpc-js destroys the socket after an error.
      if (isDestroyed) throw new Error('the channel is closed');
      if (isLoopbackOnly) requireLoopback(socket);
      sockets.add(socket.once('close', () => sockets.delete(socket)));
      const connected = await connector.connect(socket);
      connected.socket.once('finish', () => connected.socket.destroy());
      guardedSockets.add(connected.socket);
      return connected;
    },
    destroy() {
      isDestroyed = true;
      connector.destroy();
      if (sockets.size === 0) return;
      setTimeout(() => {
        for (const socket of sockets) socket.destroy();
      }, GRACE_MS).unref();
    },
  };
}

const OUTLIVE_MS = 1_000;

/**
 * Calls on this session take no compressed answers, and say so: a few kilobytes would become megabytes, which flow control does not see.
 * A call fails if its answer is compressed all the same.
 */
function guardSession(session: ClientHttp2Session): void {
  let isKept = false;
  const request = session.request.bind(session);
  session.request = (headers, options) => {
    // Not before, because grpc-js removes all listeners once the session is connected.
    if (!isKept) outliveStreams(session);
    isKept = true;
    const stream = request({ ...(headers as OutgoingHttpHeaders), 'grpc-accept-encoding': 'identity' }, options);
    // This listener comes before those of grpc-js.
    stream.once('response', (answer: IncomingHttpHeaders) => {
      if ('grpc-encoding' in answer) answer['grpc-encoding'] = 'identity';
    });
    return stream;
  };
}

/**
 * Keeps the native part of a connected session until its streams are freed. Node frees them a tick after they end, and aborts the process if
 * it collects the session before that while one still holds headers, as after an invalid header.
 */
function outliveStreams(session: ClientHttp2Session): void {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'kHandle');
  const handle: unknown = key === undefined ? undefined : Reflect.get(session, key);
  session.once('close', () => {
    setTimeout(() => handle, OUTLIVE_MS).unref();
  });
}
