/**
 * Goal: under honest overload, requests wait and are then refused, memory stays within the budget, and only readers that stall are evicted
 * (R14). Method: clients without a network or a clock, and a budget of 128 KiB each for requests and answers; at the end a real client.
 */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { connect } from '#shared/rpc/connection.ts';
import { service } from '#shared/rpc/methods.ts';
import { serve } from '#shared/rpc/serve.ts';
import { Admission } from '#shared/rpc/server/admission.ts';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { CODE, FRAME } from '#shared/rpc/server/frames.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { CALL_BYTES } from '#shared/rpc/server/requests.ts';
import type { Call } from '#shared/wire/calls.ts';
import { raw } from '#shared/wire/raw.ts';
import { silentLog } from '../../../support/silent-log.ts';
import { until } from '../../../support/until.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import { call, field, frame, request, uint32 } from '../../../support/raw-client.ts';
import { ECHOES } from './routes.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const SHARE = 128 * KIB;
const NO_WINDOW = frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 0, 0, 0, 0]));
const WIDE_WINDOW = frame(FRAME.settings, 0, 0, Buffer.from([0, 4, 1, 0, 0, 0]));
const NOTHING = Buffer.alloc(0);

/** Nothing is answered, and no message is done with, until the test says so. */
function rig() {
  const calls: { readonly text: string; readonly call: ServedCall }[] = [];
  const messages: (() => void)[] = [];
  const onMessage = (): Promise<void> => new Promise((resolve) => messages.push(resolve));
  const routes = new Map<string, Route>([
    ['/t/One', { kind: 'single', handle: (bytes, call) => calls.push({ text: bytes.toString(), call }) }],
    ['/t/Stream', { kind: 'stream', open: () => ({ onMessage, onEnd: () => undefined }) }],
  ]);
  const hub = makeHub(routes, { firstRequestMsMax: Infinity, keepaliveMs: Infinity }, 8 * SHARE);
  const { requests, answers } = hub.admission.memory;
  return { hub, calls, messages, requests, answers, client: () => FakeCaller.greeted(hub) };
}

const ask = (stream: number, text: string, ...fields: Buffer[]): Buffer =>
  Buffer.concat([call(stream, '/t/One', ...fields), request(stream, Buffer.from(text))]);

const begin = (stream: number, length: number): Buffer =>
  Buffer.concat([call(stream, '/t/One'), frame(FRAME.data, 0, stream, Buffer.concat([Buffer.of(0), uint32(length)]))]);

const windowsOf = (client: FakeCaller): number[] =>
  client.received(FRAME.window).flatMap(({ stream }) => (stream === 0 ? [] : stream));

const statusesOf = (client: FakeCaller): string[] =>
  client
    .received(FRAME.headers)
    .flatMap(({ payload }) => /grpc-status.(\d+)/s.exec(payload.toString('latin1'))?.[1] ?? []);

