/** What monitors of etcd ask for by HTTP. */
import type { Page } from '../../../shared/rpc/http.ts';
import type { Pages } from './gateway.ts';
import { ETCD_VERSION } from './maintenance.ts';
import type { HealthCheck, ServedStore } from './served-store.ts';

export interface Metrics {
  readonly contentType: string;
  readonly scrape: () => Promise<string>;
}

export function pagesOf(store: ServedStore, metrics: Metrics): Pages {
  const json = (body: object): Page => ({ type: 'application/json', body: JSON.stringify(body) });
  // Anybody may ask, and need not wait for the answer. So callers share a look at the cluster, and leave its places to reads.
  const looks = new Map<string, Promise<string>>();
  const whyUnhealthy = (check: HealthCheck, mayBeFull: boolean): Promise<string> => {
    const key = `${check} ${mayBeFull}`;
    const look = looks.get(key) ?? store.whyUnhealthy(check, mayBeFull).finally(() => looks.delete(key));
    looks.set(key, look);
    return look;
  };
  const page = async (check: HealthCheck): Promise<Page> => {
    const reason = await whyUnhealthy(check, true);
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
    '/readyz/data_corruption': () => page('sound'),
    '/readyz/non_learner': alive,
    // Not async, which would keep the query while it waits.
    '/health': (query) => {
      const mayBeFull = query.getAll('exclude').includes('NOSPACE');
      // Liveness probes use this page with `serializable`.
      return whyUnhealthy(query.get('serializable') === 'true' ? 'alive' : 'linearizable', mayBeFull).then(health);
    },
  };
}
