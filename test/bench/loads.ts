/** The loads of `bench compare` and `bench memory`. Each one checks afterwards that what was acknowledged is there. */
import { connect } from '../../shared/client/index.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { framed } from '../../shared/grpc-server/output.ts';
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
import { STREAMS } from './cases.ts';
import { LoadConnection } from './load-connection.ts';
import type { Request } from './load-connection.ts';
import { makeValue, markValue } from './messages.ts';
import { proposalOf } from './propose.ts';
import { at, CALL } from './sides.ts';
import type { Claimed } from './target.ts';
import { wait } from './workers.ts';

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
  /** `puts`: the numbers of the keys that a call changes. */
  readonly calls: readonly (Request & { readonly puts: readonly number[] })[];
}

export const KEYS = 1_000;
export const VALUE_BYTES = 64;
export const CONNECTIONS = 10;
export const WATCHERS = 1_000;

const VALUE = new Uint8Array(VALUE_BYTES).fill(0x61);
const numbers = Array.from({ length: KEYS }, (_, i) => i);
const keyOf = (number: number): Uint8Array => Buffer.from(`bench/${String(number).padStart(4, '0')}`);
const ALL_KEYS = RangeRequest.fromPartial({ key: keyOf(0), rangeEnd: keyOf(KEYS), keysOnly: true });
const portOf = (address = ''): number => Number(address.split(':').at(-1));

function callsOf<T>(
  method: { readonly path: string; readonly requestSerialize: (request: T) => Buffer },
  request: (number: number) => T,
  puts: (number: number) => number[] = () => [],
): Operation['calls'] {
  return numbers.map((number) => ({
    path: method.path,
    framed: framed(method.requestSerialize(request(number))),
    puts: puts(number),
  }));
}

const putOf = (number: number): PutRequest => PutRequest.fromPartial({ key: keyOf(number), value: VALUE });
const putInTxn = (number: number): RequestOp => ({ request: { $case: 'requestPut', value: putOf(number) } });
const getOf = (serializable: boolean) => (number: number) =>
  RangeRequest.fromPartial({ key: keyOf(number), serializable });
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
    success: [putInTxn(number)],
  });

export const PUT: Operation = { calls: callsOf(KVService.put, putOf, (number) => [number]) };
export const GET: Operation = { calls: callsOf(KVService.range, getOf(false)) };
export const SERIALIZABLE_GET: Operation = { calls: callsOf(KVService.range, getOf(true)) };
export const MIXED: Operation = { calls: numbers.map((i) => (i % 5 === 0 ? PUT : GET).calls[i]!) };
export const TRANSACTION: Operation = { calls: callsOf(KVService.txn, txnOf, (number) => [number]) };
export const RENEWAL: Operation = {
  isStream: true,
  calls: callsOf(LeaseService.leaseKeepAlive, (number) => ({ ID: BigInt(number + 1) })),
};

/** Transactions of so many puts each. */
export function putsTogether(count: number): Operation {
  const keys = (number: number): number[] => numbers.slice(0, count).map((i) => (number * count + i) % KEYS);
  const txn = (number: number): TxnRequest => ({ compare: [], success: keys(number).map(putInTxn), failure: [] });
  return { calls: callsOf(KVService.txn, txn, keys) };
}

/** Makes all keys, and a lease for each call of a renewal. */
export function prepareStore(address: string): Promise<void> {
  return at(address, async (store) => {
    for (let from = 0; from < KEYS; from += 100) {
      const some = numbers.slice(from, from + 100);
      await Promise.all(some.map((number) => store.unary(KVService.put, putOf(number), CALL)));
      await Promise.all(
        some.map((number) => store.unary(LeaseService.leaseGrant, { ID: BigInt(number + 1), TTL: 36_000n }, CALL)),
      );
    }
  });
}

/** Keeps calls in flight at a prepared store. Resolves with what the members lack of the acknowledged puts, or have too often. */
export async function storeLoad(
  addresses: readonly string[],
  { calls, isStream = false }: Operation,
  inFlight: number,
  meter: Meter,
): Promise<string[]> {
  const expected = await versionsAt(addresses[0] ?? '');
  const callOf = (connection: number, number: number): Operation['calls'][number] =>
    calls[(number + (connection * KEYS) / CONNECTIONS) % KEYS]!;
  const onAnswer = (connection: number, number: number): void => {
    for (const key of callOf(connection, number).puts) expected[key] = (expected[key] as number) + 1;
  };
  await keepInFlight({ addresses, isStream, inFlight, request: callOf, onAnswer }, meter);
  const found = await Promise.all(addresses.map(versionsAt));
  return addresses.flatMap((address, i) => versionFaults(expected, found[i] ?? [], address));
}

