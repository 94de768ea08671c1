/**
 * The admin HTTP endpoints of every process, served on a separate port (by default the gRPC port + 1000):
 *
 * - `GET /metrics`: Prometheus metrics.
 * - `GET /livez`: 200 while the event loop is running. If it is not, a restart would help.
 * - `GET /readyz`: 200 if the process is ready, otherwise 503 with the failing checks. `?verbose` lists all checks.
 * - `GET /status.json`: the state of the process, for people and for `synodctl status`.
 */
import { TLSSocket } from 'node:tls';
import type { TlsOptions } from 'node:tls';
import { hostPortText } from '#shared/process/config/values.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import type { EventLoop } from '#shared/process/telemetry/event-loop.ts';
import type { Metrics } from '#shared/process/telemetry/metrics.ts';
import { VERSION } from '#shared/process/version.ts';
import { serveHttp } from './http.ts';
import type { HttpHandler, HttpOptions, Page } from './http.ts';

/** Readiness checks by name. Each returns true, or the reason why it fails. */
export type Checks = Readonly<Record<string, () => true | string>>;

export interface AdminOptions extends Pick<HttpOptions, 'log' | 'memory' | 'timing'> {
  /** The address to listen on. Port 0 picks a free port. */
  readonly address: HostPort;
  readonly metrics: Metrics;
  /** The checks behind `/readyz`. */
  readonly checks: Checks;
  /** Returns the content of `/status.json`, which must be plain data. */
  readonly status: () => unknown;
  readonly eventLoop: Pick<EventLoop, 'lagMs'>;
  /** The TLS settings. If undefined, the endpoints use plain HTTP. */
  readonly secured?: SecuredPages | undefined;
}

export interface SecuredPages {
  /** Returns the TLS options with the current certificates. */
  readonly tls: () => TlsOptions;
  /** Returns why this client may use only `/livez` and `/readyz`, or undefined if it may use every endpoint. */
  readonly whyNot: (socket: TLSSocket) => string | undefined;
}

export interface AdminServer {
  /** `127.0.0.1:8101`, with the port that was bound. */
  readonly address: string;
  /** Makes `/readyz` fail from now on, because the process is stopping. */
  setStopping(): void;
  /** Reloads the TLS options, so that new connections use the current certificates. */
  renew(): void;
  close(): Promise<void>;
}

/** `/livez` fails if the event loop lags by more than this. */
const LAG_MS_MAX = 10_000;

/** Starts the admin endpoints. Throws the same errors as `serveHttp`. */
export async function serveAdmin(options: AdminOptions): Promise<AdminServer> {
  const { address, metrics, checks, secured } = options;
  let isStopping = false;
  const readiness = (isVerbose: boolean): Page =>
    isStopping ? { code: 503, body: 'stopping\n' } : ready(checks, isVerbose);
  exposeProcess(metrics, () => Number(readiness(false).code === 200));

  // `/livez` and `/readyz` need no client certificate, because Kubernetes probes have none.
  const forAll =
    (page: HttpHandler): HttpHandler =>
    (exchange) =>
      ['GET', 'HEAD'].includes(exchange.request.method ?? '')
        ? page(exchange)
        : { code: 405, body: 'only GET and HEAD\n' };
  const forKnown = (page: HttpHandler): HttpHandler =>
    forAll((exchange) => {
      const { socket } = exchange.request;
      const why = socket instanceof TLSSocket ? secured?.whyNot(socket) : undefined;
      if (why === undefined) return page(exchange);
      const body = `${exchange.path} is for readers, clients and operators, and the caller is unknown: ${why}\n`;
      return { code: 403, body };
    });
  const routes = {
    '/metrics': forKnown(async () => ({ type: metrics.contentType, body: await metrics.scrape() })),
    '/livez': forAll(() => live(options.eventLoop)),
    '/readyz': forAll(({ query }) => readiness(query.has('verbose'))),
    '/status.json': forKnown(() => ({
      type: 'application/json',
      body: `${JSON.stringify(options.status(), null, 2)}\n`,
    })),
  };
  const server = await serveHttp({ ...options, routes, tls: secured && { options: secured.tls } }, address);
  return {
    address: hostPortText({ host: address.host, port: server.port }),
    setStopping() {
      isStopping = true;
    },
    renew: () => server.renew(),
    close() {
      server.close();
      return Promise.resolve();
    },
  };
}

/** Registers the metrics that every process has: its version, and whether it is ready. */
export function exposeProcess(metrics: Metrics, isReady: () => number): void {
  const prefix = `synod_${metrics.role}`;
  metrics
    .gauge(`${prefix}_build_info`, 'Always 1; the version is a label', { version: [VERSION] })
    .set({ version: VERSION }, 1);
  metrics.gaugeOf(`${prefix}_ready`, '1 while /readyz returns 200', isReady);
}

function live({ lagMs }: AdminOptions['eventLoop']): Page {
  return lagMs > LAG_MS_MAX ? { code: 503, body: `the event loop is ${lagMs.toFixed(0)} ms late\n` } : { body: 'ok\n' };
}

function ready(checks: Checks, isVerbose: boolean): Page {
  const results = Object.entries(checks).map(([name, check]) => ({ name, result: check() }));
  const failed = results.filter(({ result }) => result !== true);
  const shown = isVerbose ? results : failed;
  const lines = shown.map(({ name, result }) => (result === true ? `[+] ${name}` : `[-] ${name}: ${result}`));
  const isReady = failed.length === 0;
  return { code: isReady ? 200 : 503, body: `${[...lines, isReady ? 'ok' : 'not ready'].join('\n')}\n` };
}
