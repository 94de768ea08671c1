/** The loads of `bench compare` and `bench memory`. Each one checks afterwards that what was acknowledged is there. */
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { portOf } from '../../services/local/layout.ts';
import { connect } from '../../shared/client/index.ts';
import type { SynodClient, TlsFiles } from '../../shared/client/index.ts';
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
import type { Load, Request } from './load-connection.ts';
import { makeValue, markValue } from './messages.ts';
import { at, CALL } from './sides.ts';
import type { Store } from './sides.ts';
import type { Claimed } from './target.ts';
import { checkRevisions, checkVersions, revisionAt, versionsAt } from './versions.ts';

/** Watches a load, and decides how long it runs. */
export interface Meter {
  /** Called for each answer, with its latency in milliseconds. */
  answered(ms: number): void;
  /** Called once the load runs. The load ends when this resolves. */
  hold(): Promise<void>;
}

/** Calls of etcd's API. */
export interface Operation {
  readonly isStream?: boolean;
  /** The keys whose versions are checked. */
  readonly checked: readonly string[];
  /** The call with this number on this connection. */
  readonly next: (connection: number, number: number) => Call;
}

export interface Call extends Request {
  /** Only if it writes: the indexes in `checked` of the keys that it changes. */
  readonly puts?: readonly number[];
  /** Judges the message of an answer. It is asked about a sample of them. */
  readonly isRight?: (answer: Buffer) => boolean;
}

/** Calls in flight, of all connections together: at most CONNECTIONS, or a multiple of that. Or a steady rate. */
export type Pace = number | { readonly perSecond: number };

export const KEYS = 1_000;
export const CONNECTIONS = 10;
export const WATCHERS = 1_000;

const LEASES = 20_000;
/** A steady load looks so often for calls that are due. */
const PACE_MS = 2;
const LEASE_SECONDS = 36_000n;
/** After that, an event counts as lost. */
const EVENT_MS_MAX = 30_000;
const VALUE = Buffer.alloc(64, 'a');
const numbers = Array.from({ length: KEYS }, (_, i) => i);
const NAMES = numbers.map((number) => `bench/${String(number).padStart(4, '0')}`);
const keyOf = (number: number): Buffer => Buffer.from(NAMES[number] as string);

export function requestOf<T>(
  method: { readonly path: string; readonly requestSerialize: (request: T) => Buffer },
  request: T,
): Request {
  return { path: method.path, framed: framed(method.requestSerialize(request)) };
}

export function getOf(key: Buffer): Call {
  const isRight = (answer: Buffer): boolean => {
    const [found, ...more] = KVService.range.responseDeserialize(answer).kvs;
    return (
      found !== undefined && more.length === 0 && key.equals(found.key) && Buffer.compare(found.value, VALUE) === 0
    );
  };
  return { ...requestOf(KVService.range, RangeRequest.fromPartial({ key })), isRight };
}

export function renewalOf(ID: bigint): Call {
  const isRight = (answer: Buffer): boolean => {
    const renewed = LeaseService.leaseKeepAlive.responseDeserialize(answer);
    return renewed.ID === ID && renewed.TTL === LEASE_SECONDS;
  };
  return { ...requestOf(LeaseService.leaseKeepAlive, { ID }), isRight };
}

const putOf = (key: Buffer, value: Buffer = VALUE): PutRequest => PutRequest.fromPartial({ key, value });
const inTxn = (value: PutRequest): RequestOp => ({ request: { $case: 'requestPut', value } });

/** One transaction that puts all these keys. */
export function putAll(keys: readonly Buffer[], value: Buffer = VALUE): Request {
  return requestOf(KVService.txn, { compare: [], success: keys.map((key) => inTxn(putOf(key, value))), failure: [] });
}

/**
 * As Kubernetes updates an object: compare its `mod_revision`, then put it, or else read it. It compares with 0, and
 * not with the last revision, so that the generator need not decode each answer.
 */
export function updateOf(key: Buffer): Call {
  const txn = TxnRequest.fromPartial({
    compare: [
      {
        key,
        result: Compare_CompareResult.GREATER,
        target: Compare_CompareTarget.MOD,
        targetUnion: { $case: 'modRevision', value: 0n },
      },
    ],
    success: [inTxn(putOf(key, Buffer.alloc(4_096, 'a')))],
    failure: [{ request: { $case: 'requestRange', value: RangeRequest.fromPartial({ key }) } }],
  });
  return { ...requestOf(KVService.txn, txn), isRight: (answer) => KVService.txn.responseDeserialize(answer).succeeded };
}

const leaseIds = Array.from({ length: LEASES }, (_, i) => BigInt(i + 1));

const PUT_CALLS = numbers.map((i) => ({ ...requestOf(KVService.put, putOf(keyOf(i))), puts: [i] }));

