/**
 * Writes the records of a store into another one, for `snapshot restore` and `import`. In an empty store, everything is written. Otherwise the
 * keys are made equal to the records: what is there already is not written again, so a copy that broke off goes on quickly.
 *
 * A request without an answer is sent again, but may still arrive, also after later writes of others. So a key is changed only if it has the
 * revision that was seen, and added only while the copy's marker is there. What cannot have such a condition is reported (`Target.unanswered`).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/base/errors.ts';
import { idKey } from '../../../shared/base/id-key.ts';
import { ClientError } from '../../../shared/client/index.ts';
import type { Recorded } from '../../../shared/store/snapshot.ts';
import type { KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { KVService, LeaseService, PutRequest, RangeRequest } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse, TxnResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { SnapshotLease } from '../../../shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { countText } from '../../../shared/view/text.ts';
import { isRefusal } from '../../../shared/client/store/client.ts';
import { renewLeases } from '../../../shared/client/store/renewals.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { ALL_KEYS, nameOf, pagesOf } from '../../../shared/client/store/keys.ts';
import { isTooLarge, mayPass } from './failures.ts';
import { isInLine, Lines } from './lines.ts';
import { Marker, NO_LEASE } from './marker.ts';
import { isSame, leaseOf, Operations, txnOf } from './operations.ts';
import type { Change } from './operations.ts';
import { RightsWriter } from './rights-writer.ts';
import { leaseText } from '../../../shared/view/store/lease.ts';
import { showKey } from './shown.ts';

/** What was done, for progress and for the end. */
export interface Written {
  /** Keys of the records that are in the store now; how many of them were written, and how many were deleted. A key that
   * went with a replaced lease counts as deleted, even if it is written again. */
  keys: number;
  written: number;
  deleted: number;
  bytes: number;
  leases: number;
  /** Whose leases have ended meanwhile. */
  ended: number;
  /** Leases that the store had already, with a greater TTL than the records give them. */
  readonly longer: string[];
  /** They need new passwords. */
  readonly users: string[];
  /** Users of the store that the records do not have. They stay: the one who writes may be among them. */
  otherUsers: string[];
  /** Users that keep the role root, although the records do not give it to them: without it, the copy could not go on. */
  readonly keptRoot: string[];
  /** Whether the store serves callers who do not log in. Null: it did not say. */
  isOpen: boolean | null;
  /** What the store refused, with its reason. */
  readonly refused: string[];
}

/** The store that is written, over all tries of one command. */
export interface Target {
  /** Whether keys that others wrote may be changed. */
  readonly replace: boolean;
  /** The revisions that this command wrote. */
  readonly own: Set<bigint>;
  /** Requests without a condition that got no answer, for people. */
  readonly unanswered: string[];
}

/** Requests in flight. */
const FLIGHTS_MAX = 8;
/** Grants are small, and urgent: the longer they take, the more often the earlier leases must be renewed. */
const GRANTS_MAX = 256;
/** Keys that are compared with the store at a time, and their bytes. */
const BATCH_KEYS = 5_000;
const BATCH_BYTES = 4 * 1024 * 1024;
/** How long a store that does not answer, or has too much to do, is asked again. Milliseconds. */
const PATIENCE_MS = 60_000;
const AGAIN_MS = 200;
const TICK_MS = 500;
/** How often a key is read again because somebody else was faster. */
const TRIES_MAX = 10;

/** A lease that was granted in the store. */
interface Lease {
  readonly id: bigint;
  renewAt: number;
  hasEnded: boolean;
  /** Keys of the records that hang on it, so far. */
  keys: number;
}

