/** Goal: the console gives nobody more than they may have, and no request hurts it. Method: hostile requests to a real server without a cluster. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { RIGHTS } from '../../../services/console/api/protocol.ts';
import { consoleSettings, buildOptions } from '../../../services/console/config.ts';
import { LIMITS } from '../../../services/console/server/answer.ts';
import { startConsole, allRoutes, recordingRoutes } from '../../../services/console/server/console.ts';
import type { ConsoleOptions, RunningConsole } from '../../../services/console/server/console.ts';
import type { AnyRoute, Call, ConsoleContext } from '../../../services/console/server/route.ts';
import { SynodError } from '#shared/base/errors.ts';
import { loadConfig } from '#shared/process/config/load.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { UsageError } from '#shared/base/usage.ts';
import { open, send } from '../../support/console-http.ts';

const TOKEN = 'a-token-of-the-test';
const env = { SYNOD_ENDPOINTS: 'proposer=127.0.0.1:1' };
const page = mkdtempSync(join(tmpdir(), 'synod-page-'));
writeFileSync(join(page, 'index.html'), 'the page');
const recording = join(page, 'trace');
const event = { member: 'learner 1', kind: 'applied', log: 'a', first: 0, count: 1, atMs: 1, wallMs: 1, sequence: 1 };
writeFileSync(recording, JSON.stringify(event));

const running: RunningConsole[] = [];
const lines: Record<string, unknown>[] = [];
const destination = { write: (line: string) => void lines.push(JSON.parse(line) as Record<string, unknown>) };
const log = createLogger({ role: 'console', id: 1, level: 'debug', destination });

afterEach(async () => {
  await Promise.all(running.splice(0).map((each) => each.close()));
  lines.length = 0;
});
afterAll(() => rmSync(page, { recursive: true }));

async function start(options: Partial<ConsoleOptions> = {}): Promise<RunningConsole> {
  const served = await startConsole({ port: 0, env, rights: [], page, log, ...options });
  running.push(served);
  return served;
}

/** The address, signed in, of a console that has these routes and all rights. */
async function serving(routes: Record<string, AnyRoute>, options: Partial<ConsoleOptions> = {}): Promise<string> {
  return (await start({ rights: RIGHTS, routes: () => routes, ...options })).signInUrl;
}

const input = z.strictObject({ key: z.string().optional(), text: z.string().optional() });
const query = (run: (input: unknown, call: Call) => Promise<unknown>): AnyRoute => ({ kind: 'query', input, run });
const act = (run: () => Promise<unknown>): AnyRoute => ({ kind: 'act', right: 'write', input, run });
const feed = (run: (input: unknown, call: Call) => AsyncIterable<unknown>): AnyRoute => ({ kind: 'feed', input, run });
const done = (): Promise<unknown> => Promise.resolve({});

describe('other web sites', () => {
  test.each(['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', 'evil.example@localhost', '[::1'])(
    'get nothing by the name %s',
    async (host) => {
      const { url } = await start();
      for (const path of ['', 'api/session']) expect((await send(url, path, { headers: { host } })).status).toBe(421);
      expect((await send(url, 'healthz', { headers: { host } })).status).toBe(200);
    },
  );

  test('do not keep out localhost, addresses, and the names of --hosts', async () => {
    const { url } = await start({ hosts: ['synod.example'] });
    for (const host of ['localhost:9', '10.0.0.1', '[::1]:7701', 'Synod.example:443'])
      expect((await send(url, '', { headers: { host } })).body).toBe('the page');
  });

  test.each([
    [{ origin: 'http://evil.example' }, 403],
    [{ origin: 'null' }, 403],
    [{ origin: 'http://127.0.0.1:1' }, 403],
    [{ 'sec-fetch-site': 'cross-site' }, 403],
    [{ 'sec-fetch-site': 'same-site' }, 403],
    [{ 'content-type': 'text/plain; application/json' }, 415],
    [{ 'content-type': 'application/x-www-form-urlencoded' }, 415],
    [{ origin: 'http://localhost:9', host: 'localhost:9' }, 200],
    [{ origin: 'https://proxy.example', 'sec-fetch-site': 'same-origin' }, 200],
  ])('are told from the own page: an act with %j ends with %d', async (headers, status) => {
    let runs = 0;
    const url = await serving({ put: act(() => Promise.resolve(++runs)) });
    expect([(await send(url, 'api/put', { headers })).status, runs]).toEqual([status, status === 200 ? 1 : 0]);
  });

  test('can neither frame nor read any answer', async () => {
    const { url } = await start();
    const asked = [send(url, ''), send(url, 'nothing'), send(url, 'readyz'), send(url, 'api/session')];
    for (const { headers } of await Promise.all([...asked, send(url, 'api/session', { method: 'OPTIONS' })])) {
      expect(headers['content-security-policy']).toMatch(
        /^default-src 'none'; script-src 'self';.*frame-ancestors 'none'$/,
      );
      expect(headers).toMatchObject({ 'x-content-type-options': 'nosniff', 'cache-control': 'no-store' });
      expect(headers['access-control-allow-origin']).toBeUndefined();
    }
  });
});

