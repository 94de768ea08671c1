/**
 * The public client. It proposes through any proposer and reads from any learner. R12: to make each proposal take
 * effect exactly once, it opens one session per log, and sends every attempt of a proposal with the same sequence
 * number.
 *
 *   const synod = connect({ proposers: ['127.0.0.1:7201', '127.0.0.1:7202'], learners: ['127.0.0.1:7301'] });
 *   const { slot } = await synod.propose('orders', 'hello');
 *   for await (const entry of synod.subscribe('orders')) console.log(entry.slot, entry.value);
 *
 * Every method rejects an invalid argument, such as a negative slot or an unknown option, at once with a TypeError.
 */
import type { Interceptor } from '@grpc/grpc-js';
import { SESSION_OVER } from '#shared/base/errors.ts';
import { LIMITS, SMALL_VALUE_BYTES } from '#shared/base/limits.ts';
import { newId, realClock, realRandom } from '#shared/process/clock.ts';
import { readBallot } from '#shared/wire/codec/fields.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Ballot as WireBallot, Header } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { AskResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { asOperator } from './local-clusters.ts';
import { securedBy } from './tls.ts';
import type {
  OpenSessionRequest,
  OpenSessionResponse,
  ProposeRequest,
  ProposeResponse,
  ProposeWithProgressResponse,
} from '#shared/wire/gen/synod/v1/proposer_service.ts';
import {
  ADDRESSES,
  CALL,
  CALLBACK,
  COUNT,
  DURATION,
  FILES,
  FLAG,
  POSITIVE,
  SIGNAL,
  SLOT,
  TEXT,
  USER,
  encodePayload,
  checkLog,
  checkOptions,
  checkRead,
  checkRequestId,
  oneOf,
} from './arguments.ts';
import type { Kinds } from './arguments.ts';
import { createCounter } from './counter.ts';
import { readEntry, readKnownProgress } from './entries.ts';
import { ClientError, onEnd } from './errors.ts';
import { ATTEMPT_MS } from './failures.ts';
import { withFirstCluster } from './first-cluster.ts';
import { ANY_CLIENT, LeaderSearch } from './leader-search.ts';
import { definitionOf, createMethods } from './machine/methods.ts';
import type { Emitted, EventOf, Machine, MachineClient } from './machine/types.ts';
import { defaultAddresses } from './addresses.ts';
import type { Addresses } from './addresses.ts';
import { ProposeStream } from './propose-stream.ts';
import { isAddress } from './locate.ts';
import { callMember } from './member-call.ts';
import type { Attempt, Call } from './retry.ts';
import { Routes } from './routes.ts';
import { Session, newClientKey } from './session.ts';
import { StoreClient } from './store/client.ts';
import { StoredConsumer } from './store/consumer.ts';
import { createElection, takeLease, takeLock } from './store/coordination.ts';
import { eventSource, logSource } from './store/sources.ts';
import { watchLatest, createStore, watchKeys } from './store/store.ts';
import type {
  Change,
  Consumer,
  ConsumerOptions,
  Election,
  ElectionOptions,
  EventConsumerOptions,
  KeyValue,
  Lease,
  LeaseOptions,
  Lock,
  Store,
  WatchOptions,
} from './store/types.ts';
import { createStream } from './streams.ts';
import { subscription } from './subscription.ts';
import type {
  AskOptions,
  Ballot,
  CallOptions,
  ClientOptions,
  Counter,
  DecideOptions,
  Decided,
  Entry,
  Executed,
  Page,
  Path,
  Proposed,
  ProposeOptions,
  ProposeStreamOptions,
  ReadOptions,
  RequestOptions,
  Stream,
  SubscribeOptions,
  ProgressOptions,
} from './types.ts';
import { Deadline } from './waiting.ts';
import { OPENING_BYTES, Window } from './window.ts';

