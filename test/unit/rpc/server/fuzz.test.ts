/**
 * Goal: whatever bytes come, in whatever pieces, the server reads what the standards say, and one caller's bytes harm nobody else. Method:
 * random traffic from seeds, compared with plain readers (reference.ts). `SYNOD_FUZZ_SEEDS=10000 SYNOD_FUZZ_FROM=1` runs that many seeds
 * from there on; a failure names its own.
 */
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { afterEach, expect, test } from '@jest/globals';
import type { Route, ServedCall } from '#shared/rpc/server/call.ts';
import { FrameReader } from '#shared/rpc/server/frame-reader.ts';
import { CODE, ConnectionError, FLAG, FRAME, PREFACE } from '#shared/rpc/server/frames.ts';
import type { RequestHeaders } from '#shared/rpc/server/headers.ts';
import { HeaderDecoder } from '#shared/rpc/server/hpack.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import { Prng } from '../../../support/prng.ts';
import { until } from '../../../support/until.ts';
import { FakeCaller, makeHub, turn } from '../../../support/fake-caller.ts';
import { call, frame, RawClient, request, uint32 } from '../../../support/raw-client.ts';
import { framesOf, ReferenceDecoder, Refused, requestOf } from '../../../support/http2-reference.ts';
import type { Pair, ReadFrame } from '../../../support/http2-reference.ts';
import { ECHO, ECHOES } from './routes.ts';
import {
  Conversation,
  cut,
  damaged,
  named,
  randomBytes,
  RandomEncoder,
  randomRequest,
} from '../../../support/http2-traffic.ts';
import type { Answer } from '../../../support/http2-traffic.ts';
import { Guard, throwLater } from '#shared/rpc/guard.ts';
import type { BidiHandler } from '#shared/wire/calls.ts';
import { statusOf } from '#shared/wire/status.ts';
import { silentLog } from '../../../support/silent-log.ts';

const FROM = Number(process.env['SYNOD_FUZZ_FROM'] ?? 1);
const SEEDS = Number(process.env['SYNOD_FUZZ_SEEDS'] ?? 100);
const seeds = Array.from({ length: SEEDS }, (_, i) => FROM + i);

/** The control of tests with damage: a good share of it is refused, and a good share is not. Says nothing about a few seeds. */
function expectBoth(refused: number, read: number): void {
  if (seeds.length >= 100) expect(Math.min(refused, read)).toBeGreaterThan(seeds.length / 10);
}

const cleanups: (() => void | Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

// ── header blocks ────────────────────────────────────────────────────────────────────────────────────────────────────────

const NO_LIMITS = { bytesMax: Infinity, fieldsMax: Infinity };

/** What the server makes of a header block, as `requestOf` puts it; `refused` if the connection must end. */
function readBy(decoder: HeaderDecoder, block: Buffer): object {
  let read: RequestHeaders;
  try {
    read = decoder.decode(block, 0, block.length);
  } catch (error) {
    if (error instanceof ConnectionError) return { refused: error.code };
    throw error;
  }
  if (read.fault !== undefined) return { fault: read.fault };
  const { method, scheme, path, contentType, encoding, timeoutMs } = read;
  const metadata = read.metadata.map(({ name, value }): Pair => [name, value]);
  return { method, scheme, path, contentType, encoding, timeoutMs, metadata };
}

function readByReference(decoder: ReferenceDecoder, block: Buffer): object {
  try {
    return requestOf(decoder.decode(block));
  } catch (error) {
    if (error instanceof Refused) return { refused: error.code };
    throw error;
  }
}

/** What each number beyond the constant table stands for, and that the next one stands for nothing. */
function expectTable(decoder: HeaderDecoder, kept: readonly Pair[], seed: number): void {
  const read = [...kept, undefined].map((_, i) => readBy(decoder, named(62 + i)));
  expect({ seed, read }).toEqual({ seed, read: [...kept.map((field) => requestOf([field])), { refused: 9 }] });
}

test('header blocks in every form say what went in, and leave the table that their writer has', () => {
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const encoder = new RandomEncoder(prng);
    const decoder = new HeaderDecoder(NO_LIMITS);
    for (let i = 0; i < 8; i++) {
      const fields = randomRequest(prng, prng.pick(['/a', '/b', '/']), 3_000);
      const read = readBy(decoder, encoder.encode(fields));
      expect({ seed, read }).toEqual({ seed, read: requestOf(fields) });
    }
    expectTable(decoder, encoder.table.kept, seed);
  }
});

