/** The metrics of a learner that have a series for each of its stores, with the labels `store` and `group`. */
import type { Metrics } from '#shared/process/telemetry/metrics.ts';
import type { StoreServer } from './server.ts';

/** The parts of a store's server that the metrics read. */
type Measured = Pick<StoreServer, 'entry' | 'quotaBytes' | 'use' | 'bytes' | 'calls'>;

/**
 * Only the oldest stores, up to this many, get their own series. A learner may hold 1,000, so the rest are summed under
 * `OTHERS`.
 */
const NAMED_MAX = 100;
/** The label for the sum of the remaining stores. It is not a valid store name. */
const OTHERS = '(others)';

const SERIES: readonly (readonly [name: string, help: string, read: (server: Measured) => number | undefined])[] = [
  ['keys', 'Keys of a store', ({ use }) => use?.keys],
  ['bytes', 'Size of the keys and values of a store, earlier revisions included', ({ bytes }) => bytes],
  ['quota_bytes', 'The size above which a store takes no more', ({ quotaBytes }) => quotaBytes],
  ['alarms', 'Alarms of a store that are on', ({ use }) => use?.alarms.length],
  ['writes_total', 'Writes to a store at this learner', ({ calls }) => calls.writes],
  ['reads_total', 'Reads of a store at this learner', ({ calls }) => calls.reads],
  [
    'refused_total',
    'Writes that this learner has refused because of the rate of their store',
    ({ calls }) => calls.refused,
  ],
];

export function exposeStores(metrics: Metrics, group: string, servers: () => Iterable<Measured>): void {
  for (const [name, help, read] of SERIES)
    metrics.seriesOf(name.endsWith('_total') ? 'counter' : 'gauge', `synod_learner_etcd_${name}`, help, () => {
      const sums = new Map<string, number>();
      for (const [at, server] of [...servers()].sort((a, b) => a.entry.number - b.entry.number).entries()) {
        const store = at < NAMED_MAX ? server.entry.name : OTHERS;
        sums.set(store, (sums.get(store) ?? 0) + (read(server) ?? 0));
      }
      return Array.from(sums, ([store, value]) => ({ labels: { store, group }, value }));
    });
}
