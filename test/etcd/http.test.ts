/** Goal: probes, proxies and balancers get etcd's answers, in every version of HTTP. Method: a store on a log in memory. */
import { once } from 'node:events';
import { request } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';
import { connect } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { SynodError } from '#shared/base/errors.ts';
import { until } from '../support/until.ts';
import { LocalStore } from '../support/local-store.ts';

let store: LocalStore;
let session: ClientHttp2Session | undefined;
beforeEach(async () => {
  store = await LocalStore.start();
});
afterEach(async () => {
  session?.destroy();
  session = undefined;
  await store.stop();
});

type Headers = Record<string, string>;
interface Sent {
  readonly body: Writable;
  readonly answer: Promise<{ readonly code: number; readonly body: Readable }>;
}

const VERSIONS = {
  'HTTP/1.1': (method: string, path: string, headers: Headers): Sent => {
    const body = request(`http://${store.address}${path}`, { method, headers, agent: false });
    const answer = (once(body, 'response') as Promise<[IncomingMessage]>).then(([response]) => ({
      code: response.statusCode!,
      body: response,
    }));
    return { body, answer };
  },
  'HTTP/2': (method: string, path: string, headers: Headers): Sent => {
    session ??= connectHttp2(`http://${store.address}`);
    const body = session.request({ ':method': method, ':path': path, ...headers });
    return {
      body,
      answer: once(body, 'response').then(([head]) => ({ code: Number((head as Headers)[':status']), body })),
    };
  },
};

const base64 = (value: string): string => Buffer.from(value).toString('base64');

