/** An HTTP client for tests of the console. Unlike a browser, it can send any headers. */
import { once } from 'node:events';
import { request } from 'node:http';
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { request as secureRequest } from 'node:https';
import type { RequestOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import type { Failure } from '../../services/console/api/protocol.ts';

export interface Sent extends Omit<RequestOptions, 'headers'> {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export interface Answer {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  readonly error: Failure | undefined;
}

/**
 * Sends a request, and resolves once the response's headers arrive. For a path under `api/`, the default is to POST
 * `{}` as JSON. A `#token=` in `url` is sent as a bearer token.
 */
export async function open(
  url: string,
  path: string,
  { body, headers, ...options }: Sent = {},
): Promise<IncomingMessage> {
  const [base = '', token] = url.split('#token=');
  const isApi = path.startsWith('api/');
  const usual = {
    ...(isApi ? { 'content-type': 'application/json' } : {}),
    ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
  };
  const all = {
    method: isApi ? 'POST' : 'GET',
    path: `/${path}`,
    agent: false,
    headers: { ...usual, ...headers },
    ...options,
  };
  const sent = (base.startsWith('https') ? secureRequest : request)(base, all);
  sent.on('error', () => undefined).end(body ?? (all.method === 'POST' ? '{}' : undefined));
  return ((await once(sent, 'response')) as [IncomingMessage])[0];
}

/** Like `open`, but also reads the body and parses an error in it. */
export async function send(url: string, path: string, sent: Sent = {}): Promise<Answer> {
  const response = await open(url, path, sent);
  const body = await text(response);
  const error = body.startsWith('{"error"') ? (JSON.parse(body) as { error: Failure }).error : undefined;
  return { status: response.statusCode, headers: response.headers, body, error };
}
