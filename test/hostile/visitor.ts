/** Connections and calls of anybody, with any certificate, with a secret, or with nothing. */
import { request } from 'node:https';
import { connect as connectPlain } from 'node:net';
import { connect } from 'node:tls';
import type { ConnectionOptions, SecureVersion } from 'node:tls';
import { credentials, Metadata, status as STATUS } from '@grpc/grpc-js';
import type { Client, ClientDuplexStream } from '@grpc/grpc-js';
import type { Pair } from '../../shared/ops/cert/authority.ts';
import { SECRET_HEADER } from '../../shared/rpc/keyring.ts';
import { until } from '../support/until.ts';
import { grpcClient } from '../support/grpc-client.ts';
import { RawClient } from '../support/raw-client.ts';

export interface Shown {
  /** Undefined: the connection is plain. */
  readonly ca?: string;
  readonly pair?: Pair | undefined;
  readonly secret?: string;
}

export interface Answer {
  readonly code: STATUS;
  readonly details: string;
}

/** Nothing takes as long, however busy the machine is. */
const HANGS_MS = 300_000;

const same = (bytes: Buffer): Buffer => bytes;

/** A connection that can send any frames. */
export function open(address: string, { ca, pair }: Shown, options: ConnectionOptions = {}): RawClient {
  const [host = '', port] = address.split(':');
  if (ca === undefined) return new RawClient(connectPlain(Number(port), host));
  const shown = pair === undefined ? {} : { cert: pair.certificate, key: pair.key };
  return new RawClient(
    connect({ host, port: Number(port), servername: 'localhost', ca, ALPNProtocols: ['h2'], ...shown, ...options }),
  );
}

/** Whether a server speaks to a caller; else it has cut the connection. */
export async function isHeard(client: RawClient): Promise<boolean> {
  await until(() => client.isClosed || client.frames.length > 0);
  return client.frames.length > 0;
}

/** The same for a connection that ends then. */
export async function getsConnection(address: string, shown: Shown, options?: ConnectionOptions): Promise<boolean> {
  const client = open(address, shown, options);
  const heard = await isHeard(client);
  client.socket.destroy();
  return heard;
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

  /** Sends one message, and says how the call ended. OK: it was answered, or the stream goes on. */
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
    // Whoever refuses a request does so at once: what it says comes before the answers to later calls.
    for (let i = 0; i < 2 && answer === undefined; i++) await Promise.race([end, this.#ping()]);
    call.cancel();
    return answer ?? { code: STATUS.OK, details: 'the stream goes on' };
  }

  /** Asks for the health, which everybody may. */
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

/** Calls the JSON gateway of a store over TLS. Resolves to the status of HTTP; 0 if the connection was cut. */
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

/** Whether a server agrees to a version of TLS. */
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

/** A session that a server lets a caller take up again. */
export async function sessionOf(address: string, shown: Shown): Promise<Buffer> {
  const client = open(address, shown);
  const session = new Promise<Buffer>((resolve) => client.socket.once('session', resolve));
  await isHeard(client);
  const found = await session;
  client.socket.destroy();
  return found;
}
