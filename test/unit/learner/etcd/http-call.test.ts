/** Goal: a call that came as JSON uses the budget as one by gRPC does (R14). Method: exchanges without a network. */
import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { expect, test } from '@jest/globals';
import { HttpCall } from '../../../../services/learner/etcd/grpc/http-call.ts';
import { memoryOf } from '#shared/base/budget.ts';
import type { Memory } from '#shared/base/budget.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { Guard } from '#shared/rpc/guard.ts';
import { Http1Exchange } from '#shared/rpc/http.ts';
import type { Call } from '#shared/wire/calls.ts';
import { raw } from '#shared/wire/raw.ts';
import { statusOf } from '#shared/wire/status.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { silentLog } from '../../../support/silent-log.ts';

const MIB = 1024 * 1024;
const METHOD = { path: '/t/Call', read: () => new Uint8Array(0), write: () => [] };
const ignore = (): void => undefined;
const newMemory = (): Memory => memoryOf(8 * MIB, silentLog, new ManualClock());

async function admitted(memory: Memory): Promise<{ readonly call: HttpCall; readonly response: ServerResponse }> {
  const request = new IncomingMessage(new Socket());
  request.complete = true;
  request.push(null);
  const response = new ServerResponse(request);
  const exchange = new Http1Exchange(request, response, undefined, { memory, timing: DEFAULT_TIMING });
  await exchange.body('client', MIB);
  return { call: new HttpCall(exchange, METHOD, false), response };
}

const lock = (_: Buffer, call: Call): Promise<void> => new Promise(() => call.onStopping(ignore));

test.each([
  ['a watch gives its permit back', true, true, () => ({ onMessage: ignore, onEnd: ignore }), false],
  ['an observer gives its permit back', false, true, ignore, false],
  ['a wait for a lock gives its permit back', false, false, lock, false],
  ['a call in work keeps its permit (control)', false, false, () => new Promise(ignore), true],
])('%s', async (_, requestStream, responseStream, handler, isKept) => {
  const memory = newMemory();
  const guard = new Guard({ log: silentLog, toStatus: statusOf, deadlineMs: Infinity, onInvariant: ignore });
  const { call } = await admitted(memory);
  call.begin(guard.route(raw({ path: METHOD.path, requestStream, responseStream }), handler), [Buffer.alloc(0)]);
  expect([guard.calls + guard.streams, memory.requests.used > 0]).toEqual([1, isKept]);
});

test('the pieces of an answer are gathered only within the share of answers', async () => {
  const memory = newMemory();
  const [first, second, third] = await Promise.all([admitted(memory), admitted(memory), admitted(memory)]);
  const piece = Buffer.alloc(0.375 * MIB);
  const give = ({ call }: typeof first): void => call.writePiece(piece, 2 * piece.length, ignore);
  give(first);
  expect(memory.answers.used).toBe(0.75 * MIB);
  give(second);
  expect(second.response.statusCode).toBe(503);
  first.response.emit('close');
  give(third);
  give(third);
  third.call.end();
  for (const { response } of [second, third]) response.emit('close');
  expect([third.response.headersSent, third.response.statusCode, memory.answers.used]).toEqual([true, 200, 0]);
});
