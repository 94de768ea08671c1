/**
 * The console's HTTP server. It serves the page's files, the health probes, and the requests under `api/`. See
 * docs/run/console.md.
 */
import { setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import * as z from 'zod';
import { SynodError, messageOf, shortened } from '#shared/base/errors.ts';
import { HOST } from '#shared/client/local-ports.ts';
import { findTlsFiles } from '#shared/client/locate.ts';
import { listens } from '#shared/rpc/listens.ts';
import { securedBy } from '#shared/client/tls.ts';
import type { HttpHandler } from '#shared/rpc/http.ts';
import { realClock, within } from '#shared/process/clock.ts';
import { VERSION } from '#shared/process/version.ts';
import type { Log } from '#shared/base/log.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { locateCluster } from '#shared/ops/locate.ts';
import { readRecording } from '#shared/ops/trace/recording.ts';
import type { Api } from '../api/index.ts';
import type { OverviewApi } from '../api/overview.ts';
import type { ProposalsApi } from '../api/proposals.ts';
import type { Right } from '../api/protocol.ts';
import type { Session, SessionApi } from '../api/session.ts';
import { Answers, LIMITS } from './answer.ts';
import type { Limits } from './answer.ts';
import { toSynodError, sendError } from './failure.ts';
import { HEADERS, Refusal, requireHost, requireOwnPage } from './guard.ts';
import { createListener, usersOf } from './listener.ts';
import type { Https } from './listener.ts';
import { createLogin } from './login.ts';
import type { Login, User } from './login.ts';
import { membersRoutes } from './members.ts';
import { createPoller, overviewRoutes } from './overview.ts';
import { playRoutes } from './play.ts';
import { proposalsRoutes } from './proposals.ts';
import type { AnyRoute, Processes, Routes, ConsoleContext } from './route.ts';
import { storeRoutes } from './store.ts';
import { isLoopback } from '#shared/rpc/loopback.ts';
import { verbatim } from '#shared/ops/language.ts';
import { memo } from '#shared/process/memo.ts';
import { text } from './language.ts';

export interface ConsoleOptions {
  /** The address to listen on. Default: 127.0.0.1. */
  readonly host?: string;
  /** The port to listen on; 0 picks a free one. */
  readonly port: number;
  /** The lower-case host names that browsers may use, in addition to localhost and IP addresses. */
  readonly hosts?: readonly string[] | undefined;
  readonly https?: Https | undefined;
  /** Allows listening on a non-loopback address without HTTPS. Default: false. */
  readonly isInsecure?: boolean;
  /** The sign-in token. By default a random one is generated, unless users sign in with certificates. */
  readonly token?: string | undefined;
  readonly env: ConsoleContext['env'];
  /** The rights of signed-in users. */
  readonly rights: readonly Right[];
  /** The directory of the bundled page. */
  readonly page: string;
  /** The path of a recording to show instead of a cluster. */
  readonly recording?: string | undefined;
  readonly processes?: Processes | undefined;
  readonly log: Log;
  /** Overrides the timeout of calls to members, so that tests do not depend on timing. */
  readonly callTimeoutMs?: number;
  /** Overrides request limits, for tests. */
  readonly limits?: Partial<Limits>;
  /** Replaces the routes of the views, for tests. */
  readonly routes?: (context: ConsoleContext) => Readonly<Record<string, AnyRoute>>;
}

export interface RunningConsole {
  /** The page's URL, ending with a slash. */
  readonly url: string;
  /** The page's URL, including the token if the console generated one. */
  readonly signInUrl: string;
  /** Ends all requests, and waits until the faults that the console injected are healed. */
  readonly close: () => Promise<void>;
}

const FILES = [
  ['/', 'index.html', 'text/html; charset=utf-8'],
  ['/main.js', 'main.js', 'text/javascript; charset=utf-8'],
  ['/main.css', 'main.css', 'text/css; charset=utf-8'],
  ['/icon.svg', 'icon.svg', 'image/svg+xml'],
] as const;
const PROBES = ['/healthz', '/livez', '/readyz'];
/**
 * The default timeout of calls to members for an action. It is long because an acceptor consults the others before it
 * responds to a configuration change.
 */
const CALL_TIMEOUT_MS = 3 * DEFAULT_TIMING.callMs;

/** Throws a SynodError if a setting is wrong, the recording cannot be read, or the address is in use. The cluster need not run. */
export async function startConsole(options: ConsoleOptions): Promise<RunningConsole> {
  const { host = HOST, callTimeoutMs = CALL_TIMEOUT_MS, https, env, recording, processes, log } = options;
  if (https === undefined && !isLoopback(host) && options.isInsecure !== true)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `beyond loopback the console needs HTTPS, and --listen is ${host}: give --https-cert and --https-key. If it is reached only through a tunnel or a proxy that ends TLS, give --http-insecure`,
    );
  const rights = recording === undefined ? options.rights : [];
  const stop = new AbortController();
  // Many requests listen to this signal at once. `LIMITS` bounds their number, so turn off Node's leak warning.
  setMaxListeners(0, stop.signal);
  const undos: (() => Promise<unknown>)[] = [];
  const { reach, source, name } = await openSource(options);
  const onStop: ConsoleContext['onStop'] = (undo) => void undos.push(undo);
  const context: ConsoleContext = {
    reach,
    poll: createPoller(reach),
    callTimeoutMs,
    env,
    recording: recording === undefined ? undefined : await readRecording(recording),
    processes,
    log,
    stopping: stop.signal,
    onStop,
  };
  const session: Session = { version: VERSION, source, name, rights };
  const routes = (options.routes ?? (source === 'cluster' ? allRoutes : recordingRoutes))(context, session);
  const login = createLogin({ rights, token: options.token, users: usersOf(https, env) });
  const answers = new Answers({ ...LIMITS, ...options.limits }, log);
  const site = new Site(options, { session, routes: new Map(Object.entries(routes)), login, answers });
  const otherwise: HttpHandler = ({ request, response }) => void site.serve(request, response);
  const server = createListener(https, { routes: {}, otherwise, log });
  await server.listen({ host, port: options.port }, '--listen');
  const { port } = server;
  const close = async (): Promise<void> => {
    stop.abort();
    server.close();
    // Wait briefly for running actions: a fault that is still being injected cannot be healed yet.
    await within(realClock, DEFAULT_TIMING.callMs / 2, answers.actsEnded());
    for (const result of await Promise.allSettled(undos.map(async (undo) => undo())))
      if (result.status === 'rejected') log.error({ error: messageOf(result.reason) }, 'a fault could not be undone');
  };
  let closing: Promise<void> | undefined;
  const url = `${https === undefined ? 'http' : 'https'}://${hostInUrl(options)}:${port}/`;
  const signInUrl = login.drawnToken === undefined ? url : `${url}#token=${login.drawnToken}`;
  return { url, signInUrl, close: () => (closing ??= close()) };
}

