/** The console's server: the files of the page, and the requests of `api/`. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { Logger } from 'pino';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import { listens, readTls } from '../../../shared/client/places.ts';
import { VERSION } from '../../../shared/platform/version.ts';
import { findEndpoints } from '../../../shared/view/endpoints.ts';
import type { Failure, Right } from '../api/protocol.ts';
import { shared } from './polled.ts';
import type { AnyRoute, Processes, Setting } from './route.ts';
import { allRoutes } from './routes.ts';

export interface ConsoleOptions {
  /** 0: any free one. */
  readonly port: number;
  readonly env: Setting['env'];
  readonly rights: readonly Right[];
  /** The folder of the built page. */
  readonly page: string;
  readonly recording?: string | undefined;
  readonly processes?: Processes | undefined;
  readonly log: Logger;
}

export interface RunningConsole {
  readonly url: string;
  readonly close: () => Promise<void>;
}

const FILES: Readonly<Record<string, readonly [string, string]>> = {
  '/': ['index.html', 'text/html; charset=utf-8'],
  '/main.js': ['main.js', 'text/javascript'],
  '/main.css': ['main.css', 'text/css'],
  '/icon.svg': ['icon.svg', 'image/svg+xml'],
};
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

export async function startConsole(options: ConsoleOptions): Promise<RunningConsole> {
  const { env, rights, recording, processes, log } = options;
  const stop = new AbortController();
  const tls = readTls(env, {});
  const reach = shared(1_000, async () => ({
    endpoints: await findEndpoints({}, { env, listens }),
    timeoutMs: 2_000,
    tls: tls === 'half' ? undefined : tls,
  }));
  const setting: Setting = { reach, env, recording, processes, log, stopping: stop.signal };
  const source = recording === undefined ? 'cluster' : 'recording';
  const name = recording ?? (await reach()).endpoints.source;
  const routes = new Map<string, AnyRoute>(
    Object.entries(allRoutes(setting, { version: VERSION, source, name, rights })),
  );
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const file = FILES[request.url ?? ''];
    if (file !== undefined) {
      response.writeHead(200, { 'content-type': file[1], 'content-security-policy': POLICY });
      return void response.end(await readFile(`${options.page}/${file[0]}`));
    }
    const route = routes.get((request.url ?? '').slice('/api/'.length));
    if (route === undefined) throw new SynodError('NOT_FOUND', 'there is no such request');
    if (route.kind === 'act' && !rights.includes(route.right))
      throw new SynodError('PERMISSION_DENIED', `this console lacks the right "${route.right}"`);
    const gone = new AbortController();
    response.on('close', () => gone.abort());
    const call = { signal: gone.signal, who: 'a local user' };
    const input = route.input.parse(await json(request));
    if (route.kind !== 'feed') return void response.end(JSON.stringify(await route.run(input, call)));
    response.flushHeaders();
    for await (const value of route.run(input, call))
      if (!response.write(`${JSON.stringify({ value })}\n`)) await once(response, 'drain', { signal: gone.signal });
    response.end();
  };
  const server = createServer((request, response) => {
    answer(request, response).catch((thrown: unknown) => {
      const { code, outcome } =
        thrown instanceof SynodError ? thrown : ({ code: 'INTERNAL', outcome: 'unknown' } as const);
      const error: Failure = { code, message: messageOf(thrown), outcome };
      if (!response.headersSent) response.statusCode = 400;
      response.end(`${JSON.stringify({ error })}\n`);
    });
  });
  await once(server.listen(options.port, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
    close: async () => {
      stop.abort();
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}
