/** Clients for tests of authentication, which connect with any certificate, with a secret, or with no credential. */
import { request } from 'node:https';
import { connect as connectPlain } from 'node:net';
import { connect } from 'node:tls';
import type { ConnectionOptions, SecureVersion } from 'node:tls';
import { credentials, Metadata, status as STATUS } from '@grpc/grpc-js';
import type { Client, ClientDuplexStream } from '@grpc/grpc-js';
import type { Pair } from '#shared/ops/cert/authority.ts';
import { SECRET_HEADER } from '#shared/rpc/keyring.ts';
import { until } from '../support/until.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { RawClient } from '../support/raw-client.ts';

export interface Shown {
  /** The CA certificate to trust. If undefined, the connection does not use TLS. */
  readonly ca?: string;
  readonly pair?: Pair | undefined;
  readonly secret?: string;
}

export interface Answer {
  readonly code: STATUS;
  readonly details: string;
}

/** A timeout that only a hung call reaches, even on a very busy machine. */
const HANGS_MS = 300_000;

const same = (bytes: Buffer): Buffer => bytes;

/** Opens a connection that can send raw HTTP/2 frames. */
export function open(address: string, { ca, pair }: Shown, options: ConnectionOptions = {}): RawClient {
  const [host = '', port] = address.split(':');
  if (ca === undefined) return new RawClient(connectPlain(Number(port), host));
  const shown = pair === undefined ? {} : { cert: pair.certificate, key: pair.key };
  return new RawClient(
    connect({ host, port: Number(port), servername: 'localhost', ca, ALPNProtocols: ['h2'], ...shown, ...options }),
  );
}

/** Waits until the server sends a frame (true) or closes the connection (false). */
export async function isHeard(client: RawClient): Promise<boolean> {
  await until(() => client.isClosed || client.frames.length > 0);
  return client.frames.length > 0;
}

/** Opens a connection, checks whether the server sends a frame, and closes it again. */
export async function getsConnection(address: string, shown: Shown, options?: ConnectionOptions): Promise<boolean> {
  const client = open(address, shown, options);
  const isAccepted = await isHeard(client);
  client.socket.destroy();
  return isAccepted;
}

/** Makes calls over one connection. */
export class Visitor {
  readonly #client: Client;
  readonly #metadata = new Metadata();

  constructor(address: string, { ca, pair, secret }: Shown) {
    const bytes = (text?: string): Buffer | null => (text === undefined ? null : Buffer.from(text));
    const secured =
      ca === undefined ? undefined : credentials.createSsl(bytes(ca), bytes(pair?.key), bytes(pair?.certificate));
    this.#client = grpcClient(address, { 'grpc.ssl_target_name_override': 'localhost' }, secured);
    if (secret !== undefined) this.#metadata.set(SECRET_HEADER, secret);
  }

  /** Sends one message and returns the call's status. A stream that stays open counts as OK. */
  async call(path: string, message: Uint8Array = Buffer.alloc(0)): Promise<Answer> {
    const call = this.#begin(path);
    let answer: Answer | undefined;
    const end = new Promise<void>((resolve) => {
      call.on('status', ({ code, details }) => {
        answer = { code, details };
        resolve();
      });
      call.on('error', () => undefined).resume();
    });
    const begun = new Promise((resolve) => call.once('metadata', resolve));
    call.end(Buffer.from(message));
    await Promise.race([end, begun]);
    // A server refuses a request at once, so a refusal would arrive before the responses to two later health checks.
    for (let i = 0; i < 2 && answer === undefined; i++) await Promise.race([end, this.#ping()]);
    call.cancel();
    return answer ?? { code: STATUS.OK, details: 'the stream goes on' };
  }

  /** Makes a health check, which needs no credential. */
  #ping(): Promise<void> {
    const call = this.#begin('/grpc.health.v1.Health/Check');
    call.on('error', () => undefined).resume();
    call.end(Buffer.alloc(0));
    return new Promise((resolve) => {
      call.on('status', () => {
        resolve();
      });
    });
  }

  #begin(path: string): ClientDuplexStream<Buffer, Buffer> {
    return this.#client.makeBidiStreamRequest(path, same, same, this.#metadata, { deadline: Date.now() + HANGS_MS });
  }

  close(): void {
    this.#client.close();
  }
}

/** Calls a store's JSON gateway over TLS. Returns the HTTP status, or 0 if the connection was closed. */
export function post(address: string, path: string, body: string, { ca, pair }: Shown): Promise<number> {
  return new Promise((resolve) => {
    const options = { method: 'POST', agent: false, ca, cert: pair?.certificate, key: pair?.key };
    request(`https://${address}${path}`, options, (response) => {
      resolve(response.resume().statusCode ?? 0);
    })
      .on('error', () => {
        resolve(0);
      })
      .end(body);
  });
}

/** Whether the server completes a handshake with this TLS version. */
export function shakesHands(address: string, { ca, pair }: Shown, version: SecureVersion): Promise<boolean> {
  const [host = '', port] = address.split(':');
  const shown = pair === undefined ? {} : { cert: pair.certificate, key: pair.key };
  return new Promise((resolve) => {
    const versions = { minVersion: version, maxVersion: version };
    const socket = connect({ host, port: Number(port), servername: 'localhost', ca, ...shown, ...versions }, () => {
      resolve(true);
      socket.destroy();
    });
    socket.on('error', () => {
      resolve(false);
    });
  });
}

/** Connects, and returns the TLS session that the server offers for resumption. */
export async function sessionOf(address: string, shown: Shown): Promise<Buffer> {
  const client = open(address, shown);
  const session = new Promise<Buffer>((resolve) => client.socket.once('session', resolve));
  await isHeard(client);
  const found = await session;
  client.socket.destroy();
  return found;
}
