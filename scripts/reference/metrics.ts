/** Generates the reference page of metrics from their help texts. */
import { ROLES, catalogue } from '../../deploy/monitoring/catalogue.ts';
import type { Metric } from '../../deploy/monitoring/catalogue.ts';
import { code, grouped, page, table } from './markdown.ts';

const HEAD =
  "Each role serves these at `/metrics` of its HTTP port, beside Node's own (`process_…`, `nodejs_…`). All series but those of zones exist from the start, at zero, and all also have the labels `role` and `id`. Logs and keys are never labels.";

function rowOf({ name, role, labels, type, help }: Metric): string[] {
  const braces = labels.length === 0 ? '' : `{${labels.join(',')}}`;
  return [code(name.slice(`synod_${role}_`.length) + braces), type, help];
}

export async function metricsPage(): Promise<string> {
  const sameRows = grouped(await catalogue(), (metric) => rowOf(metric).join());
  const all = [...sameRows.values()];
  const common = all.filter((same) => same.length === ROLES.length).map(([first]) => first);
  const own = all.filter((same) => same.length < ROLES.length).flat();
  const section = (role: string, metrics: Metric[]): string[] => [
    `## ${code(`synod_${role}_…`)}`,
    table(['metric', 'type', 'meaning'], metrics.map(rowOf)),
  ];
  return page('Metrics', 'the help texts of the metrics', [
    HEAD,
    ...section('ROLE', common),
    ...ROLES.flatMap((role) =>
      section(
        role,
        own.filter((metric) => metric.role === role),
      ),
    ),
  ]);
}