const bearerOf = (signInUrl: string): string => `authorization: Bearer ${signInUrl.replace(/^.*#token=/, '')}`;

test('beyond loopback it starts without HTTPS only if it is told to', async () => {
  // A short form of 127.0.0.1, which the console does not know as loopback. So this test opens no port to others.
  const host = '127.1';
  await expect(start({ host })).rejects.toThrow(/needs HTTPS.* --https-cert .* --http-insecure/);
  expect((await send((await start({ host, isInsecure: true })).url, 'readyz')).status).toBe(200);
});

describe('the login', () => {
  test.each<[string, Partial<ConsoleOptions>]>([
    ['no settings', {}],
    ['a recording', { recording }],
  ])('is needed to look, though not by probes, where the console has %s', async (_, options) => {
    const { url, signInUrl } = await start(options);
    expect((await send(url, 'api/session')).status).toBe(401);
    expect((await send(signInUrl, 'api/session')).status).toBe(200);
    for (const path of ['', 'healthz', 'readyz']) expect((await send(url, path)).status).toBe(200);
  });

  test('takes only the very token, and neither prints nor logs one that was set', async () => {
    const { url, signInUrl } = await start({ token: TOKEN });
    const wrong = [url, `${url}#token=${TOKEN}x`, `${url}#token=${TOKEN.slice(0, -1)}`, `${url}#token=`];
    for (const each of wrong) expect((await send(each, 'api/session')).error?.code).toBe('UNAUTHENTICATED');
    expect((await send(`${url}#token=${TOKEN}`, 'api/session')).status).toBe(200);
    expect(lines).toHaveLength(wrong.length);
    expect(signInUrl + JSON.stringify(lines)).not.toContain(TOKEN.slice(0, -1));
  });
});

