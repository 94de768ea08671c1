/** The loads of `bench compare` and `bench memory`. Each one checks afterwards that what was acknowledged is there. */
import { portOf } from '../../services/local/layout.ts';
import { connect } from '../../shared/client/index.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { framed } from '../../shared/rpc/server/output.ts';
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  KVService,
  LeaseService,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchCreateRequest,
  WatchService,
} from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { ProposerServiceService } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeRequest } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import { STREAMS } from './cases.ts';
import { allWork, drain, LoadConnection } from './load-connection.ts';
import type { Request } from './load-connection.ts';
import { makeValue, markValue } from './messages.ts';
import { at, CALL } from './sides.ts';
import type { Claimed } from './target.ts';
import { checkVersions, versionsAt } from './versions.ts';

/** Watches a load, and decides how long it runs. */
export interface Meter {
  /** Called for each answer, with its latency in milliseconds. */
  answered(ms: number): void;
  /** Called once the load runs. The load ends when this resolves. */
  hold(): Promise<void>;
}

/** Calls of etcd's API, which a connection makes one after the other, round and round. */
export interface Operation {
  readonly isStream?: boolean;
  readonly calls: readonly Call[];
}

export interface Call extends Request {
  /** The numbers of the keys that it changes. */
  readonly puts?: readonly number[];
  /** Judges the message of an answer. It is asked about a sample of them. */
  readonly isRight?: (answer: Buffer) => boolean;
}

export const KEYS = 1_000;
/** Far more than a learner keeps in its cache. */
export const MANY_KEYS = 100_000;
export const VALUE_BYTES = 64;
export const CONNECTIONS = 10;
export const WATCHERS = 1_000;

const LEASE_SECONDS = 36_000n;
/** After that, an event counts as lost. */
const EVENT_MS_MAX = 30_000;
const VALUE = new Uint8Array(VALUE_BYTES).fill(0x61);
const numbers = Array.from({ length: KEYS }, (_, i) => i);
const NAMES = numbers.map((number) => `bench/${String(number).padStart(4, '0')}`);
const keyOf = (number: number): Buffer => Buffer.from(NAMES[number] as string);
const manyKeyOf = (number: number): Buffer => Buffer.from(`many/${String(number).padStart(6, '0')}`);

function requestOf<T>(
  method: { readonly path: string; readonly requestSerialize: (request: T) => Buffer },
  request: T,
): Request {
  return { path: method.path, framed: framed(method.requestSerialize(request)) };
}

export function getOf(key: Buffer, serializable: boolean): Call {
  const isRight = (answer: Buffer): boolean => {
    const [found, ...more] = KVService.range.responseDeserialize(answer).kvs;
    return (
      found !== undefined && more.length === 0 && key.equals(found.key) && Buffer.compare(found.value, VALUE) === 0
    );
  };
  return { ...requestOf(KVService.range, RangeRequest.fromPartial({ key, serializable })), isRight };
}

export function renewalOf(ID: bigint): Call {
  const isRight = (answer: Buffer): boolean => {
    const renewed = LeaseService.leaseKeepAlive.responseDeserialize(answer);
    return renewed.ID === ID && renewed.TTL === LEASE_SECONDS;
  };
  return { ...requestOf(LeaseService.leaseKeepAlive, { ID }), isRight };
}

const putOf = (key: Buffer): PutRequest => PutRequest.fromPartial({ key, value: VALUE });
const putInTxn = (key: Buffer): RequestOp => ({ request: { $case: 'requestPut', value: putOf(key) } });
const putAll = (keys: readonly Buffer[]): TxnRequest => ({ compare: [], success: keys.map(putInTxn), failure: [] });
/** Puts a key if it exists, as all of them do. */
const txnOf = (number: number): TxnRequest =>
  TxnRequest.fromPartial({
    compare: [
      {
        key: keyOf(number),
        result: Compare_CompareResult.GREATER,
        target: Compare_CompareTarget.CREATE,
        targetUnion: { $case: 'createRevision', value: 0n },
      },
    ],
    success: [putInTxn(keyOf(number))],
  });

