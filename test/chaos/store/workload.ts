/**
 * Clients of the store, which every learner serves through etcd's API. They read and write a few keys so that they
 * conflict, hold leases, compete for a lock, and watch at one or at changing learners. Every response is recorded.
 */
import { setMaxListeners } from 'node:events';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { LeaseService, MaintenanceService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { drawCall, KEYS } from '../../linear/store/calls.ts';
import type { StoreCall } from '../../linear/store/calls.ts';
import { newStoreHistory } from '../../linear/store/history.ts';
import type { StoreRequest, StoreResponse, CallResult } from '../../linear/store/history.ts';
import { rangeOf, requestOf } from '../../linear/store/requests.ts';
import { Prng } from '../../support/prng.ts';
import type { Crew, Member } from '../crew.ts';
import { PATIENCE_MS, pause, within } from '../crew.ts';
import type { History, OperationKind } from '../history.ts';
import { ask, connectTo } from './calls.ts';
import { Watching } from './watching.ts';
import type { Stay, WatchingOptions } from './watching.ts';

const TIMEOUT_MS = 3_000;
const LOCK_MS = 8_000;
/**
 * The numbers of concurrent loops that hold leases, compete for the lock, watch at changing learners, and open short
 * watches.
 */
const LEASES = 2;
const LOCKS = 3;
const WATCHES = 3;
const LOOKS = 2;
/** A compaction keeps a random number of extra revisions, up to this many. */
const KEPT_REVISIONS = 50;
/** How many revisions before or after the current one a short watch may start. */
const BACK_REVISIONS = 300;
const AHEAD_REVISIONS = 10;
/**
 * At the end, the learners' key hashes are compared at this many evenly spaced revisions, plus the oldest available
 * one.
 */
const COMPARED = 10;

/** These keys are in upper case, so that they sort before the ranges that other clients delete. */
const LEASED = 'LEASE';
const LOCK = 'LOCK';
const GUARDED = 'GUARDED';
const LAST = 'LAST';
const ALL = { key: '\0', end: '\0' };

export interface StoreWorkloadOptions {
  readonly crew: Crew;
  /** The run's history, to which the calls are added for the timeline. */
  readonly timeline: History;
  readonly clients: number;
  /** Target operations per second, not counting those on leases and locks. */
  readonly rate: number;
  readonly seed: number;
  readonly now: () => number;
}

interface Client {
  readonly number: number;
  readonly random: Prng;
}

export class StoreWorkload {
  readonly history = newStoreHistory();
  readonly #options: StoreWorkloadOptions;
  readonly #learners: readonly { readonly member: Member; readonly connection: Connection }[];
  readonly #stop = new AbortController();
  readonly #stopWatching = new AbortController();
  readonly #lanes: Promise<void>[];
  /** One watch of all keys at each learner, from the first revision. */
  readonly #observers: readonly Watching[];
  readonly #watches: readonly Watching[];
  #heard = 1;
  #values = 0;
  #leases = 0;
  #failure: unknown;

  constructor(options: StoreWorkloadOptions) {
    this.#options = options;
    const { crew, clients, seed } = options;
    for (const { signal } of [this.#stop, this.#stopWatching]) setMaxListeners(0, signal);
    this.#learners = crew.of('learner').map((member) => ({ member, connection: connectTo(crew, member) }));
    const client = (number: number): Client => ({
      number: number % clients,
      random: new Prng(seed * 1_000 + 500 + number),
    });
    this.#observers = this.#learners.map(({ member }) =>
      this.#watch({ ...ALL, from: 1 }, () => ({ learner: member, ms: Infinity })),
    );
    const { random } = client(99);
    this.#watches = Array.from({ length: WATCHES }, (_, at) =>
      this.#watch({ ...(at === 0 ? ALL : { key: random.pick(KEYS), end: 'z' }), from: at }, () => ({
        learner: random.pick(this.#learners).member,
        ms: 500 + random.below(6_000),
      })),
    );
    const lane = (count: number, first: number, run: (client: Client) => Promise<void>): Promise<void>[] =>
      Array.from({ length: count }, (_, at) => this.#repeat(client(first + at), run));
    this.#lanes = [
      ...lane(clients, 0, (each) => this.#use(each)),
      ...lane(LOOKS, 100, (each) => this.#look(each)),
      ...lane(LEASES, 200, (each) => this.#lease(each)),
      ...lane(LOCKS, 300, (each) => this.#lock(each)),
    ];
    for (const each of [
      ...this.#lanes,
      ...this.#observers.map(({ done }) => done),
      ...this.#watches.map(({ done }) => done),
    ])
      each.catch((error: unknown) => (this.#failure ??= error));
  }

  /** Throws if the workload itself has failed with an unexpected error. */
  check(): void {
    if (this.#failure !== undefined)
      throw this.#failure instanceof Error ? this.#failure : new Error(messageOf(this.#failure));
  }

  /**
   * Stops the clients, waits for leases to expire and watches to catch up, and compares the learners. Reports a
   * violation if a step does not finish.
   */
  async finish(violation: (sentence: string) => void, signal: AbortSignal): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#lanes);
    const last = await within(PATIENCE_MS, signal, async () => {
      const told = await this.#ask({ number: 0, random: new Prng(0) }, { do: 'put', key: LAST });
      return told.kind === 'answer' ? told.revision : undefined;
    });
    if (signal.aborted) return;
    if (last === undefined) {
      violation('the store takes no writes any more');
      return;
    }
    const isOver = async (): Promise<true | undefined> => ((await this.#left())?.length === 0 ? true : undefined);
    if ((await within(PATIENCE_MS, signal, isOver)) === undefined)
      this.history.leases.push(...((await this.#left()) ?? []));
    for (const { member } of this.#learners)
      await this.#ask({ number: 0, random: new Prng(0) }, { do: 'get', ...ALL }, member);
    const all = [...this.#observers, ...this.#watches];
    const revision = this.#heard;
    const isThere = (): true | undefined => (all.every(({ next }) => next > revision) ? true : undefined);
    if ((await within(PATIENCE_MS, signal, isThere)) === undefined)
      violation(
        `watches of the store were not told everything up to revision ${revision}; they are at ${all.map(({ next }) => next).join(', ')}`,
      );
    try {
      await this.#compare(revision, signal);
    } catch (error) {
      violation(`the stores of the learners could not be compared: ${messageOf(error)}`);
    }
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#stopWatching.abort();
    await Promise.all([...this.#lanes, ...[...this.#observers, ...this.#watches].map(({ done }) => done)]).finally(
      () => {
        for (const { connection } of this.#learners) connection.close();
      },
    );
  }

  async #repeat(client: Client, run: (client: Client) => Promise<void>): Promise<void> {
    while (!this.#stop.signal.aborted) await run(client);
  }

  /**
   * Watches for one to three seconds, starting at the next change, at a future revision, or at an old one that may be
   * compacted.
   */
  async #look({ random }: Client): Promise<void> {
    const stop = new AbortController();
    const away = random.pick([-AHEAD_REVISIONS, BACK_REVISIONS, BACK_REVISIONS]) * random.next();
    const from = random.chance(0.3) ? 0 : Math.max(1, Math.round(this.#heard - away));
    const next = (): Stay => ({ learner: random.pick(this.#learners).member, ms: Infinity });
    const watch = this.#watch({ key: random.pick(KEYS), end: '\0', from }, next, stop.signal);
    await pause(1_000 + random.below(2_000), this.#stop.signal);
    stop.abort();
    await watch.done;
  }

  #watch(
    what: Pick<WatchingOptions, 'key' | 'end' | 'from'>,
    next: () => Stay,
    signal = this.#stopWatching.signal,
  ): Watching {
    const { crew, now } = this.#options;
    const odd = (text: string): void => this.#odd(text);
    return new Watching({ ...what, crew, now, odd, next, signal, history: this.history });
  }

  #odd(text: string): void {
    this.#options.timeline.oddities.push(`store: ${text}`);
  }

  // ── clients ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Waits for a random interval, then performs one random operation. */
  async #use(client: Client): Promise<void> {
    const { clients, rate } = this.#options;
    const { random } = client;
    await pause(((2_000 * clients) / rate) * random.next(), this.#stop.signal);
    if (random.chance(0.15)) return this.#swap(client);
    const call = drawCall(random);
    if (call.do === 'compact' && random.chance(0.8)) return;
    if (call.do !== 'compact') await this.#ask(client, call);
    // Compact only revisions that all observers have already received.
    else
      await this.#compact(
        client,
        Math.min(...this.#observers.map(({ next }) => next)) - 1 - random.below(KEPT_REVISIONS),
      );
  }

  /** Reads the keys, then updates three of them in a transaction if they have not changed since. */
  async #swap(client: Client): Promise<void> {
    const told = await this.#ask(client, { do: 'get', key: 'a', end: 'z' });
    const kvs = rangeIn(told);
    if (kvs === undefined) return;
    const first = client.random.below(KEYS.length - 2);
    const keys = KEYS.slice(first, first + 3).map((key) => {
      const kv = kvs.find((each) => Buffer.from(each.key).toString('latin1') === key);
      return { key, revision: Number(kv?.modRevision ?? 0n) };
    });
    await this.#ask(client, { do: 'swap', keys });
  }

  async #compact(client: Client, revision: number): Promise<void> {
    if (revision > 1)
      await this.#send(client, 'store', {
        $case: 'compaction',
        value: { revision: BigInt(revision), physical: false },
      });
  }

  /** Holds a lease with two keys for a while, then revokes it or lets it expire. */
  async #lease(client: Client): Promise<void> {
    const { random } = client;
    const { signal } = this.#stop;
    const [lease, ttl] = [++this.#leases, 2 + random.below(3)];
    await pause(500 * random.next(), signal);
    if ((await this.#ask(client, { do: 'grant', lease, ttl })).kind !== 'answer') return;
    for (const key of ['1', '2']) await this.#ask(client, { do: 'put', key: `${LEASED}/${lease}/${key}`, lease });
    for (let times = random.below(8); times > 0 && !signal.aborted; times--) {
      await pause(random.next() * ttl * 700, signal);
      await this.#ask(client, { do: 'renew', lease });
    }
    if (random.chance(0.4)) await this.#ask(client, { do: 'revoke', lease });
    else {
      await pause(1_000 * (ttl + 1), signal);
      await this.#ask(client, { do: 'renew', lease });
    }
    await this.#ask(client, { do: 'get', key: `${LEASED}/${lease}/`, end: `${LEASED}/${lease}0` });
  }

  /**
   * Takes the lock, reads a key, and writes it if the lock's key still exists. The checker verifies that no other write
   * came between the read and the write.
   */
  async #lock(client: Client): Promise<void> {
    const { random } = client;
    const { signal } = this.#stop;
    const lease = ++this.#leases;
    await pause(500 * random.next(), signal);
    if ((await this.#ask(client, { do: 'grant', lease, ttl: 3 })).kind !== 'answer') return;
    const name = Buffer.from(LOCK);
    const member = random.pick(this.#learners).member;
    const held = await this.#send(client, 'lock', { $case: 'lock', value: { name, lease: BigInt(lease) } }, member);
    const key = `${LOCK}/${lease.toString(16)}`;
    const kvs =
      held.kind === 'answer' ? rangeIn(await this.#ask(client, { do: 'get', key: GUARDED, end: '' })) : undefined;
    if (kvs !== undefined) {
      // Occasionally hold the lock so long that its lease expires.
      await pause(random.next() * (random.chance(0.1) ? 6_000 : 200), signal);
      const put = { do: 'put', key: GUARDED } as const;
      const look = { do: 'get', key, end: '' } as const;
      const told = await this.#ask(client, { do: 'txn', if: key, version: 1, then: [put], else: [look] });
      const written = told.kind === 'answer' && told.response?.$case === 'txn' ? told.response.value : undefined;
      const [result] = written?.responses ?? [];
      if (written?.succeeded === true && result?.response?.$case === 'responsePut') {
        const replaced = Number(result.response.value.prevKv?.modRevision ?? 0n);
        this.history.locked.push({ lock: LOCK, read: Number(kvs[0]?.modRevision ?? 0n), replaced });
      }
      await this.#send(client, 'lock', { $case: 'unlock', value: { key: Buffer.from(key) } });
    }
    await this.#ask(client, { do: 'revoke', lease });
  }

  // ── calls ──────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #ask(client: Client, call: StoreCall, learner?: Member): Promise<CallResult> {
    const isLease = call.do === 'grant' || call.do === 'renew' || call.do === 'revoke';
    const request =
      call.do === 'get'
        ? ({ $case: 'range', value: rangeOf(call, this.#heard) } as const)
        : (requestOf(call, this.#heard, `v${++this.#values}`) as StoreRequest);
    return this.#send(client, isLease ? 'lease' : 'store', request, learner);
  }

  /** Sends a request to the given learner, or to a random one, and records the outcome. */
  async #send(client: Client, kind: OperationKind, request: StoreRequest, learner?: Member): Promise<CallResult> {
    const { now, timeline } = this.#options;
    const found = this.#learners.find(({ member }) => member === learner) ?? client.random.pick(this.#learners);
    const calledMs = now();
    const timeoutMs = request.$case === 'lock' ? LOCK_MS : TIMEOUT_MS;
    const told = await ask(found.connection, request, { timeoutMs }, (text) => this.#odd(text));
    const returnedMs = now();
    if (told.kind === 'answer') this.#heard = Math.max(this.#heard, told.revision);
    // After a failure, replace the connection if it is stuck.
    if (told.kind === 'failure') found.connection.renewIfStuck();
    this.history.operations.push({ learner: found.member.id, request, calledMs, returnedMs, told });
    const outcome = told.kind === 'failure' ? told.outcome : 'ok';
    timeline.moments.push({ client: client.number, kind, calledMs, returnedMs, outcome, leader: undefined });
    return told;
  }

  // ── the end ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Returns the ids of the remaining leases, or undefined if no learner answers. */
  async #left(): Promise<bigint[] | undefined> {
    for (const { connection } of this.#learners)
      try {
        const { leases } = await connection.unary(LeaseService.leaseLeases, {}, { timeoutMs: TIMEOUT_MS });
        return leases.map(({ ID }) => ID);
      } catch {
        // Try the next learner.
      }
    return undefined;
  }

  /** Records each learner's key hash at evenly spaced revisions up to and including `last`. */
  async #compare(last: number, signal: AbortSignal): Promise<void> {
    const compacted = this.history.operations.flatMap(({ request }) =>
      request.$case === 'compaction' ? Number(request.value.revision) : [],
    );
    const first = Math.max(2, ...compacted);
    for (let at = 0; at <= COMPARED; at++) {
      const revision = Math.round(first + ((last - first) * at) / COMPARED);
      for (const { member, connection } of this.#learners) {
        const request = { revision: BigInt(revision) };
        const hashed = () => connection.unary(MaintenanceService.hashKv, request, { timeoutMs: PATIENCE_MS });
        // Retry on UNAVAILABLE: on an overloaded machine a late ping can close the connection. If that persists, the
        // final attempt throws the error.
        const { hash } =
          (await within(PATIENCE_MS, signal, () => hashed().catch(ignoreUnavailable))) ?? (await hashed());
        this.history.hashes.push({ learner: member.id, revision, hash });
      }
    }
  }
}

function ignoreUnavailable(error: unknown): undefined {
  if (!(error instanceof SynodError) || error.code !== 'UNAVAILABLE') throw error;
  return undefined;
}

function rangeIn(told: CallResult): Extract<StoreResponse, { readonly $case: 'range' }>['value']['kvs'] | undefined {
  return told.kind === 'answer' && told.response?.$case === 'range' ? told.response.value.kvs : undefined;
}
