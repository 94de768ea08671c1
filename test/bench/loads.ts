/** The loads of `bench compare` and `bench memory`. After each load, the acknowledged writes are verified. */
import { readFileSync } from 'node:fs';
import { createSecureContext } from 'node:tls';
import { portOf } from '../../services/local/layout.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient, TlsFiles } from '#shared/client/index.ts';
import { framed } from '#shared/rpc/server/output.ts';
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
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeRequest } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { STREAMS } from './cases.ts';
import { allWork, drain, LoadConnection } from './load-connection.ts';
import type { Load, Request } from './load-connection.ts';
import { makeValue, markValue } from './messages.ts';
import { at, CALL } from './sides.ts';
import type { Store } from './sides.ts';
import type { Claimed } from './target.ts';
import { checkRevisions, checkVersions, revisionAt, versionsAt } from './versions.ts';

/** Observes a load's responses, and decides how long the load runs. */
export interface Meter {
  /** Called for each answer, with its latency in milliseconds. */
  answered(ms: number): void;
  /** Called once the load is running. The load ends when the promise resolves. */
  hold(): Promise<void>;
}

/** A generator of calls to etcd's API. */
export interface Operation {
  readonly isStream?: boolean;
  /** The keys whose versions are checked. */
  readonly checked: readonly string[];
  /** Returns the call with this number for this connection. */
  readonly next: (connection: number, number: number) => Call;
}

export interface Call extends Request {
  /** Set only for writes: the indexes in `checked` of the keys that the call changes. */
  readonly puts?: readonly number[];
  /** Checks a response. Only a sample of the responses is checked. */
  readonly isRight?: (answer: Buffer) => boolean;
}

/**
 * Either a steady rate, or the total number of calls in flight. That number must be at most CONNECTIONS, or a multiple
 * of it.
 */
export type Pace = number | { readonly perSecond: number };

export const KEYS = 1_000;
export const CONNECTIONS = 10;
export const WATCHERS = 1_000;

const LEASES = 20_000;
/** How often a load with a steady rate sends the calls that are due. */
const PACE_MS = 2;
const LEASE_SECONDS = 36_000n;
/** A watch event that takes longer than this counts as lost. */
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
 * Builds an update in the style of Kubernetes: compare the key's `mod_revision`, then put it, or else read it. The
 * comparison is with 0 rather than the last revision, so that the generator need not decode each response.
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

/** Puts of 64 B that cycle through KEYS keys. */
export const PUT = inTurn(PUT_CALLS);
export const RENEWAL: Operation = { ...inTurn(leaseIds.map(renewalOf)), checked: [], isStream: true };

/** Returns an operation in which each connection cycles through `calls`, starting at a different offset. */
function inTurn(calls: readonly Call[]): Operation {
  const next = (connection: number, number: number): Call =>
    calls[(number + (connection * calls.length) / CONNECTIONS) % calls.length]!;
  return { checked: NAMES, next };
}

/** Returns an operation of transactions with `count` puts each. */
export function putsTogether(count: number): Operation {
  const callOf = (number: number): Call => {
    const puts = numbers.slice(0, count).map((i) => (number * count + i) % KEYS);
    return { ...putAll(puts.map(keyOf)), puts };
  };
  return inTurn(numbers.map(callOf));
}

/** Creates all KEYS keys. */
export async function prepareStore(store: Store): Promise<void> {
  await callAll(store, PUT_CALLS, 100);
}

/** Grants the leases that RENEWAL renews. */
export async function prepareLeases(store: Store): Promise<void> {
  const grants = leaseIds.map((ID) => requestOf(LeaseService.leaseGrant, { ID, TTL: LEASE_SECONDS }));
  await callAll(store, grants, 200);
}

/** Returns the connection settings for the member with this number, modulo the number of members. */
function reach({ addresses, tls }: Store, number: number): Pick<Load, 'port' | 'isTls' | 'secureContext'> {
  const read = (file: string | undefined): Buffer | undefined => (file === undefined ? file : readFileSync(file));
  const secureContext = tls && createSecureContext({ cert: read(tls.cert), key: read(tls.key) });
  return { port: portOf(addresses[number % addresses.length] as string), isTls: tls !== undefined, secureContext };
}

