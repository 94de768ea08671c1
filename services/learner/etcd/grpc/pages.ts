/** What monitors of etcd ask for by HTTP. */
import { messageOf } from '../../../../shared/base/errors.ts';
import { readHead } from '../../../../shared/kv/head.ts';
import type { Page } from '../../../../shared/rpc/http.ts';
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

export function pagesOf(store: ServedStore, metrics: Metrics): Pages {
  const json = (body: object): Page => ({ type: 'application/json', body: JSON.stringify(body) });
  const page = async (check: HealthCheck): Promise<Page> => {
    const reason = await whyUnhealthy(store.node, check, true);
    return { type: 'text/plain', body: `${reason || 'ok'}\n`, code: reason === '' ? 200 : 503 };
  };
  const health = (reason: string): Page => ({
    ...json({ health: String(reason === ''), reason }),
    code: reason === '' ? 200 : 503,
  });
  const alive = (): Promise<Page> => page('alive');
  return {
    '/version': () =>
      Promise.resolve(json({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_VERSION, storage: ETCD_VERSION })),
    '/metrics': async () => ({ type: metrics.contentType, body: await metrics.scrape() }),
    '/livez': alive,
    '/livez/serializable_read': alive,
    '/readyz': (query) => page(query.getAll('exclude').includes('linearizable_read') ? 'serializable' : 'linearizable'),
    '/readyz/linearizable_read': () => page('linearizable'),
    '/readyz/serializable_read': () => page('serializable'),
    // All that this learner needs for these is its store.
    '/readyz/data_corruption': () => page('not stopped'),
    '/readyz/non_learner': alive,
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

/** Why the store fails this check; empty if it passes. */
async function whyUnhealthy(node: StoreNode, check: HealthCheck, mayBeFull: boolean): Promise<string> {
  const { callMs } = node.ports.timing;
  try {
    if (check === 'linearizable') await node.barrier(callMs);
    if (check === 'serializable') await node.ready(callMs);
    if (check !== 'alive') node.requireUnstopped();
    return node.view(readHead).full > 0 && !mayBeFull ? 'ALARM NOSPACE' : '';
  } catch (error) {
    return messageOf(error);
  }
}
