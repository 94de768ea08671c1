/**
 * Goal: what is kept for long does not keep the large message or row that it came in (R14). A view of a few bytes keeps all of its buffer, and
 * a closure keeps whatever its neighbours use.
 * Method: large buffers are given away, and the garbage collector says which of them are still in use.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Reader } from '#shared/kv/reader.ts';
import { snapshotParts } from '#shared/kv/snapshot-parts.ts';
import { followLeases } from '../../../services/console/server/store/leases.ts';
import { electionService } from '../../../services/learner/etcd/election.ts';
import { lockService } from '../../../services/learner/etcd/lock.ts';
import { watchService } from '../../../services/learner/etcd/watch.ts';
import { Subscriptions } from '../../../services/learner/serve/subscriptions.ts';
import { Batch } from '#shared/base/batch.ts';
import { decodeEntry, encodeEntry } from '#shared/machine/entry.ts';
import { Agreement } from '../../../services/learner/compare/agreement.ts';
import { decodePayloadPrefix } from '#shared/trace/proposal-match.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { ballotText } from '#shared/ops/log-rows.ts';
import { PutRequest, WatchRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { LocalStore } from '../../support/local-store.ts';
import { collectGarbage } from '../../support/garbage.ts';
import { TestStore, utf8 } from '../../support/store.ts';
import { until } from '../../support/until.ts';
import { AcceptorRig, accept, classic, prepare } from '../../support/paxos.ts';
import { MemoryStream } from '../../support/calls.ts';
import { resourcesOn } from '../../support/learner-ports.ts';

const LARGE = 16 * 1024;
const CLIENT = '1'.repeat(32);

let given: WeakRef<object>[];
beforeEach(() => {
  given = [];
});

function followed<T extends Uint8Array>(bytes: T): T {
  if (bytes.buffer.byteLength >= LARGE) given.push(new WeakRef(bytes.buffer));
  return bytes;
}

/** The same bytes, as a part of a large Buffer. Its `slice` copies nothing. */
function inLarge(bytes: Uint8Array): Buffer {
  const large = followed(Buffer.alloc(LARGE));
  large.set(bytes);
  return large.subarray(0, bytes.length);
}

async function stillKept(): Promise<number> {
  expect(given).not.toHaveLength(0);
  // A weak reference holds until the end of the turn that made it.
  await turn();
  collectGarbage();
  return given.filter((each) => each.deref() !== undefined).length;
}

/** Its caller takes nothing. */
class Stream extends MemoryStream<unknown, unknown> {
  written = 0;

  /** As the server, it keeps no message, but only its bytes. */
  override send(): boolean {
    this.written++;
    return false;
  }
}

test('the console keeps no keys of a lease while it waits for other leases', async () => {
  let answer: (lease: object) => void;
  const client = {
    ask: (_: unknown, { ID }: { ID: bigint }) =>
      ID === 1n
        ? Promise.resolve({ ID, TTL: 1n, grantedTTL: 1n, keys: [inLarge(utf8('a'))] })
        : new Promise((resolve) => (answer = resolve)),
  };
  const ids = { of: () => Promise.resolve(BigUint64Array.of(1n, 2n)) };
  const feed = followLeases({ client } as never, { store: '', from: '' }, new AbortController().signal, ids as never);
  const page = feed[Symbol.asyncIterator]().next();
  await turn();
  expect(await stillKept()).toBe(0);
  answer!({ TTL: -1n });
  expect((await page).value).toMatchObject({ rows: [{ keys: ['a'], keyCount: 1 }] });
});

test('a traced value does not keep its frame', () => {
  const entry = inLarge(encodeEntry({ kind: 'decree', client: CLIENT, payload: utf8('value') }));
  expect(decodePayloadPrefix(entry, 3)?.buffer.byteLength).toBe(3);
});

test('a vote does not keep the frame that it came in', () => {
  const acceptor = new AcceptorRig();
  const batch = Batch.from(inLarge(Batch.of([new Uint8Array(100)]).bytes), 1);
  acceptor.ask({ ...accept(classic(1), 0, 'x'), batch });
  const [vote] = acceptor.promise(prepare(classic(2))).votes;
  expect([vote?.batch.equals(batch), vote?.batch.bytes.buffer.byteLength]).toEqual([true, batch.bytes.length]);
});

test('a digest that differs does not keep its message', async () => {
  const agreement = new Agreement(3);
  for (const learner of [2, 3]) agreement.compare(learner, 'x', 256, new Uint8Array(32), inLarge(utf8('other')));
  expect([await stillKept(), agreement.hasDiverged()]).toEqual([0, true]);
});

