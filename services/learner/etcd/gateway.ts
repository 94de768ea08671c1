/**
 * HTTP/1 at the port of a store: every method of etcd's services as JSON, and a few pages. A call passes through the same handlers as one by
 * gRPC, so it has the same rights and limits.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Metadata } from '@grpc/grpc-js';
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { marksIn } from '../../../shared/base/json-marks.ts';
import { Shares } from '../../../shared/base/shares.ts';
import { Slices } from '../../../shared/process/shared-work.ts';
import { Budget } from '../../../shared/rpc/server/budget.ts';
import { peerOf } from '../../../shared/rpc/server/peer.ts';
import { sourceOf } from '../../../shared/rpc/context.ts';
import type { Caller } from '../../../shared/wire/codec/header.ts';
import { MaintenanceService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { CallHead } from '../../../shared/rpc/guard.ts';
import { codeNumber } from '../../../shared/wire/status.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Route } from '../../../shared/rpc/server/call.ts';
import type { Http1Listener, Unread } from '../../../shared/rpc/http1.ts';
import { HttpCall, refuse } from './http-call.ts';
import { METHODS } from './json-methods.ts';
import type { JsonMethod } from './json-methods.ts';
import { parseExactly } from './json-request.ts';

export interface Page {
  readonly type: string;
  readonly body: string;
  /** Default 200. */
  readonly code?: number;
}

export type Pages = Readonly<Record<string, (query: URLSearchParams) => Promise<Page>>>;

/** For monitors, without a certificate. */
const OPEN_PAGES = /^\/(?:version|health|(?:livez|readyz)(?:\/\w+)?)$/;

const FREE_PAGE_BYTES = 4_096;

/** Of one body, which may hold a request of 1.5 MiB in base64, and of all that are not complete (R14). */
const BODY_BYTES_MAX = 2.25 * 1024 * 1024;
const BODIES_BYTES_MAX = 64 * 1024 * 1024;
/** Of all stores. */
const bodies = new Budget(BODIES_BYTES_MAX);
/** What each piece of a body counts beyond its bytes: it is a buffer of its own. */
const PIECE_BYTES = 256;
/** Of one body. */
const MESSAGES_MAX = 1_000;
/** Texts, commas and brackets of one body: each takes far longer to read than its few bytes take to send. */
const MARKS_MAX = 30_000;
/** Objects within objects: enough for every transaction that a store takes. The bytes of a message are copied once for each. */
const DEPTH_MAX = 100;
/** Whole bodies are read in turns with everything else. */
const slices = new Slices();
/** What a request that waits for its turn counts beyond its body: it stays in memory with its headers, even if its caller has left. */
const REQUEST_BYTES = 16 * 1024;
const waiting = new Shares(BODIES_BYTES_MAX);