describe('rights', () => {
  /** The table of the views, and an act for each right, so that no right is left untried. */
  function table(context: ConsoleContext): Record<string, AnyRoute> {
    const own = RIGHTS.map((right): [string, AnyRoute] => [`test.${right}`, { kind: 'act', right, input, run: done }]);
    return {
      ...allRoutes(context, { version: '', source: 'cluster', name: { en: '', zh: '' }, rights: [] }),
      ...Object.fromEntries(own),
    };
  }

  test.each(RIGHTS)('every act that needs "%s" is refused without it, and to a visitor', async (right) => {
    let routes: Record<string, AnyRoute> = {};
    const without = await start({ rights: RIGHTS.filter((each) => each !== right), routes: table });
    const withIt = await start({ rights: [right], routes: (context) => (routes = table(context)) });
    const acts = Object.entries(routes).filter(([, route]) => route.kind === 'act' && route.right === right);
    expect(acts.length).toBeGreaterThan(0);
    for (const [name] of acts) {
      // No act takes this input, so none runs where it is let through.
      const ask = async (url: string): Promise<unknown> => [
        name,
        (await send(url, `api/${name}`, { body: '0' })).error?.code,
      ];
      expect(await ask(without.signInUrl)).toEqual([name, 'PERMISSION_DENIED']);
      expect(await ask(withIt.url)).toEqual([name, 'UNAUTHENTICATED']);
      expect(await ask(withIt.signInUrl)).toEqual([name, 'INVALID_ARGUMENT']);
    }
  });

  test('a recording has none, and refuses all that needs a cluster', async () => {
    let [all, kept, reach] = [[''], [''], done];
    const routes = (context: ConsoleContext): Record<string, AnyRoute> => {
      const session = { version: '', source: 'recording', name: { en: '', zh: '' }, rights: [] } as const;
      [all, kept, reach] = [Object.keys(table(context)), Object.keys(recordingRoutes(context, session)), context.reach];
      return {};
    };
    await start({ recording, routes });
    await expect(reach()).rejects.toThrow('the console shows a recording');
    const { signInUrl } = await start({ recording, rights: RIGHTS });
    expect(JSON.parse((await send(signInUrl, 'api/session')).body)).toMatchObject({ source: 'recording', rights: [] });
    for (const name of all.filter((each) => !kept.includes(each)))
      expect([name, (await send(signInUrl, `api/${name}`)).error?.code]).toEqual([name, 'FAILED_PRECONDITION']);
  });

  test('an act is logged before and after with who asked, and without its value', async () => {
    const url = await serving({
      put: act(done),
      drop: act(() => Promise.reject(new SynodError('UNAVAILABLE', 'no', 'unknown'))),
    });
    for (const name of ['put', 'drop']) await send(url, `api/${name}`, { body: '{"key":"door","text":"sesame"}' });
    const each = {
      audit: true,
      who: 'the holder of the token at 127.0.0.1',
      input: '{"key":"door","text":"(hidden)"}',
    };
    expect(lines).toMatchObject([
      { ...each, act: 'put', msg: 'an act begins' },
      { ...each, act: 'put', msg: 'an act is done' },
      { ...each, act: 'drop', msg: 'an act begins' },
      { ...each, act: 'drop', msg: 'an act failed', outcome: 'unknown' },
    ]);
  });
});

test('an act that comes again with its idempotency key runs once, and gets the first outcome', async () => {
  let runs = 0;
  const drop = act(() => Promise.reject(new SynodError('UNAVAILABLE', `run ${++runs}`, 'unknown')));
  const url = await serving({ put: act(() => Promise.resolve(++runs)), drop });
  const ask = async (name: string, key: string): Promise<string> => {
    const { body, error } = await send(url, `api/${name}`, { headers: { 'idempotency-key': key } });
    return error?.message ?? body;
  };
  expect(await Promise.all([ask('put', 'a'), ask('put', 'a')])).toEqual(['1', '1']);
  expect([await ask('put', 'b'), await ask('put', 'a')]).toEqual(['2', '1']);
  expect([await ask('drop', 'c'), await ask('drop', 'c')]).toEqual(['run 3', 'run 3']);
});

test('an act with another input runs, even under a used idempotency key', async () => {
  const put: AnyRoute = { kind: 'act', right: 'write', input: z.unknown(), run: (given) => Promise.resolve(given) };
  const url = await serving({ put });
  const headers = { 'idempotency-key': 'a' };
  for (const body of ['{"value":1}', '{"value":2}'])
    expect((await send(url, 'api/put', { headers, body })).body).toBe(body);
});

