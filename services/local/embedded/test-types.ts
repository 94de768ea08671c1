/** The options and the methods of a cluster for tests. */
import type { SynodClient } from '../../../shared/client/index.ts';
import type { Cluster, ClusterOptions, Machines } from './types.ts';

/** A member of a cluster: its role and its number from 1, such as `acceptor-2`. */
export type MemberName = `${'acceptor' | 'proposer' | 'learner'}-${number}`;

/** The options of `startTestCluster`: those of `startCluster`, and the clock. */
export interface TestClusterOptions extends ClusterOptions {
  /**
   * The time by which leases age in the store. `virtual`: it stands still, however long the test takes, until
   * `clock.advance` moves it. Default `real`.
   */
  readonly clock?: 'real' | 'virtual' | undefined;
}

/** The options of a method that waits for the cluster. */
export interface WaitOptions {
  /** How long to wait before the call rejects with DEADLINE_EXCEEDED. Milliseconds, default 30,000. */
  readonly timeoutMs?: number | undefined;
}

/**
 * The time by which leases age in the stores of a cluster, and with them locks and elections. It governs nothing else.
 * Heartbeats, the change of leaders, `delay`, all time limits, the timers with which clients renew their leases, and
 * your own timers run in real time.
 */
export interface VirtualClock {
  /**
   * Lets `ms` milliseconds pass for all leases, and resolves when those that are over have ended and their keys are
   * deleted. It is as if all holders had been frozen for so long. A holder hears of its loss at its next renewal, in
   * real time, so its `signal` may not be aborted yet; its `held` fails at once.
   *
   * Clients renew after each third of `ttlMs` in real time. Renewals wait while an advance runs, and one between two
   * advances counts. So that none decides your test, choose a `ttlMs` much longer than the test takes, such as an hour.
   *
   * As in real time, a lease never ends early, and may end late: by one second, or by a quarter of its time to live if
   * that is more.
   *
   * Rejects with FAILED_PRECONDITION unless the cluster was started with `clock: 'virtual'`. The time goes through the
   * store's log, so it needs a quorum, a proposer and a learner. Without them the call rejects, and its outcome says
   * whether some of the time may have passed.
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
 * A cluster in this process that can be broken on purpose. Methods refuse a name that is no member with a TypeError,
 * and every call after `close()` with FAILED_PRECONDITION.
 */
export interface TestCluster extends Cluster {
  /** The names of all members, also of those that are down: acceptors, proposers, learners. */
  readonly members: readonly MemberName[];
  /** The names of the members that run now. */
  readonly running: readonly MemberName[];
  /** The virtual clock. It needs the option `clock: 'virtual'`. */
  readonly clock: VirtualClock;
  /**
   * Ends members at once, and resolves when they are down. Their connections close, calls in progress fail, and a
   * leader hands nothing over. Their disks, in memory too, keep what was written: this is no loss of power. Naming one
   * that is down does nothing.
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
   * Starts members again, with their addresses and their disks. One that runs is killed first. Without names: all that
   * are down. Resolves when they listen; `ready()` waits until they have caught up. Partitions and delays stay in
   * force.
   */
  restart(...members: MemberName[]): Promise<void>;
  /**
   * Restarts a learner with other state machines, as a rolling upgrade does. It keeps them through later restarts.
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
   * Resolves with the proposer that leads a log, or the store if no log is named. It waits while there is none: a log
   * gets its leader with a proposal. If a partition has left two that take themselves for the leader, it is the one
   * with the higher ballot.
   */
  leader(log?: string, options?: WaitOptions): Promise<MemberName>;
  /**
   * Kills the proposer that `leader(log)` finds, and resolves with its name. That is the leader of Paxos, not the
   * winner of an election among your workers.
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
   * Drops all messages between the members of `side` and those of `otherSide`, both ways, until `heal()`. `otherSide`:
   * default, all other members. Clients still reach every member. Partitions add up.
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
   * Holds every message that these members send to other members for `ms` milliseconds of real time, 1 to 60,000, until
   * `heal()`. The order of messages is kept. Answers to clients are not held. Delays add up.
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
   * Cuts a client of `connect` off from all members, until `heal()`. Its calls in progress break with an unknown outcome,
   * and new ones find nobody. It cannot renew its leases, so it loses its locks and leads.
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
  /** Ends all partitions and delays, also for clients. Members that are down stay so: see `restart`. */
  heal(): Promise<void>;
  /**
   * Resolves when all members that run are ready, as `/readyz` means it, or lack only a module. The error after the
   * time limit says who is not, and why.
   */
  ready(options?: WaitOptions): Promise<void>;
}