const CONNECT: Kinds<ClientOptions> = {
  proposers: ADDRESSES,
  learners: ADDRESSES,
  stores: ADDRESSES,
  user: USER,
  cluster: TEXT,
  timeoutMs: DURATION,
  timeoutName: TEXT,
  attemptMs: DURATION,
  failFast: FLAG,
  tls: FILES,
  waitingMax: COUNT,
};
const REQUEST: Kinds<RequestOptions> = { ...CALL, requestId: TEXT };
const PROPOSE: Kinds<ProposeOptions> = { ...REQUEST, onProgress: CALLBACK, protocol: oneOf('multi', 'fast') };
const DECIDE: Kinds<DecideOptions> = { ...CALL, onProgress: CALLBACK, protocol: oneOf('basic', 'fast') };
const STREAM: Kinds<ProposeStreamOptions> = {
  onAnswer: CALLBACK,
  onProgress: CALLBACK,
  inFlightMax: POSITIVE,
  ...CALL,
};
const ASK: Kinds<AskOptions> = { ...CALL, linearizable: FLAG };
const READ: Kinds<ReadOptions> = { from: SLOT, to: SLOT, limit: COUNT, linearizable: FLAG, all: FLAG, ...CALL };
const SUBSCRIBE: Kinds<SubscribeOptions> = { from: SLOT, all: FLAG, onWaiting: CALLBACK, signal: SIGNAL };
const MACHINE = {
  must: 'the result of defineMachine',
  holds: (given: unknown) => 'definition' in (Object(given) as object),
};
const CONSUMER: Kinds<ConsumerOptions> = { log: TEXT, from: SLOT, signal: SIGNAL };
const EVENT_CONSUMER: Kinds<EventConsumerOptions<unknown>> = { events: MACHINE, from: SLOT, signal: SIGNAL };

const NO_SESSION = { session: 0, sequence: 0, acknowledged: 0 };
/**
 * The longest time, in milliseconds, that a call with a request id is retried. The last attempt must arrive before the
 * cluster forgets the id.
 */
const REQUEST_MS_MAX = LIMITS.requestIdMs - 60_000;

/**
 * Creates a client. It sends nothing before the first call. Throws INVALID_ARGUMENT for an invalid address.
 *
 * Without any address in the options, it finds the cluster by the same variables as synodctl:
 *
 * - in `SYNOD_ENDPOINTS`, such as `proposer=host:7201,learner=host:7301,store=host:2379`; a role may be named several
 *   times, and each address needs its port as a number, also after `dns:`;
 * - or else the local cluster of `synod start` or `npm start`, on the port base `SYNOD_PORT_BASE` (default 7000).
 *
 * If `SYNOD_ENDPOINT` is set, it gives the addresses of the store. `SYNOD_TLS_CA`, `SYNOD_TLS_CERT` and `SYNOD_TLS_KEY`
 * stand in for the option `tls`.
 */
export function connect(options: ClientOptions = {}): SynodClient {
  return new SynodClient(options);
}

/**
 * A client of one cluster, made by `connect`. A process needs only one. When a member fails, calls continue at another.
 * They reject with a ClientError, whose `outcome` says whether the call may have taken effect, or with a TypeError for
 * an invalid argument.
 */
export class SynodClient {
  /** The keys and values of the cluster. */
  readonly store: Store;
  readonly #stores: StoreClient;
  readonly #header: Header;
  readonly #options: Required<Omit<ClientOptions, 'cluster' | 'user' | keyof Addresses>>;
  readonly #proposers: Routes;
  readonly #learners: Routes;
  readonly #learnerAddresses: readonly string[];
  readonly #leaderSearch: LeaderSearch;
  /**
   * The session for each log, opened by the first proposal. R12: every session gets a new client id. With a reused id,
   * a leader that has not noticed the expiry might return the expired session, or another proposal might have opened
   * one already. Sequence numbers that start again at 1 would then be mistaken for retries.
   */
  readonly #sessions = new Map<string, Session>();
  readonly #window: Window;
  readonly #streams = new Set<ProposeStream>();

