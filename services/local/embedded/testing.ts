/**
 * `synod/testing`: an embedded cluster with injected faults and a virtual clock, for your own tests. See README.md in
 * this directory.
 */
import { checkOptions, oneOf } from '#shared/client/arguments.ts';
import { CLUSTER_OPTIONS } from './cluster.ts';
import { Members } from './members.ts';
import { Renewals } from './renewals.ts';
import { FaultyCluster } from './test-cluster.ts';
import type { TestCluster, TestClusterOptions } from './test-types.ts';

export type { MemberName, TestCluster, TestClusterOptions, VirtualClock, WaitOptions } from './test-types.ts';

/**
 * Starts a cluster as `startCluster` of `synod/embedded` does, with the same errors. Its members can be killed,
 * restarted, partitioned and delayed, and its leases can run on a virtual clock.
 *
 * @example
 * ```js
 * import assert from 'node:assert';
 * import { startTestCluster } from 'synod/testing';
 *
 * const cluster = await startTestCluster();
 * const synod = cluster.connect({ timeoutMs: 30_000 });
 * await synod.store.put('colour', 'blue');
 * await cluster.killLeader();
 * await synod.store.put('size', 'large');
 * assert.equal((await synod.store.get('colour')).text, 'blue');
 * await cluster.close();
 * ```
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkOptions('startTestCluster', options, { ...CLUSTER_OPTIONS, clock: oneOf('real', 'virtual') });
  const virtualTime = options.clock === 'virtual' ? new Renewals() : undefined;
  return new FaultyCluster(await Members.start(options, { hasFaults: true, virtualTime }), virtualTime);
}
