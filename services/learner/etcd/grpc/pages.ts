/** What monitors of etcd ask for by HTTP. */
import { messageOf } from '../../../../shared/base/errors.ts';
import type { Page } from '../../../../shared/rpc/exchange.ts';
import type { Pages } from './gateway.ts';
import { ETCD_VERSION } from '../maintenance.ts';
import type { StoreNode } from '../node.ts';
import type { ServedStore } from '../served-store.ts';

export interface Metrics {
  readonly contentType: string;
  readonly scrape: () => Promise<string>;
}

/**
 * `alive` reads the rows as they are, and never waits for a quorum: a restart would not bring one back. The last two
 * read as a client does.
 */
type HealthCheck = 'alive' | 'not stopped' | 'serializable' | 'linearizable';

/** By etcd's names. */
type Checks = Readonly<Record<string, HealthCheck>>;

const LIVE: Checks = { serializable_read: 'alive' };
const READY: Checks = {
  data_corruption: 'not stopped',
  serializable_read: 'serializable',
  linearizable_read: 'linearizable',
  // A member that etcd calls a learner serves all calls here.
  non_learner: 'alive',
};

export function pagesOf(store: ServedStore, metrics: Metrics): Pages {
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
    // Not async, which would keep the query while it waits.
    '/health': (query) => {
      const mayBeFull = query.getAll('exclude').includes('NOSPACE');
      // Liveness probes use this page with `serializable`.
      return whyUnhealthy(store.node, query.get('serializable') === 'true' ? 'alive' : 'linearizable', mayBeFull).then(
        health,
      );
    },
  };
}

/** The page of all checks but those that `?exclude` names, and below it one for each. */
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

/** Why the store fails this check; empty if it passes. */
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