test('damaged header blocks are refused, or say the same to a reader that is written as the standard reads', () => {
  let [refused, read] = [0, 0];
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const encoder = new RandomEncoder(prng);
    const [decoder, reference] = [new HeaderDecoder(NO_LIMITS), new ReferenceDecoder()];
    for (let i = 0; i < 8; i++) {
      const block = encoder.encode(randomRequest(prng, '/a', 300));
      const sent = prng.chance(0.5) ? damaged(prng, block) : block;
      const said = readBy(decoder, sent);
      expect({ seed, said }).toEqual({ seed, said: readByReference(reference, sent) });
      if ('refused' in said) {
        refused++;
        break;
      }
      read++;
      expectTable(decoder, reference.table.kept, seed);
    }
  }
  expectBoth(refused, read);
});

test('a name that came with a wrong value may come again with a right one', () => {
  const decoder = new HeaderDecoder(NO_LIMITS);
  const kept = Buffer.from('\x40\x01a\x03b\r\n', 'latin1');
  expect(readBy(decoder, kept)).toEqual({ fault: 'malformed' });
  // The name by its number, with another value.
  expect(readBy(decoder, Buffer.from('\x0f\x2f\x01b', 'latin1'))).toMatchObject({ metadata: [['a', 'b']] });
});

// ── frames ───────────────────────────────────────────────────────────────────────────────────────────────────────────────

const UNARY = ['/t/Echo', '/t/Later'];
const STREAMS = ['/t/Stream', '/t/Chat'];

/** Methods that answer each message with the same one: at once or later, with and without the guard. */
function echoes(): Map<string, Route> {
  const guard = new Guard({ log: silentLog, toStatus: statusOf, deadlineMs: 60_000, onInvariant: throwLater });
  const same = (bytes: Buffer): Buffer => bytes;
  const codec = {
    requestSerialize: same,
    requestDeserialize: same,
    responseSerialize: same,
    responseDeserialize: same,
  };
  const later = { path: '/t/Later', requestStream: false, responseStream: false, ...codec };
  const chat = { path: '/t/Chat', requestStream: true, responseStream: true, ...codec };
  const chatting: BidiHandler<Buffer, Buffer> = (each) => ({
    onMessage: (message) => void each.send(message),
    onEnd: () => each.end(),
  });
  return new Map([
    [later.path, guard.route(later, (message: Buffer) => Promise.resolve(message))],
    [chat.path, guard.route(chat, chatting)],
    ['/t/Echo', ECHO],
    ['/t/Stream', ECHOES],
  ]);
}

/** What came for each call, and for the connection (0). */
function answersTo(caller: FakeCaller): Map<number, Answer> {
  const headers = new ReferenceDecoder();
  const answers = new Map<number, Answer>([[0, { data: '', status: '' }]]);
  for (const { type, flags, stream, payload } of caller.frames) {
    const { data, status } = answers.get(stream) ?? { data: '', status: '' };
    if (type === FRAME.data || (type === FRAME.ping && flags === FLAG.ack))
      answers.set(stream, { data: data + payload.toString('latin1'), status });
    else if (type === FRAME.headers) {
      const fields = new Map(headers.decode(payload));
      answers.set(stream, { data, status: fields.get('grpc-status') ?? status });
    } else if (type === FRAME.goAway || (type === FRAME.reset && payload.readUInt32BE(0) !== CODE.none))
      answers.set(stream, { data, status: `ended with ${payload.toString('hex')}` });
  }
  return answers;
}