/** Puts of 64 B that go round KEYS keys. */
export const PUT = inTurn(PUT_CALLS);
export const RENEWAL: Operation = { ...inTurn(leaseIds.map(renewalOf)), checked: [], isStream: true };

/** Each connection makes these calls one after the other, round and round, and begins at a place of its own. */
function inTurn(calls: readonly Call[]): Operation {
  const next = (connection: number, number: number): Call =>
    calls[(number + (connection * calls.length) / CONNECTIONS) % calls.length]!;
  return { checked: NAMES, next };
}

/** Transactions of so many puts each. */
export function putsTogether(count: number): Operation {
  const callOf = (number: number): Call => {
    const puts = numbers.slice(0, count).map((i) => (number * count + i) % KEYS);
    return { ...putAll(puts.map(keyOf)), puts };
  };
  return inTurn(numbers.map(callOf));
}

/** Makes all keys. */
export async function prepareStore(store: Store): Promise<void> {
  await callAll(store, PUT_CALLS, 100);
}

/** Grants the leases of RENEWAL. */
export async function prepareLeases(store: Store): Promise<void> {
  const grants = leaseIds.map((ID) => requestOf(LeaseService.leaseGrant, { ID, TTL: LEASE_SECONDS }));
  await callAll(store, grants, 200);
}

/** How a connection reaches the member with this number, counted round and round. */
function reach({ addresses, tls }: Store, number: number): Pick<Load, 'port' | 'isTls' | 'secureContext'> {
  const read = (file: string | undefined): Buffer | undefined => (file === undefined ? file : readFileSync(file));
  const secureContext = tls && createSecureContext({ cert: read(tls.cert), key: read(tls.key) });
  return { port: portOf(addresses[number % addresses.length] as string), isTls: tls !== undefined, secureContext };
}

/** Makes each call once, on one connection. Resolves with a sample of the answers, the first among them, by number. */
export function callAll(store: Store, calls: readonly Request[], inFlight: number): Promise<Map<number, Buffer>> {
  const samples = new Map<number, Buffer>();
  let connection: LoadConnection;
  return new Promise<typeof samples>((resolve, reject) => {
    const load: Load = {
      ...reach(store, 0),
      isStream: false,
      inFlight,
      calls: calls.length,
      request: (number) => calls[number] as Request,
      onSample: (number, answer) => samples.set(number, answer),
      onAnswer: () => {
        if (connection.answers === calls.length) resolve(samples);
      },
    };
    connection = new LoadConnection(load, reject);
  }).finally(() => connection.close());
}

/** Keeps calls in flight at a prepared store. Resolves with wrong answers, and with what the members lack of the acknowledged puts, or have too often. */
export async function storeLoad(
  store: Store,
  { checked, next, isStream = false }: Operation,
  pace: Pace,
  meter: Meter,
): Promise<string[]> {
  const [first = ''] = store.addresses;
  const expected = await versionsAt(first, checked, store.tls);
  let revision = await revisionAt(first, store.tls);
  const unanswered = new Map<number, Call>();
  const idOf = (connection: number, number: number): number => number * CONNECTIONS + connection;
  const request = (connection: number, number: number): Call => {
    const call = next(connection, number);
    unanswered.set(idOf(connection, number), call);
    return call;
  };
  const onAnswer = (connection: number, number: number): void => {
    const { puts } = unanswered.get(idOf(connection, number)) as Call;
    unanswered.delete(idOf(connection, number));
    if (puts === undefined) return;
    revision++;
    for (const key of puts) expected[key] = (expected[key] as number) + 1;
  };
  const samples = { all: 0, wrong: 0 };
  const onSample = (connection: number, number: number, answer: Buffer): void => {
    samples.all++;
    if (unanswered.get(idOf(connection, number))?.isRight?.(answer) === false) samples.wrong++;
  };
  await keepInFlight({ store, isStream, pace, request, onAnswer, onSample }, meter);
  const faults = [...(await checkRevisions(store, revision)), ...(await checkVersions(store, checked, expected))];
  return samples.wrong === 0 ? faults : [...faults, `${samples.wrong} of ${samples.all} sampled answers are wrong`];
}

interface Proposing {
  readonly tls?: TlsFiles | undefined;
  readonly valueBytes?: number;
}

/** Keeps 1,000 unary proposals in flight, spread over the proposers. Resolves with what each connection proposed, for `Target.verify`. */
export async function proposeLoad(
  proposers: readonly string[],
  log: string,
  meter: Meter,
  { tls, valueBytes = VALUE.length }: Proposing = {},
): Promise<Claimed[]> {
  const value = Buffer.alloc(valueBytes, 'a');
  const { path, framed: template } = proposalOf(log, value);
  const valueAt = template.indexOf(value);
  const request = (connection: number, number: number): Request => {
    const bytes = Buffer.from(template);
    markValue(bytes, valueAt, connection, number);
    return { path, framed: bytes };
  };
  const answers = await keepInFlight(
    { store: { addresses: proposers, tls }, isStream: false, pace: 1_000, request },
    meter,
  );
  return answers.map((proposed, worker) => ({ worker, proposed, failures: [] }));
}

