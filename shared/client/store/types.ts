/** The public types of the store, and of what is built on it: leases, locks, elections and consumers. */
import type { Machine } from '../machine/types.ts';
import type { CallOptions, Entry, Stream } from '../types.ts';

/** A key with its value. */
export interface KeyValue {
  /** The key, read as UTF-8. */
  readonly key: string;
  /** The key as it is stored, for keys that are not text. */
  readonly keyBytes: Uint8Array;
  /** The value as it is stored. */
  readonly value: Uint8Array;
  /** The value, read as UTF-8. */
  readonly text: string;
  /** The number of writes to the key since its creation, starting at 1. */
  readonly version: number;
  /** The revision that created the key. The revision of a store rises with each change of its keys. */
  readonly createRevision: number;
  /** The revision that wrote this value. */
  readonly modRevision: number;
}

/** A condition of a transaction. It has a key and exactly one of the other fields, which is compared for equality. */
export interface Condition {
  /** The key to check. */
  readonly key: string | Uint8Array;
  /** The key was last written at this revision. 0: it does not exist. */
  readonly modRevision?: number;
  /** The key was created at this revision. 0: it does not exist. */
  readonly createRevision?: number;
  /** The key has been written exactly this many times. 0: it does not exist. */
  readonly version?: number;
  /** The key exists and has this value. */
  readonly value?: string | Uint8Array;
}

/** Writes a key in a transaction. */
export interface PutOperation {
  /** The key. */
  readonly put: string | Uint8Array;
  /** Its new value. */
  readonly value: string | Uint8Array;
  /** A lease, or its id: the key is deleted when the lease ends. Default: the key stays. */
  readonly lease?: Lease | string | undefined;
}

/** Deletes a key in a transaction. */
export interface DeleteOperation {
  /** The key. It must not be empty. */
  readonly delete: string | Uint8Array;
  /** Delete all keys with this prefix. Default false. */
  readonly prefix?: boolean | undefined;
}

/** A change that a transaction makes. */
export type Operation = PutOperation | DeleteOperation;

/**
 * Conditions and operations that take effect at one revision. Each list has up to 128 items, and a key may be written
 * only once.
 */
export interface Transaction {
  /** The conditions, which must all hold. Default: none. */
  readonly if?: readonly Condition[];
  /** The operations that run if all conditions hold. Default: none. */
  readonly then?: readonly Operation[];
  /** The operations that run if a condition does not hold. Default: none. */
  readonly else?: readonly Operation[];
}

/** The options of `store.put`. */
export interface PutOptions extends CallOptions {
  /** A lease, or its id: the key is deleted when the lease ends. Default: the key stays. */
  readonly lease?: Lease | string | undefined;
}

/** The options of `store.delete`. */
export interface DeleteOptions extends CallOptions {
  /** Delete all keys with this prefix. Default false. */
  readonly prefix?: boolean;
}

/** The answer to a write. */
export interface Written {
  /** The revision of the store after the write. */
  readonly revision: number;
}

/** The answer to `store.delete`. */
export interface Deleted extends Written {
  /** The number of keys that were deleted. */
  readonly deleted: number;
}

/** The answer to `store.transaction`. */
export interface Transacted extends Written {
  /** True if the conditions held and `then` was done; false if `else` was done. */
  readonly succeeded: boolean;
}

/**
 * The keys and values that `etcdctl` and `synodctl kv` show too. Strings are stored as UTF-8. Reads are linearizable,
 * and are retried at another learner if one fails. A write is retried only if it cannot have taken effect. If its
 * learner dies before it answers, the write rejects with outcome unknown, because sending it again could overwrite what
 * another client has written since.
 */
export interface Store {
  /**
   * Writes a key. Rejects with NOT_FOUND if the lease has ended.
   *
   * @example
   * ```js
   * const { revision } = await synod.store.put('greeting', 'hello');
   * console.log('written at revision', revision);
   * ```
   */
  put(key: string | Uint8Array, value: string | Uint8Array, options?: PutOptions): Promise<Written>;

