/** The public types of `synod/testing`. */
import type { SynodClient } from '#shared/client/index.ts';
import type { Cluster, ClusterOptions, Machines } from './types.ts';

/** The name of a member: its role and its id, counted from 1, such as `acceptor-2`. */
export type MemberName = `${'acceptor' | 'proposer' | 'learner'}-${number}`;

/** The options of `startTestCluster`: those of `startCluster`, plus `clock`. */
export interface TestClusterOptions extends ClusterOptions {
  /**
   * The clock by which leases expire. With `virtual`, time stands still for leases, however long the test takes, until
   * you call `clock.advance`. Default `real`.
   */
  readonly clock?: 'real' | 'virtual' | undefined;
}

/** The options of a method that waits for the cluster. */
export interface WaitOptions {
  /** How long to wait before the call rejects with DEADLINE_EXCEEDED. Milliseconds, default 30,000. */
  readonly timeoutMs?: number | undefined;
}

/**
 * The clock by which leases expire in the cluster's stores, and with them locks and elections. It affects nothing else.
 * Heartbeats, leader changes, `delay`, all timeouts, the timers with which clients renew their leases, and your own
 * timers run in real time.
 */
export interface VirtualClock {
  /**
   * Advances the clock by `ms` milliseconds, and resolves when the expired leases have ended and their keys are
   * deleted. The effect is as if all lease holders had been frozen for that long. A holder notices the loss only at its
   * next renewal, in real time, so its `signal` may not be aborted yet; its `held` fails immediately.
   *
   * Clients renew a lease every third of `ttlMs`, in real time. Renewals wait while an advance runs, but a renewal
   * between two advances extends the lease. To keep that from affecting your test, choose a `ttlMs` much longer than
   * the test takes, such as an hour.
   *
   * As in real time, a lease never ends early, and may end late: by one second, or by a quarter of its time to live if
   * that is more.
   *
   * Rejects with FAILED_PRECONDITION unless the cluster was started with `clock: 'virtual'`. An advance is a command in
   * the store's log, so it needs a quorum, a proposer and a learner. Without them the call rejects, and its outcome
   * says whether some of the time may have passed.
   *
   * @example
   * ```js
   * import { startTestCluster } from 'synod/testing';
   *
   * const cluster = await startTestCluster({ clock: 'virtual' });
   * const synod = cluster.connect();
   * const lease = await synod.lease({ ttlMs: 3_600_000 });
   * await synod.store.put('workers/1', 'here', { lease });
   *
   * await cluster.clock.advance(2_400_000); // 40 minutes
   * console.log((await synod.store.get('workers/1'))?.text); // here
   * await cluster.clock.advance(2_400_000);
   * console.log(await synod.store.get('workers/1')); // undefined
   * await cluster.close();
   * ```
   */
  advance(ms: number): Promise<void>;
}

/**
 * A cluster in this process into which a test can inject faults. Its methods reject with a TypeError if a name is not
 * that of a member, and with FAILED_PRECONDITION after `close()`.
 */
