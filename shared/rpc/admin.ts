/**
 * The window for operators that every process has, on its own port (its gRPC port + 1000):
 *
 *   GET /metrics       Prometheus text
 *   GET /livez         200 while the event loop turns; a restart would help when it does not
 *   GET /readyz        200 when the process can do its own job, else 503 and which checks fail; ?verbose names all
 *   GET /status.json   what it is doing, for people and `synodctl status`
 *
 * It changes nothing, drops the bodies of requests, and is bounded: few connections, short timeouts.
 */
import { createServer } from 'node:http';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { Server as TlsServer, TLSSocket } from 'node:tls';
import type { TlsOptions } from 'node:tls';
import { endsOf } from './server/peer.ts';
import { whoGivesWay } from './server/giving-way.ts';
import type { Holder } from './server/giving-way.ts';
import { boundHandshakes } from './server/handshakes.ts';
import { boundWrites } from './server/tls-writes.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log.ts';
import { hostPortText } from '../process/config/values.ts';
import type { HostPort } from '../process/config/values.ts';
import { bindError } from './bind-error.ts';
import { BOUNDED, inOrder, SHORT_REQUESTS } from './http-server.ts';
import { oncePerTurn } from '../process/shared-work.ts';
import type { EventLoop } from '../process/telemetry/event-loop.ts';
import type { Metrics } from '../process/telemetry/metrics.ts';
import { VERSION } from '../process/version.ts';

/** The parts of a process's job by name. Each check returns true, or why the process cannot do that part now. */
export type Checks = Readonly<Record<string, () => true | string>>;

export interface AdminOptions {
  /** Port 0 takes a free one. */
  readonly address: HostPort;
  readonly metrics: Metrics;
  /** For `/readyz`. */
  readonly checks: Checks;
  /** What `/status.json` says; must be plain data. */
  readonly status: () => unknown;
  readonly eventLoop: Pick<EventLoop, 'lagMs'>;
  readonly log: Log;
  /** Certificates; undefined: no TLS. */
  readonly secured?: SecuredPages | undefined;
}

export interface SecuredPages {
  /** As they are now. */
  readonly tls: () => TlsOptions;
  /** The name in a valid certificate. */
  readonly callerOf: (socket: TLSSocket) => string | undefined;
  /** Why the caller may see no more than whether the process is alive and ready; undefined if it may see all. */
  readonly whyNot: (socket: TLSSocket) => string | undefined;
}

export interface AdminServer {
  /** `127.0.0.1:8101`, with the port that was bound. */
  readonly address: string;
  /** From now on `/readyz` says that the process is stopping. */
  setStopping(): void;
  /** New connections use the certificates of now. */
  renew(): void;
  close(): Promise<void>;
}

/** What Kubernetes asks, without a certificate. */
const OPEN_PAGES: ReadonlySet<string> = new Set(['/livez', '/readyz']);

/** An event loop that is this late is not alive. */
const LAG_MS_MAX = 10_000;

interface Page {
  readonly code: number;
  readonly type: string;
  readonly body: string;
}

/** Serves the pages. Throws UNAVAILABLE when the address is in use or does not exist yet, RESOURCE_EXHAUSTED without descriptors, FAILED_PRECONDITION when it can never be bound. */
export async function serveAdmin(options: AdminOptions): Promise<AdminServer> {
  let stopping = false;
  const { metrics, checks } = options;
  exposeProcess(metrics, () => Number(!stopping && ready(resultsOf(checks), false).code === 200));
  // Anybody may ask, and a check may walk all logs.
  const results = oncePerTurn(() => (stopping ? undefined : resultsOf(checks)));
  const pages: Readonly<Record<string, (verbose: boolean) => Promise<Page> | Page>> = {
    '/metrics': async () => ({ code: 200, type: metrics.contentType, body: await metrics.scrape() }),
    '/livez': () => live(options.eventLoop),
    '/readyz': async (verbose) => {
      const now = await results();
      return now === undefined ? text(503, 'stopping\n') : ready(now, verbose);
    },
    '/status.json': oncePerTurn(() => ({
      code: 200,
      type: 'application/json',
      body: `${JSON.stringify(options.status(), null, 2)}\n`,
    })),
  };
  const { secured } = options;
  const limits = { ...BOUNDED, ...SHORT_REQUESTS };
  const onRequest = inOrder((request, response) => {
    const { socket } = request;
    const whyNot =
      secured === undefined ? undefined : socket instanceof TLSSocket ? secured.whyNot(socket) : 'it uses no TLS';
    answer(request, response, pages, whyNot).catch((error: unknown) => {
      options.log.error({ url: request.url?.split('?', 1)[0], error: messageOf(error) }, 'an admin page failed');
      send(response, request, text(500, 'an unexpected error; the log says more\n'));
    });
  });
  const server =
    secured === undefined
      ? createServer(limits, onRequest)
      : createTlsServer({ ...limits, handshakeTimeout: 5_000, ...secured.tls() }, onRequest);
  if (server instanceof TlsServer) boundHandshakes(server);
  boundCallers(server, secured);
  const port = await listen(server, options.address);
  return {
    address: hostPortText({ host: options.address.host, port }),
    setStopping() {
      stopping = true;
    },
    renew() {
      if (secured !== undefined && 'setSecureContext' in server) server.setSecureContext(secured.tls());
    },
    close() {
      return new Promise((resolve) => {
        server.close(() => {
          resolve();
        });
        server.closeAllConnections();
      });
    },
  };
}