  /**
   * Reads a key. Resolves with undefined if it does not exist.
   *
   * @example
   * ```js
   * await synod.store.put('colour', 'green');
   * const colour = await synod.store.get('colour');
   * console.log(colour?.text); // green
   * ```
   */
  get(key: string | Uint8Array, options?: CallOptions): Promise<KeyValue | undefined>;

  /**
   * Changes a JSON value, and resolves with the new one. `change` gets the present value, or undefined, and returns the
   * next one, or undefined to delete the key. If somebody else writes the key in between, `change` is called again, so
   * it must have no other effect. The key keeps its lease. As with any write, the outcome is unknown if its learner dies.
   * In TypeScript, name the type of the value: `update<Stock>(…)`.
   *
   * @example
   * ```js
   * const stock = await synod.store.update('stock', (stock = { teas: 0 }) => ({ teas: stock.teas + 1 }));
   * console.log(stock.teas); // 1
   * ```
   */
  update<Value, Next extends Value | undefined = Value>(
    key: string | Uint8Array,
    change: (value: Value | undefined) => Next | Promise<Next>,
    options?: CallOptions,
  ): Promise<Next>;

  /**
   * Reads all keys with a prefix, in byte order, as they were at one revision. The array's `revision` property holds
   * that revision, so a watch from the next one delivers all later changes.
   *
   * @example
   * ```js
   * await synod.store.put('fruit/apple', '3');
   * await synod.store.put('fruit/pear', '5');
   * for (const { key, text } of await synod.store.list('fruit/')) console.log(key, text);
   * ```
   */
  list(prefix: string | Uint8Array, options?: CallOptions): Promise<KeyValue[] & { readonly revision: number }>;

  /**
   * Deletes a key, or all keys with a prefix, at one revision. A missing key is not an error. Deleting more than a
   * million keys is refused.
   *
   * @example
   * ```js
   * await synod.store.put('draft', 'soon gone');
   * const { deleted } = await synod.store.delete('draft');
   * console.log(deleted); // 1
   * ```
   */
  delete(key: string | Uint8Array, options?: DeleteOptions): Promise<Deleted>;

  /**
   * Checks conditions and changes keys in one step.
   *
   * @example
   * ```js
   * const stock = await synod.store.get('stock');
   * const { succeeded } = await synod.store.transaction({
   *   if: [{ key: 'stock', modRevision: stock?.modRevision ?? 0 }],
   *   then: [{ put: 'stock', value: String(Number(stock?.text ?? 0) + 1) }],
   * });
   * console.log(succeeded); // true, unless somebody else wrote in between
   * ```
   */
  transaction(transaction: Transaction, options?: CallOptions): Promise<Transacted>;
}

/** The options of `watch`. `signal` ends the loop. `timeoutMs` limits only the wait for the store's first answer. */
export interface WatchOptions extends CallOptions {
  /** Watch all keys with this prefix. Default false. */
  readonly prefix?: boolean;
  /**
   * The first revision whose changes are delivered. Default: the next revision when the store receives the watch, which
   * is some time after the loop has begun. To miss nothing, give the revision of a `list` plus 1, or use `latest`.
   */
  readonly from?: number;
}

/** A change of one key. */
export interface Change {
  /** The kind of change. A key that is removed because its lease ends also gives a `delete`. */
  readonly type: 'put' | 'delete';
  /** The key, read as UTF-8. */
  readonly key: string;
  /** The key as it is stored, for keys that are not text. */
  readonly keyBytes: Uint8Array;
  /** The new value; empty for a delete. */
  readonly value: Uint8Array;
  /** The new value, read as UTF-8. */
  readonly text: string;
  /** The revision of the change. The changes of one transaction share it. */
  readonly revision: number;
}

/** The options of `election`. */
export interface ElectionOptions {
  /**
   * The time to live: how long the lease outlasts a process that dies or is cut off. Milliseconds, default 10,000. It
   * is rounded up to whole seconds, and a store grants at least 2 by default. If the cluster is unavailable for more
   * than about half of this time, the holder may lose the lease.
   */
  readonly ttlMs?: number;
}