/**
 * Makes each call once, on one connection. Returns a sample of the responses by call number, which includes the first.
 */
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

/**
 * Runs an operation against a prepared store, then verifies the store. Returns descriptions of wrong responses, and of
 * acknowledged puts that a member lacks or applied twice.
 */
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

/**
 * Keeps 1,000 unary proposals in flight, spread over the proposers. Returns what each connection proposed, for
 * `Target.verify`.
 */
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

/**
 * Sends calls until the meter ends the load, and waits for their responses. Returns each connection's number of calls.
 * Rejects if a call fails.
 */
async function keepInFlight(
  { store, isStream, pace, request, onAnswer, onSample }: Calls,
  meter: Meter,
): Promise<number[]> {
  // With a single client or a steady rate, open one connection to each member and rotate through them.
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
 * Keeps the windows of STREAMS streams full, using Synod's own client, which batches up to 500 values in a message.
 * Returns what each stream proposed, for `Target.verify`. Rejects if a value is refused.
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

/** The size of the ring buffer of send times. It must exceed the number of values that a stream can have in flight. */
const RING = 4_096;

class FullStream {
  /** Resolves when the stream's first value is chosen. */
  readonly answered: Promise<void>;
  readonly #stream: ReturnType<SynodClient['proposeStream']>;
  readonly #worker: number;
  /** The time at which each value was written to the stream, by sequence number modulo RING. */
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

/**
 * Runs one writer that waits after each put until all watchers have received the event. Reports a failure if a watcher
 * receives an event twice, or not within 30 s.
 */
export async function watchersLoad(store: Store, meter: Meter, valueBytes = VALUE.length): Promise<string[]> {
  const key = Buffer.from('watched');
  const put = putOf(key, Buffer.alloc(valueBytes, 'a'));
  const value = WatchCreateRequest.fromPartial({ key });
  const request = requestOf(WatchService.watch, { requestUnion: { $case: 'createRequest', value } });
  const all: LoadConnection[] = [];
  let left = WATCHERS;
  let onAll = (): void => undefined;
  let onEnd = (_: Error): void => undefined;
  const writer = { isOver: false, changes: 0, missed: 0 };
  let deadline: NodeJS.Timeout | undefined;
  /** Waits until every watcher has received one more message. On a timeout, it ends the load. */
  const nextMessages = (): Promise<void> =>
    new Promise<void>((resolve, reject) => {
      left = WATCHERS;
      [onAll, onEnd] = [resolve, reject];
      deadline = setTimeout(() => {
        [writer.isOver, writer.missed] = [true, left];
        resolve();
      }, EVENT_MS_MAX);
    }).finally(() => clearTimeout(deadline));
  const onAnswer = (): void => {
    if (--left === 0) onAll();
  };
  try {
    const created = nextMessages();
    for (let i = 0; i < WATCHERS; i++) {
      const load = { ...reach(store, i), isStream: true, inFlight: 1, calls: 1, request: () => request, onAnswer };
      all.push(new LoadConnection(load, (error) => onEnd(error)));
    }
    await created;
    const written = at(store.addresses[0] ?? '', store.tls, async (member) => {
      for (; !writer.isOver; writer.changes++) {
        const began = performance.now();
        await Promise.all([nextMessages(), member.unary(KVService.put, put, CALL)]);
        meter.answered(performance.now() - began);
      }
    });
    await Promise.all([written, meter.hold().finally(() => (writer.isOver = true))]);
  } finally {
    clearTimeout(deadline);
    for (const connection of all) connection.close();
  }
  if (writer.missed > 0) return [`${writer.missed} of ${WATCHERS} watchers heard nothing for ${EVENT_MS_MAX} ms`];
  // Each watcher gets one extra message first, which confirms that its watch was created.
  const wrong = all.filter(({ answers }) => answers !== 1 + writer.changes).length;
  return wrong === 0 ? [] : [`${wrong} of ${WATCHERS} watchers did not hear of each change once`];
}

/**
 * Builds a Propose request without a client id. It is not deduplicated, so the same bytes make a new proposal each
 * time.
 */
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