/** Open connections; and some more, while the system still closes those that made room. */
const CONNECTIONS_MAX = 64;
const SOCKETS_MAX = 1_000;
/** What callers without a certificate keep of the connections. Probes are among them, and so is every unfinished handshake. */
const PROBES_PART = 1 / 2;

type Naming = Pick<SecuredPages, 'callerOf'>;

interface Visit extends Holder {
  readonly socket: Socket;
  readonly ends: string;
  name: string | undefined;
  hasAsked: boolean;
}

/**
 * Bounds the connections of a server for HTTP/1 to `max`.
 *
 * A new connection always finds a place, at the cost of the caller that gives way: its oldest connection that has not asked for anything yet,
 * and if there is none, its oldest. Otherwise connections that say nothing would keep out those who ask whether the process is alive.
 */
export function boundCallers(server: Server, secured: Naming | undefined, max = CONNECTIONS_MAX): void {
  server.maxConnections = SOCKETS_MAX;
  // By their ends: over TLS, a request comes from another socket than the one that was accepted.
  const open = new Map<string, Visit>();
  server.on('connection', (socket: Socket) => {
    const ends = endsOf(socket);
    const losers = open.size < max ? [] : whoGivesWay(open.values(), () => 1, max, PROBES_PART);
    const loser = losers.find(({ hasAsked }) => !hasAsked) ?? losers[0];
    if (loser !== undefined) {
      loser.socket.destroy();
      open.delete(loser.ends);
    }
    open.set(ends, { socket, ends, address: socket.remoteAddress ?? '', name: undefined, hasAsked: false });
    socket.once('close', () => {
      if (open.get(ends)?.socket === socket) open.delete(ends);
    });
  });
  server.on('secureConnection', (socket: TLSSocket) => {
    const visit = open.get(endsOf(socket));
    if (visit !== undefined) visit.name = secured?.callerOf(socket);
    boundWrites(socket, { name: visit?.name });
  });
  server.on('request', ({ socket }: IncomingMessage) => {
    const visit = open.get(endsOf(socket));
    if (visit !== undefined) visit.hasAsked = true;
  });
}

/** What is true of every process: which version it is, and whether it is ready. */
export function exposeProcess(metrics: Metrics, isReady: () => number): void {
  const prefix = `synod_${metrics.role}`;
  metrics
    .gauge(`${prefix}_build_info`, 'Always 1; the version is a label', { version: [VERSION] })
    .set({ version: VERSION }, 1);
  metrics.gaugeOf(`${prefix}_ready`, '1 while /readyz returns 200', isReady);
}

async function answer(
  request: IncomingMessage,
  response: ServerResponse,
  pages: Readonly<Record<string, (verbose: boolean) => Promise<Page> | Page>>,
  whyNot: string | undefined,
): Promise<void> {
  const [path = '', query = ''] = (request.url ?? '').split('?', 2);
  const page = Object.hasOwn(pages, path) ? pages[path] : undefined;
  if (page === undefined)
    send(response, request, text(404, `no such page; there are ${Object.keys(pages).join(', ')}\n`));
  else if (request.method !== 'GET' && request.method !== 'HEAD')
    send(response, request, text(405, 'only GET and HEAD\n'));
  else if (whyNot !== undefined && !OPEN_PAGES.has(path))
    send(
      response,
      request,
      text(403, `${path} is for readers, clients and operators, and the caller is unknown: ${whyNot}\n`),
    );
  else send(response, request, await page(new URLSearchParams(query).has('verbose')));
}

function send(response: ServerResponse, request: IncomingMessage, page: Page): void {
  if (response.headersSent) return;
  response.writeHead(page.code, {
    'content-type': page.type,
    'content-length': Buffer.byteLength(page.body),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  });
  response.end(request.method === 'HEAD' ? undefined : page.body);
}

function live(eventLoop: AdminOptions['eventLoop']): Page {
  const lag = eventLoop.lagMs;
  return lag > LAG_MS_MAX ? text(503, `the event loop is ${lag.toFixed(0)} ms late\n`) : text(200, 'ok\n');
}

function resultsOf(checks: Checks): { readonly name: string; readonly result: true | string }[] {
  return Object.entries(checks).map(([name, check]) => ({ name, result: check() }));
}

function ready(results: ReturnType<typeof resultsOf>, verbose: boolean): Page {
  const failed = results.filter(({ result }) => result !== true);
  const shown = verbose ? results : failed;
  const lines = shown.map(({ name, result }) => (result === true ? `[+] ${name}` : `[-] ${name}: ${result}`));
  return text(failed.length === 0 ? 200 : 503, `${[...lines, failed.length === 0 ? 'ok' : 'not ready'].join('\n')}\n`);
}

function text(code: number, body: string): Page {
  return { code, type: 'text/plain; charset=utf-8', body };
}

/** Resolves with the port that was bound. Throws as `serveAdmin` does, and names `flag`. */
export function listen(server: Server, { host, port }: HostPort, flag = '--http'): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) => {
      reject(bindError(error, hostPortText({ host, port }), flag));
    });
    server.listen(port, host.replace(/^\[|\]$/g, ''), () => {
      resolve((server.address() as AddressInfo).port);
    });
  });
}
