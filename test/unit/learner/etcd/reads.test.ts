/**
 * Goal: a read of any size sees one revision, and needs little memory and time at once. Method: the handlers of a store on a log in memory,
 * whose reads of rows are counted.
 */
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { Answer, PIECE } from '#shared/kv/answer.ts';
import { Reader } from '#shared/kv/reader.ts';
import { ALL_KEYS, keyToBytes } from '#shared/kv/bounds.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { storeStatusOf } from '../../../../services/learner/etcd/errors.ts';
import { kvService } from '../../../../services/learner/etcd/kv.ts';
import type { ServedStore } from '../../../../services/learner/etcd/served-store.ts';
import { SynodError } from '#shared/base/errors.ts';
import { Damage } from '#shared/replica/damage.ts';
import { Pieces } from '#shared/wire/calls.ts';
import type { Call } from '#shared/wire/calls.ts';
import {
  PutRequest,
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  RangeResponse,
  RangeStreamResponse,
  TxnRequest,
  TxnResponse,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { MemoryCall, MemoryStream } from '../../../support/calls.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { Prng } from '../../../support/prng.ts';
import { servedStore, StoreLog } from '../../../support/store-log.ts';
import type { StoreLearner } from '../../../support/store-log.ts';
import { TestStore, utf8 } from '../../../support/store.ts';
import { until } from '../../../support/until.ts';

let clock: ManualClock;
let learner: StoreLearner;
let store: ServedStore;
/** The rows that were read. */
let counts: { rows: number };

beforeEach(async () => {
  clock = new ManualClock();
  const log = new StoreLog(clock);
  log.answersMax = 4_000_000;
  learner = await log.join(1);
  store = servedStore(learner.node);
  learner.node.start();
  // The first command makes the store, whose rows can then be counted.
  await learner.node.propose([], 0);
  counts = { rows: 0 };
  const { rows } = learner.node.state;
  const get = rows.get.bind(rows);
  rows.get = (key) => (counts.rows++, get(key));
});
afterEach(() => learner.node.stop());

const put = (key: string, more: Partial<PutRequest> = {}): Promise<unknown> =>
  learner.node.submit({ request: { $case: 'put', value: PutRequest.fromPartial({ key: utf8(key), ...more }) } });
const fill = (count: number, bytes: number): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, (_, at) => put(`k${at}`, { value: new Uint8Array(bytes).fill(at) })));
const all = (more: Partial<RangeRequest> = {}): RangeRequest =>
  RangeRequest.fromPartial({ key: utf8('k'), rangeEnd: utf8('l'), ...more });

function ask(method: string, request: object, call: Call = new MemoryCall()): Promise<unknown> {
  return (kvService(store).handlers[method] as (request: object, call: Call) => Promise<unknown>)(request, call);
}

const short = async (request: RangeRequest): Promise<RangeResponse> =>
  RangeResponse.decode((await ask('range', request)) as Buffer);

/** Checks the size of each piece, and their sum. */
async function bytesOf(answer: unknown, afterPiece?: () => Promise<unknown>): Promise<Buffer> {
  if (!(answer instanceof Pieces)) throw new Error('the answer is not in pieces');
  const pieces: Uint8Array[] = [];
  for await (const piece of answer.pieces) {
    expect(piece.length).toBeLessThan(2 * PIECE.bytes);
    pieces.push(piece);
    await afterPiece?.();
  }
  expect(Buffer.concat(pieces).length).toBe(answer.length);
  return Buffer.concat(pieces);
}

/** The answer to a range, made from the index with the generated types and the built-in sort. */
function whole(request: RangeRequest): RangeResponse {
  const { index, events } = learner.node.state.live;
  const { key, rangeEnd, revision, limit, keysOnly, minModRevision, sortOrder, sortTarget } = request;
  const within: KeyValue[] = [];
  index.scan(ALL_KEYS, Infinity, (text, entry) => {
    const [name, state] = [keyToBytes(text), index.stateOf(entry)];
    if (Buffer.compare(name, key) < 0 || Buffer.compare(name, rangeEnd) >= 0) return;
    let event = events.find(state);
    while (event !== undefined && revision > 0n && event.revision > revision) event = events.find(event.before);
    if (event === undefined || event.version === 0) return;
    const [createRevision, modRevision, version] = [
      BigInt(event.create),
      BigInt(event.revision),
      BigInt(event.version),
    ];
    const value = keysOnly ? new Uint8Array(0) : event.value;
    within.push({ key: name, value, createRevision, modRevision, version, lease: event.lease });
  });
  const kvs = within.filter(({ modRevision }) => modRevision >= minModRevision);
  if (sortTarget === Target.VALUE) kvs.sort((a, b) => Buffer.compare(a.value, b.value));
  if (sortOrder === Order.DESCEND) kvs.reverse();
  const most = limit > 0n ? Number(limit) : Infinity;
  return { header: store.header(), kvs: kvs.slice(0, most), more: kvs.length > most, count: BigInt(within.length) };
}