function hostInUrl({ host = HOST, hosts = [] }: ConsoleOptions): string {
  const bare = host.replace(/^\[|\]$/g, '');
  if (bare === '0.0.0.0' || bare === '::') return hosts[0] ?? HOST;
  return bare.includes(':') ? `[${bare}]` : bare;
}

async function openSource({
  env,
  recording,
}: ConsoleOptions): Promise<Pick<ConsoleContext, 'reach'> & Pick<Session, 'source' | 'name'>> {
  if (recording !== undefined)
    return { source: 'recording', name: verbatim(recording), reach: () => Promise.reject(noCluster()) };
  const tls = findTlsFiles({}, env);
  // Load the TLS files now, so that unusable ones fail the start instead of every request.
  securedBy(tls);
  const reach = memo(async () => {
    // The console uses the secret of a local cluster, but certificates only from its own settings: they decide whom it admits.
    const { endpoints } = await locateCluster({}, { env, listens });
    return { endpoints, timeoutMs: 2_000, tls };
  }, 1_000);
  const { endpoints } = await reach().catch((thrown: unknown) => {
    const { code, message } = toSynodError(thrown, 'none');
    throw new SynodError(code, message.replace(/^SYNOD_ENDPOINTS/, '--endpoints (SYNOD_ENDPOINTS)'));
  });
  const { portBase, source } = endpoints;
  const name =
    portBase === undefined
      ? verbatim(env['SYNOD_ENDPOINTS'] ?? source)
      : text('{source}|local cluster', { source, portBase });
  return { source: 'cluster', name, reach };
}

function noCluster(): SynodError {
  return new SynodError('FAILED_PRECONDITION', 'this request needs a cluster, and the console shows a recording');
}

