/** The bank over HTTP. A caller that repeats a request with the same `Idempotency-Key` gets the first answer. */
import { createServer } from 'node:http';
import type { IncomingMessage, Server } from 'node:http';
import { json } from 'node:stream/consumers';
import { ClientError } from 'synod/client';
import type { SynodClient } from 'synod/client';
import { bank } from './bank-2.ts';

const BODY_BYTES_MAX = 1_000;

export function createFront(synod: SynodClient): Server {
  const machine = synod.machine(bank);
  async function answer(request: IncomingMessage): Promise<[status: number, body: unknown]> {
    const [, name, account] = (request.url ?? '').split('/');
    if (request.method === 'GET' && name === 'accounts' && account !== undefined)
      return [200, { balance: await machine.balance(account) }];
    if (request.method !== 'POST' || (name !== 'deposit' && name !== 'withdraw' && name !== 'transfer'))
      return [404, { error: 'there is no such path' }];
    if (!(Number(request.headers['content-length']) <= BODY_BYTES_MAX))
      return [413, { error: `a body needs a Content-Length of up to ${BODY_BYTES_MAX}` }];
    const requestId = request.headersDistinct['idempotency-key']?.[0];
    // The machine checks the input against its schema.
    return [200, (await machine[name]((await json(request)) as never, { requestId })) ?? {}];
  }
  return createServer((request, response) => {
    void answer(request)
      .catch((error: unknown) => [statusOf(error), { error: (error as Error).message }] as const)
      .then(([status, body]) =>
        response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body)),
      );
  });
}

function statusOf(error: unknown): number {
  if (!(error instanceof ClientError)) return error instanceof SyntaxError ? 400 : 500;
  if (error.reason === 'refused') return 409;
  return error.code === 'INVALID_ARGUMENT' ? 400 : 503;
}