test('a snapshot reads only a few thousand keys at a time, however short they are', () => {
  const store = new TestStore();
  for (let i = 0; i < 4_200; i++) store.put(String(i), '');
  const parts = [...snapshotParts(store.state, { now: 0, withHashes: false })].filter((part) => part !== undefined);
  // The beginning, and three parts.
  expect(parts).toHaveLength(4);
});

test('a subscriber that takes nothing does not keep the records of its entries', async () => {
  const read = (): unknown[] => {
    const bytes = inLarge(encodeEntry({ kind: 'decree', client: CLIENT, payload: utf8('value') }));
    const ballot = { round: 1, proposer: 1, incarnation: '0'.repeat(16), kind: 0 };
    return [{ slot: 1, ballot, bytes, entry: decodeEntry(bytes), applied: { kind: 'decree' } }];
  };
  const node = {
    replica: { read, progress: () => ({ first: 0, next: 2 }) },
    waiting: { listen: () => () => undefined, attend: () => () => undefined },
    followed: { stopOf: () => undefined },
  };
  const stream = new Stream();
  const request = { log: 'a', from: 1, all: true };
  const served = new Subscriptions(node as never, resourcesOn()).serve(request as never, stream as never);
  await until(() => stream.written > 0);
  expect(await stillKept()).toBe(0);
  stream.cancel();
  await served;
});

describe('in a store', () => {
  const { eventOf } = Reader.prototype;
  let store: LocalStore;
  let stream: Stream;
  beforeEach(async () => {
    store = await LocalStore.start();
    stream = new Stream();
    // Each read from a disk makes new buffers. A spy would keep them.
    Reader.prototype.eventOf = function (state) {
      const event = eventOf.call(this, state);
      return { ...event, value: followed(new Uint8Array(event.value)) };
    };
    for (const ID of [1n, 2n]) {
      await store.node.submit({ request: { $case: 'leaseGrant', value: { ID, TTL: 60n } } });
      const value = PutRequest.fromPartial({ key: utf8(`line/${ID}`), value: Buffer.alloc(LARGE), lease: ID });
      await store.node.submit({ request: { $case: 'put', value } });
    }
  });
  afterEach(async () => {
    stream.cancel();
    await turn();
    await store.stop();
    Reader.prototype.eventOf = eventOf;
  });

  const call = ({ handlers }: ServedService, method: string, ...values: unknown[]): Promise<unknown> =>
    (handlers[method] as (...all: unknown[]) => Promise<unknown>)(...values, stream).catch(() => undefined);

  test('a watch does not keep the request that made it', async () => {
    stream.open(watchService(store.served).handlers['watch'] as never);
    await until(() => !stream.isPaused);
    const create = (): void => {
      const requestUnion = { $case: 'createRequest', value: { key: utf8('a'), rangeEnd: utf8('b') } } as const;
      const bytes = WatchRequest.encode(WatchRequest.fromPartial({ requestUnion })).finish();
      stream.write(WatchRequest.decode(inLarge(bytes)));
    };
    create();
    expect([await stillKept(), store.node.watches.length]).toEqual([0, 1]);
  });

  test('whoever waits in line keeps neither its own value nor that of the one ahead', async () => {
    void call(lockService(store.served), 'lock', { name: utf8('line'), lease: 2n });
    await until(() => store.node.watches.length === 1);
    expect(await stillKept()).toBe(0);
  });

  test('whoever waits in line keeps nothing for those ahead that have left', async () => {
    const locked = call(lockService(store.served), 'lock', { name: utf8('line'), lease: 2n });
    await until(() => store.node.watches.length === 1);
    await store.node.submit({ request: { $case: 'leaseRevoke', value: { ID: 1n } } });
    expect(await locked).toBeDefined();
    expect(stream.listeners).toBe(0);
  });

  test('an observer does not keep what the leader said', async () => {
    void call(electionService(store.served), 'observe', { name: utf8('line') });
    await until(() => store.node.watches.length === 1);
    expect([await stillKept(), stream.written]).toEqual([0, 1]);
  });
});

test('a malformed ballot of a member is shown as such, and fails no view', () => {
  const ballot = { round: 99, proposer: 1, incarnation: Buffer.alloc(8, 0xab) };
  expect([ballotText({ ...ballot, kind: 2 }), ballotText({ ...ballot, kind: 0 })]).toEqual([
    '99.p1.abababab',
    'malformed',
  ]);
});
