/**
 * Produces the generated files of deploy/monitoring. `npm run dashboards` writes them, and a test checks that the
 * committed ones are up to date.
 */
import type { Dashboard } from '@grafana/grafana-foundation-sdk/dashboard';
import { stringify } from 'yaml';
import { acceptor } from './grafana/acceptor.ts';
import { cluster } from './grafana/cluster.ts';
import { fast } from './grafana/fast.ts';
import { learner } from './grafana/learner.ts';
import { proposer } from './grafana/proposer.ts';
import { stores } from './grafana/stores.ts';
import { prometheusConfig } from './prometheus/config.ts';
import { readRules } from './rules.ts';
import { layout } from '../../services/local/layout.ts';

/** The dashboards by the name of their file. The overview comes first. */
export const DASHBOARDS = { cluster, proposer, acceptor, learner, stores, fast } as const;

const DIRECTORY = 'deploy/monitoring';

/**
 * Returns the contents of the generated files, by their paths relative to the repository root. `read` reads a file of
 * the repository.
 */
export function madeFiles(read: (path: string) => string): Record<string, string> {
  const made: Record<string, string> = {};
  for (const [name, dashboard] of Object.entries(DASHBOARDS))
    made[`${DIRECTORY}/grafana/dashboards/synod-${name}.json`] = dashboardText(dashboard);
  made[`${DIRECTORY}/prometheus/prometheus.yaml`] = prometheusConfig({
    cluster: 'local',
    targets: layout({ acceptors: 3, proposers: 2, learners: 2 }, 7_000, '').map(({ http }) => http),
    ruleFiles: 'rules/*.yaml',
  });
  made[`${DIRECTORY}/prometheus/prometheus-rule.yaml`] = prometheusRule(read);
  return made;
}

/**
 * Formats a dashboard as JSON with each small object on one line. That keeps diffs readable, and lets all dashboards
 * fit into one ConfigMap.
 */
function dashboardText(dashboard: Dashboard): string {
  const text = JSON.stringify(dashboard, null, 1);
  return `${text.replaceAll(/([[{])\n\s*([^[\]{}]{1,100}?)\n\s*([\]}])/g, (_, open: string, inner: string, close: string) => `${open} ${inner.replaceAll(/\n\s*/g, ' ')} ${close}`)}\n`;
}

/** Returns the recording and alerting rules as a PrometheusRule object for the Prometheus operator. */
function prometheusRule(read: (path: string) => string): string {
  const rule = {
    apiVersion: 'monitoring.coreos.com/v1',
    kind: 'PrometheusRule',
    metadata: { name: 'synod', labels: { 'app.kubernetes.io/part-of': 'synod' } },
    spec: { groups: readRules(read) },
  };
  return `# Made from rules/*.yaml by npm run dashboards.\n${stringify(rule, { lineWidth: 0 })}`;
}