describe('errors', () => {
  test.each([
    ['['.repeat(1_001), 'more than 1000 parts'],
    [JSON.stringify({ more: '['.repeat(1_001) }), 'Unrecognized key'],
  ])('the parts of body %# are counted before it is parsed, but not those within strings', async (body, why) => {
    expect((await send((await start()).signInUrl, 'api/session', { body })).error?.message).toContain(why);
  });

  test.each([
    ['api/session', { body: '{' }, 400],
    ['api/session', { body: '{"more":1}' }, 400],
    ['api/session', { body: `${'['.repeat(50_000)}${']'.repeat(50_000)}` }, 400],
    ['api/session', { headers: { 'content-length': String(LIMITS.bytes.query + 1) } }, 413],
    ['api/session', { headers: { 'transfer-encoding': 'chunked' } }, 411],
    ['api/session', { method: 'GET' }, 405],
    ['api/constructor', {}, 404],
    ['__proto__', {}, 404],
    ['../package.json', {}, 404],
    ['%', {}, 404],
    ['main.js', {}, 503],
  ])('request %# to %s is refused with the outcome none', async (path, sent, status) => {
    expect(await send((await start()).signInUrl, path, sent)).toMatchObject({ status, error: { outcome: 'none' } });
  });

  test.each([
    [act(() => Promise.reject(new UsageError('no'))), 400, 'INVALID_ARGUMENT', 'none'],
    [act(() => Promise.reject(new TypeError('no'))), 500, 'INTERNAL', 'unknown'],
    [query(() => Promise.resolve(1n)), 500, 'INTERNAL', 'none'],
    [query(() => Promise.reject(new SynodError('UNAUTHENTICATED', 'of the store'))), 403, 'UNAUTHENTICATED', 'none'],
  ])('what route %# throws has a status, a code and an outcome', async (route, status, code, outcome) => {
    expect(await send(await serving({ route }), 'api/route')).toMatchObject({ status, error: { code, outcome } });
  });

  test('the console outlives bytes that are no HTTP, and requests that break off', async () => {
    const { signInUrl: url } = await start();
    const head = `POST /api/session HTTP/1.1\r\nhost: localhost\r\n${bearerOf(url)}\r\ncontent-type: application/json\r\ncontent-length: 2\r\n\r\n`;
    for (const bytes of [
      '\0\xff',
      'CONNECT a:1 HTTP/1.1\r\n\r\n',
      'GET / HTTP/1.0\r\n\r\n',
      `${head}{`,
      `${head}{}`.repeat(200),
    ]) {
      const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => undefined);
      await new Promise((resolve) => socket.end(bytes).resume().once('close', resolve));
    }
    expect((await send(url, 'api/session')).status).toBe(200);
  });
});

describe('bounds', () => {
  test('a feed that has nothing to say writes empty lines, and its error is its last line', async () => {
    const heard = Promise.withResolvers<undefined>();
    const route = feed(async function* () {
      yield 1;
      await heard.promise;
      throw new SynodError('UNAVAILABLE', 'gone');
    });
    let body = '';
    for await (const part of await open(await serving({ route }, { limits: { keepaliveMs: 1 } }), 'api/route'))
      if ((body += String(part)).includes('{}')) heard.resolve(undefined);
    expect(body).toMatch(/^{"value":1}\n({}\n)+{"error":{"code":"UNAVAILABLE","message":"gone","outcome":"none"}}\n$/);
  });

  test('a reader that takes nothing holds its feed up, and is cut off', async () => {
    const ended = Promise.withResolvers<number>();
    const route = feed(async function* () {
      let count = 0;
      try {
        while (++count < 1_000) yield await Promise.resolve('x'.repeat(1_000_000));
      } finally {
        ended.resolve(count);
      }
    });
    const response = await open(await serving({ route }, { limits: { readMs: 20 } }), 'api/route');
    expect(await ended.promise).toBeLessThan(100);
    await expect(text(response)).rejects.toThrow('aborted');
  });

  test('work counts until it has ended, though its caller hangs up; and queries do not keep acts out', async () => {
    const [began, mayEnd] = [Promise.withResolvers<Call>(), Promise.withResolvers<undefined>()];
    const slow = query((_, call) => (began.resolve(call), mayEnd.promise));
    const limits = { running: { query: 1, feed: 1, act: 1 } };
    const url = await serving({ slow, quick: query(done), put: act(done) }, { limits });
    const hangUp = new AbortController();
    send(url, 'api/slow', { signal: hangUp.signal }).catch(() => undefined);
    const gone = once((await began.promise).signal, 'abort');
    hangUp.abort();
    await gone;
    expect(await send(url, 'api/quick')).toMatchObject({ status: 429, error: { outcome: 'none' } });
    expect((await send(url, 'api/put')).status).toBe(200);
    mayEnd.resolve(undefined);
    expect((await send(url, 'api/quick')).status).toBe(200);
  });

  test('nothing is done for a caller that has left before its connection was accepted', async () => {
    const asked: unknown[] = [];
    const { signInUrl: url } = await start({ routes: () => ({ look: query(async (given) => asked.push(given)) }) });
    const head = `POST /api/look HTTP/1.1\r\nhost: localhost\r\n${bearerOf(url)}\r\ncontent-type: application/json\r\ncontent-length: 2`;
    const caller = `const socket = require('node:net').connect(${new URL(url).port}, '127.0.0.1');
      socket.end(${JSON.stringify(`${head}\r\n\r\n{}`)}, () => socket.destroy());`;
    // The console runs in this process, and so accepts nothing meanwhile.
    execFileSync(process.execPath, ['-e', caller]);
    await send(url, 'api/look', { body: JSON.stringify({ key: 'stays' }) });
    expect(asked).toEqual([{ key: 'stays' }]);
  });

  test('a stop breaks feeds off, and waits until the views have undone their faults', async () => {
    let isUndone = false;
    const routes = ({ stopping, onStop }: ConsoleContext): Record<string, AnyRoute> => {
      onStop?.(() => Promise.reject(new Error('one that fails keeps no other from its work')));
      onStop?.(async () => (isUndone = await new Promise((resolve) => setImmediate(resolve, stopping.aborted))));
      const route = feed(async function* () {
        yield await once(stopping, 'abort');
      });
      return { route };
    };
    const { signInUrl: url, close } = await start({ routes });
    const read = text(await open(url, 'api/route')).catch(() => 'broken off');
    await close();
    expect([isUndone, await read]).toEqual([true, 'broken off']);
  });
});