describe.each(Object.entries(VERSIONS))('by %s', (_, send) => {
  const open = (method: string, path: string, json?: object, headers: Headers = {}): Sent['answer'] => {
    const { body, answer } = send(method, path, headers);
    // In two writes, so that no length is announced.
    if (json !== undefined) body.write(JSON.stringify(json));
    body.end();
    return answer;
  };
  const ask = async (...args: Parameters<typeof open>): Promise<string> => {
    const { code, body } = await open(...args);
    return `${code} ${await text(body)}`;
  };

  test.each([
    ['GET', '/health', '200 {"health":"true","reason":""}'],
    ['GET', '/livez', '200 ok\n'],
    ['GET', '/livez?verbose', '200 [+]serializable_read ok\nok\n'],
    ['GET', '/livez?verbose&exclude=serializable_read', '200 ok\n'],
    ['GET', '/readyz/non_learner?verbose', '200 [+]non_learner ok\nok\n'],
    ['GET', '/metrics', expect.stringMatching(/^200 /)],
    ['HEAD', '/metrics', '200 '],
    ['HEAD', '/health', '405 '],
    ['POST', '/version', '405 Method Not Allowed\n'],
    ['OPTIONS', '/', '200 '],
    ['GET', '/', '404 404 page not found\n'],
    ['GET', '/v2/keys', '404 404 page not found\n'],
    ['GET', '/v3/kv/range', expect.stringMatching(/^501 \{"code":12,/)],
    ['POST', '/v3/nothing', expect.stringMatching(/^404 \{"code":5,/)],
    ['POST', '/v3beta/maintenance/status', expect.stringMatching(/^200 \{"header"/)],
  ])('%s %s', async (method, path, expected) => {
    expect(await ask(method, path)).toEqual(expected);
  });

  test('/readyz lists all checks if one fails, but those that are excluded', async () => {
    await store.node.ready();
    store.node.barrier = () => Promise.reject(new SynodError('UNAVAILABLE', 'no quorum'));
    expect(await ask('GET', '/readyz?exclude=non_learner&exclude=data_corruption')).toBe(
      '503 [+]serializable_read ok\n[-]linearizable_read failed: no quorum\n\n',
    );
    expect(await ask('GET', '/readyz?exclude=linearizable_read')).toBe('200 ok\n');
  });

  test('a value of many windows is written and read, and a body above the limit is refused', async () => {
    const [key, value] = [base64('k'), base64('v'.repeat(1_000_000))];
    expect(await ask('POST', '/v3/kv/put', { key, value })).toMatch(/^200 /);
    expect((await ask('POST', '/v3/kv/range', { key })).includes(`"value":"${value}"`)).toBe(true);
    const { body, answer } = send('POST', '/v3/kv/put', { 'content-length': '3000000' });
    body.on('error', () => undefined).write('{');
    expect((await answer).code).toBe(400);
    body.destroy();
  });

  test('a watch streams its events, and ends when its client leaves', async () => {
    const { body } = await open('POST', '/v3/watch', { create_request: { key: base64('k') } });
    let seen = '';
    body.on('data', (chunk: Buffer) => (seen += chunk.toString()));
    await until(() => seen.includes('"created":true'));
    await ask('POST', '/v3/kv/put', { key: base64('k'), value: base64('new') });
    await until(() => seen.includes(base64('new')));
    body.destroy();
    await until(() => store.streams === 0);
  });

  test('Grpc-Timeout ends a wait for a lock', async () => {
    const lock = { name: base64('l') };
    expect(await ask('POST', '/v3/lock/lock', lock)).toMatch(/^200 /);
    expect(await ask('POST', '/v3/lock/lock', lock, { 'grpc-timeout': '50m' })).toMatch(/^504 \{"code":4,/);
  });

  test('web pages are refused', async () => {
    for (const method of ['OPTIONS', 'POST'])
      expect(await ask(method, '/v3/maintenance/status', undefined, { origin: 'http://a.test' })).toMatch(/^403 /);
  });
});

test('each answer of a watch is one chunk of HTTP/1.1, however large', async () => {
  const value = base64('v'.repeat(1_000_000));
  const put = VERSIONS['HTTP/1.1']('POST', '/v3/kv/put', {});
  put.body.end(JSON.stringify({ key: base64('k'), value }));
  await text((await put.answer).body);
  const [host, port] = store.address.split(':');
  const socket = connect(Number(port), host).setEncoding('latin1');
  const create = JSON.stringify({ create_request: { key: base64('k'), start_revision: 1 } });
  socket.write(
    `POST /v3/watch HTTP/1.1\r\nhost: ${store.address}\r\ncontent-length: ${create.length}\r\n\r\n${create}`,
  );
  let seen = '';
  socket.on('data', (more: string) => (seen += more));
  await until(() => seen.length > value.length && seen.endsWith('\n\r\n'));
  socket.destroy();
  // Lines with the length of a chunk alternate with its content.
  const lines = seen.slice(seen.indexOf('\r\n\r\n') + 4).split('\r\n');
  const [created, changed, ...others] = lines.filter((_, at) => at % 2 === 1).map((chunk) => JSON.parse(chunk).result);
  expect([created.created, changed.events[0].kv.value === value, others]).toEqual([true, true, []]);
});

test('a refusal that comes before the end of the body does not reset the stream, which curl would report instead', async () => {
  const { body, answer } = VERSIONS['HTTP/2']('POST', '/v3/nothing', {});
  const { code, body: said } = await answer;
  await once(said.resume(), 'end');
  await new Promise((resolve) => session!.ping(resolve));
  expect([code, (body as ClientHttp2Stream).closed]).toEqual([404, false]);
  body.end('{}');
  await once(body, 'close');
});

test.each([
  ['the default check of HAProxy', 'OPTIONS / HTTP/1.0\r\n\r\n'],
  ['HTTP/1.0 without a host', 'GET /health HTTP/1.0\r\n\r\n'],
  ['a whole URL, as from a proxy', 'GET http://store.test:2379/version HTTP/1.0\r\n\r\n'],
  [
    "an offer to upgrade, as from Java's client",
    'POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings, close\r\nUpgrade: h2c\r\n' +
      'HTTP2-Settings: \r\nContent-Length: 14\r\n\r\n{"key":"aw=="}',
  ],
])('%s gets 200', async (_, sent) => {
  const [host = '', port] = store.address.split(':');
  const socket = connect(Number(port), host);
  socket.write(sent);
  expect(await text(socket)).toMatch(/^HTTP\/1\.1 200 /);
});