/**
 * The options of `lease` and `lock`. `signal` and `timeoutMs` limit the wait, and have no effect on what is held
 * afterwards.
 */
export interface LeaseOptions extends ElectionOptions, CallOptions {}

/** A lease that the client renews until it is released or lost. `await using` releases it. */
export interface Lease extends AsyncDisposable {
  /** The lease id in hexadecimal, as `etcdctl` and `synodctl kv lease` show it. */
  readonly id: string;
  /**
   * Aborted when the lease may be lost or is released; its `reason` is a ClientError with the cause. If renewals get no
   * answer, it is aborted a tenth of `ttlMs` before the store can expire the lease. If another client revokes the
   * lease, it is aborted at the next renewal, up to a third of `ttlMs` later, unless a lease with the same id was
   * granted meanwhile.
   */
  readonly signal: AbortSignal;

  /**
   * Ends the lease and deletes its keys. If the store cannot be reached, it still resolves, and the lease expires after
   * `ttlMs`.
   *
   * @example
   * ```js
   * const lease = await synod.lease();
   * await synod.store.put('visitor', 'here', { lease });
   * await lease.release();
   * console.log(await synod.store.get('visitor')); // undefined
   * ```
   */
  release(options?: CallOptions): Promise<void>;
}

/** A held lock or the leadership of an election. `await using` releases it. */
export interface Held extends AsyncDisposable {
  /**
   * The fencing token, which is greater than that of every earlier holder. A resource outside the store should refuse
   * any token lower than the highest it has seen.
   */
  readonly token: number;
  /** A condition for transactions that is true only while this lock or leadership is held. */
  readonly held: Condition;
  /**
   * Aborted when the lock or leadership may be lost or is released, like the signal of a `Lease`, and also at the next
   * renewal after its key is deleted. A paused process notices this too late, so protect writes with `held` or `token`
   * as well.
   */
  readonly signal: AbortSignal;
}

/** A lock that is held. */
export interface Lock extends Held {
  /**
   * Releases the lock to the next waiter. If the store cannot be reached, it still resolves, and the lock is free after
   * `ttlMs`.
   *
   * @example
   * ```js
   * const lock = await synod.lock('printer');
   * await lock.release();
   * console.log(lock.signal.aborted); // true
   * ```
   */
  release(options?: CallOptions): Promise<void>;
}

/** The leadership of an election, as `campaign` returns it to the winner. */
export interface Leadership extends Held {
  /**
   * Lets the next candidate lead. If the store cannot be reached, it still resolves, and the leadership ends after
   * `ttlMs`.
   *
   * @example
   * ```js
   * const election = synod.election('chair');
   * const lead = await election.campaign('worker-1');
   * await lead.resign();
   * console.log(await election.leader()); // undefined
   * ```
   */
  resign(options?: CallOptions): Promise<void>;
}

/** The leader of an election, as any client sees it. `value` and `text` are the value that it passed to `campaign`. */
export interface Leader extends KeyValue {
  /** The leader's fencing token. */
  readonly token: number;
}

/** An election. Candidates lead one after the other, in the order in which they came. */
export interface Election {
  /**
   * Waits until this candidate leads, in the same way as `lock` waits for a lock. `value` identifies the candidate to
   * others.
   *
   * @example
   * ```js
   * const lead = await synod.election('scheduler').campaign('worker-1');
   * console.log('leading with token', lead.token); // work until lead.signal is aborted
   * await lead.resign();
   * ```
   */
  campaign(value: string | Uint8Array, options?: CallOptions): Promise<Leadership>;