describe('settings', () => {
  function optionsFor(line: string, variables: Record<string, string> = {}): ReturnType<typeof buildOptions> {
    // A path may have spaces.
    const argv = line.split(/ (?=--)/).flatMap((context) => context.split(/(?<=^\S+) /));
    const loaded = loadConfig(consoleSettings, { name: 'console', summary: '', argv, env: variables });
    if (loaded.kind === 'help') throw new Error(loaded.text);
    return buildOptions(loaded, variables);
  }

  test('by default it is read-only, on loopback, at a port that follows the port base', () => {
    const options = optionsFor('--port-base 17000', env);
    expect(options).toMatchObject({ host: '127.0.0.1', port: 17_701, rights: [] });
    expect(options.env).toEqual({ SYNOD_PORT_BASE: '17000' });
  });

  test.each([
    ['--port-base 17000', undefined],
    ['--endpoints learner=a:7301,store=a:2379', undefined],
    ['--port-base 17000 --endpoint c:2379', 'c:2379'],
    ['--allow write', 'b:2379'],
  ])('with %s, and SYNOD_ENDPOINT of another cluster, the store is named as %s', (line, named) => {
    expect(optionsFor(line, { SYNOD_ENDPOINT: 'b:2379' }).env['SYNOD_ENDPOINT']).toBe(named);
  });

  test.each([
    ['--allow write,all', '--allow must be none, or some of write,operate,faults, not "write,all"'],
    ['--token short', '--token must be 16 to 256 printable characters without spaces, not (hidden)'],
    [`--token-file ${join(page, 'index.html')}`, '(--token-file) must hold 16 to 256'],
    [`--token-file ${join(page, 'none')}`, 'the file of --token-file cannot be read'],
    ['--tls-cert a', 'give both --tls-cert and --tls-key'],
    ['--https-users-ca a', '--https-users-ca needs --https-cert'],
    ['--recording a --allow write', 'a recording cannot be changed'],
  ])('fault %# is named', (line, words) => {
    expect(() => optionsFor(line)).toThrow(words);
  });

  test('a file that is not a recording ends the start', async () => {
    await expect(start({ recording: join(page, 'none') })).rejects.toThrow('cannot be read');
    await expect(start({ recording: join(page, 'index.html') })).rejects.toThrow('line 1');
  });

  test('wrong endpoints and a port in use end the start', async () => {
    await expect(start({ env: { SYNOD_ENDPOINTS: 'x' } })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(start({ port: Number(new URL((await start()).url).port) })).rejects.toThrow(
      'choose another with --listen',
    );
  });
});
