/** The public types of `synod/embedded`. */
import type { ClientOptions, SynodClient } from '#shared/client/index.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';

/** Your state machines by name, or the path of a module that exports them as `machines` (docs/use/state-machines.md). */
export type Machines = string | Readonly<Record<string, StateMachine>>;

/** The options of `startCluster`. */
export interface ClusterOptions {
  /**
   * The cluster's data directory, which is created if it is missing. A cluster that is started again in the same
   * directory has every write that was acknowledged. Only one cluster at a time can use a directory. Default: none; the
   * cluster then keeps everything in memory, writes no files, and loses its data at `close()`.
   */
  readonly data?: string | undefined;
  /**
   * The number of acceptors, 3 to 7. Default 3. An existing data directory keeps the number that it was created with.
   */
  readonly acceptors?: number | undefined;
  /** The number of proposers, 1 to 20. Default 2. */
  readonly proposers?: number | undefined;
  /**
   * The number of learners, 1 to 20. Default 2. An existing data directory keeps the number that it was created with.
   */
  readonly learners?: number | undefined;
  /**
   * How many earlier revisions of the store are kept for watches; older ones are compacted within about a minute.
   * Default 10,000.
   */
  readonly keepRevisions?: number | undefined;
  /** Your own state machines. Default: none. */
  readonly machines?: Machines | undefined;
  /**
   * A fixed port base, as for `synod start`, so that other programs can know the addresses in advance. Default: an
   * unused base.
   */
  readonly portBase?: number | undefined;
  /**
   * Receives the log output of all members at level `info` and above, one JSON line per call, including its line break.
   * If the function throws or returns a promise that rejects, that line is lost, and the first such failure is reported
   * to `onError`. Default: nothing is logged.
   */
  readonly onLog?: ((line: string) => unknown) | undefined;
  /**
   * Called when a member has failed and is stopped, for example because its disk cannot be written. The other members
   * and your process keep running. Default: a process warning (`process.emitWarning`).
   */
  readonly onError?: ((error: Error) => void) | undefined;
}

/**
 * The options of `cluster.connect`: those of `connect` in `synod/client`, except the cluster's addresses, id and TLS
 * files.
 */
export type ClusterClientOptions = Omit<ClientOptions, 'proposers' | 'learners' | 'stores' | 'cluster' | 'tls'>;

/** A cluster that runs in this process. Its members listen on 127.0.0.1. */
export interface Cluster {
  /**
   * The addresses of all members and of the store, in the form of `SYNOD_ENDPOINTS` and of `synodctl --endpoints`.
   * Other processes on this machine can use it to reach the cluster. Without `portBase`, the addresses change with each
   * start.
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
  /** The `host:port` at which each learner serves the etcd API, for `etcdctl --endpoints` and other etcd clients. */
  readonly stores: readonly string[];
  /**
   * Creates a client for this cluster, like `connect` in `synod/client`. Each call creates a new client, and the
   * cluster's `close()` closes them all. Throws FAILED_PRECONDITION after `close()`.
   */
  connect(options?: ClusterClientOptions): SynodClient;
  /**
   * Closes the clients that `connect` created, shuts all members down, and releases the ports and the data directory.
   * Afterwards the cluster does not keep the process alive. Calling it again is harmless. The clients first release
   * their leases and locks; if the cluster has no quorum, they keep trying for their `timeoutMs`.
   */
  close(): Promise<void>;
  /** The same as `close()`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}