test('a connection gets the same answers wherever its bytes are cut', async () => {
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const { bytes, answers } = new Conversation(prng, UNARY, STREAMS);
    for (const chunks of [[bytes], cut(prng, bytes), cut(prng, bytes)]) {
      const hub = makeHub(echoes());
      const caller = new FakeCaller(hub);
      for (const chunk of chunks) {
        caller.send(chunk);
        if (prng.chance(0.1)) await turn();
      }
      await turn();
      expect({ seed, answers: answersTo(caller) }).toEqual({ seed, answers });
      expect({
        seed,
        left: [caller.connection.calls.size, hub.admission.memory.requests.used + hub.admission.memory.answers.used],
      }).toEqual({ seed, left: [0, 0] });
    }
  }
});

/** A caller that grants windows and takes them back, and counts what it may be sent. */
class Stingy {
  readonly caller = new FakeCaller(makeHub(echoes()));
  /** Bytes that may come now, by stream; 0 is the connection. */
  readonly #windows = new Map([[0, 65_535]]);
  #callWindow = 65_535;
  #seen = 0;
  isOverdrawn = false;

  constructor() {
    this.caller.send(PREFACE);
  }

  #send(bytes: Buffer): void {
    this.caller.send(bytes);
    const { frames } = this.caller;
    for (const { type, stream, payload } of frames.slice(this.#seen))
      if (type === FRAME.data) for (const each of [0, stream]) this.#add(each, -payload.length);
    this.#seen = frames.length;
  }

  #add(stream: number, bytes: number): void {
    const left = (this.#windows.get(stream) ?? 0) + bytes;
    this.#windows.set(stream, left);
    if (bytes < 0 && left < 0) this.isOverdrawn = true;
  }

  begin(stream: number, path: string, message: Buffer): void {
    this.#windows.set(stream, this.#callWindow);
    this.#send(Buffer.concat([call(stream, path), request(stream, message)]));
  }

  grant(stream: number, bytes: number): void {
    this.#add(stream, bytes);
    this.#send(frame(FRAME.window, 0, stream, uint32(bytes)));
  }

  /** Changes the windows of all calls, of those to come too. */
  setCallWindow(bytes: number): void {
    for (const stream of this.#windows.keys())
      if (stream > 0) this.#windows.set(stream, (this.#windows.get(stream) ?? 0) + bytes - this.#callWindow);
    this.#callWindow = bytes;
    this.#send(frame(FRAME.settings, 0, 0, Buffer.concat([Buffer.from([0, 4]), uint32(bytes)])));
  }
}

test('answers stay within the windows of their caller, whatever it does with them, and arrive whole', () => {
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const stingy = new Stingy();
    const sent = new Map<number, string>();
    stingy.setCallWindow(prng.below(5_000));
    for (let i = 0; i < 60; i++) {
      const stream = 2 * sent.size + 1;
      const act = prng.below(10);
      if (act === 0) stingy.setCallWindow(prng.below(5_000));
      else if (act < 3 && sent.size < 10) {
        const message = Buffer.alloc(prng.below(16_000), randomBytes(prng, 13));
        sent.set(stream, framed(message).toString('latin1'));
        stingy.begin(stream, prng.pick(['/t/Echo', '/t/Stream']), message);
      } else stingy.grant(prng.pick([0, ...sent.keys()]), 1 + prng.below(4_000));
    }
    for (const stream of [0, ...sent.keys()]) stingy.grant(stream, 2 ** 20);
    const answers = answersTo(stingy.caller);
    const read = [...sent.keys()].map((stream) => [stream, answers.get(stream)?.data]);
    expect({ seed, read, isOverdrawn: stingy.isOverdrawn }).toEqual({ seed, read: [...sent], isOverdrawn: false });
  }
});

/** All frames up to the first that is wrong, and the code with which the connection must end then. */
function framesUntilFault(read: (take: (frame: ReadFrame) => void) => void): unknown {
  const frames: ReadFrame[] = [];
  try {
    read((each) => frames.push(each));
  } catch (error) {
    if (error instanceof ConnectionError || error instanceof Refused) return { frames, code: error.code };
    throw error;
  }
  return { frames };
}

test('damaged connections have the same frames, up to the same fault, for a reader that is written as the standard reads', () => {
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const bytes = damaged(prng, new Conversation(prng, UNARY, STREAMS).bytes);
    const read = framesUntilFault((take) => {
      const from = (type: number, flags: number, stream: number, payload: Buffer): void => {
        take({ type, flags, stream, payload: payload.toString('hex') });
      };
      const reader = new FrameReader({
        onFrame: (type, flags, stream, all, start, end) => {
          from(type, flags, stream, all.subarray(start, end));
        },
        onHeaders: (flags, stream, all, start, end) => {
          from(FRAME.headers, flags, stream, all.subarray(start, end));
        },
      });
      for (const chunk of cut(prng, bytes)) reader.read(chunk);
    });
    const expected = framesUntilFault((take) => {
      for (const each of framesOf(bytes)) take(each);
    });
    expect({ seed, read }).toEqual({ seed, read: expected });
  }
});

