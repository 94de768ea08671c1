/** etcd's HTTP endpoints for monitoring: `/version`, `/metrics`, `/health`, `/livez` and `/readyz`. */
import { messageOf } from '#shared/base/errors.ts';
import type { Page } from '#shared/rpc/exchange.ts';
import type { Pages } from './gateway.ts';
import { ETCD_VERSION } from '../maintenance.ts';
import type { StoreNode } from '../node.ts';
import type { ServedStore } from '../served-store.ts';

export interface Metrics {
  readonly contentType: string;
  readonly scrape: () => Promise<string>;
}

/**
 * The kinds of health checks. `alive` only looks at the local state and never waits for a quorum, because restarting
 * this learner would not bring one back. `serializable` and `linearizable` wait as a client's read would.
 */
type HealthCheck = 'alive' | 'not stopped' | 'serializable' | 'linearizable';

/** Health checks by the names that etcd gives them. */
type Checks = Readonly<Record<string, HealthCheck>>;

const LIVE: Checks = { serializable_read: 'alive' };
const READY: Checks = {
  data_corruption: 'not stopped',
  serializable_read: 'serializable',
  linearizable_read: 'linearizable',
  // etcd's "learners" are non-voting members that refuse most calls. Here every member serves all calls, so this check
  // is only a liveness check.
  non_learner: 'alive',
};

export function monitoringPages(store: ServedStore, metrics: Metrics): Pages {
  const json = (body: object): Page => ({ type: 'application/json', body: JSON.stringify(body) });
  const health = (reason: string): Page => ({
    ...json({ health: String(reason === ''), reason }),
    code: reason === '' ? 200 : 503,
  });
  return {
    '/version': () =>
      Promise.resolve(json({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_VERSION, storage: ETCD_VERSION })),
    '/metrics': async () => ({ type: metrics.contentType, body: await metrics.scrape() }),
    ...probePages(store.node, '/livez', LIVE),
    ...probePages(store.node, '/readyz', READY),
    // This function is not `async`, because that would keep `query` in memory during the wait.
    '/health': (query) => {
      const mayBeFull = query.getAll('exclude').includes('NOSPACE');
      // Liveness probes pass `serializable=true`, so that form must not depend on a quorum.
      return whyUnhealthy(store.node, query.get('serializable') === 'true' ? 'alive' : 'linearizable', mayBeFull).then(
        health,
      );
    },
  };
}

/**
 * Builds the endpoint `root`, which runs all checks except those in `?exclude`, and an endpoint `root/NAME` for each
 * check.
 */
function probePages(node: StoreNode, root: string, checks: Checks): Pages {
  const page = async (chosen: readonly [string, HealthCheck][], isVerbose: boolean): Promise<Page> => {
    const reasons = await Promise.all(chosen.map(([, check]) => whyUnhealthy(node, check, true)));
    const lines = chosen.map(([name], at) => (reasons[at] ? `[-]${name} failed: ${reasons[at]}\n` : `[+]${name} ok\n`));
    if (reasons.some(Boolean)) return { code: 503, body: `${lines.join('')}\n` };
    return { body: `${isVerbose ? lines.join('') : ''}ok\n` };
  };
  const all = Object.entries(checks);
  const pages: Record<string, Pages[string]> = {
    [root]: (query) =>
      page(
        all.filter(([name]) => !query.has('exclude', name)),
        query.has('verbose'),
      ),
  };
  for (const each of all) pages[`${root}/${each[0]}`] = (query) => page([each], query.has('verbose'));
  return pages;
}

/** Returns why the store fails this check, or an empty string if it passes. */
async function whyUnhealthy(node: StoreNode, check: HealthCheck, mayBeFull: boolean): Promise<string> {
  const { callMs } = node.ports.timing;
  try {
    if (check === 'linearizable') await node.barrier(callMs);
    if (check === 'serializable') await node.ready(callMs);
    if (check !== 'alive') node.view(() => undefined);
    return node.state.members.isFull && !mayBeFull ? 'ALARM NOSPACE' : '';
  } catch (error) {
    return messageOf(error);
  }
}
