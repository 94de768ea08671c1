/** The options and the methods of an embedded cluster. */
import type { ClientOptions, SynodClient } from '../../../shared/client/index.ts';
import type { StateMachine } from '../../../shared/machine/state-machine.ts';

/** Your state machines by name, or the path of a module that exports them as `machines` (docs/use/state-machines.md). */
export type Machines = string | Readonly<Record<string, StateMachine>>;

/** The options of `startCluster`. */
export interface ClusterOptions {
  /**
   * The folder of the cluster; created if it is missing. A cluster that starts in the same folder has all that was
   * acknowledged before. One cluster at a time may use it. Default: none. The cluster then keeps everything in memory,
   * writes no file, and loses all at `close()`.
   */
  readonly data?: string | undefined;
  /** The number of acceptors, 3 to 7. Default 3, or what the folder has: a folder keeps its number. */
  readonly acceptors?: number | undefined;
  /** The number of proposers, 1 to 20. Default 2. */
  readonly proposers?: number | undefined;
  /** The number of learners, 1 to 20. Default 2, or what the folder has: a folder keeps its number. */
  readonly learners?: number | undefined;
  /**
   * How many earlier revisions of the store are kept for watches; older ones are compacted within about a minute.
   * Default 10,000.
   */
  readonly keepRevisions?: number | undefined;
  /** Your own state machines. Default: none. */
  readonly machines?: Machines | undefined;
  /** The port base, as for `synod start`, so that other programs know the addresses beforehand. Default: a free one. */
  readonly portBase?: number | undefined;
  /**
   * Gets the log of all members from level `info` up: one line of JSON each time, with its line break. If it throws, or
   * returns a promise that rejects, the line is lost, and `onError` hears of it once. Default: nothing is logged.
   */
  readonly onLog?: ((line: string) => unknown) | undefined;
  /**
   * Hears that a member has failed and is stopped, for example because its disk cannot be written. The other members
   * and your process go on. Default: a warning of the process (`process.emitWarning`).
   */
  readonly onError?: ((error: Error) => void) | undefined;
}

/** The options of `cluster.connect`: those of `connect`, without the ones that say where the cluster is. */
export type ClusterClientOptions = Omit<ClientOptions, 'proposers' | 'learners' | 'stores' | 'cluster' | 'tls'>;

/** A cluster that runs in this process. Its members listen on 127.0.0.1. */
export interface Cluster {
  /**
   * The addresses of all members and of the store, in the form of `SYNOD_ENDPOINTS` and of `synodctl --endpoints`. With
   * it, other processes on this machine reach the cluster. Without `portBase`, they differ from one start to the next.
   *
   * @example
   * ```js
   * import { startCluster } from 'synod/embedded';
   *
   * const cluster = await startCluster();
   * console.log(`SYNOD_ENDPOINTS=${cluster.endpoints}`);
   * await cluster.close();
   * ```
   */
  readonly endpoints: string;
  /** `host:port` of the store's etcd API at each learner, for `etcdctl --endpoints` and other clients of etcd. */
  readonly stores: readonly string[];
  /**
   * Creates a client of this cluster, as `connect` of `synod/client` does. Each call creates another one, and `close()`
   * of the cluster closes them all. Throws FAILED_PRECONDITION after `close()`.
   */
  connect(options?: ClusterClientOptions): SynodClient;
  /**
   * Closes the clients that `connect` created, stops all members in order, and releases the ports and the folder.
   * Afterwards nothing of the cluster keeps the process alive. It may be called again. The clients first release their
   * leases and locks; in a cluster that cannot decide, they try that for their `timeoutMs`.
   */
  close(): Promise<void>;
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}