interface Parts {
  readonly session: Session;
  readonly routes: ReadonlyMap<string, AnyRoute>;
  readonly login: Login;
  readonly answers: Answers;
}

/** Applies the security checks to each request in order, and then dispatches it. */
class Site {
  readonly #parts: Parts;
  readonly #log: Log;
  readonly #hosts: readonly string[];
  readonly #files: ReadonlyMap<string, { readonly type: string; readonly read: () => Promise<Buffer> }>;

  constructor({ page, log, host = HOST, hosts = [] }: ConsoleOptions, parts: Parts) {
    this.#parts = parts;
    this.#log = log;
    this.#hosts = [host.toLowerCase(), ...hosts];
    this.#files = new Map(
      FILES.map(([path, name, type]) => [path, { type, read: memo(() => readPage(page, name), 1_000) }]),
    );
  }

  /** Handles one request. Never rejects: errors are sent to the client. */
  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = ''] = (request.url ?? '').split('?', 1);
    let user: User | undefined;
    try {
      for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
      // Health probes skip the Host check: they may use any name, and their response reveals nothing.
      if (!PROBES.includes(path)) requireHost(request.headers, this.#hosts);
      const isApi = path.startsWith('/api/');
      requireMethod(request, response, isApi ? ['POST'] : ['GET', 'HEAD']);
      if (!isApi) {
        await this.#get(path, response);
        return;
      }
      requireOwnPage(request.headers);
      user = this.#parts.login.userOf(request);
      const name = path.slice('/api/'.length);
      await this.#parts.answers.answer({ name, route: this.#routeFor(name, user), user, request, response });
    } catch (thrown) {
      const error = toSynodError(thrown, 'none');
      const who = user?.name ?? `somebody at ${request.socket.remoteAddress ?? 'an unknown address'}`;
      if (error.code !== 'NOT_FOUND')
        this.#log.warn({ path: shortened(path, 100), who, error: error.message }, 'a request is refused');
      sendError(response, error);
    }
  }

  async #get(path: string, response: ServerResponse): Promise<void> {
    if (PROBES.includes(path)) {
      // Readiness depends only on the page's files, not on the cluster, because the console is needed most when the
      // cluster is in trouble.
      if (path === '/readyz') await this.#files.get('/')?.read();
      response.writeHead(200, { 'content-type': 'text/plain' }).end('ok\n');
      return;
    }
    const file = this.#files.get(path);
    if (file === undefined) throw new SynodError('NOT_FOUND', 'there is no such page');
    const bytes = await file.read();
    response.writeHead(200, { 'content-type': file.type, 'content-length': bytes.length }).end(bytes);
  }

  #routeFor(name: string, { rights }: User): AnyRoute {
    const { routes, session } = this.#parts;
    const route = routes.get(name);
    if (route === undefined)
      throw session.source === 'recording' ? noCluster() : new SynodError('NOT_FOUND', 'there is no such request');
    if (name !== 'session') return route;
    return {
      kind: 'query',
      input: route.input,
      run: () => Promise.resolve({ ...session, rights } satisfies Session),
    };
  }
}

function requireMethod({ method = '' }: IncomingMessage, response: ServerResponse, allowed: readonly string[]): void {
  if (allowed.includes(method)) return;
  response.setHeader('allow', allowed.join(', '));
  throw new Refusal(405, 'INVALID_ARGUMENT', `the method must be ${allowed.join(' or ')}, not ${method}`);
}

function readPage(folder: string, name: string): Promise<Buffer> {
  return readFile(join(folder, name)).catch((error: unknown) => {
    const { code = '' } = error as NodeJS.ErrnoException;
    throw new SynodError('UNAVAILABLE', `${name} of the page cannot be read (${code}): build it with npm run build`);
  });
}

/**
 * The routes that work on a recording. The others must not even be created, because the store routes would connect to a
 * local cluster by default.
 */
export function recordingRoutes(
  context: ConsoleContext,
  session: Session,
): Routes<SessionApi & OverviewApi & ProposalsApi> {
  return {
    session: { kind: 'query', input: z.strictObject({}), run: () => Promise.resolve(session) },
    ...overviewRoutes(context),
    ...proposalsRoutes(context),
  };
}

export function allRoutes(context: ConsoleContext, session: Session): Routes<Api> {
  return {
    ...recordingRoutes(context, session),
    ...storeRoutes(context),
    ...membersRoutes(context),
    ...playRoutes(context),
  };
}