export const PUT: Operation = {
  calls: numbers.map((i) => ({ ...requestOf(KVService.put, putOf(keyOf(i))), puts: [i] })),
};
export const GET: Operation = { calls: numbers.map((i) => getOf(keyOf(i), false)) };
export const SERIALIZABLE_GET: Operation = { calls: numbers.map((i) => getOf(keyOf(i), true)) };
export const MIXED: Operation = { calls: numbers.map((i) => (i % 5 === 0 ? PUT : GET).calls[i]!) };
export const TRANSACTION: Operation = {
  calls: numbers.map((i) => ({ ...requestOf(KVService.txn, txnOf(i)), puts: [i] })),
};
export const RENEWAL: Operation = { isStream: true, calls: numbers.map((i) => renewalOf(BigInt(i + 1))) };

/** Transactions of so many puts each. */
export function putsTogether(count: number): Operation {
  const callOf = (number: number): Call => {
    const puts = numbers.slice(0, count).map((i) => (number * count + i) % KEYS);
    return { ...requestOf(KVService.txn, putAll(puts.map(keyOf))), puts };
  };
  return { calls: numbers.map(callOf) };
}

/** Linearizable gets of the keys that `prepareManyKeys` makes. */
export function getsOfManyKeys(): Operation {
  return { calls: Array.from({ length: MANY_KEYS }, (_, i) => getOf(manyKeyOf(i), false)) };
}

/** Makes MANY_KEYS further keys: 100 in a transaction, and 10 transactions at a time. */
export function prepareManyKeys(address: string): Promise<void> {
  return at(address, async (store) => {
    const write = async (lane: number): Promise<void> => {
      for (let from = 100 * lane; from < MANY_KEYS; from += 1_000)
        await store.unary(KVService.txn, putAll(numbers.slice(0, 100).map((i) => manyKeyOf(from + i))), CALL);
    };
    await Promise.all(numbers.slice(0, 10).map(write));
  });
}

/** Makes all keys, and a lease for each call of a renewal. */
export function prepareStore(address: string): Promise<void> {
  return at(address, async (store) => {
    for (let from = 0; from < KEYS; from += 100) {
      const some = numbers.slice(from, from + 100);
      await Promise.all(some.map((number) => store.unary(KVService.put, putOf(keyOf(number)), CALL)));
      await Promise.all(
        some.map((number) =>
          store.unary(LeaseService.leaseGrant, { ID: BigInt(number + 1), TTL: LEASE_SECONDS }, CALL),
        ),
      );
    }
  });
}

/** Keeps calls in flight at a prepared store. Resolves with wrong answers, and with what the members lack of the acknowledged puts, or have too often. */
export async function storeLoad(
  addresses: readonly string[],
  { calls, isStream = false }: Operation,
  inFlight: number,
  meter: Meter,
): Promise<string[]> {
  const expected = await versionsAt(addresses[0] ?? '', NAMES);
  // A run is too short for many keys. From the same start, each one would read what the one before has left in a cache.
  const start = Math.floor(Math.random() * calls.length);
  const callOf = (connection: number, number: number): Call =>
    calls[(start + number + (connection * calls.length) / CONNECTIONS) % calls.length]!;
  const onAnswer = (connection: number, number: number): void => {
    const { puts } = callOf(connection, number);
    if (puts !== undefined) for (const key of puts) expected[key] = (expected[key] as number) + 1;
  };
  const samples = { all: 0, wrong: 0 };
  const onSample = (connection: number, number: number, answer: Buffer): void => {
    samples.all++;
    if (callOf(connection, number).isRight?.(answer) === false) samples.wrong++;
  };
  await keepInFlight({ addresses, isStream, inFlight, request: callOf, onAnswer, onSample }, meter);
  const faults = await checkVersions(addresses, NAMES, expected);
  return samples.wrong === 0 ? faults : [...faults, `${samples.wrong} of ${samples.all} sampled answers are wrong`];
}

