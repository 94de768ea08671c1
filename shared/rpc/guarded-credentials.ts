/**
 * grpc-js credentials that protect this process from a misbehaving server. Credentials are the only hook through which
 * grpc-js exposes its sockets.
 *
 * Sockets are destroyed when their channel closes. grpc-js leaves that to the peer: it waits forever for a TLS
 * handshake or HTTP/2 settings, and only half-closes a connection. A peer that never responds would leak one of our
 * file descriptors with each attempt.
 *
 * Server push is disabled. grpc-js allows pushed streams but has no error listener on them, so an error on one would
 * crash this process.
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

// grpc-js has no option to disable push and does not expose its sessions, so `http2.connect` is patched to add the
// setting. The setting takes effect even before the peer acknowledges it. Sessions on other sockets, such as those of
// an application that uses our client, are not changed.
const { connect } = http2;
http2.connect = ((authority: string | URL, options?: ClientSessionOptions, listener?: () => void) => {
  const { createConnection: create, settings } = options ?? {};
  if (create === undefined || settings === undefined) return connect(authority, options, listener);
  const dialled = { isGuarded: false };
  const createConnection: typeof create = (...args) => {
    const socket = create(...args);
    dialled.isGuarded = guardedSockets.has(socket);
    // Node reads the settings after creating the connection. Change them in place, because a second copy of this module
    // may have wrapped `http2.connect` too.
    if (dialled.isGuarded) settings.enablePush = false;
    return socket;
  };
  const session = connect(authority, { ...options, createConnection }, listener);
  if (dialled.isGuarded) guardSession(session);
  return session;
}) as typeof connect;

interface Guards {
  /** If true, refuses to send anything to a non-loopback address. */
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

/**
 * Wraps a connector so that its sockets are destroyed with it. grpc-js destroys a connector when its channel closes or
 * drops the address.
 */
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
      // Throwing is enough, because grpc-js then destroys the socket.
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
 * Refuses compressed responses on this session: a few kilobytes could inflate to megabytes, which flow control does not
 * account for. Requests advertise this, and a call fails if its response is compressed anyway.
 */
function guardSession(session: ClientHttp2Session): void {
  let hasCloseListener = false;
  const request = session.request.bind(session);
  session.request = (headers, options) => {
    // Add the listener only at the first request, because grpc-js removes all listeners when the session connects.
    if (!hasCloseListener) outliveStreams(session);
    hasCloseListener = true;
    const stream = request({ ...(headers as OutgoingHttpHeaders), 'grpc-accept-encoding': 'identity' }, options);
    // This listener runs before those of grpc-js, so grpc-js never sees the encoding and does not decompress.
    stream.once('response', (answer: IncomingHttpHeaders) => {
      if ('grpc-encoding' in answer) answer['grpc-encoding'] = 'identity';
    });
    return stream;
  };
}

/**
 * Works around a crash in Node by keeping a closed session's native handle alive until its streams are freed. Node
 * frees streams a tick after they end. It aborts the process if the session is collected first while a stream still
 * holds headers, as after an invalid header.
 */
function outliveStreams(session: ClientHttp2Session): void {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'kHandle');
  const handle: unknown = key === undefined ? undefined : Reflect.get(session, key);
  session.once('close', () => {
    setTimeout(() => handle, OUTLIVE_MS).unref();
  });
}