describe('a request', () => {
  test('keeps its permit until its handler has ended, even if its client has gone', () => {
    const { calls, requests, client } = rig();
    client().send(ask(1, 'abc'), frame(FRAME.reset, 0, 1, uint32(CODE.cancel)));
    expect(requests.used).toBe(CALL_BYTES + 3);
    calls[0]!.call.respond(NOTHING);
    expect(requests.used).toBe(0);
  });

  test('that does not fit waits, and connections are served round robin', async () => {
    const { calls, requests, client } = rig();
    const other = requests.force(SHARE);
    client().send(ask(1, 'a1'), ask(3, 'a2'), ask(5, 'a3'));
    client().send(ask(1, 'b1'));
    await turn();
    expect(calls).toEqual([]);
    other.release();
    await turn();
    expect(calls.map(({ text }) => text)).toEqual(['a1', 'b1', 'a2', 'a3']);
  });

  test('may send its rest only once it has a permit for all of it', async () => {
    const { requests, client } = rig();
    const one = client();
    one.send(begin(1, 100 * KIB), begin(3, 100 * KIB));
    expect([windowsOf(one), requests.used]).toEqual([[1], CALL_BYTES + 100 * KIB]);
    one.send(frame(FRAME.reset, 0, 1, uint32(CODE.cancel)));
    await turn();
    expect([windowsOf(one), requests.used]).toEqual([[1, 3], CALL_BYTES + 100 * KIB]);
  });

  test('is refused after a wait, and well before its deadline', async () => {
    const { hub, calls, requests, client } = rig();
    const other = requests.force(SHARE);
    const one = client();
    one.send(ask(1, 'hurried', field('grpc-timeout', '2S')), ask(3, 'patient'));
    const after = (ms: number): string[] => {
      one.connection.expire(performance.now() + ms);
      return statusesOf(one);
    };
    expect([after(0), after(1_000), after(19_000), after(20_000)]).toEqual([[], ['8'], ['8'], ['8', '8']]);
    other.release();
    await turn();
    expect([calls, requests.used, hub.admission.waitingBytes]).toEqual([[], 0, 0]);
  });

  test('is refused at once if the line is full, unless it is the only one of its connection', () => {
    const { hub, requests, client } = rig();
    requests.force(SHARE);
    const [busy, modest] = [client(), client()];
    busy.send(begin(1, 20 * KIB), begin(3, 20 * KIB), begin(5, 20 * KIB));
    expect(hub.admission.memory.waiting.used).toBe(2 * (CALL_BYTES + 20 * KIB));
    modest.send(begin(1, MIB));
    expect([statusesOf(busy), statusesOf(modest)]).toEqual([['8'], []]);
  });

  test('that stalls half way loses its permit if others wait', async () => {
    const { calls, client } = rig();
    const stalled = client();
    stalled.send(begin(1, SHARE));
    stalled.tick(10_000);
    expect(statusesOf(stalled)).toEqual([]);
    client().send(ask(1, 'next'));
    stalled.tick(10_000);
    await turn();
    expect([statusesOf(stalled), calls.length]).toEqual([['4'], 1]);
  });

  test('has not stalled while flow control held it back', async () => {
    const { requests, client } = rig();
    const other = requests.force(SHARE);
    const held = client();
    held.send(begin(1, SHARE));
    client().send(ask(1, 'next'));
    const now = jest.spyOn(performance, 'now').mockReturnValue(performance.now() + 10_000);
    other.release();
    await turn();
    now.mockRestore();
    held.tick(11_000);
    expect(statusesOf(held)).toEqual([]);
    held.tick(19_000);
    expect(statusesOf(held)).toEqual(['4']);
  });

  test('of a member does not wait', () => {
    const { hub, calls, requests } = rig();
    requests.force(SHARE);
    FakeCaller.greeted({ ...hub, isMember: () => true }).send(ask(1, 'member'));
    expect([calls.length, requests.used]).toEqual([1, SHARE]);
  });
});

test.each([
  ['a client', false, 256 * KIB],
  ['a member', true, 4 * MIB],
])('the stream of %s gets its window with its first message', (_, isMember, bytes) => {
  const hub = makeHub(new Map([['/t/Echoes', ECHOES]]), {}, 256 * MIB);
  const one = FakeCaller.greeted({ ...hub, isMember: () => isMember });
  one.send(call(1, '/t/Echoes'), frame(FRAME.data, 0, 1, framed(NOTHING)));
  expect(64 * KIB - 5 + one.received(FRAME.window).at(-1)!.payload.readUInt32BE(0)).toBe(bytes);
});

describe('while memory for requests is full, the messages of a stream', () => {
  function stream(count: number, bytes: number) {
    const made = rig();
    const other = made.requests.force(SHARE);
    const one = made.client();
    const messages = Array.from({ length: count }, () => frame(FRAME.data, 0, 1, framed(Buffer.alloc(bytes))));
    one.send(call(1, '/t/Stream'), ...messages);
    return { ...made, other, one };
  }

  test('pass if they are small, a limited number at a time', async () => {
    const { messages } = stream(200, 11);
    expect(messages).toHaveLength(128);
    for (const done of messages) done();
    await turn();
    expect(messages).toHaveLength(200);
  });

  test('wait if they are larger, for as long as it takes, and keep their permits until they are done with', async () => {
    const { messages, requests, other, one } = stream(2, 1_000);
    one.connection.expire(performance.now() + 3_600_000);
    expect([messages, statusesOf(one)]).toEqual([[], []]);
    other.release();
    await turn();
    expect([messages.length, requests.used > 2_000]).toEqual([2, true]);
    for (const done of messages) done();
    await turn();
    expect(requests.used).toBe(0);
  });
});