/** Keeps unary proposals in flight, spread over the proposers. Resolves with what each connection proposed, for `Target.verify`. */
export async function proposeLoad(
  proposers: readonly string[],
  log: string,
  inFlight: number,
  meter: Meter,
): Promise<Claimed[]> {
  const { path, framed: template } = proposalOf(log, VALUE);
  const valueAt = template.indexOf(VALUE);
  const request = (connection: number, number: number): Request => {
    const bytes = Buffer.from(template);
    markValue(bytes, valueAt, connection, number);
    return { path, framed: bytes };
  };
  const answers = await keepInFlight({ addresses: proposers, isStream: false, inFlight, request }, meter);
  return answers.map((proposed, worker) => ({ worker, proposed, failures: [] }));
}

interface Calls {
  readonly addresses: readonly string[];
  readonly isStream: boolean;
  /** Of all connections together: at most CONNECTIONS, or a multiple of that. */
  readonly inFlight: number;
  readonly request: (connection: number, number: number) => Request;
  readonly onAnswer?: (connection: number, number: number) => void;
  readonly onSample?: (connection: number, number: number, answer: Buffer) => void;
}

/** Resolves with the number of calls of each connection, once all are answered. Rejects if one is refused. */
async function keepInFlight(
  { addresses, isStream, inFlight, request, onAnswer, onSample }: Calls,
  meter: Meter,
): Promise<number[]> {
  const count = Math.min(CONNECTIONS, inFlight);
  const all: LoadConnection[] = [];
  const open = (connection: number, onEnd: (error: Error) => void): LoadConnection => {
    const began = new Map<number, number>();
    const load = {
      port: portOf(addresses[connection % addresses.length] as string),
      isTls: false,
      isStream,
      inFlight: inFlight / count,
      request: (number: number) => {
        began.set(number, performance.now());
        return request(connection, number);
      },
      onAnswer: (number: number) => {
        meter.answered(performance.now() - (began.get(number) as number));
        began.delete(number);
        onAnswer?.(connection, number);
      },
      onSample: (number: number, answer: Buffer) => onSample?.(connection, number, answer),
    };
    return new LoadConnection(load, onEnd);
  };
  const run = async (): Promise<void> => {
    await allWork(all);
    await meter.hold();
    await drain(all);
  };
  try {
    await new Promise<void>((resolve, reject) => {
      for (let i = 0; i < count; i++) all.push(open(i, reject));
      run().then(resolve, reject);
    });
    return all.map(({ answers }) => answers);
  } finally {
    for (const connection of all) connection.close();
  }
}

/**
 * Keeps the windows of STREAMS streams full, with Synod's own client. That puts the values for which there is room into one message, up
 * to 500. Resolves with what each stream proposed, for `Target.verify`. Rejects if a value is refused.
 */
export async function streamLoad(proposers: readonly string[], log: string, meter: Meter): Promise<Claimed[]> {
  const client = connect({ proposers, timeoutMs: CALL.timeoutMs });
  try {
    const streams = Array.from({ length: STREAMS }, (_, worker) => new FullStream(client, log, worker, meter));
    const hold = async (): Promise<void> => {
      await Promise.all(streams.map(({ answered }) => answered));
      await meter.hold();
      for (const stream of streams) stream.stop();
    };
    const [claimed] = await Promise.all([Promise.all(streams.map((stream) => stream.run())), hold()]);
    return claimed;
  } finally {
    client.close();
  }
}

/** More than a stream has values without an answer. */
const RING = 4_096;

class FullStream {
  /** Resolves with the first answer. */
  readonly answered: Promise<void>;
  readonly #stream: ReturnType<SynodClient['proposeStream']>;
  readonly #worker: number;
  /** When a value was given to the stream, by its sequence number. */
  readonly #began = new Float64Array(RING);
  #isStopped = false;

