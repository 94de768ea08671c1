/** `synod/embedded`: a whole cluster in this process, for tests and small uses. See README.md in this folder. */
import { checkOptions } from '../../../shared/client/arguments.ts';
import { CLUSTER_OPTIONS, EmbeddedCluster } from './cluster.ts';
import { Members } from './members.ts';
import type { Cluster, ClusterOptions } from './types.ts';

export type { Cluster, ClusterClientOptions, ClusterOptions, Machines } from './types.ts';

/**
 * Starts acceptors, proposers and learners in this process, and resolves when all are ready. They are the classes that
 * run in production, and talk gRPC on free ports of 127.0.0.1. Several clusters may run at once. A cluster keeps the
 * process alive until `close()`.
 *
 * A learner that lacks only the module of a log is not waited for: it serves all other logs. In a cluster that has run
 * before, the other learners get 10 s once one is ready, and all get a minute if none is. The start then resolves, with
 * a process warning that says why.
 *
 * Rejects with a TypeError for a wrong option; with FAILED_PRECONDITION if the folder is in use, holds a cluster of
 * another size or an acceptor's folder that was replaced, or has lost the data of at least half of its acceptors, or of
 * all learners; with DATA_LOSS if a member cannot open its damaged files; with UNAVAILABLE if a member fails or refuses
 * to run; with DEADLINE_EXCEEDED if members that it needs are not ready within a minute. After a rejection nothing
 * runs.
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
