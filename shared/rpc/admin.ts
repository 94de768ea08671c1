/**
 * The window for operators that every process has, on its own port (its gRPC port + 1000):
 *
 *   GET /metrics       Prometheus text
 *   GET /livez         200 while the event loop turns; a restart would help when it does not
 *   GET /readyz        200 when the process can do its own job, else 503 and which checks fail; ?verbose names all
 *   GET /status.json   what it is doing, for people and `synodctl status`
 */
import { TLSSocket } from 'node:tls';
import type { TlsOptions } from 'node:tls';
import { hostPortText } from '../process/config/values.ts';
import type { HostPort } from '../process/config/values.ts';
import type { EventLoop } from '../process/telemetry/event-loop.ts';
import type { Metrics } from '../process/telemetry/metrics.ts';
import { VERSION } from '../process/version.ts';
import { serveHttp } from './http.ts';
import type { HttpHandler, HttpOptions, Page } from './http.ts';

/** The parts of a process's job by name. Each check returns true, or why the process cannot do that part now. */
export type Checks = Readonly<Record<string, () => true | string>>;

export interface AdminOptions extends Pick<HttpOptions, 'log' | 'memory' | 'timing'> {
  /** Port 0 takes a free one. */
  readonly address: HostPort;
  readonly metrics: Metrics;
  /** For `/readyz`. */
  readonly checks: Checks;
  /** What `/status.json` says; must be plain data. */
  readonly status: () => unknown;
  readonly eventLoop: Pick<EventLoop, 'lagMs'>;
  /** Certificates; undefined: no TLS. */
  readonly secured?: SecuredPages | undefined;
}

export interface SecuredPages {
  /** As they are now. */
  readonly tls: () => TlsOptions;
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

/** An event loop that is this late is not alive. */
const LAG_MS_MAX = 10_000;

/** Serves the pages. Throws as `serveHttp` does. */
export async function serveAdmin(options: AdminOptions): Promise<AdminServer> {
  const { address, metrics, checks, secured } = options;
  let isStopping = false;
  const readiness = (isVerbose: boolean): Page =>
    isStopping ? { code: 503, body: 'stopping\n' } : ready(checks, isVerbose);
  exposeProcess(metrics, () => Number(readiness(false).code === 200));

  // Kubernetes asks its probes without a certificate.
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

/** What is true of every process: which version it is, and whether it is ready. */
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