  /** @internal The `interceptors` apply to all calls. */
  constructor(options: ClientOptions, interceptors: readonly Interceptor[] = []) {
    checkOptions('connect', options, CONNECT);
    this.#options = {
      timeoutMs: options.timeoutMs ?? 5_000,
      timeoutName: options.timeoutName ?? 'timeoutMs',
      attemptMs: options.attemptMs ?? ATTEMPT_MS,
      failFast: options.failFast ?? false,
      waitingMax: options.waitingMax ?? 10_000,
    };
    this.#window = new Window(this.#options.attemptMs);
    const { proposers, learners, stores, findStores, tls } = resolveAddresses(options);
    const { header, connectOptions } = withFirstCluster(clientHeader(options.cluster));
    const passed = { interceptors: [...(connectOptions.interceptors ?? []), ...interceptors] };
    const routes = (role: 'proposer' | 'learner', addresses: readonly string[]): Routes =>
      new Routes(role, addresses, realRandom.next(), realClock, { ...passed, secured: securedBy(tls, role) });
    this.#header = header;
    this.#proposers = routes('proposer', proposers);
    this.#leaderSearch = new LeaderSearch(this.#proposers, this.#header);
    this.#learners = routes('learner', learners);
    this.#learnerAddresses = learners;
    const userAdvice = 'the store has users: give connect the option user: { name, password }';
    const { user } = options;
    const place = { ...this.#options, addresses: stores, find: findStores, tls, user, userAdvice, interceptors };
    this.#stores = new StoreClient(place);
    this.store = createStore(this.#stores);
  }

  /**
   * @internal The id of the cluster that this client is pinned to; empty until the options give it or a member answers.
   */
  get cluster(): string {
    return this.#header.cluster;
  }

  /**
   * Proposes a value for the next slot of a log; the first proposal creates the log. Strings are sent as UTF-8. The
   * value takes effect once, however often it is sent. Rejects with a ClientError: with outcome none, the value did not
   * take effect; with unknown, it may have.
   *
   * @example
   * ```js
   * const { slot } = await synod.propose('orders', 'two teas');
   * console.log('chosen for slot', slot);
   * ```
   */
  async propose(log: string, value: string | Uint8Array, options: ProposeOptions = {}): Promise<Proposed> {
    checkOptions('propose', options, PROPOSE);
    checkLog(log);
    const payload = encodePayload(value);
    const protocol = options.protocol === 'fast' ? Protocol.PROTOCOL_FAST : Protocol.PROTOCOL_MULTI;
    const deadline = this.#deadline(options);
    const { requestId } = options;
    if (requestId !== undefined) {
      const proposal = { log, payload, protocol, requestId, ...NO_SESSION, client: new Uint8Array(0), decree: false };
      return toProposed(await this.#propose(proposal, deadline, options), options);
    }
    for (let reopened = false; ; reopened = true) {
      const session = this.#sessions.get(log) ?? new Session(newClientKey(), this.#options.waitingMax);
      this.#sessions.set(log, session);
      const id = session.id ?? (await session.opened(() => this.#open(log, session, protocol, deadline), deadline));
      const sequence = session.tryBegin() ?? (await session.begin(deadline));
      try {
        const { client, acknowledged } = session;
        const proposal = {
          log,
          payload,
          protocol,
          client,
          session: id,
          sequence,
          acknowledged,
          decree: false,
        };
        return toProposed(await this.#propose(proposal, deadline, options), options);
      } catch (error) {
        if (!(error instanceof ClientError) || !SESSION_OVER.has(error.code)) throw error;
        // The session has expired. With outcome none, the proposal did not take effect in it, so it may be sent once
        // more in a new session. Another call may already have replaced the session.
        if (this.#sessions.get(log) === session) this.#sessions.delete(log);
        if (error.outcome === 'unknown' || reopened) throw error;
      } finally {
        session.end(sequence);
      }
    }
  }

  /**
   * Decides the value of slot 0 of a log that is used for nothing else (a decree), by Basic or Fast Paxos. Resolves
   * with the chosen value, which may be another client's. It is safe to repeat, whatever the outcome was.
   *
   * @example
   * ```js
   * await synod.decide('lunch', 'soup');
   * const { value, own } = await synod.decide('lunch', 'salad');
   * console.log(Buffer.from(value).toString(), own); // soup false
   * ```
   */
  async decide(log: string, value: string | Uint8Array, options: DecideOptions = {}): Promise<Decided> {
    checkOptions('decide', options, DECIDE);
    checkLog(log);
    const payload = encodePayload(value);
    // Use a new client id for each call, so that the answer says whether this very value was chosen, and not another
    // one from the same client.
    const client = Buffer.from(newId(), 'hex');
    const protocol = options.protocol === 'fast' ? Protocol.PROTOCOL_FAST : Protocol.PROTOCOL_BASIC;
    const proposal = { log, payload, protocol, client, ...NO_SESSION, decree: true };
    const answer = await this.#propose(proposal, this.#deadline(options), options);
    return { ...toProposed(answer, options), value: answer.payload, own: answer.own };
  }

  /**
   * Opens a stream that pipelines many values to one log, which is faster than `propose`. See ProposeStream.
   *
   * @example
   * ```js
   * const stream = synod.proposeStream('readings');
   * await stream.write(['17.5', '17.9', '18.4']);
   * await stream.finish();
   * ```
   */
  proposeStream(log: string, options: ProposeStreamOptions = {}): ProposeStream {
    checkOptions('proposeStream', options, STREAM);
    checkLog(log);
    const { signal } = options;
    const stream = new ProposeStream({
      ...options,
      routes: this.#proposers,
      leaderSearch: this.#leaderSearch,
      header: this.#header,
      log,
      attemptMs: this.#options.attemptMs,
      timeoutName: this.#options.timeoutName,
      failFast: this.#options.failFast,
      onClosed: () => {
        this.#streams.delete(stream);
        signal?.removeEventListener('abort', close);
      },
    });
    const close = (): void => {
      stream.close();
    };
    this.#streams.add(stream);
    if (signal?.aborted === true) close();
    else signal?.addEventListener('abort', close);
    return stream;
  }

  /**
   * Reads a slot or a range of slots from a learner.
   *
   * @example
   * ```js
   * const { slot } = await synod.propose('notes', 'water the plants');
   * const { entries } = await synod.read('notes', { from: slot });
   * for (const entry of entries) console.log(entry.slot, entry.text);
   * ```
   */
  async read(log: string, options: ReadOptions = {}): Promise<Page> {
    checkOptions('read', options, READ);
    checkRead(log);
    const { from = 0, to, limit = 0, linearizable = true, all = false } = options;
    const answer = await this.#toLearner(log, options, (attempt) =>
      attempt.connection.unary(
        LearnerServiceService.read,
        { header: this.#header, log, from, to, limit, linearizable, all },
        callTuning(attempt, options),
      ),
    );
    return { entries: answer.entries.map(readEntry), next: answer.next, applied: answer.applied, first: answer.first };
  }

  /**
   * Executes a command on a state machine, at most once, and resolves with the result. With a `requestId`, the call is
   * retried at another learner if one fails. Without one, it then rejects with outcome unknown: the command may have
   * taken effect.
   *
   * @example
   * ```js
   * const { result } = await synod.execute('counters', JSON.stringify({ set: 'seats', to: 40 }));
   * console.log(Buffer.from(result).toString()); // {"done":true,"value":40}
   * ```
   */
  async execute(machine: string, command: string | Uint8Array, options: RequestOptions = {}): Promise<Executed> {
    checkOptions('execute', options, REQUEST);
    const { requestId } = options;
    const request = { header: this.#header, machine, command: encodePayload(command), requestId };
    const send = (): Promise<Executed> =>
      this.#toLearner(
        machine,
        options,
        (attempt) => attempt.connection.unary(LearnerServiceService.execute, request, callTuning(attempt, options)),
        requestId === undefined ? 'once' : 'repeatable',
      );
    const isForOperators = machine === 'retention' || machine === 'stores';
    const { slot, result } = await (isForOperators ? asOperator(this.#learnerAddresses, send) : send());
    return { slot, result };
  }

  /**
   * Queries a state machine. Unless `linearizable` is false, the answer reflects every command that completed before
   * this call.
   *
   * @example
   * ```js
   * const answer = await synod.ask('counters', JSON.stringify({ get: 'seats' }));
   * console.log(JSON.parse(Buffer.from(answer).toString()).value);
   * ```
   */
  async ask(machine: string, question: string | Uint8Array, options: AskOptions = {}): Promise<Uint8Array> {
    return (await this.askWithSlot(machine, question, options)).answer;
  }

  /** @internal Like `ask`, but also returns how far the learner had applied the log when it answered. */
  askWithSlot(machine: string, question: string | Uint8Array, options: AskOptions): Promise<AskResponse> {
    checkOptions('ask', options, ASK);
    const { linearizable = true } = options;
    const request = { header: this.#header, machine, question: encodePayload(question), linearizable };
    return this.#toLearner(machine, options, (attempt) =>
      attempt.connection.unary(LearnerServiceService.ask, request, callTuning(attempt, options)),
    );
  }

  /**
   * Returns the commands and queries of a machine from `defineMachine` as typed methods. Each command gets a request id
   * unless you give one, so it is retried safely and takes effect once. If the command calls `tx.refuse`, the method
   * rejects with the reason `refused`.
   *
   * @example
   * ```js
   * import { defineMachine } from 'synod/machine';
   * import { startTestCluster } from 'synod/testing';
   * import { z } from 'zod';
   *
   * const notes = defineMachine({
   *   name: 'notes',
   *   tables: { texts: z.string() },
   *   commands: { write: { input: z.string(), apply: (tx, text) => tx.texts.set('last', text) } },
   *   queries: { last: (tx) => tx.texts.get('last') },
   * });
   * await using cluster = await startTestCluster({ machines: { notes } });
   * const machine = cluster.connect().machine(notes);
   * await machine.write('buy tea');
   * console.log(await machine.last()); // buy tea
   * ```
   */
  machine<Definition>(machine: Machine<Definition>): MachineClient<Definition> {
    const { name } = definitionOf(machine);
    return createMethods(machine, {
      execute: async (command, options) =>
        (await this.execute(name, command, { ...options, requestId: options.requestId ?? newId() })).result,
      ask: (question, options) => this.ask(name, question, options),
    });
  }

  /**
   * Streams every entry from a slot on, as it is applied, until the signal is aborted. It continues at another learner
   * if one fails, lacks values, or is cut off from the acceptors. It waits while all learners are at their limits, and
   * through an outage. It throws if this client has never reached a learner, and all addresses refuse the connection
   * for `timeoutMs`.
   *
   * @example
   * ```js
   * await synod.propose('news', 'first');
   * for await (const entry of synod.subscribe('news')) {
   *   console.log(entry.slot, entry.text);
   *   break;
   * }
   * ```
   */
  subscribe(log: string, options: SubscribeOptions = {}): Stream<Entry> {
    checkOptions('subscribe', options, SUBSCRIBE);
    checkRead(log);
    return createStream([options.signal], (signal) =>
      subscription({
        ...options,
        signal,
        routes: this.#learners,
        header: this.#header,
        log,
        failFast: this.#options.failFast,
        timeoutMs: this.#options.timeoutMs,
      }),
    );
  }

  /**
   * Returns the end of a log: every proposal that completed before this call has a slot below `end`.
   *
   * @example
   * ```js
   * const { slot } = await synod.propose('visits', 'one more');
   * const { end } = await synod.end('visits');
   * console.log(slot < end); // true
   * ```
   */
  async end(log: string, options: CallOptions = {}): Promise<{ readonly end: number; readonly applied: number }> {
    checkOptions('end', options, CALL);
    checkRead(log);
    const answer = await this.#toLearner(log, options, (attempt) =>
      attempt.connection.unary(LearnerServiceService.end, { header: this.#header, log }, callTuning(attempt, options)),
    );
    return { end: answer.end, applied: answer.applied };
  }

  /**
   * Streams every change of a key, or of all keys with a prefix, in order and exactly once. It continues at another
   * learner if one fails, and waits while none answers. Throws a CompactedError if changes that it has not delivered
   * yet are compacted.
   *
   * A client can have at most 400 open watches, including those of `latest`, `observe` and callers waiting for locks.
   * One more throws RESOURCE_EXHAUSTED.
   *
   * @example
   * ```js
   * const { revision } = await synod.store.put('lamps/hall', 'on');
   * await synod.store.delete('lamps/hall');
   * for await (const change of synod.watch('lamps/', { prefix: true, from: revision })) {
   *   console.log(change.type, change.key, change.text);
   *   if (change.type === 'delete') break;
   * }
   * ```
   */
  watch(key: string | Uint8Array, options: WatchOptions = {}): Stream<Change> {
    return watchKeys(this.#stores, key, options);
  }

  /**
   * Streams the current value of a key, and then each newer one; undefined while the key does not exist. It survives
   * failures as `watch` does. If changes are compacted before they are delivered, it continues with the current value.
   * `timeoutMs` limits only the wait for the store's first answer.
   *
   * @example
   * ```js
   * await synod.store.put('log-level', 'info');
   * for await (const level of synod.latest('log-level')) {
   *   console.log(level?.text); // info, then debug
   *   if (level?.text === 'debug') break;
   *   await synod.store.put('log-level', 'debug');
   * }
   * ```
   */
  latest(key: string | Uint8Array, options: CallOptions = {}): Stream<KeyValue | undefined> {
    return watchLatest(this.#stores, key, options);
  }

  /**
   * Takes a lease, and renews it until it is released or lost. Keys that are written with it are deleted when it ends.
   *
   * @example
   * ```js
   * const lease = await synod.lease({ ttlMs: 5_000 });
   * await synod.store.put('workers/1', 'ready', { lease }); // gone 5 s after this process
   * await lease.release();
   * ```
   */
  lease(options: LeaseOptions = {}): Promise<Lease> {
    return takeLease(this.#stores, options);
  }

  /**
   * Waits for a lock. Callers get it in the order of their arrival, including those of `etcdctl lock` and `synodctl kv
   * lock`. The lock is not reentrant. It uses the keys that begin with `NAME/`, so do not put other keys, or the names
   * of other locks, under that prefix.
   *
   * Once this client has reached the store, it waits indefinitely, even through an outage. `timeoutMs`
   * (DEADLINE_EXCEEDED) or `signal` (CANCELLED) ends the wait and gives up the place in the queue. A waiter that loses
   * its lease moves to the end of the queue.
   *
   * @example
   * ```js
   * const lock = await synod.lock('report');
   * try {
   *   await synod.store.transaction({ if: [lock.held], then: [{ put: 'last-report', value: 'done' }] });
   * } finally {
   *   await lock.release();
   * }
   * ```
   */
  lock(name: string | Uint8Array, options: LeaseOptions = {}): Promise<Lock> {
    return takeLock(this.#stores, name, options);
  }

  /**
   * Returns an election, which `etcdctl elect` and `synodctl kv elect` can take part in too. Like a lock, it uses the
   * keys that begin with `NAME/`.
   *
   * @example
   * ```js
   * const election = synod.election('cleaner', { ttlMs: 5_000 });
   * const lead = await election.campaign('worker-1');
   * console.log((await election.leader())?.text); // worker-1
   * await lead.resign();
   * ```
   */
  election(name: string | Uint8Array, options: ElectionOptions = {}): Election {
    return createElection(this.#stores, name, options);
  }

  /**
   * A counter. Its name has 1 to 256 bytes.
   *
   * @example
   * ```js
   * const views = synod.counter('views');
   * await views.add(10);
   * console.log(await views.get());
   * ```
   */
  counter(name: string): Counter {
    return createCounter(this, name);
  }

  /**
   * Returns a reader of a log that stores its position in the key `consumers/LOG/NAME`, with LOG encoded as in a URL.
   * Consumers with different names each get all entries. Processes that share a name may get the same entry, but only
   * one can commit it.
   *
   * A loop throws FAILED_PRECONDITION if the stored position comes from another log, as after `snapshot restore` into a
   * new cluster: put the number of the next slot into that key, or delete the key. A loop throws with the reason
   * `values-dropped` if the log was trimmed beyond the position, even for a new consumer: put a later slot number into
   * the key.
   *
   * @example
   * ```js
   * await synod.propose('signups', 'first');
   * const consumer = synod.consumer('welcome', { log: 'signups' });
   * for await (const entry of consumer) {
   *   console.log(entry.text);
   *   await consumer.commit(entry);
   *   break;
   * }
   * ```
   */
  consumer(name: string, options: ConsumerOptions): Consumer;
  /**
   * Returns a consumer of the events that a machine emits. Its position is in the key
   * `consumers/synod.events.MACHINE/NAME`. A loop throws with the reason `values-dropped` if the machine has already
   * discarded the next event.
   */
  consumer<Definition>(name: string, options: EventConsumerOptions<Definition>): Consumer<Emitted<EventOf<Definition>>>;
  /** @internal */
  consumer(name: string, options: ConsumerOptions | EventConsumerOptions<unknown>): Consumer | Consumer<object> {
    if ('events' in (Object(options) as object)) {
      const given = options as EventConsumerOptions<unknown>;
      checkOptions('consumer', given, EVENT_CONSUMER);
      const source = eventSource(this, definitionOf(given.events).name, this.#learners.closed);
      return new StoredConsumer(this.#stores, source, name, given);
    }
    const given = options as ConsumerOptions;
    checkOptions('consumer', given, CONSUMER);
    checkRead(given.log);
    return new StoredConsumer(this.#stores, logSource(this, given.log), name, given);
  }

  /**
   * Replaces the list of proposers. Connections to proposers that stay in the list remain open.
   *
   * @example
   * ```js
   * synod.setProposers(['127.0.0.1:7201', '127.0.0.1:7202']);
   * ```
   */
  setProposers(addresses: readonly string[]): void {
    this.#proposers.set(addresses);
  }

  /**
   * Closes all connections and streams, so that the process can exit. Loops fail with CANCELLED, and so do calls in
   * progress unless their current attempt succeeds. Leases, locks and leaderships have their signals aborted, and are
   * released in the background within `timeoutMs`.
   *
   * @example
   * ```js
   * await synod.propose('orders', 'the last one');
   * synod.close();
   * ```
   */
  close(): void {
    for (const stream of [...this.#streams]) stream.close();
    this.#proposers.close();
    this.#learners.close();
    this.#stores.close();
  }

  /**
   * Closes the client at the end of an `await using`, and waits until its leases, locks and leaderships are released.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
    await this.#stores.end();
  }

  #deadline({ timeoutMs = this.#options.timeoutMs, signal, requestId }: RequestOptions): Deadline {
    if (requestId !== undefined) checkRequestId(requestId);
    if (requestId !== undefined && timeoutMs > REQUEST_MS_MAX)
      return new Deadline(REQUEST_MS_MAX, 'the limit for a request id', signal);
    return new Deadline(timeoutMs, this.#options.timeoutName, signal);
  }

  #open(log: string, session: Session, protocol: Protocol, deadline: Deadline): Promise<OpenSessionResponse> {
    const request = { header: this.#header, log, client: session.client, protocol };
    return this.#toProposer(log, OPENING_BYTES, deadline.withoutSignal(), (attempt) => {
      const { connection, timeoutMs } = attempt;
      const answer = connection.unary(ProposerServiceService.openSession, request, { timeoutMs });
      return this.#attended(attempt, request, answer).catch((error: unknown) => {
        session.lastError = error;
        throw error;
      });
    });
  }

  /** Sends a proposal until it is answered. */
  #propose(
    proposal: Omit<ProposeRequest, 'header' | 'retry'>,
    deadline: Deadline,
    options: ProgressOptions,
  ): Promise<ProposeResponse> {
    const { log, payload } = proposal;
    return this.#toProposer(log, payload.length, deadline, async (attempt) => {
      const request = { ...proposal, header: this.#header, retry: attempt.retry };
      let isOver = false;
      // An abandoned attempt keeps running, and must not report progress after the call has been answered.
      const sent = proposeOnce(attempt, request, options, () => isOver);
      try {
        const answer = await this.#attended(attempt, request, sent);
        // Send the next proposal to the leader that this answer names. A decree has no leader.
        if (!proposal.decree) this.#proposers.leads(log, attempt.connection, answer);
        return answer;
      } finally {
        isOver = true;
      }
    });
  }

  /**
   * Makes an attempt fail early if its proposer is silent and another one leads the log. Only Multi-Paxos has a leader.
   * A retry is not watched, because the search could send it back to the very leader that it has just left.
   */
  #attended<T>(
    { connection, retry }: Attempt,
    request: Pick<OpenSessionRequest, 'log' | 'client' | 'protocol'>,
    answer: Promise<T>,
  ): Promise<T> {
    const { log, client, protocol } = request;
    if (retry || protocol !== Protocol.PROTOCOL_MULTI) return answer;
    // The search's hello names a session, which requires a client id, although it never opens one.
    return this.#leaderSearch.attend({ connection, log, client: client.length > 0 ? client : ANY_CLIENT }, answer);
  }

  #toProposer<T>(log: string, bytes: number, deadline: Deadline, once: (attempt: Attempt) => Promise<T>): Promise<T> {
    const { attemptMs, failFast } = this.#options;
    const call = { routes: this.#proposers, log, deadline, attemptMs, failFast, effect: 'repeatable' } as const;
    if (bytes <= SMALL_VALUE_BYTES) return callMember(call, once);
    const admit: Call['admit'] = () => this.#window.take(log, bytes, deadline.limit(behindOthers));
    return callMember({ ...call, admit, roundTrip: this.#window.roundTrip }, once);
  }

  #toLearner<T>(
    log: string,
    options: CallOptions,
    once: (attempt: Attempt) => Promise<T>,
    effect: Call['effect'] = 'none',
  ): Promise<T> {
    const { attemptMs, failFast } = this.#options;
    const deadline = this.#deadline(options);
    return callMember({ routes: this.#learners, log, deadline, attemptMs, failFast, effect }, once);
  }
}

function behindOthers(time: string): string {
  return `not sent within ${time}: it waited behind other large values or new sessions of this client; send fewer at once, or allow more time`;
}

/** Returns the addresses from the options. The environment is used only if the options name no address at all. */
function resolveAddresses({ proposers, learners, stores, tls }: ClientOptions): Addresses {
  if ((proposers ?? learners ?? stores) === undefined) {
    const found = defaultAddresses(process.env);
    return { ...found, tls: tls ?? found.tls };
  }
  const wrong = stores?.find((address) => !isAddress(address));
  if (wrong !== undefined)
    throw new ClientError('INVALID_ARGUMENT', `${JSON.stringify(wrong)} is not HOST:PORT of a store`, 'none');
  return { proposers: proposers ?? [], learners: learners ?? [], stores: stores ?? [], tls };
}

/** The header of a client's request. */
export function clientHeader(cluster = ''): Header {
  return writeHeader({ cluster, configuration: '', role: 'client', id: 0, incarnation: undefined });
}

function callTuning(attempt: Attempt, options: CallOptions): { timeoutMs: number; signal?: AbortSignal } {
  return options.signal === undefined
    ? { timeoutMs: attempt.timeoutMs }
    : { timeoutMs: attempt.timeoutMs, signal: options.signal };
}

/** Sends a proposal once. It uses the streaming method if the caller wants progress reports. */
function proposeOnce(
  attempt: Attempt,
  request: ProposeRequest,
  options: ProgressOptions,
  isOver: () => boolean,
): Promise<ProposeResponse> {
  const { connection } = attempt;
  const { onProgress, signal } = options;
  const tuning = callTuning(attempt, options);
  if (onProgress === undefined) return connection.unary(ProposerServiceService.propose, request, tuning);
  return new Promise((resolve, reject) => {
    const stream = connection.serverStream(ProposerServiceService.proposeWithProgress, { propose: request }, tuning);
    const cancel = (): void => {
      stream.cancel();
    };
    signal?.addEventListener('abort', cancel, { once: true });
    stream.on('data', ({ progress, answer }: ProposeWithProgressResponse) => {
      if (isOver()) return;
      try {
        for (const each of progress) {
          const known = readKnownProgress(each);
          if (known !== undefined) onProgress(known);
        }
      } catch (error) {
        // The caller's `onProgress` has thrown, so reject the call with that error.
        reject(error instanceof Error ? error : new Error(String(error)));
        return cancel();
      }
      if (answer !== undefined) resolve(answer);
    });
    // If the answer has already resolved the promise, this rejection has no effect.
    onEnd(stream, connection, (error) => {
      signal?.removeEventListener('abort', cancel);
      reject(error);
    });
  });
}

const PATHS: readonly (Path | undefined)[] = [undefined, 'fast', 'recovered', 'classic'];

function toProposed(response: ProposeResponse, { onProgress }: ProgressOptions): Proposed {
  const { log, slot, leader, session, sequence } = response;
  const ballot = readOptionalBallot(response.ballot);
  onProgress?.({ kind: 'chosen', slot, ballot, leader });
  const id = { client: Buffer.from(response.client).toString('hex'), session, sequence };
  const way = { path: PATHS[response.path], rounds: response.rounds === 0 ? undefined : response.rounds };
  return { log, id, slot, ballot, leader, ...way };
}

function readOptionalBallot(ballot: WireBallot | undefined): Ballot | undefined {
  return ballot === undefined ? undefined : readBallot(ballot, 'ballot');
}
