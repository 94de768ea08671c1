/**
 * Credentials that guard the sockets of a channel against its peer. They are the only place where grpc-js shows its sockets.
 *
 * A socket ends with its channel. grpc-js leaves that to the peer: it waits for ever for a TLS handshake or the settings of HTTP/2, and it
 * closes only its own half of a connection. A peer that stays silent would keep a descriptor of ours for each try.
 *
 * The peer may not push streams. grpc-js allows them and does not listen to them, so the error of one would end this process.
 */
import http2 from 'node:http2';
import type { ClientSessionOptions } from 'node:http2';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { ChannelCredentials } from '@grpc/grpc-js';
import type { experimental } from '@grpc/grpc-js';
import { isLoopback } from './loopback.ts';
import { guardSession } from './guarded-session.ts';
import { ReadAhead } from './read-ahead.ts';

/** How long a socket may stay open after its channel is closed. Milliseconds. */
export const GRACE_MS = 5_000;

const guardedSockets = new WeakMap<object, ReadAhead | undefined>();

// grpc-js has no option against pushes and does not show its sessions, so the setting is added on its way to Node. It holds before the peer
// has acknowledged it. Sessions on other sockets, such as those of an application that uses our client, stay as they are.
const { connect } = http2;
http2.connect = ((authority: string | URL, options?: ClientSessionOptions, listener?: () => void) => {
  const { createConnection: create, settings } = options ?? {};
  if (create === undefined || settings === undefined) return connect(authority, options, listener);
  const dialled: { isGuarded: boolean; readAhead?: ReadAhead | undefined } = { isGuarded: false };
  const createConnection: typeof create = (...args) => {
    const socket = create(...args);
    dialled.isGuarded = guardedSockets.has(socket);
    dialled.readAhead = guardedSockets.get(socket);
    // Node reads the settings after this. They are not copied, because a second copy of this module may wrap this function again.
    if (dialled.isGuarded) settings.enablePush = false;
    return socket;
  };
  const session = connect(authority, { ...options, createConnection }, listener);
  if (dialled.isGuarded) guardSession(session, dialled.readAhead);
  return session;
}) as typeof connect;

interface Guards {
  /** See `ReadAhead`; only for credentials with TLS. */
  readonly readsAhead?: boolean | undefined;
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
  { readsAhead = false, isLoopbackOnly = false }: Guards,
): experimental.SecureConnector {
  const sockets = new Set<Socket>();
  let isDestroyed = false;
  return {
    waitForReady: () => connector.waitForReady(),
    getCallCredentials: () => connector.getCallCredentials(),
    async connect(socket) {
      // grpc-js destroys the socket after an error.
      if (isDestroyed) throw new Error('the channel is closed');
      if (isLoopbackOnly && !isLoopback(socket.remoteAddress ?? ''))
        throw new Error(`${socket.remoteAddress ?? 'it'} is beyond loopback, where members need TLS`);
      sockets.add(socket.once('close', () => sockets.delete(socket)));
      const connected = await connector.connect(socket);
      connected.socket.once('finish', () => connected.socket.destroy());
      const { socket: secured } = connected;
      guardedSockets.set(secured, readsAhead && secured instanceof TLSSocket ? new ReadAhead(secured) : undefined);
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
