/**
 * The plain HTTP side of a store's port: etcd's JSON gateway, and endpoints such as `/health`. A JSON call goes through
 * the same handlers as a gRPC call, so it has the same permissions and limits.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { marksIn } from '#shared/base/json-marks.ts';
import type { Scheduler, Steps } from '#shared/base/scheduler.ts';
import { clientOf } from '#shared/base/tenant-queue.ts';
import { sourceOf } from '#shared/rpc/guard.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import { MaintenanceService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { CallHead } from '#shared/rpc/guard.ts';
import { codeNumber } from '#shared/wire/status.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Route } from '#shared/rpc/server/call.ts';
import type { Exchange, Handler, Page } from '#shared/rpc/exchange.ts';
import { HttpCall, refusal } from './http-call.ts';
import { METHODS } from './json-methods.ts';
import type { JsonMethod } from './json-methods.ts';
import { parseExactly } from './json-request.ts';

export type Pages = Readonly<Record<string, (query: URLSearchParams) => Promise<Page>>>;

const CALLS = /^\/v3(?:beta)?\//;
/** The endpoints that monitoring may use without a client certificate. */
const OPEN_PAGES = /^\/(?:version|health|(?:livez|readyz)(?:\/\w+)?)$/;

/** Maximum size of a request body. It has room for a request of 1.5 MiB in base64. */
const BODY_BYTES_MAX = 2.25 * 1024 * 1024;
/** Maximum number of messages in one request body. */
const MESSAGES_MAX = 1_000;
/** Maximum number of strings, commas and brackets in one body. Each is far more expensive to parse than to send. */
const MARKS_MAX = 30_000;
/**
 * Maximum nesting of JSON objects, which is enough for any valid transaction. Encoding copies a message's bytes once
 * for each level.
 */
const DEPTH_MAX = 100;

/**
 * Builds the HTTP handler of a store's port. `admit` throws a SynodError if the caller may not use a method, and runs
 * before the body is read.
 */
export function gateway(
  routes: ReadonlyMap<string, Route>,
  pages: Pages,
  admit: (call: CallHead) => Caller | undefined,
  scheduler: Scheduler,
  tenant?: string,
): Handler {
  /**
   * Admits the caller, and returns the client name under which the scheduler accounts its work. Throws `Forbidden` if
   * it is refused.
   */
  const sourceFor = ({ peer, identity }: Exchange, path: string): string => {
    const head = { path, peer, metadata: () => undefined, identity };
    try {
      return clientOf(tenant, sourceOf(head, admit(head)));
    } catch (error) {
      throw error instanceof SynodError ? new Forbidden(error) : error;
    }
  };

  const servePage: Handler = (exchange) => {
    const { path, method, query } = exchange;
    const page = Object.hasOwn(pages, path) ? pages[path] : undefined;
    if (page === undefined) return { code: 404, body: '404 page not found\n' };
    if (!OPEN_PAGES.test(path)) sourceFor(exchange, MaintenanceService.status.path);
    else if (method !== 'GET') return { code: 405, headers: { allow: 'GET' }, body: 'Method Not Allowed\n' };
    return page(query);
  };

  const serveMethod: Handler = async (exchange) => {
    const { path } = exchange;
    const method = METHODS.get(path.replace(CALLS, '/v3/'));
    const route = method === undefined ? undefined : routes.get(method.path);
    if (method === undefined || route === undefined) return refusal(404, 5, 'Not Found');
    if (exchange.method !== 'POST') return refusal(501, 12, 'Method Not Allowed');
    const source = sourceFor(exchange, method.path);
    const body = await exchange.body(source, BODY_BYTES_MAX);
    const messages = await scheduler.run('client', source, parseMessages(method, body));
    if (!exchange.isClosed) new HttpCall(exchange, method, route.kind !== 'single').begin(route, messages);
    return undefined;
  };

  return refusing((exchange) => {
    // Respond to OPTIONS, which is HAProxy's default health check.
    if (exchange.method === 'OPTIONS') return { body: '' };
    return CALLS.test(exchange.path) ? serveMethod(exchange) : servePage(exchange);
  });
}

class Forbidden extends Error {
  readonly code: number;

  constructor({ code, message }: SynodError) {
    super(message);
    this.code = codeNumber(code);
  }
}

/** Wraps a handler, to reject requests from browsers and to report errors in the format of etcd's gateway. */
function refusing(handler: Handler): Handler {
  return async (exchange) => {
    // Reject browser requests, or any web page that the user visits could access a store on the same machine.
    if (exchange.header('origin') !== undefined)
      return refusal(403, 7, 'web pages cannot call this: the request has an Origin header');
    try {
      return await handler(exchange);
    } catch (error) {
      if (error instanceof Forbidden) return refusal(403, error.code, error.message);
      if (error instanceof SynodError && error.code === 'RESOURCE_EXHAUSTED')
        return refusal(429, 8, new Refusal('too many requests').message);
      return refusal(400, 3, messageOf(error));
    }
  };
}

/**
 * Converts a request body to protobuf messages. The body is one JSON value, or several in a row for a streaming method.
 */
function* parseMessages(method: JsonMethod, body: Buffer): Steps<Buffer[]> {
  const messages: Buffer[] = [];
  for (const text of valuesIn(body.toString())) {
    messages.push(Buffer.from(method.read(parseExactly(text))));
    yield;
  }
  return messages;
}

function valuesIn(body: string): string[] {
  const values: string[] = [];
  let begin = 0;
  let depth = 0;
  let marks = 0;
  for (const { 0: found, index } of marksIn(body)) {
    if (++marks > MARKS_MAX) throw new Error('the body has too many fields');
    if (found === '{') depth++;
    else if (found === '}') depth--;
    if (depth > DEPTH_MAX) throw new Error(`the body has objects that are nested more than ${String(DEPTH_MAX)} deep`);
    if (found !== '}' || depth !== 0) continue;
    values.push(body.slice(begin, index + 1));
    begin = index + 1;
    if (values.length > MESSAGES_MAX) throw new Error(`the body has more than ${String(MESSAGES_MAX)} messages`);
  }
  const rest = body.slice(begin);
  if (rest.trim() !== '') values.push(rest);
  return values.length === 0 ? ['{}'] : values;
}