const isSame = (bytes: Uint8Array, response: RangeResponse): boolean =>
  Buffer.compare(
    RangeResponse.encode(RangeResponse.decode(bytes)).finish(),
    RangeResponse.encode(response).finish(),
  ) === 0;

describe('a long answer', () => {
  test('has what the whole one would have, whatever is asked', async () => {
    await fill(11_000, 30);
    for (const ID of [-1n, 1n, 2n ** 28n - 1n, 2n ** 28n, 2n ** 62n + 0x1234567n]) {
      await learner.node.submit({ request: { $case: 'leaseGrant', value: { ID, TTL: 60n } } });
      await put(`k${ID}`, { lease: ID });
    }
    const variants: Partial<RangeRequest>[] = [
      {},
      { keysOnly: true },
      { limit: 10_500n },
      { revision: 10_900n },
      { minModRevision: 100n },
      { sortOrder: Order.DESCEND },
      { sortOrder: Order.ASCEND, sortTarget: Target.VALUE, limit: 9_000n },
    ];
    for (const request of variants.map((each) => all(each)))
      expect(isSame(await bytesOf(await ask('range', request)), whole(request))).toBe(true);
    expect(learner.node.ports.answers.used).toBe(0);
  });

  test('with more keys than are kept from measuring looks for them again', async () => {
    await Promise.all(Array.from({ length: 4_100 }, (_, at) => put(`k${at}`.padEnd(100, '.'))));
    const request = all({ keysOnly: true });
    const [expected, walks] = [whole(request), jest.spyOn(learner.node.state.live.index, 'scan')];
    const answer = await ask('range', request);
    walks.mockClear();
    expect(isSame(await bytesOf(answer), expected)).toBe(true);
    expect(walks).toHaveBeenCalled();
  });

  test('is of one revision, whatever is changed while it is sent, and is read no faster than it is taken', async () => {
    await fill(200, 10_000);
    const expected = whole(all());
    counts.rows = 0;
    const answer = await ask('range', all());
    expect(counts.rows).toBeLessThan(50);
    expect(isSame(await bytesOf(answer, () => put('k99')), expected)).toBe(true);
  });

  test('ends as compacted if its revision is swept while it is sent', async () => {
    await fill(200, 10_000);
    const sweep = async (): Promise<void> => {
      await put('k99');
      const value = { revision: BigInt(learner.node.head.revision), physical: false };
      await learner.node.submit({ request: { $case: 'compaction', value } });
      await learner.node.propose([], 1_000);
    };
    await expect(bytesOf(await ask('range', all()), sweep)).rejects.toMatchObject({
      text: 'mvcc: required revision has been compacted',
    });
  });

  test('to a transaction has its long and its short ranges in their places', async () => {
    await fill(50, 10_000);
    const read = (value: RangeRequest) => ({ request: { $case: 'requestRange', value } }) as const;
    const inner = { request: { $case: 'requestTxn', value: { success: [read(all()), read(all({ limit: 1n }))] } } };
    const request = TxnRequest.fromPartial({ success: [read(all({ limit: 2n })), inner, read(all())] } as never);
    const { responses } = TxnResponse.decode(await bytesOf(await ask('txn', request)));
    const { revision } = store.header();
    const answerTo = (asked: RangeRequest) => ({
      response: { $case: 'responseRange', value: { ...whole(asked), header: { revision } } },
    });
    const within = { header: {}, succeeded: true, responses: [answerTo(all()), answerTo(all({ limit: 1n }))] };
    const expected = [
      answerTo(all({ limit: 2n })),
      { response: { $case: 'responseTxn', value: within } },
      answerTo(all()),
    ];
    const encode = (list: unknown): Uint8Array =>
      TxnResponse.encode(TxnResponse.fromPartial({ responses: list as never })).finish();
    expect(Buffer.compare(encode(responses), encode(expected))).toBe(0);
  });

  test('to a transaction with a large deletion keeps the keys of its ranges', async () => {
    await fill(1_100, 1_000);
    const success = [
      { request: { $case: 'requestRange', value: all({ limit: 2n }) } },
      { request: { $case: 'requestDeleteRange', value: { key: utf8('k'), rangeEnd: utf8('l'), prevKv: true } } },
    ];
    const { responses } = TxnResponse.decode(
      await bytesOf(await ask('txn', TxnRequest.fromPartial({ success } as never))),
    );
    expect(responses.map(({ response }) => response?.value)).toMatchObject([
      { kvs: { length: 2 } },
      { prevKvs: { length: 1_100 } },
    ]);
  });

  test('to a deletion that breaks off does not say that nothing was done', async () => {
    await fill(1_100, 1_000);
    const answer = await ask('deleteRange', { key: utf8('k'), rangeEnd: utf8('l'), prevKv: true });
    learner.node.reads.close();
    await expect(bytesOf(answer)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
  });

  test('above 2 GiB is refused', async () => {
    await fill(20, 1_000_000);
    const success = Array(120).fill({ request: { $case: 'requestRange', value: all() } });
    await expect(ask('txn', TxnRequest.fromPartial({ success }))).rejects.toMatchObject({
      text: 'request is too large',
    });
  });

  /** Resolves once a sorted answer has begun, which holds its keys in memory. */
  async function sorted(call?: Call): Promise<unknown> {
    await fill(30, 100_000);
    const answer = await ask('range', all({ sortTarget: Target.VALUE, sortOrder: Order.ASCEND }), call);
    expect(learner.node.ports.answers.used).toBeGreaterThan(0);
    return answer;
  }

  test('gives its memory back when its client leaves', async () => {
    const call = new MemoryCall();
    await sorted(call);
    call.cancel();
    expect(learner.node.ports.answers.used).toBe(0);
  });

  test('that holds memory ends when its client takes nothing for long', async () => {
    const answer = await sorted();
    clock.advance(DEFAULT_TIMING.idleMs);
    expect(learner.node.ports.answers.used).toBe(0);
    await expect(bytesOf(answer)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });
});

test.each([1, 2])('a list of keys that were put in order, by %d in a revision, has only its own', async (puts) => {
  for (let at = 100; at < 150; at++) {
    const keys = [`k${at}`, `x${at}`].slice(0, puts);
    const success = keys.map((key) => ({
      request: { $case: 'requestPut', value: { key: utf8(key), value: utf8(key) } },
    }));
    await learner.node.submit({ request: { $case: 'txn', value: TxnRequest.fromPartial({ success } as never) } });
  }
  expect(isSame((await ask('range', all())) as Buffer, whole(all()))).toBe(true);
});

test('only the first page of a list counts its keys, whatever changes meanwhile', async () => {
  await fill(100, 0);
  const kept = jest.spyOn(learner.node.state.counts, 'get');
  const revision = BigInt(learner.node.head.revision);
  let key = utf8('k');
  for (let left = 100; left > 0; left -= 30) {
    const page = await short(all({ key, revision, limit: 30n }));
    expect([page.count, page.more]).toEqual([BigInt(left), left > 30]);
    key = Uint8Array.of(...page.kvs.at(-1)!.key, 0);
    await put(`k99-${left}`);
  }
  expect(kept.mock.results.map(({ value }) => value)).toEqual([undefined, 70, 40]);
  // Not for another revision, or another end.
  const { kvs } = await short(all({ revision, limit: 31n }));
  expect((await short(all({ key: kvs[30]!.key, limit: 1n }))).count).toBe(74n);
  const other = all({ key: kvs[30]!.key, rangeEnd: utf8('k5'), revision, limit: 1n });
  expect((await short(other)).count).toBe(whole(other).count);
});

test('a range with more keys to sort than fit into memory is refused', async () => {
  await fill(1_100, 0);
  await fill(50, 100_000);
  const sorted = (sortTarget: Target): Promise<unknown> =>
    ask('range', all({ sortTarget, sortOrder: Order.ASCEND, limit: 1n }));

  await expect(sorted(Target.VALUE)).rejects.toMatchObject({ text: 'request is too large' });
  expect(RangeResponse.decode((await sorted(Target.CREATE)) as Buffer)).toMatchObject({ count: 1_100n });
  expect(learner.node.ports.answers.used).toBe(0);
});

test('a streamed range reads each row once, and no faster than its client', async () => {
  await fill(2_000, 2_000);
  const expected = whole(all());
  counts.rows = 0;
  const stream = new MemoryStream<Buffer>({ isReading: false });
  const sent = ask('rangeStream', all(), stream);
  await until(() => stream.unsent.length > 0);
  expect(counts.rows).toBeLessThan(1_000);
  while (!stream.isCancelled) {
    stream.read();
    await nextTick();
  }
  await sent;
  const parts = stream.received.map((part) => RangeStreamResponse.decode(part).rangeResponse!);
  expect(isSame(Buffer.concat(parts.map((part) => RangeResponse.encode(part).finish())), expected)).toBe(true);
  expect(counts.rows).toBe(2_000);
});

test.each([
  ['damage stops the log', new Damage('x', 'has a damaged row'), 1],
  ['another error does not stop the log', new Error('refused'), 0],
])('in a long read, %s', async (_, error, stopped) => {
  await put('a');
  const read = store.read(new MemoryCall(), 'serializable', function* () {
    for (let step = 0; step < 10; step++) yield;
    throw error;
  });
  await expect(read).rejects.toThrow(error.message);
  expect([...learner.replica.stopped()]).toHaveLength(stopped);
});

test('only the first serializable read after a start waits for a quorum, and no longer than its client', async () => {
  const barrier = jest.spyOn(learner.node.ports.replicated, 'barrier');
  barrier.mockRejectedValueOnce(new SynodError('UNAVAILABLE', 'no quorum'));
  const look = (timeoutMs: number): Promise<string> =>
    store.look(new MemoryCall({ timeoutMs }), 'serializable', () => 'read');
  await expect(look(100)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  for (const timeoutMs of [200, 300]) expect(await look(timeoutMs)).toBe('read');
  expect(barrier.mock.calls).toEqual([[100], [200]]);
});

test('a change that may have taken effect is not called one of too many requests', () => {
  const texts = (['none', 'unknown'] as const).map(
    (outcome) => storeStatusOf(new SynodError('RESOURCE_EXHAUSTED', 'full', outcome)).details,
  );
  expect(texts).toEqual(['etcdserver: too many requests', 'etcdserver: request timed out']);
});

test('keys are counted as they are listed, now and at earlier revisions', async () => {
  const { node } = learner;
  const prng = new Prng(8);
  const key = (): Uint8Array => utf8(`k${prng.below(30)}`);
  for (let i = 0; i < 300; i++) {
    const value = { key: key(), rangeEnd: prng.chance(0.1) ? key() : new Uint8Array(0), prevKv: false };
    const put = PutRequest.fromPartial({ key: key(), value: utf8('v') });
    await node.submit({ request: prng.chance(0.4) ? { $case: 'deleteRange', value } : { $case: 'put', value: put } });
    if (i === 150) {
      const revision = BigInt(node.head.revision - 20);
      await node.submit({ request: { $case: 'compaction', value: { revision, physical: false } } });
      await node.propose([], 1_000);
    }
  }
  const { head } = node;
  for (let i = 0; i < 300; i++) {
    const revision = BigInt(head.compacted + prng.below(head.revision - head.compacted + 1));
    const request = all({
      key: key(),
      rangeEnd: prng.pick([utf8('k9'), utf8('l')]),
      revision,
      limit: BigInt(prng.below(5)),
    });
    const expected = whole(request);
    expect(isSame((await ask('range', request)) as Buffer, expected)).toBe(true);
    expect((await short({ ...request, countOnly: true })).count).toBe(expected.count);
  }
});

test('others have their turn after a few large values, also where nobody asked for values', () => {
  const store = new TestStore();
  for (let i = 0; i < 40; i++) store.put(`k${i}`, 'x'.repeat(256 * 1024));
  let read = 0;
  const get = store.rows.get.bind(store.rows);
  store.rows.get = (key) => {
    const value = get(key);
    read += value?.length ?? 0;
    return value;
  };
  const run = new Answer().range(Reader.at(store.state, 2n), all({ countOnly: true }));
  for (let isDone = false; !isDone; read = 0) {
    isDone = run.next().done === true;
    expect(read).toBeLessThan(2 * 1024 * 1024);
  }
  expect(store.range('k', 'l', { revision: 2n, countOnly: true }).count).toBe(1n);
});

test('a client of etcd hears of a denial only if nothing was done', () => {
  const detailsOf = (outcome: 'none' | 'unknown'): string =>
    storeStatusOf(new SynodError('PERMISSION_DENIED', 'denied', outcome)).details;
  expect([detailsOf('none'), detailsOf('unknown')]).toEqual(['denied', 'etcdserver: request timed out']);
});