  constructor(client: SynodClient, log: string, worker: number, meter: Meter) {
    let onAnswered = (): void => undefined;
    this.answered = new Promise((resolve) => (onAnswered = resolve));
    this.#worker = worker;
    this.#stream = client.proposeStream(log, {
      onAnswer: ({ kind, firstSequence, count }) => {
        if (kind !== 'chosen') return;
        const now = performance.now();
        for (let i = 0; i < count; i++) meter.answered(now - (this.#began[(firstSequence + i) % RING] as number));
        onAnswered();
      },
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  async run(): Promise<Claimed> {
    let proposed = 0;
    while (!this.#isStopped) {
      const value = makeValue(this.#worker, proposed++, VALUE_BYTES);
      if (!this.#stream.tryWrite(value)) await this.#stream.write([value]);
      this.#began[proposed % RING] = performance.now();
    }
    await this.#stream.finish();
    return { worker: this.#worker, proposed, failures: [] };
  }
}

/** One writer, who waits until every watcher has heard of the change. Resolves with a fault if a watcher hears of one twice, or not within 30 s. */
export async function watchersLoad(addresses: readonly string[], meter: Meter): Promise<string[]> {
  const key = Buffer.from('watched');
  const value = WatchCreateRequest.fromPartial({ key });
  const request = requestOf(WatchService.watch, { requestUnion: { $case: 'createRequest', value } });
  const all: LoadConnection[] = [];
  let left = WATCHERS;
  let onAll = (): void => undefined;
  let onEnd = (_: Error): void => undefined;
  const writer = { isOver: false, changes: 0, unheard: 0 };
  let deadline: NodeJS.Timeout | undefined;
  /** Until each watcher has got one message more, or the deadline ends the load. */
  const heard = (): Promise<void> =>
    new Promise<void>((resolve, reject) => {
      left = WATCHERS;
      [onAll, onEnd] = [resolve, reject];
      deadline = setTimeout(() => {
        [writer.isOver, writer.unheard] = [true, left];
        resolve();
      }, EVENT_MS_MAX);
    }).finally(() => clearTimeout(deadline));
  const onAnswer = (): void => {
    if (--left === 0) onAll();
  };
  try {
    const created = heard();
    for (let i = 0; i < WATCHERS; i++) {
      const port = portOf(addresses[i % addresses.length] as string);
      const load = { port, isTls: false, isStream: true, inFlight: 1, calls: 1, request: () => request, onAnswer };
      all.push(new LoadConnection(load, (error) => onEnd(error)));
    }
    await created;
    const written = at(addresses[0] ?? '', async (store) => {
      for (; !writer.isOver; writer.changes++) {
        const began = performance.now();
        await Promise.all([heard(), store.unary(KVService.put, putOf(key), CALL)]);
        meter.answered(performance.now() - began);
      }
    });
    await Promise.all([written, meter.hold().finally(() => (writer.isOver = true))]);
  } finally {
    clearTimeout(deadline);
    for (const connection of all) connection.close();
  }
  if (writer.unheard > 0) return [`${writer.unheard} of ${WATCHERS} watchers heard nothing for ${EVENT_MS_MAX} ms`];
  // The first message says that the watch is created.
  const wrong = all.filter(({ answers }) => answers !== 1 + writer.changes).length;
  return wrong === 0 ? [] : [`${wrong} of ${WATCHERS} watchers did not hear of each change once`];
}

/** A call of Propose without a client of its own, so the same bytes are another proposal each time. */
function proposalOf(log: string, payload: Uint8Array): Request {
  const { path, requestSerialize } = ProposerServiceService.propose;
  const request: ProposeRequest = {
    header: undefined,
    log,
    protocol: 0,
    payload,
    client: Buffer.alloc(0),
    session: 0,
    sequence: 0,
    acknowledged: 0,
    retry: false,
    decree: false,
  };
  return { path, framed: framed(requestSerialize(request)) };
}
