/**
 * `synod/embedded`: runs a whole cluster inside this process, for tests and small applications. See README.md in this
 * directory.
 */
import { checkOptions } from '#shared/client/arguments.ts';
import { CLUSTER_OPTIONS, EmbeddedCluster } from './cluster.ts';
import { Members } from './members.ts';
import type { Cluster, ClusterOptions } from './types.ts';

export type { Cluster, ClusterClientOptions, ClusterOptions, Machines } from './types.ts';

/**
 * Starts acceptors, proposers and learners in this process, and resolves when all are ready. They run the same code as
 * in production, and communicate over gRPC on free ports of 127.0.0.1. Several clusters may run at once. A cluster
 * keeps the process alive until `close()`.
 *
 * The start does not wait for a learner that only lacks the state machine module of some log, because that learner
 * serves all other logs. In a cluster that has run before, the wait for learners is limited: to 10 s after the first
 * one is ready, or to a minute if none is. The start then resolves, and emits a process warning with the reason.
 *
 * Rejects with a TypeError for a wrong option; with FAILED_PRECONDITION if the data directory is in use, holds a
 * cluster of another size or the directory of an acceptor that was replaced, or has lost the data of at least half of
 * its acceptors, or of all learners; with DATA_LOSS if a member cannot open its damaged files; with UNAVAILABLE if a
 * member fails or refuses to run; with DEADLINE_EXCEEDED if required members are not ready within a minute. After a
 * rejection, nothing is left running.
 *
 * @example
 * ```js
 * import { startCluster } from 'synod/embedded';
 *
 * const cluster = await startCluster();
 * const synod = cluster.connect();
 * const { slot } = await synod.propose('orders', 'one coffee');
 * console.log(`chosen in slot ${slot}`);
 * await cluster.close();
 * ```
 *
 * @example
 * ```js
 * import { mkdtempSync, rmSync } from 'node:fs';
 * import { tmpdir } from 'node:os';
 * import { join } from 'node:path';
 * import { startCluster } from 'synod/embedded';
 *
 * const data = mkdtempSync(join(tmpdir(), 'synod-'));
 * const first = await startCluster({ data });
 * await first.connect().store.put('colour', 'blue');
 * await first.close();
 *
 * const second = await startCluster({ data });
 * console.log((await second.connect().store.get('colour')).text); // blue
 * await second.close();
 * rmSync(data, { recursive: true });
 * ```
 */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  checkOptions('startCluster', options, CLUSTER_OPTIONS);
  return new EmbeddedCluster(await Members.start(options, { hasFaults: false }));
}