test('a damaged connection leaves nothing behind, and the others are served', async () => {
  const hub = makeHub(echoes());
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const caller = new FakeCaller(hub);
    for (const chunk of cut(prng, damaged(prng, new Conversation(prng, UNARY, STREAMS).bytes))) {
      caller.send(chunk);
      if (prng.chance(0.1)) await turn();
    }
    const other = FakeCaller.greeted(hub);
    other.send(call(1, '/t/Echo'), request(1, Buffer.from('x')));
    expect({ seed, answer: answersTo(other).get(1) }).toEqual({ seed, answer: { data: '\0\0\0\0\x01x', status: '0' } });
    caller.socket.destroy();
    other.socket.destroy();
    await turn();
    expect({
      seed,
      left: [hub.open.size, hub.admission.memory.requests.used + hub.admission.memory.answers.used],
    }).toEqual({ seed, left: [0, 0] });
  }
  expectBoth(hub.refusals.length, seeds.length - hub.refusals.length);
});

test('damage that comes by the network ends one connection, never the server', async () => {
  const server = new GrpcServer({ routes: echoes() });
  const port = await server.listen('127.0.0.1', 0);
  cleanups.push(() => server.close(0));
  for (const seed of seeds.slice(0, Math.ceil(seeds.length / 4))) {
    const prng = new Prng(seed);
    const socket = connect(port, '127.0.0.1');
    socket.on('error', () => undefined).resume();
    await new Promise((resolve) => socket.write(damaged(prng, new Conversation(prng, UNARY, STREAMS).bytes), resolve));
    const other = new RawClient(port);
    other.send(call(1, '/t/Echo'), request(1, Buffer.from('x')));
    await other.next(FRAME.data);
    other.socket.destroy();
    socket.resetAndDestroy();
  }
  await until(() => server.connections === 0);
});

test('what the client of Node compresses arrives as it was', async () => {
  const seen: Pair[][] = [];
  const handle = (message: Buffer, each: ServedCall): void => {
    seen.push(each.headers.metadata.map(({ name, value }): Pair => [name, value]));
    each.respond(message);
  };
  const server = new GrpcServer({ routes: new Map([['/t/Seen', { kind: 'single', handle }]]) });
  const port = await server.listen('127.0.0.1', 0);
  cleanups.push(() => server.close(0));
  const session = connectHttp2(`http://127.0.0.1:${port}`);
  cleanups.push(() => {
    session.destroy();
  });
  const sent: Pair[][] = [];
  for (const seed of seeds) {
    const fields = new Map(randomRequest(new Prng(seed), '/t/Seen', 300).map(([name, value]) => [name, value.trim()]));
    sent.push([...fields].filter(([name]) => !/^:|^content-type$|^grpc-timeout$/.test(name)));
    const stream = session.request({ ...Object.fromEntries(fields) });
    stream.end(Buffer.from('\0\0\0\0\x01x', 'latin1'));
    stream.resume();
  }
  await until(() => seen.length === seeds.length);
  expect(seen).toEqual(sent);
});
