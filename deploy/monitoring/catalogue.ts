/** Lists the metrics of all roles, by creating and scraping the same registries that the roles use. */
import { acceptorMetrics, callMetrics } from '../../services/acceptor/metrics.ts';
import { LearnerMetrics } from '../../services/learner/metrics.ts';
import { exposeStores } from '../../services/learner/etcd/grpc/store-metrics.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { proposerMetrics } from '../../services/proposer/metrics.ts';
import { exposeProcess } from '#shared/rpc/admin.ts';
import { realClock } from '#shared/process/clock.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { exposeExpiry } from '#shared/rpc/create-membership.ts';
import { exposeConfiguration, exposeLoad } from '#shared/host/host.ts';
import { EventLoop } from '#shared/process/telemetry/event-loop.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { Metrics } from '#shared/process/telemetry/metrics.ts';
import { Tracing } from '#shared/host/tracing.ts';
import { memoryOf } from '#shared/base/budget.ts';

export const ROLES = ['proposer', 'acceptor', 'learner'] as const;
type Role = (typeof ROLES)[number];

export interface Metric {
  /** The metric's name, without a histogram's suffix `_bucket`, `_sum` or `_count`. */
  readonly name: string;
  readonly type: string;
  readonly help: string;
  /** The label names, except `role` and `id`, which every series has, and a histogram's `le`. */
  readonly labels: readonly string[];
  readonly role: Role;
}

/** Returns every metric whose name begins with `synod_`, in the order in which each role registers them. */
export async function catalogue(): Promise<Metric[]> {
  const all = await Promise.all(ROLES.map(async (role) => readScrape(await scrapeOf(role), role)));
  return all.flat();
}

async function scrapeOf(role: Role): Promise<string> {
  const metrics = new Metrics({ role, id: 1 });
  // A stub whose every method returns 0. Only the metrics' names, help texts and labels are read, not their values.
  const zero = new Proxy({}, { get: () => () => 0 });
  if (role === 'acceptor') {
    const acceptor = acceptorMetrics(metrics);
    acceptor.gauges(zero as Parameters<typeof acceptor.gauges>[0]);
    acceptor.zones(() => new Map([['any', undefined]]));
    callMetrics(metrics);
  } else if (role === 'proposer')
    proposerMetrics(metrics, [1]).gauges(zero as Parameters<ReturnType<typeof proposerMetrics>['gauges']>[0]);
  else {
    new LearnerMetrics(metrics, [1], zero as ConstructorParameters<typeof LearnerMetrics>[2]);
    const store = {
      entry: DEFAULT_STORE,
      quotaBytes: 0,
      bytes: 0,
      use: undefined,
      calls: { writes: 0, reads: 0, refused: 0 },
    };
    exposeStores(metrics, DEFAULT_GROUP, () => [store]);
  }
  const self = { cluster: '', configuration: '', role, id: 1, incarnation: undefined } as const;
  const log = createLogger({ role, id: 1, level: 'silent' });
  new Tracing({ self, log, metrics });
  new Faults({ on: false, self, log, metrics });
  new EventLoop(realClock, role, metrics).stop();
  exposeLoad(metrics, memoryOf(1_024, log, realClock), () => 0, []);
  exposeConfiguration(metrics, () => 0);
  exposeExpiry(metrics, () => 0);
  exposeProcess(metrics, () => 0);
  return metrics.scrape();
}

/**
 * Parses a Prometheus scrape into metrics, using the HELP and TYPE lines and the labels of each metric's first series.
 */
export function readScrape(text: string, role: Role): Metric[] {
  const found: Metric[] = [];
  for (const [, name = '', help = ''] of text.matchAll(/^# HELP (synod_\S+) (.*)$/gm)) {
    const type = new RegExp(`^# TYPE ${name} (\\w+)$`, 'm').exec(text)?.[1] ?? '';
    const series = new RegExp(`^${name}(?:_bucket)?\\{([^}]*)\\}`, 'm').exec(text)?.[1] ?? '';
    const labels = [...series.matchAll(/(\w+)="/g)].map(([, label = '']) => label);
    found.push({ name, type, help, role, labels: labels.filter((each) => !['le', 'role', 'id'].includes(each)) });
  }
  return found;
}