describe('answers that are not taken', () => {
  function readers(bytes: number) {
    const made = rig();
    const [stalled, slow] = [made.client(), made.client()];
    for (const each of [stalled, slow]) each.send(NO_WINDOW, ask(1, 'subscribe'));
    for (const { call } of made.calls.splice(0)) call.write(Buffer.alloc(bytes));
    const look = (ms: number): void => {
      for (const each of [stalled, slow]) each.tick(ms);
      slow.send(frame(FRAME.window, 0, 1, uint32(1)));
    };
    return { ...made, stalled, slow, look };
  }

  test('hold new work back while their share is full, until the reader that stalls is evicted', async () => {
    const { calls, client, stalled, slow, look } = readers(0.6 * SHARE);
    client().send(ask(1, 'new'));
    look(0);
    await turn();
    expect(calls).toEqual([]);
    look(1_000);
    await turn();
    expect([statusesOf(stalled), statusesOf(slow), calls.length]).toEqual([['14'], [], 1]);
  });

  test('end a connection only if its socket has taken nothing between two looks', () => {
    const { calls, answers, client } = rig();
    const one = client();
    one.send(ask(1, 'subscribe'));
    one.tick(0);
    one.socket.isTaking = false;
    answers.force(SHARE);
    calls[0]!.call.write(NOTHING);
    one.connection.flush();
    one.tick(1_000);
    expect(one.socket.destroyed).toBe(false);
    one.tick(2_000);
    expect(one.socket.destroyed).toBe(true);
  });

  test('stay while their client takes other answers on the connection, however slowly', () => {
    const { calls, client } = rig();
    const one = client();
    one.send(WIDE_WINDOW, ask(1, 'a'), ask(3, 'b'), ask(5, 'c'));
    for (const { call } of calls) call.respond(Buffer.alloc(SHARE));
    for (const ms of [0, 1_000, 2_000]) {
      one.send(frame(FRAME.window, 0, 0, uint32(1)));
      one.tick(ms);
    }
    expect(statusesOf(one)).toEqual([]);
    for (const ms of [3_000, 4_000]) one.tick(ms);
    expect(statusesOf(one)).toContain('14');
  });

  test('of streams are never dropped for their size', () => {
    const { stalled, slow } = readers(5 * SHARE);
    expect([statusesOf(stalled), statusesOf(slow)]).toEqual([[], []]);
  });

  test('control: a stream may wait for ever while there is memory', () => {
    const { stalled, look } = readers(0.4 * SHARE);
    for (const ms of [0, 3_600_000]) look(ms);
    expect(statusesOf(stalled)).toEqual([]);
  });

  test('are dropped far beyond their share, and leave nothing behind', async () => {
    const { calls, answers, client } = rig();
    const one = client();
    one.send(NO_WINDOW, ask(1, 'a'), ask(3, 'b'));
    for (const { call } of calls) call.respond(Buffer.alloc(4 * SHARE));
    await turn();
    expect(statusesOf(one)).toEqual(['14']);
    one.socket.destroy();
    await turn();
    expect(answers.used).toBe(0);
  });
});

describe('with a real client', () => {
  const put = {
    ...raw({ path: '/t/Put', requestStream: false, responseStream: false }),
    requestStream: false,
    responseStream: false,
  } as const;
  const cleanups: (() => unknown)[] = [];
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0)) await cleanup();
  });

  async function start(budgetBytes: number, handler: (request: Buffer, call: Call) => Promise<Buffer>) {
    const admission = Admission.standalone(silentLog, budgetBytes);
    const services = [service({ put }, { put: handler })];
    const server = await serve({ address: '127.0.0.1:0', facing: 'clients', services, admission, log: silentLog });
    const connection = connect(server.address, { silenceMsMax: 60_000 });
    cleanups.push(
      () => connection.close(),
      () => server.close(0),
    );
    const send = (bytes: number, timeoutMs = 60_000): Promise<Buffer> =>
      connection.unary(put, Buffer.alloc(bytes), { timeoutMs });
    return { requests: admission.memory.requests, send };
  }

  test('64 writers of 1 MiB wait, and none fails', async () => {
    let most = 0;
    const { requests, send } = await start(64 * MIB, async () => {
      most = Math.max(most, requests.used);
      await turn();
      return NOTHING;
    });
    await Promise.all(Array.from({ length: 64 }, () => send(MIB)));
    expect([most > MIB, most <= requests.max, requests.used]).toEqual([true, true, 0]);
  });

  test('a refusal says that the request had no effect', async () => {
    const { requests, send } = await start(MIB, () => Promise.resolve(NOTHING));
    await send(1);
    requests.force(MIB);
    await expect(send(1, 2_000)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED', outcome: 'none' });
  });

  test('calls that wait for other clients keep no permits', async () => {
    const waiting: ((answer: Buffer) => void)[] = [];
    const { send } = await start(MIB, (_request, call) => {
      call.onStopping(() => undefined);
      return new Promise((resolve) => waiting.push(resolve));
    });
    const all = Promise.all(Array.from({ length: 50 }, () => send(1)));
    await until(() => waiting.length === 50);
    for (const answer of waiting) answer(NOTHING);
    await all;
  });
});