export class StoreWriter {
  readonly done: Written = {
    keys: 0,
    written: 0,
    deleted: 0,
    bytes: 0,
    leases: 0,
    ended: 0,
    longer: [],
    users: [],
    otherUsers: [],
    keptRoot: [],
    isOpen: null,
    refused: [],
  };
  readonly #client: StoreClient;
  readonly #isEmpty: boolean;
  readonly target: Target;
  /** Keys that the source has, and cannot give. */
  readonly #spared = new Set<string>();
  readonly #flights = new Set<Promise<void>>();
  #error: Error | undefined;
  /** They are renewed, because they must not end while their keys come. */
  readonly #leases = new Map<string, Lease>();
  readonly #rights: RightsWriter;
  readonly #marker: Marker;
  /** Keys of locks and elections. They are written last, because any batch may bring one that is ahead of the others. */
  readonly #lines = new Lines<Change>();
  #isRenewing = false;
  #isClosed = false;
  /** Whether anything may have been changed. */
  hasBegun = false;
  readonly #timer: NodeJS.Timeout;
  #batch: KeyValue[] = [];
  #batchBytes = 0;
  /** Where the next batch begins. */
  #from: Uint8Array = ALL_KEYS.key;

  /** `isEmpty`: nothing in the store needs to be looked at. */
  constructor(client: StoreClient, isEmpty: boolean, target: Target) {
    this.target = target;
    this.#client = client;
    this.#rights = new RightsWriter(client, this.done);
    this.#marker = new Marker(client, (run) => this.#insist(run));
    this.#isEmpty = isEmpty;
    this.#timer = setInterval(() => {
      void this.#onTick();
    }, TICK_MS);
  }

  /** Takes the next record; the keys come last, in their order. Rejects once anything has failed. */
  async add(record: Recorded): Promise<void> {
    switch (record.$case) {
      case 'origin':
        return;
      case 'lease':
        return this.#launch(() => this.#grant(record.value), GRANTS_MAX);
      case 'role':
        this.hasBegun = true;
        return this.#rights.addRole(record.value);
      case 'user':
        this.hasBegun = true;
        return this.#rights.addUser(record.value);
      case 'key': {
        const { key, value } = record.value;
        if (this.#batch.length === BATCH_KEYS || this.#batchBytes > BATCH_BYTES) await this.#compare(key);
        this.#batch.push(record.value);
        this.#batchBytes += key.length + value.length;
      }
    }
  }

  /** Leaves a key as it is, although no record has it. Call it before the keys that follow it are added. */
  spare(key: Uint8Array): void {
    this.#spared.add(nameOf(key));
  }

  /** Resolves once everything is written. */
  async end(): Promise<void> {
    await this.#compare(undefined);
    await this.#landed();
    for (const round of this.#lines.rounds()) {
      const ops = this.#operations();
      for (const change of round) await ops.add(change);
      await ops.end();
      await this.#landed();
    }
    await this.#marker.remove();
    await this.#insist(() => this.#renew(this.#due()));
    this.#countLost();
    Object.assign(this.done, await this.#rights.look());
  }

  /** Ends it. Resolves once nothing is on its way any more, so that `done` is all that was done. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    const wasClosed = this.#isClosed;
    this.#isClosed = true;
    await Promise.all(this.#flights);
    // A silent store is waited for only once.
    if (wasClosed) return;
    await this.#marker.remove().catch((error: unknown) => {
      // It ends with its lease.
      if (!(error instanceof ClientError)) throw error;
    });
  }

  /** Makes the store equal to the batch, from where the last one ended up to `next`; undefined: to the last key. */
  async #compare(next: Uint8Array | undefined): Promise<void> {
    // Leases first: keys hang on them.
    if (this.#batch.some(({ lease }) => lease !== 0n)) await this.#landed();
    const wanted = new Map<string, KeyValue>();
    for (const kv of this.#batch) {
      const lease = this.#leases.get(idKey(kv.lease));
      if (lease !== undefined) lease.keys++;
      if (kv.lease !== 0n && lease === undefined) this.done.ended++;
      else wanted.set(nameOf(kv.key), kv);
    }
    this.done.keys += wanted.size;
    const ops = this.#operations();
    const seen = new Map<KeyValue, bigint>();
    if (!this.#isEmpty) {
      const span = { key: this.#from, rangeEnd: next ?? ALL_KEYS.rangeEnd };
      const readPage = (request: RangeRequest): Promise<RangeResponse> => this.#range(request);
      for await (const { kvs } of pagesOf(this.#client, span, { isPinned: false, readPage }))
        for (const there of kvs) {
          const { key, modRevision } = there;
          const name = nameOf(key);
          const kv = wanted.get(name);
          if (kv === undefined) {
            if (this.#mayChange(modRevision) && !this.#spared.has(name) && !this.#marker.has(name))
              await ops.add({ key, put: undefined, seen: modRevision });
          } else if (isSame(kv, there)) wanted.delete(name);
          else seen.set(kv, modRevision);
        }
    }
    for (const kv of wanted.values()) {
      const waits = isInLine(kv);
      // What waits is copied: a view would keep the whole page that it came in.
      const [key, value] = waits ? [Buffer.from(kv.key), Buffer.from(kv.value)] : [kv.key, kv.value];
      const change = { key, put: PutRequest.fromPartial({ key, value, lease: kv.lease }), seen: seen.get(kv) ?? 0n };
      if (waits) this.#lines.add(kv, change);
      else await ops.add(change);
    }
    await ops.end();
    this.#batch = [];
    this.#batchBytes = 0;
    if (next !== undefined) this.#from = next;
  }

  #operations(): Operations {
    return new Operations((some) => this.#launch(() => this.#write(some)));
  }

  #mayChange(revision: bigint): boolean {
    return this.target.replace || revision === 0n || this.target.own.has(revision);
  }

  /** One transaction; one that is refused for its size is divided. A key that only just fits into a `Put` gets one. */
  async #write(all: readonly Change[], tries = 1): Promise<void> {
    const changes: Change[] = [];
    for (const change of all)
      if (!this.#mayChange(change.seen))
        this.#refuse(change, 'somebody else wrote it meanwhile; --replace overwrites it');
      else if (tries > TRIES_MAX) this.#refuse(change, 'somebody else keeps changing it');
      else if (!this.#hasEnded(leaseOf(change))) changes.push(change);
    const [first] = changes;
    if (first === undefined) return;
    let revision: bigint | undefined;
    try {
      revision = await this.#send(changes);
    } catch (error) {
      if (isRefusal(error, NO_LEASE)) {
        // The refusal does not say which lease has ended. The other keys must still be written.
        const ids = [...new Set(changes.map(leaseOf))].filter((id) => id !== 0n);
        await this.#insist(() => this.#renew(ids));
        if (ids.some((id) => this.#hasEnded(id))) return this.#write(changes, tries);
      }
      if (!isTooLarge(error)) throw error;
      if (changes.length > 1) {
        const half = Math.ceil(changes.length / 2);
        await this.#write(changes.slice(0, half), tries);
        await this.#write(changes.slice(half), tries);
      } else this.#refuse(first, messageOf(error));
      return;
    }
    if (revision === undefined) return this.#writeAgain(changes, tries + 1);
    this.target.own.add(revision);
    for (const change of changes) this.#count(change);
  }

  /** Resolves to the revision of the changes; to undefined if a key is not as it was seen, and nothing was changed. */
  async #send(changes: readonly Change[]): Promise<bigint | undefined> {
    try {
      const { succeeded, header } = await this.#transact(changes);
      return succeeded ? (header?.revision ?? 0n) : undefined;
    } catch (error) {
      const [{ put, seen } = {}] = changes.length === 1 ? changes : [];
      if (put === undefined || !isTooLarge(error)) throw error;
      if (((await this.#read(put.key))?.modRevision ?? 0n) !== seen) return undefined;
      const what = `write of key ${showKey(put.key)}`;
      const { header } = await this.#insistWithoutCondition(what, () => this.#client.call(KVService.put, put));
      return header?.revision ?? 0n;
    }
  }

  async #transact(changes: readonly Change[]): Promise<TxnResponse> {
    const send = (marker?: Uint8Array): Promise<TxnResponse> =>
      this.#client.call(KVService.txn, txnOf(changes, marker));
    // The revision of a key that is there never comes back.
    if (changes.every(({ seen }) => seen !== 0n)) return this.#insist(send);
    for (let tries = 1; ; tries++) {
      const marker = await this.#marker.key();
      if (marker === undefined) return this.#insistWithoutCondition('a write of new keys', send);
      const answer = await this.#insist(() => send(marker));
      if (answer.succeeded || tries === TRIES_MAX || !(await this.#marker.isLost(marker))) return answer;
    }
  }

  /** After a condition failed: an earlier attempt has arrived after all, or somebody else wrote. */
  async #writeAgain(changes: readonly Change[], tries: number): Promise<void> {
    const untouched: Change[] = [];
    const equalAt: bigint[] = [];
    for (const change of changes) {
      const there = await this.#read(change.key);
      const seen = there?.modRevision ?? 0n;
      if (isSame(change.put, there)) {
        this.#count(change);
        equalAt.push(seen);
      } else if (seen === change.seen) untouched.push(change);
      // Alone, so that a key that changes all the time does not hold up the others.
      else await this.#write([{ ...change, seen }], tries);
    }
    // An earlier attempt changed all its keys at once. A revision with only some of them is somebody else's.
    const revisions = new Set(equalAt.filter((revision) => revision !== 0n));
    if (equalAt.length === changes.length && revisions.size === 1) this.target.own.add([...revisions][0] ?? 0n);
    await this.#write(untouched, tries);
  }

  async #read(key: Uint8Array): Promise<KeyValue | undefined> {
    const { kvs } = await this.#range(RangeRequest.fromPartial({ key }));
    return kvs[0];
  }

  #range(request: RangeRequest): Promise<RangeResponse> {
    return this.#insist(() => this.#client.call(KVService.range, request, { repeatable: true }));
  }

  #count({ key, put }: Change): void {
    if (put === undefined) this.done.deleted++;
    else {
      this.done.written++;
      this.done.bytes += key.length + put.value.length;
    }
  }

  #refuse({ key, put }: Change, why: string): void {
    if (put !== undefined) {
      const lease = this.#leases.get(idKey(put.lease));
      if (lease !== undefined) lease.keys--;
      this.done.keys--;
    }
    this.done.refused.push(`${put === undefined ? 'deletion of ' : ''}key ${showKey(key)}: ${why}`);
  }

  async #grant(lease: SnapshotLease): Promise<void> {
    // Its whole time, not what was left of it: that is also what each renewal gives, and its holder counts on it.
    const { id, ttl, grantedTtl } = lease;
    let ttlMs: number;
    const repeatable = { repeatable: true };
    try {
      const granted = await this.#insist(() => this.#client.call(LeaseService.leaseGrant, { ID: id, TTL: grantedTtl }));
      ttlMs = 1_000 * Number(granted.TTL);
    } catch (error) {
      if (!isRefusal(error, 'lease already exists')) throw error;
      const request = { ID: id, keys: false };
      const here = await this.#insist(() => this.#client.call(LeaseService.leaseTimeToLive, request, repeatable));
      // Another lease with the same id, too short for the keys that are copied. Its own keys go with it.
      if (here.grantedTTL < grantedTtl) {
        const keys = await this.#keysOn(id);
        await this.#revoke(id);
        this.done.deleted += keys;
        return this.#grant(lease);
      }
      // It stays: it may be the copied one, which the store has raised to its minimum.
      if (here.grantedTTL > grantedTtl) this.done.longer.push(leaseText(id));
      // Somebody has renewed it since it was copied.
      if (here.TTL + 1n < ttl) await this.#insist(() => renewLeases(this.#client, [id], PATIENCE_MS));
      ttlMs = 1_000 * Number(here.TTL);
    }
    this.done.leases++;
    this.#leases.set(idKey(id), { id, renewAt: performance.now() + ttlMs / 2, hasEnded: false, keys: 0 });
  }

  /** 0 if they are too many for one answer: a count must not stop the copy. */
  async #keysOn(ID: bigint): Promise<number> {
    const list = () => this.#client.call(LeaseService.leaseTimeToLive, { ID, keys: true }, { repeatable: true });
    try {
      return (await this.#insist(list)).keys.length;
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      return 0;
    }
  }

  async #revoke(ID: bigint): Promise<void> {
    try {
      const what = `revocation of lease ${leaseText(ID)}`;
      await this.#insistWithoutCondition(what, () => this.#client.call(LeaseService.leaseRevoke, { ID }));
    } catch (error) {
      if (!isRefusal(error, NO_LEASE)) throw error;
    }
  }

  async #onTick(): Promise<void> {
    if (this.#isRenewing) return;
    this.#isRenewing = true;
    try {
      await this.#renew(this.#due());
    } catch (error) {
      // It is tried again.
      if (!(error instanceof ClientError)) this.#fail(error);
    } finally {
      this.#isRenewing = false;
    }
  }

  /** Leases with at most half of their time left. All of them: the store takes renewals at its own pace. */
  #due(): bigint[] {
    const now = performance.now();
    return [...this.#leases.values()]
      .filter(({ renewAt, hasEnded }) => !hasEnded && renewAt <= now)
      .map(({ id }) => id);
  }

  async #renew(ids: readonly bigint[]): Promise<void> {
    if (ids.length === 0) return;
    const sentAt = performance.now();
    const ttls = await renewLeases(this.#client, ids, PATIENCE_MS);
    for (const [at, id] of ids.entries()) {
      const [lease, ttl] = [this.#leases.get(idKey(id)), ttls[at]];
      if (lease === undefined || ttl === undefined) continue;
      lease.renewAt = sentAt + (1_000 * ttl) / 2;
      lease.hasEnded ||= ttl <= 0;
    }
  }

  #hasEnded(id: bigint): boolean {
    return this.#leases.get(idKey(id))?.hasEnded ?? false;
  }

  /** The keys of leases that ended in this store are missing, whether they were written or not. */
  #countLost(): void {
    const ended = [...this.#leases.values()].filter(({ hasEnded }) => hasEnded);
    const keys = ended.reduce((sum, lease) => sum + lease.keys, 0);
    this.done.leases -= ended.length;
    this.done.keys -= keys;
    if (ended.length > 0)
      this.done.refused.unshift(
        `${countText(keys, 'key')} of ${countText(ended.length, 'lease')} that could not be renewed in time: run the same again with --replace`,
      );
  }

  /** Does again what may be done twice, through an election or a restart. */
  async #insist<T>(run: () => Promise<T>): Promise<T> {
    for (const end = performance.now() + PATIENCE_MS; ;) {
      try {
        return await run();
      } catch (error) {
        if (!mayPass(error) || this.#isClosed || performance.now() > end) throw error;
        this.#client.skip();
        await sleep(AGAIN_MS);
      }
    }
  }

  /** The same for a request that does harm if it arrives late. */
  #insistWithoutCondition<T>(what: string, run: () => Promise<T>): Promise<T> {
    return this.#insist(() =>
      run().catch((error: unknown) => {
        if (error instanceof ClientError && error.outcome === 'unknown')
          this.target.unanswered.push(error.address === '' ? what : `${what} at ${error.address}`);
        throw error;
      }),
    );
  }

  /** Starts something once there is room for it. Rejects if anything before has failed. */
  async #launch(run: () => Promise<void>, flightsMax = FLIGHTS_MAX): Promise<void> {
    while (this.#flights.size >= flightsMax) await Promise.race(this.#flights);
    if (this.#error !== undefined) throw this.#error;
    this.hasBegun = true;
    const flight: Promise<void> = run()
      .catch((error: unknown) => {
        this.#fail(error);
      })
      .finally(() => this.#flights.delete(flight));
    this.#flights.add(flight);
  }

  #fail(error: unknown): void {
    this.#error ??= error instanceof Error ? error : new Error(messageOf(error));
  }

  async #landed(): Promise<void> {
    await Promise.all(this.#flights);
    if (this.#error !== undefined) throw this.#error;
  }
}
