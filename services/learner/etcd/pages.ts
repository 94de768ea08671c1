/** What monitors of etcd ask for by HTTP. */
import type { Page, Pages } from './gateway.ts';
import { ETCD_VERSION } from './maintenance.ts';
import type { ServedStore } from './served-store.ts';

export interface Metrics {
  readonly contentType: string;
  readonly scrape: () => Promise<string>;
}

export function pagesOf(store: ServedStore, metrics: Metrics): Pages {
  const json = (body: object): Page => ({ type: 'application/json', body: JSON.stringify(body) });
  // Anybody may ask, and need not wait for the answer. So callers share a look at the cluster, and leave its places to reads.
  const looks = new Map<boolean, Promise<string>>();
  const whyUnhealthy = (isAlone: boolean, mayBeFull: boolean): Promise<string> => {
    if (isAlone) return store.whyUnhealthy({ isAlone, mayBeFull });
    const look = looks.get(mayBeFull) ?? store.whyUnhealthy({ mayBeFull }).finally(() => looks.delete(mayBeFull));
    looks.set(mayBeFull, look);
    return look;
  };
  const check = async (isAlone: boolean): Promise<Page> => {
    const reason = await whyUnhealthy(isAlone, true);
    return { type: 'text/plain', body: `${reason || 'ok'}\n`, code: reason === '' ? 200 : 503 };
  };
  const alone = (): Promise<Page> => check(true);
  return {
    '/version': () =>
      Promise.resolve(json({ etcdserver: ETCD_VERSION, etcdcluster: ETCD_VERSION, storage: ETCD_VERSION })),
    '/metrics': async () => ({ type: metrics.contentType, body: await metrics.scrape() }),
    '/livez': alone,
    '/livez/serializable_read': alone,
    '/readyz': (query) => check(query.getAll('exclude').includes('linearizable_read')),
    '/readyz/linearizable_read': () => check(false),
    // All that this learner needs for these is its store.
    '/readyz/serializable_read': alone,
    '/readyz/data_corruption': alone,
    '/readyz/non_learner': alone,
    '/health': async (query) => {
      const mayBeFull = query.getAll('exclude').includes('NOSPACE');
      const reason = await whyUnhealthy(query.get('serializable') === 'true', mayBeFull);
      return { ...json({ health: String(reason === ''), reason }), code: reason === '' ? 200 : 503 };
    },
  };
}
