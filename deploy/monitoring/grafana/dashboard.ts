/** The parts that all dashboards share: their variables, the links between them, and the layout of panels. */
import type { Builder } from '@grafana/grafana-foundation-sdk/cog';
import {
  AnnotationQueryBuilder,
  DashboardBuilder,
  DashboardCursorSync,
  DashboardLinkBuilder,
  DashboardLinkType,
  DatasourceVariableBuilder,
  QueryVariableBuilder,
  RowBuilder,
  VariableRefresh,
  VariableSort,
} from '@grafana/grafana-foundation-sdk/dashboard';
import type { Dashboard, Panel } from '@grafana/grafana-foundation-sdk/dashboard';
import { DataqueryBuilder } from '@grafana/grafana-foundation-sdk/prometheus';
import { DATASOURCE } from './panels.ts';

/**
 * A label matcher for the clusters selected in the variable `cluster`. The default, All, also matches series without
 * this label.
 */
export const CLUSTER = 'synod_cluster=~"$cluster"';
/** A label matcher for the members selected in the variable `instance`. */
export const MEMBER = `${CLUSTER},instance=~"$instance"`;

/** Returns a query for the per-second rate of a counter, summed by the labels in `by`. */
export function rate(metric: string, by: string, matching = MEMBER): string {
  return `sum by (${by}) (rate(${metric}{${matching}}[$__rate_interval]))`;
}

export interface Row {
  readonly title: string;
  readonly panels: readonly Builder<Panel>[];
}

export interface Page {
  /** The dashboard's Grafana uid and file name, without the prefix `synod-`. */
  readonly uid: string;
  readonly title: string;
  readonly description: string;
  /**
   * The metric from whose series the variable `instance` takes its choices. If undefined, the dashboard has no such
   * variable.
   */
  readonly members?: string;
  /** Whether the dashboard has the variable `role`. */
  readonly roles?: boolean;
  readonly rows: readonly Row[];
}

/** Builds a dashboard variable that offers the values of a label, with all of them selected by default. */
function labelVariable(name: string, metric: string, help: string, label = name): QueryVariableBuilder {
  return new QueryVariableBuilder(name)
    .label(name)
    .description(help)
    .datasource(DATASOURCE)
    .query(`label_values(${metric}, ${label})`)
    .refresh(VariableRefresh.OnTimeRangeChanged)
    .sort(VariableSort.NaturalAsc)
    .multi(true)
    .includeAll(true)
    .allValue('.*')
    .current({ selected: true, text: ['All'], value: ['$__all'] });
}

/** Builds an annotation that marks, in every graph, when a proposer became a leader. */
function leaderChanges(): AnnotationQueryBuilder {
  return new AnnotationQueryBuilder()
    .name('leader changes')
    .datasource(DATASOURCE)
    .enable(true)
    .iconColor('purple')
    .target(
      new DataqueryBuilder()
        .refId('leaders')
        .expr(
          `sum by (synod_cluster, id) (increase(synod_proposer_leader_changes_total{${CLUSTER},change="taken"}[$__rate_interval])) > 0`,
        ),
    )
    .titleFormat('proposer {{id}} leads');
}

/** Builds the JSON model of a dashboard. */
export function dashboard(page: Page): Dashboard {
  const made = new DashboardBuilder(page.title)
    .uid(`synod-${page.uid}`)
    .description(page.description)
    .tags(['synod'])
    .readonly()
    .timezone('browser')
    .refresh('10s')
    .time({ from: 'now-30m', to: 'now' })
    .tooltip(DashboardCursorSync.Crosshair)
    .link(
      new DashboardLinkBuilder('Synod')
        .type(DashboardLinkType.Dashboards)
        .tags(['synod'])
        .asDropdown(false)
        .includeVars(true)
        .keepTime(true),
    )
    .annotation(leaderChanges())
    .withVariable(
      new DatasourceVariableBuilder('datasource').label('data source').type('prometheus').current({
        selected: true,
        text: 'Synod Prometheus',
        value: 'synod-prometheus',
      }),
    )
    .withVariable(
      labelVariable('cluster', 'synod_proposer_ready', 'The clusters that this Prometheus scrapes', 'synod_cluster'),
    );
  if (page.roles === true)
    made.withVariable(
      labelVariable(
        'role',
        `{__name__=~"synod_(acceptor|proposer|learner)_ready",${CLUSTER}}`,
        'Acceptors, proposers or learners',
      ),
    );
  if (page.members !== undefined)
    made.withVariable(labelVariable('instance', `${page.members}{${CLUSTER}}`, 'The address that is scraped'));
  for (const { title, panels } of page.rows) {
    made.withRow(new RowBuilder(title));
    for (const panel of panels) made.withPanel(panel);
  }
  return finished(made.build());
}

/**
 * Adjusts the builders' output. Panels get ids, so that links to a panel keep working. Links and annotations lose their
 * `placement`, which would hide them in a menu.
 */
function finished(built: Dashboard): Dashboard {
  const { panels = [], links = [], annotations, templating } = built;
  for (const each of [...links, ...(annotations.list ?? [])]) delete each.placement;
  // The builders add these fields to every variable, but they apply only to interval variables.
  for (const each of templating.list ?? []) {
    delete each.auto;
    delete each.auto_min;
    delete each.auto_count;
  }
  return { ...built, panels: panels.map((panel, at) => ({ ...panel, id: at + 1 })) };
}