export interface TestCluster extends Cluster {
  /**
   * The names of all members, including those that are down: first the acceptors, then the proposers, then the
   * learners.
   */
  readonly members: readonly MemberName[];
  /** The names of the members that are currently running. */
  readonly running: readonly MemberName[];
  /** The virtual clock. It can be advanced only if the cluster was started with `clock: 'virtual'`. */
  readonly clock: VirtualClock;
  /**
   * Kills members abruptly, and resolves when they are down. Their connections close, calls in progress fail, and a
   * leader does not hand over its logs. Their disks, including in-memory ones, keep everything that was written: this
   * simulates a killed process, not a power loss. A member that is already down is ignored.
   *
   * @example
   * ```js
   * import { startTestCluster } from 'synod/testing';
   *
   * const cluster = await startTestCluster();
   * const synod = cluster.connect();
   * await synod.propose('orders', 'first');
   * await cluster.kill('acceptor-1', 'acceptor-2');
   * await synod.propose('orders', 'no quorum', { timeoutMs: 500 }).catch((error) => console.log(error.outcome));
   * await cluster.restart();
   * await cluster.ready();
   * await synod.propose('orders', 'a quorum again');
   * await cluster.close();
   * ```
   */
  kill(...members: MemberName[]): Promise<void>;
  /**
   * Restarts members with the same addresses and disks; a running member is killed first. Without arguments, starts all
   * members that are down. Resolves when they listen; use `ready()` to wait until they have caught up. Partitions and
   * delays stay in effect.
   */
  restart(...members: MemberName[]): Promise<void>;
  /**
   * Restarts a learner with different state machines, as a rolling upgrade does. The learner keeps them across later
   * restarts.
   *
   * @example
   * ```js
   * import { defineMachine } from 'synod/machine';
   * import { startTestCluster } from 'synod/testing';
   *
   * const [first, second] = [1, 2].map((version) => defineMachine({ name: 'shop', version, tables: {}, commands: {} }));
   * await using cluster = await startTestCluster({ machines: { shop: first } });
   * for (const learner of ['learner-1', 'learner-2']) {
   *   await cluster.restartWith(learner, { shop: second });
   *   await cluster.ready();
   * }
   * ```
   */
  restartWith(learner: MemberName, machines: Machines): Promise<void>;
  /**
   * Resolves with the proposer that leads `log`, or by default the store's log. Waits if there is no leader yet: a log
   * gets one with its first proposal. If two proposers both consider themselves the leader after a partition, resolves
   * with the one that has the higher ballot (in etcd: term).
   */
  leader(log?: string, options?: WaitOptions): Promise<MemberName>;
  /**
   * Kills the proposer that `leader(log)` finds, and resolves with its name. This is the Paxos leader of the log, not
   * the winner of an election among your workers.
   *
   * @example
   * ```js
   * import { startTestCluster } from 'synod/testing';
   *
   * const cluster = await startTestCluster();
   * const synod = cluster.connect();
   * await synod.propose('orders', 'before');
   * const killed = await cluster.killLeader('orders');
   * await synod.propose('orders', 'after');
   * console.log(`${await cluster.leader('orders')} took over from ${killed}`);
   * await cluster.close();
   * ```
   */
  killLeader(log?: string, options?: WaitOptions): Promise<MemberName>;
  /**
   * Drops all messages between the members of `side` and those of `otherSide`, in both directions, until `heal()`.
   * `otherSide` defaults to all other members. Clients can still reach every member. Several partitions can be in
   * effect at once.
   *
   * @example
   * ```js
   * import { startTestCluster } from 'synod/testing';
   *
   * const cluster = await startTestCluster();
   * const synod = cluster.connect();
   * await cluster.partition(['acceptor-1']);
   * await synod.propose('orders', 'two acceptors of three are enough');
   * await cluster.heal();
   * await cluster.close();
   * ```
   */
  partition(side: readonly MemberName[], otherSide?: readonly MemberName[]): Promise<void>;
  /**
   * Delays every message that these members send to other members by `ms` milliseconds of real time, 1 to 60,000, until
   * `heal()`. Messages stay in order. Responses to clients are not delayed. Several delays on one member add up.
   *
   * @example
   * ```js
   * import { startTestCluster } from 'synod/testing';
   *
   * const cluster = await startTestCluster();
   * await cluster.delay(['acceptor-1', 'acceptor-2'], 20);
   * await cluster.connect().propose('orders', 'every majority has a slow acceptor');
   * await cluster.close();
   * ```
   */
  delay(members: readonly MemberName[], ms: number): Promise<void>;
  /**
   * Disconnects a client that `connect` created from all members, until `heal()`. Its calls in progress fail with an
   * unknown outcome, and new calls cannot connect. The client cannot renew its leases, so it loses its locks and any
   * elections that it has won.
   *
   * @example
   * ```js
   * import { startTestCluster } from 'synod/testing';
   *
   * await using cluster = await startTestCluster();
   * const client = cluster.connect();
   * await cluster.cutOff(client);
   * await client.propose('orders', 'tea', { timeoutMs: 100 }).catch((error) => console.log(error.outcome)); // none
   * ```
   */
  cutOff(client: SynodClient): Promise<void>;
  /**
   * Removes all partitions and delays, and reconnects clients that were cut off. Members that are down stay down; see
   * `restart`.
   */
  heal(): Promise<void>;
  /**
   * Resolves when all running members are ready by the checks of `/readyz`, or lack only a state machine module. After
   * the timeout, rejects with an error that lists the members that are not ready, and why.
   */
  ready(options?: WaitOptions): Promise<void>;
}
