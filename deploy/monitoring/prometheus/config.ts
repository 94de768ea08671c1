/** Generates a Prometheus configuration that scrapes a cluster on this machine. */
import { stringify } from 'yaml';
import type { TlsFiles } from '#shared/client/index.ts';

export interface PrometheusConfig {
  /** The label `synod_cluster` of every series. */
  readonly cluster: string;
  /** The members' HTTP addresses, such as `127.0.0.1:8101`. */
  readonly targets: readonly string[];
  /** A glob for the rule files, either absolute or relative to the configuration file. */
  readonly ruleFiles: string;
  /** Seconds between two scrapes, and between two evaluations of the rules. Default 5. */
  readonly intervalSeconds?: number;
  /** The TLS files with which Prometheus connects to a cluster that uses TLS. Default: plain HTTP. */
  readonly tls?: Required<TlsFiles> | undefined;
}

/** The text of `prometheus.yaml`. */
export function prometheusConfig(options: PrometheusConfig): string {
  const { cluster, targets, ruleFiles, intervalSeconds = 5, tls } = options;
  const interval = `${intervalSeconds}s`;
  const config = {
    global: { scrape_interval: interval, evaluation_interval: interval, scrape_timeout: interval },
    rule_files: [ruleFiles],
    scrape_configs: [
      {
        // The rules select on the job name `synod`. No relabelling is needed, because the roles add `role` and `id` to
        // every series.
        job_name: 'synod',
        ...(tls === undefined
          ? {}
          : { scheme: 'https', tls_config: { ca_file: tls.ca, cert_file: tls.cert, key_file: tls.key } }),
        static_configs: [{ targets: [...targets], labels: { synod_cluster: cluster } }],
      },
    ],
  };
  const what =
    '# For the cluster of npm start, with its default members and ports. Made by npm run dashboards; npm run monitor makes its\n' +
    '# own for the members that it finds. Alerts are shown by Prometheus itself (/alerts): there is no Alertmanager here.\n';
  return `${what}${stringify(config)}`;
}