interface Calls {
  readonly store: Store;
  readonly isStream: boolean;
  readonly pace: Pace;
  readonly request: (connection: number, number: number) => Request;
  readonly onAnswer?: (connection: number, number: number) => void;
  readonly onSample?: (connection: number, number: number, answer: Buffer) => void;
}

/** Resolves with the number of calls of each connection, once all are answered. Rejects if one is refused. */
async function keepInFlight(
  { store, isStream, pace, request, onAnswer, onSample }: Calls,
  meter: Meter,
): Promise<number[]> {
  // A single client, or a steady one, has a connection to each member, and calls them in turn.
  const isInTurn = typeof pace !== 'number' || pace === 1;
  const count = isInTurn ? store.addresses.length : Math.min(CONNECTIONS, pace);
  const all: LoadConnection[] = [];
  let turns = 0;
  const callNext = (): void => all[turns++ % count]?.add(1);
  const open = (connection: number, onEnd: (error: Error) => void): LoadConnection => {
    const began = new Map<number, number>();
    const load = {
      ...reach(store, connection),
      isStream,
      ...(isInTurn ? { inFlight: 0, calls: 0 } : { inFlight: pace / count }),
      request: (number: number) => {
        began.set(number, performance.now());
        return request(connection, number);
      },
      onAnswer: (number: number) => {
        meter.answered(performance.now() - (began.get(number) as number));
        began.delete(number);
        onAnswer?.(connection, number);
        if (pace === 1) callNext();
      },
      onSample: (number: number, answer: Buffer) => onSample?.(connection, number, answer),
    };
    return new LoadConnection(load, onEnd);
  };
  const startedAt = performance.now();
  const addDue = (perSecond: number): void => {
    const due = Math.floor((perSecond * (performance.now() - startedAt)) / 1_000);
    while (turns < due) callNext();
  };
  const pacing = typeof pace === 'number' ? undefined : setInterval(addDue, PACE_MS, pace.perSecond);
  const run = async (): Promise<void> => {
    await allWork(all);
    await meter.hold();
    await drain(all);
  };
  try {
    await new Promise<void>((resolve, reject) => {
      for (let i = 0; i < count; i++) all.push(open(i, reject));
      if (pace === 1) callNext();
      run().then(resolve, reject);
    });
    return all.map(({ answers }) => answers);
  } finally {
    clearInterval(pacing);
    for (const connection of all) connection.close();
  }
}

/**
 * Keeps the windows of STREAMS streams full, with Synod's own client. That puts the values for which there is room into one message, up
 * to 500. Resolves with what each stream proposed, for `Target.verify`. Rejects if a value is refused.
 */
export async function streamLoad(
  proposers: readonly string[],
  log: string,
  meter: Meter,
  { tls, valueBytes = VALUE.length }: Proposing = {},
): Promise<Claimed[]> {
  const client = connect({ proposers, tls, timeoutMs: CALL.timeoutMs });
  try {
    const streams = Array.from({ length: STREAMS }, (_, worker) => new FullStream(client, log, worker, meter));
    const hold = async (): Promise<void> => {
      await Promise.all(streams.map(({ answered }) => answered));
      await meter.hold();
      for (const stream of streams) stream.stop();
    };
    const [claimed] = await Promise.all([Promise.all(streams.map((stream) => stream.run(valueBytes))), hold()]);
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

  async run(valueBytes: number): Promise<Claimed> {
    let proposed = 0;
    while (!this.#isStopped) {
      const value = makeValue(this.#worker, proposed++, valueBytes);
      if (!this.#stream.tryWrite(value)) await this.#stream.write([value]);
      this.#began[proposed % RING] = performance.now();
    }
    await this.#stream.finish();
    return { worker: this.#worker, proposed, failures: [] };
  }
}

/** One writer, who waits until every watcher has heard of the change. Resolves with a fault if a watcher hears of one twice, or not within 30 s. */
export async function watchersLoad(store: Store, meter: Meter, valueBytes = VALUE.length): Promise<string[]> {
  const key = Buffer.from('watched');
  const put = putOf(key, Buffer.alloc(valueBytes, 'a'));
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
      const load = { ...reach(store, i), isStream: true, inFlight: 1, calls: 1, request: () => request, onAnswer };
      all.push(new LoadConnection(load, (error) => onEnd(error)));
    }
    await created;
    const written = at(store.addresses[0] ?? '', store.tls, async (member) => {
      for (; !writer.isOver; writer.changes++) {
        const began = performance.now();
        await Promise.all([heard(), member.unary(KVService.put, put, CALL)]);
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