  /**
   * Runs `job` for as long as this candidate leads. The job must end once `lead.signal` is aborted. If the lead was lost,
   * this campaigns again, and then runs the job anew. It resigns and resolves when the job returns while it still leads,
   * or when `signal` is aborted and the job has ended. It resigns and rejects if the job throws while it leads.
   *
   * @example
   * ```js
   * await synod.election('report').run('worker-1', async (lead) => {
   *   await synod.store.transaction({ if: [lead.held], then: [{ put: 'report', value: 'written' }] });
   * });
   * ```
   */
  run(
    value: string | Uint8Array,
    job: (lead: Held) => unknown,
    options?: { readonly signal?: AbortSignal },
  ): Promise<void>;

  /**
   * Resolves with the present leader, or undefined if there is no candidate.
   *
   * @example
   * ```js
   * const election = synod.election('indexer');
   * const lead = await election.campaign('worker-2');
   * console.log((await election.leader())?.text); // worker-2
   * await lead.resign();
   * ```
   */
  leader(options?: CallOptions): Promise<Leader | undefined>;

  /**
   * Streams the current leader, and then each new one; undefined while there is none. A leader that comes and goes
   * between two iterations is skipped. `signal` ends the loop. `timeoutMs` limits only the wait for the store's first
   * answer.
   *
   * @example
   * ```js
   * const election = synod.election('mailer');
   * const lead = await election.campaign('worker-3');
   * for await (const leader of election.observe()) {
   *   console.log(leader?.text ?? 'nobody'); // worker-3, then nobody
   *   if (leader === undefined) break;
   *   await lead.resign();
   * }
   * ```
   */
  observe(options?: CallOptions): Stream<Leader | undefined>;
}

/** The options of `consumer`. */
export interface ConsumerOptions {
  /** The log to read. */
  readonly log: string;
  /** The first slot, as long as no position is stored. Default 0. */
  readonly from?: number;
  /** Ends all loops over the consumer. */
  readonly signal?: AbortSignal;
}

/** The options of `consumer` for the events of a machine. */
export interface EventConsumerOptions<Definition> {
  /** The machine whose events are read. */
  readonly events: Machine<Definition>;
  /** The number of the first event, as long as no position is stored. Default 0. */
  readonly from?: number;
  /** Ends all loops over the consumer. */
  readonly signal?: AbortSignal;
}

/** The options of `consumer.commit`. */
export interface CommitOptions extends CallOptions {
  /** Further conditions of the commit. Default: none. */
  readonly if?: readonly Condition[];
  /** Operations that run atomically with the commit, and so exactly once for the entry. Default: none. */
  readonly then?: readonly Operation[];
}

/**
 * A reader of a log that resumes where it stopped. Each `for await` over it begins at the stored position. After a
 * crash, entries after that position are delivered again, so only the operations in a commit's `then` happen exactly
 * once. `await using` ends its loops.
 */
export interface Consumer<Item = Entry> extends AsyncIterable<Item>, AsyncDisposable {
  /**
   * Stores the position after an entry from this consumer's loop, and runs the operations of `then` in the same
   * transaction. It is retried safely if a learner dies. The new position also covers all earlier entries, so commit in
   * the order of the loop.
   *
   * Resolves with false, and changes nothing, if another process with this name has moved the position, if the entry is
   * committed already, or if a condition of `if` does not hold. The loop then continues at the stored position, which
   * may be this entry again.
   *
   * After an error, commit the same entry again. Until that succeeds, the commit of a later entry resolves with false,
   * so that no effect is lost.
   *
   * @example
   * ```js
   * await synod.propose('payments', '25');
   * const consumer = synod.consumer('books', { log: 'payments' });
   * for await (const entry of consumer) {
   *   await consumer.commit(entry, { then: [{ put: `booked/${entry.slot}`, value: entry.value }] });
   *   break;
   * }
   * ```
   */
  commit(entry: Item, options?: CommitOptions): Promise<boolean>;

  /**
   * Resolves with the stored position: the slot or event at which a new loop begins.
   *
   * @example
   * ```js
   * console.log(await synod.consumer('newcomer', { log: 'payments' }).position()); // 0
   * ```
   */
  position(options?: CallOptions): Promise<number>;
}