/** How often each key was put since it was created, by a linearizable read. */
async function versionsAt(address: string): Promise<number[]> {
  const { kvs } = await at(address, (store) => store.unary(KVService.range, ALL_KEYS, CALL));
  return kvs.map(({ version }) => Number(version));
}

/** Compares, key by key, the versions that the acknowledged puts lead to with those that a member has. Empty if they are equal. */
export function versionFaults(expected: readonly number[], found: readonly number[], address: string): string[] {
  if (found.length !== KEYS) return [`${address} has ${found.length} of ${KEYS} keys`];
  const differences = found.map((version, key) => version - (expected[key] ?? 0));
  const missing = differences.reduce((sum, difference) => sum + Math.max(0, -difference), 0);
  const surplus = differences.reduce((sum, difference) => sum + Math.max(0, difference), 0);
  return [
    ...(missing === 0 ? [] : [`${missing} acknowledged puts are missing at ${address}`]),
    ...(surplus === 0 ? [] : [`${surplus} puts more than were acknowledged took effect at ${address}`]),
  ];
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
}

/** Resolves with the number of calls of each connection, once all are answered. Rejects if one is refused. */
async function keepInFlight(
  { addresses, isStream, inFlight, request, onAnswer }: Calls,
  meter: Meter,
): Promise<number[]> {
  const count = Math.min(CONNECTIONS, inFlight);
  const all: LoadConnection[] = [];
  const open = (connection: number, onEnd: (error: Error) => void): LoadConnection => {
    const began = new Map<number, number>();
    const load = {
      port: portOf(addresses[connection % addresses.length]),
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
    };
    return new LoadConnection(load, onEnd);
  };
  const run = async (): Promise<void> => {
    while (all.some(({ answers }) => answers === 0)) await wait(10);
    await meter.hold();
    for (const connection of all) connection.stop();
    while (all.some(({ answers, begun }) => answers < begun)) await wait(10);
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

/** One writer, who waits until every watcher has heard of the change. Resolves with faults, as `storeLoad` does. */
export async function watchersLoad(addresses: readonly string[], meter: Meter): Promise<string[]> {
  const key = Buffer.from('watched');
  const value = WatchCreateRequest.fromPartial({ key });
  const message = WatchService.watch.requestSerialize({ requestUnion: { $case: 'createRequest', value } });
  const request = { path: WatchService.watch.path, framed: framed(message) };
  const all: LoadConnection[] = [];
  let left = WATCHERS;
  let onAll = (): void => undefined;
  let onEnd = (_: Error): void => undefined;
  /** Until each watcher has got one message more. */
  const heard = (): Promise<void> =>
    new Promise((resolve, reject) => {
      left = WATCHERS;
      [onAll, onEnd] = [resolve, reject];
    });
  const onAnswer = (): void => {
    if (--left === 0) onAll();
  };
  const writer = { isOver: false, changes: 0 };
  try {
    const created = heard();
    for (let i = 0; i < WATCHERS; i++) {
      const port = portOf(addresses[i % addresses.length]);
      const load = { port, isTls: false, isStream: true, inFlight: 1, calls: 1, request: () => request, onAnswer };
      all.push(new LoadConnection(load, (error) => onEnd(error)));
    }
    await created;
    const written = at(addresses[0] ?? '', async (store) => {
      for (; !writer.isOver; writer.changes++) {
        const began = performance.now();
        await Promise.all([heard(), store.unary(KVService.put, PutRequest.fromPartial({ key, value: VALUE }), CALL)]);
        meter.answered(performance.now() - began);
      }
    });
    await Promise.all([written, meter.hold().finally(() => (writer.isOver = true))]);
  } finally {
    for (const connection of all) connection.close();
  }
  // The first message says that the watch is created.
  const wrong = all.filter(({ answers }) => answers !== 1 + writer.changes).length;
  return wrong === 0 ? [] : [`${wrong} of ${WATCHERS} watchers did not hear of each change once`];
}
