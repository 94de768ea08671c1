/**
 * An echo server in a child process. Its arguments are the server implementation and, for TLS, a directory with
 * `key.pem` and `cert.pem`. It sends its port to the parent, and then reports its CPU time and memory on request.
 */
import { readFileSync } from 'node:fs';
import { createSecureServer, createServer } from 'node:http2';
import type { ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { ServerDuplexStream, ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import { ECHO } from './server.ts';
import type { ServerKind } from './server.ts';
import { Guard, throwLater } from '#shared/rpc/guard.ts';
import type { BidiHandler } from '#shared/wire/calls.ts';
import { statusOf } from '#shared/wire/status.ts';
import { silentLog } from '../support/silent-log.ts';

interface Keys {
  readonly key: Buffer;
  readonly cert: Buffer;
}

const HANDLERS = {
  one: (call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>) => {
    callback(null, call.request);
  },
  many: (stream: ServerDuplexStream<Buffer, Buffer>) => {
    stream.on('data', (message: Buffer) => stream.write(message));
    stream.on('end', () => {
      stream.end();
    });
    stream.on('error', () => undefined);
  },
};

async function grpcJs(keys: Keys | undefined): Promise<number> {
  const server = new Server({ 'grpc.max_concurrent_streams': 1_024 });
  server.addService(ECHO, HANDLERS);
  const credentials =
    keys === undefined
      ? ServerCredentials.createInsecure()
      : ServerCredentials.createSsl(null, [{ private_key: keys.key, cert_chain: keys.cert }]);
  return new Promise((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', credentials, (error, port) => {
      if (error === null) resolve(port);
      else reject(error);
    });
  });
}

function synod(keys: Keys | undefined): Promise<number> {
  const guard = new Guard({ log: silentLog, toStatus: statusOf, deadlineMs: 5_000, onInvariant: throwLater });
  const many: BidiHandler<Buffer, Buffer> = (stream) => ({
    onMessage: (message) => void stream.send(message),
    onEnd: () => stream.end(),
  });
  const routes = new Map([
    [ECHO.one.path, guard.route(ECHO.one, (request: Buffer) => request)],
    [ECHO.many.path, guard.route(ECHO.many, many)],
  ]);
  return new GrpcServer({ routes, ...(keys === undefined ? {} : { tls: keys }) }).listen('127.0.0.1', 0);
}

/**
 * A lower bound for any server built on `node:http2`: it echoes bytes without enforcing deadlines or parsing messages.
 */
function http2(keys: Keys | undefined): Promise<number> {
  const options = { settings: { maxConcurrentStreams: 1_024, initialWindowSize: 1024 * 1024 } };
  const server = keys === undefined ? createServer(options) : createSecureServer({ ...options, ...keys });
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined);
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => {
      stream.sendTrailers({ 'grpc-status': '0' });
    });
    if (headers[':path'] === ECHO.many.path) {
      stream.pipe(stream);
      return;
    }
    const parts: Buffer[] = [];
    stream.on('data', (part: Buffer) => parts.push(part));
    stream.on('end', () => stream.end(parts.length === 1 ? parts[0] : Buffer.concat(parts)));
  });
  return new Promise((resolve) => {
    server.listen(0, '127.0.0.1', () => {
      resolve((server.address() as AddressInfo).port);
    });
  });
}

const [kind, directory] = process.argv.slice(2) as [ServerKind, string | undefined];
const keys =
  directory === undefined
    ? undefined
    : { key: readFileSync(join(directory, 'key.pem')), cert: readFileSync(join(directory, 'cert.pem')) };
const port = await { 'grpc-js': grpcJs, 'node:http2': http2, synod }[kind](keys);
process.on('message', (asked) => {
  if (asked === 'memory') globalThis.gc?.();
  const { user, system } = process.cpuUsage();
  process.send?.({ cpuUs: user + system, bytes: process.memoryUsage.rss() });
});
process.on('disconnect', () => process.exit());
process.send?.(port);