/** `admit` throws SynodError if the caller may not call a method: that is asked before its body is read. */
export function gateway(
  routes: ReadonlyMap<string, Route>,
  pages: Pages,
  admit: (call: CallHead) => Caller | undefined,
): Http1Listener {
  return (request, response, identity, unread) => {
    answer(request, response, identity, unread).catch((error: unknown) => {
      if (!response.headersSent) refuse(response, 400, 3, messageOf(error));
      else response.destroy();
    });
  };

  async function answer(...[request, response, identity, unread]: Parameters<Http1Listener>): Promise<void> {
    // Otherwise any page that somebody visits could use a store on the same machine.
    if (request.headers.origin !== undefined) {
      refuse(response, 403, 7, 'web pages cannot call this: the request has an Origin header');
      return;
    }
    const peer = peerOf(request.socket);
    /** Whose use a call counts as; undefined if it was refused. */
    const admitted = (method: string): string | undefined => {
      const head = { getPath: () => method, getPeer: () => peer, metadata: new Metadata(), identity };
      try {
        return sourceOf(head, admit(head));
      } catch (error) {
        if (!(error instanceof SynodError)) throw error;
        refuse(response, 403, codeNumber(error.code), error.message);
        return undefined;
      }
    };
    const [path = '', query] = (request.url ?? '').split('?', 2);
    const page = pages[path];
    if (page !== undefined) {
      if (!OPEN_PAGES.test(path) && admitted(MaintenanceService.status.path) === undefined) return;
      // No limit counts a request whose connection is closed, so it must not wait for its page.
      const closed = new Promise<undefined>((resolve) => response.once('close', resolve));
      const made = await Promise.race([page(new URLSearchParams(query)), closed]);
      if (made !== undefined) sendPage(response, made, unread);
      return;
    }
    const method = METHODS.get(path.replace(/^\/v3beta\//, '/v3/'));
    const route = method === undefined ? undefined : routes.get(method.path);
    if (method === undefined || route === undefined) {
      refuse(response, 404, 5, `there is no ${path} here`);
      return;
    }
    if (request.method !== 'POST') {
      refuse(response, 405, 12, `${path} takes POST`);
      return;
    }
    const source = admitted(method.path);
    if (source === undefined) return;
    const name = source === peer ? undefined : source;
    const body = await bodyOf(request, name);
    const messages = await readInTurn(method, body, source);
    startCall(route, method, messages, name, [request, response, identity, unread]);
  }
}

/** A long page counts until its caller has taken it, as answers do. Monitors get their short ones whatever others leave unread. */
function sendPage(response: ServerResponse, { type, body, code = 200 }: Page, unread: Unread): void {
  if (response.destroyed) return;
  if (body.length > FREE_PAGE_BYTES) {
    const full = unread.hold(body.length);
    if (full !== undefined) {
      refuse(response, 503, codeNumber('UNAVAILABLE'), full);
      return;
    }
    response.once('close', () => {
      unread.release(body.length);
    });
  }
  response.writeHead(code, { 'content-type': type }).end(Buffer.from(body));
}

/** Hands the messages of a body to their handler; undefined: there was no room for them. */
function startCall(
  route: Route,
  method: JsonMethod,
  messages: readonly Buffer[] | undefined,
  name: string | undefined,
  [request, response, identity, unread]: Parameters<Http1Listener>,
): void {
  if (messages === undefined) {
    refuse(response, 429, 8, new Refusal('too many requests').message);
    return;
  }
  // The caller has left meanwhile, and the call would never hear of it.
  if (response.destroyed) return;
  const isStream = route.kind !== 'single';
  const call = new HttpCall(request, response, { method, identity, name, isStream, unread });
  if (route.kind === 'single') {
    route.handle(messages[0] ?? Buffer.alloc(0), call);
    return;
  }
  call.deliver(route.open(call), messages);
}

/** Undefined if too many bodies wait for their turns. */
async function readInTurn(method: JsonMethod, body: string, source: string): Promise<Buffer[] | undefined> {
  const bytes = REQUEST_BYTES + body.length;
  if (!waiting.take(source, bytes)) return undefined;
  try {
    return await slices.get(source, () => readMessages(method, body));
  } finally {
    waiting.giveBack(source, bytes);
  }
}

/** The messages of a body: one JSON value, or several for a stream, each behind the other. */
function readMessages(method: JsonMethod, body: string): Buffer[] {
  return valuesIn(body).map((text) => Buffer.from(method.read(parseExactly(text))));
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

/** `name`: in the certificate of the caller. */
async function bodyOf(request: IncomingMessage, name: string | undefined): Promise<string> {
  const end = (): void => void request.destroy(new Refusal('too many requests'));
  const body = { name, address: request.socket.remoteAddress ?? '', end };
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of request as AsyncIterable<Buffer>) {
      size += chunk.length;
      if (size > BODY_BYTES_MAX) throw new Error(`the body has more than ${BODY_BYTES_MAX} bytes`);
      chunks.push(chunk);
      bodies.hold(body, size + PIECE_BYTES * chunks.length);
    }
    return Buffer.concat(chunks).toString();
  } finally {
    bodies.forget(body);
  }
}
