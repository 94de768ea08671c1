/** Goal: compressed messages cost no more memory than others (R14). Method: clients without a network, and 128 KiB for requests. */
import { gunzipSync, gzipSync } from 'node:zlib';
import { expect, test } from '@jest/globals';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { FLAG, FRAME } from '#shared/rpc/server/frames.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { CALL_BYTES } from '#shared/rpc/server/requests.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import { call, field, frame } from '../../../support/raw-client.ts';

const SHARE = 128 * 1024;
const LIMIT = 100_000;

function rig() {
  const calls: { readonly bytes: Buffer; readonly call: ServedCall }[] = [];
  const route: Route = { kind: 'single', handle: (bytes, served) => calls.push({ bytes, call: served }) };
  const hub = makeHub(new Map([['/t/One', route]]), { messageBytesMax: LIMIT }, 8 * SHARE);
  const client = FakeCaller.greeted(hub);
  const ask = (stream: number, message: Buffer, encoding = 'gzip'): void => {
    const data = frame(FRAME.data, FLAG.endStream, stream, framed(message, 'compressed'));
    client.send(call(stream, '/t/One', field('grpc-encoding', encoding)), data);
  };
  return { calls, client, ask, requests: hub.admission.memory.requests };
}

const zeros = (bytes: number): Buffer => gzipSync(Buffer.alloc(bytes));

test('a request counts with its inflated bytes, and the next one is not inflated while it might not fit', async () => {
  const { calls, ask, requests } = rig();
  ask(1, zeros(LIMIT));
  ask(3, zeros(90_000));
  await turn();
  expect([calls.length, requests.used]).toEqual([1, CALL_BYTES + LIMIT]);
  calls[0]!.call.respond(Buffer.alloc(0));
  await turn();
  expect([calls[1]?.bytes.length, requests.used]).toEqual([90_000, CALL_BYTES + 90_000]);
});

test.each([
  ['is above the limit once inflated', zeros(LIMIT + 1), 'gzip', '8'],
  ['is so in several members', Buffer.concat([zeros(LIMIT), zeros(1)]), 'gzip', '8'],
  ['is cut short', zeros(100).subarray(0, 15), 'gzip', '13'],
  ['names no encoding', zeros(100), 'identity', '13'],
  ['names another encoding', zeros(100), 'snappy', '12'],
])('a compressed request that %s is refused', async (_title, message, encoding, status) => {
  const { calls, client, ask, requests } = rig();
  ask(1, message, encoding);
  await turn();
  const [, said] = /grpc-status.(\d+)/s.exec(client.received(FRAME.headers)[0]!.payload.toString('latin1')) ?? [];
  expect([said, calls.length, requests.used]).toEqual([status, 0, 0]);
});

test('the answer is compressed as the request was', async () => {
  const { calls, client, ask } = rig();
  ask(1, zeros(1));
  calls[0]!.call.respond(Buffer.alloc(5_000));
  await turn();
  const { payload } = client.received(FRAME.data)[0]!;
  expect([payload[0], gunzipSync(payload.subarray(5)).length]).toEqual([1, 5_000]);
  expect(client.received(FRAME.headers)[0]!.payload.includes('grpc-encoding\u0004gzip')).toBe(true);
});
