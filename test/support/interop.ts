/**
 * Helpers for the interop tests: a server for each transport, and builds of third-party clients from pinned versions.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TlsOptions } from 'node:tls';
import { tools } from './tools.ts';
import { until } from './until.ts';
import { InteropServer } from './interop-server.ts';
import { runOrThrow } from './run-or-throw.ts';

export const TRANSPORTS = ['plain text', 'TLS'] as const;
export type Transport = (typeof TRANSPORTS)[number];

/** The servers that one test file calls, and a temporary directory for its files. */
export class Servers {
  folder = '';
  /** The path of the CA certificate that clients should trust. */
  authority = '';
  readonly #servers = new Map<Transport, InteropServer>();

  async start(): Promise<void> {
    this.folder = mkdtempSync(join(tmpdir(), 'synod-interop-'));
    const { authority, tls } = makeCertificates(this.folder);
    this.authority = authority;
    this.#servers.set('plain text', await InteropServer.start());
    this.#servers.set('TLS', await InteropServer.start(tls));
  }

  over(transport: Transport): InteropServer {
    return this.#servers.get(transport) as InteropServer;
  }

  /** Waits until every stream has ended. Returns the connections that a server refused or ended. */
  async refusals(): Promise<string[]> {
    const servers = [...this.#servers.values()];
    await until(() => servers.every(({ openStreams }) => openStreams === 0));
    return servers.flatMap(({ refusals }) => refusals);
  }

  async stop(): Promise<void> {
    for (const server of this.#servers.values()) await server.close();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Creates a certificate authority in a directory, and issues a certificate for localhost. */
function makeCertificates(directory: string): { readonly authority: string; readonly tls: TlsOptions } {
  const make = (name: string, args: readonly string[]) => {
    const [cert, key] = [join(directory, `${name}.pem`), join(directory, `${name}.key`)] as const;
    const kind = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-noenc', '-days', '2'];
    runOrThrow('openssl', ['req', '-x509', ...kind, '-subj', `/CN=${name}`, '-out', cert, '-keyout', key, ...args]);
    return { cert, key };
  };
  const authority = make('authority', []);
  const server = make('server', [
    ...['-CA', authority.cert, '-CAkey', authority.key],
    ...['-addext', 'basicConstraints=critical,CA:FALSE'],
    ...['-addext', 'subjectAltName=DNS:localhost,IP:127.0.0.1'],
  ]);
  return { authority: authority.cert, tls: { cert: readFileSync(server.cert), key: readFileSync(server.key) } };
}

/** Builds a Maven project in a directory. Returns the command that runs its class `main`. */
export function buildJava(source: string, directory: string, main: string): readonly [string, ...string[]] {
  runOrThrow('mvn', ['-B', '-q', '-f', source, `-Dout=${directory}`, 'process-classes']);
  // Netty and Protocol Buffers use native access and sun.misc.Unsafe. Without these flags, Java prints warnings to
  // stderr.
  const allowed = ['--enable-native-access=ALL-UNNAMED', '--sun-misc-unsafe-memory-access=allow'];
  return ['java', ...allowed, '-cp', `${join(directory, 'classes')}:${join(directory, 'dependency', '*')}`, main];
}

export const GO = tools('go', 'openssl');

/** Builds the program in a Go package, of the version in go/go.mod. */
export function buildGo(name: string, program: string): void {
  runOrThrow('go', ['build', '-o', program, name], {
    cwd: join(import.meta.dirname, '../interop/go'),
    env: { ...process.env, CGO_ENABLED: '0' },
  });
}
