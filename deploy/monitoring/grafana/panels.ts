/**
 * Builders for the kinds of panel that the dashboards use. Each panel has a help text, which Grafana shows behind its
 * (i) icon.
 */
import type { Builder } from '@grafana/grafana-foundation-sdk/cog';
import {
  AxisPlacement,
  BigValueColorMode,
  BigValueGraphMode,
  GraphThresholdsStyleMode,
  LegendDisplayMode,
  LegendPlacement,
  LineInterpolation,
  SortOrder,
  StackingMode,
  TooltipDisplayMode,
  VisibilityMode,
} from '@grafana/grafana-foundation-sdk/common';
import {
  GraphThresholdsStyleConfigBuilder,
  ReduceDataOptionsBuilder,
  StackingConfigBuilder,
  VizLegendOptionsBuilder,
  VizTooltipOptionsBuilder,
} from '@grafana/grafana-foundation-sdk/common';
import { MappingType, ThresholdsConfigBuilder, ThresholdsMode } from '@grafana/grafana-foundation-sdk/dashboard';
import type { Panel, ValueMap } from '@grafana/grafana-foundation-sdk/dashboard';
import * as heatmaps from '@grafana/grafana-foundation-sdk/heatmap';
import { DataqueryBuilder, PromQueryFormat } from '@grafana/grafana-foundation-sdk/prometheus';
import * as stats from '@grafana/grafana-foundation-sdk/stat';
import * as timelines from '@grafana/grafana-foundation-sdk/statetimeline';
import * as tables from '@grafana/grafana-foundation-sdk/table';
import * as series from '@grafana/grafana-foundation-sdk/timeseries';

/** A reference to the data source selected in the dashboard's variable `datasource`. */
export const DATASOURCE = { type: 'prometheus', uid: '${datasource}' } as const;

/** Grafana's identifiers for units. */
export type Unit = 's' | 'ops' | 'bytes' | 'Bps' | 'short' | 'percentunit' | 'none' | 'cps' | 'dateTimeFromNow';

/** A PromQL expression and the legend of its series. In the legend, `{{label}}` is replaced by the label's value. */
export type Query = readonly [expr: string, legend: string];

/**
 * Colour thresholds: each colour applies from its value upward. The first value is null, which means no lower bound.
 */
export type Steps = readonly (readonly [from: number | null, colour: string])[];

interface Shown {
  readonly title: string;
  /** One or two sentences on what the panel shows and what to watch for. */
  readonly help: string;
  readonly queries: readonly Query[];
  /** The width in columns of Grafana's 24-column grid. The default depends on the kind of panel. */
  readonly width?: number;
  /** The height in rows of Grafana's grid. Default: 8, or 4 for a `stat` panel. */
  readonly height?: number;
}

interface Lines extends Shown {
  /** Default `ops`: events per second. */
  readonly unit?: Unit;
  readonly stacked?: boolean;
  readonly steps?: Steps;
  /** Draws steps instead of interpolating between samples, for values that change discretely. */
  readonly isState?: boolean;
}

interface Stat extends Shown {
  /** Default `none`. */
  readonly unit?: Unit;
  readonly steps: Steps;
  /** Text and colour to show in place of specific values, such as "no" for 0 and "yes" for 1. */
  readonly words?: Readonly<Record<string, readonly [text: string, colour: string]>>;
}

export const GREEN = 'green';
export const RED = 'red';
export const ORANGE = 'orange';
export const BLUE = 'blue';

/** Shows 1 as a green "yes" and 0 as a red "no". */
export const YES_OR_NO = { 0: ['no', RED], 1: ['yes', GREEN] } as const;
export const BAD_BELOW_ONE: Steps = [
  [null, RED],
  [1, GREEN],
];
export const PLAIN: Steps = [[null, BLUE]];

/** Returns thresholds that are green for low values, orange from `orange` on (if given), and red from `red` on. */
export function badFrom(red: number, orange?: number): Steps {
  const warning: Steps = orange === undefined ? [] : [[orange, ORANGE]];
  return [[null, GREEN], ...warning, [red, RED]];
}

export const BAD_ABOVE_ZERO = badFrom(0.000001);

function thresholds(steps: Steps): ThresholdsConfigBuilder {
  return new ThresholdsConfigBuilder()
    .mode(ThresholdsMode.Absolute)
    .steps(steps.map(([value, color]) => ({ value, color })));
}

function words(of: NonNullable<Stat['words']>): ValueMap[] {
  const options = Object.entries(of).map(([value, [text, color]], index) => [value, { text, color, index }] as const);
  return [{ type: MappingType.ValueToText, options: Object.fromEntries(options) }];
}

function targets(queries: readonly Query[]): DataqueryBuilder[] {
  return queries.map(([expr, legend], at) =>
    new DataqueryBuilder()
      .datasource(DATASOURCE)
      .expr(expr)
      .legendFormat(legend)
      .refId(String.fromCharCode(65 + at)),
  );
}

/**
 * Returns queries for the quantiles of a histogram: the 50th, 95th and 99th percentile over all matching series, or,
 * with `by`, the 50th and 99th for each value of that label.
 */
export function quantiles(metric: string, matching: string, by?: string): Query[] {
  const labels = by === undefined ? 'le' : `${by}, le`;
  return (by === undefined ? [0.5, 0.95, 0.99] : [0.5, 0.99]).map((q) => [
    `histogram_quantile(${q}, sum by (${labels}) (rate(${metric}_bucket{${matching}}[$__rate_interval])))`,
    by === undefined ? `${q * 100} %` : `${q * 100} % {{${by}}}`,
  ]);
}

/** Returns the query for a heatmap of a histogram's buckets, summed over the matching series. */
export function buckets(metric: string, matching: string): Query[] {
  return [[`sum by (le) (increase(${metric}_bucket{${matching}}[$__rate_interval]))`, '{{le}}']];
}

/** The builders of all kinds of panels have these methods. */
interface PanelBuilder {
  title(text: string): this;
  description(text: string): this;
  datasource(source: typeof DATASOURCE): this;
  span(columns: number): this;
  height(rows: number): this;
}

/** Sets the options that all kinds of panel have. */
function begin<P extends PanelBuilder>(panel: P, { title, help, width, height = 8 }: Shown & { width: number }): P {
  return panel.title(title).description(help).datasource(DATASOURCE).span(width).height(height);
}

/** Builds a time series panel. */
export function lines(of: Lines): Builder<Panel> {
  const panel = begin(new series.PanelBuilder(), { width: 8, ...of })
    .targets(targets(of.queries))
    .unit(of.unit ?? 'ops')
    .min(0)
    .lineWidth(1)
    .fillOpacity(of.stacked === true ? 40 : 8)
    .showPoints(VisibilityMode.Never)
    .legend(
      new VizLegendOptionsBuilder()
        .displayMode(LegendDisplayMode.Table)
        .placement(LegendPlacement.Bottom)
        .showLegend(true)
        .calcs(['lastNotNull', 'max']),
    )
    .tooltip(new VizTooltipOptionsBuilder().mode(TooltipDisplayMode.Multi).sort(SortOrder.Descending));
  if (of.stacked === true) panel.stacking(new StackingConfigBuilder().mode(StackingMode.Normal).group('A'));
  if (of.isState === true) panel.lineInterpolation(LineInterpolation.StepAfter);
  if (of.steps !== undefined)
    panel
      .thresholds(thresholds(of.steps))
      .thresholdsStyle(new GraphThresholdsStyleConfigBuilder().mode(GraphThresholdsStyleMode.Dashed));
  return panel;
}

/**
 * Builds a panel that shows the current value of each series. It uses instant queries: a range query would keep showing
 * the last value of a member that is gone.
 */
export function stat(of: Stat): Builder<Panel> {
  return begin(new stats.PanelBuilder(), { width: 4, height: 4, ...of })
    .targets(targets(of.queries).map((each) => each.instant()))
    .unit(of.unit ?? 'none')
    .thresholds(thresholds(of.steps))
    .mappings(of.words === undefined ? [] : words(of.words))
    .colorMode(BigValueColorMode.Background)
    .graphMode(BigValueGraphMode.None)
    .noValue('no data')
    .reduceOptions(new ReduceDataOptionsBuilder().values(false).calcs(['lastNotNull']).fields(''));
}

/** Builds a heatmap of a histogram of durations. Pass the queries that `buckets` returns. */
export function heatmap(of: Shown): Builder<Panel> {
  return begin(new heatmaps.PanelBuilder(), { width: 12, ...of })
    .targets(targets(of.queries).map((each) => each.format(PromQueryFormat.Heatmap)))
    .calculate(false)
    .color(new heatmaps.HeatmapColorOptionsBuilder().mode(heatmaps.HeatmapColorMode.Scheme).scheme('Oranges').steps(64))
    .filterValues(new heatmaps.FilterValueRangeBuilder().le(1e-9))
    .yAxis(new heatmaps.YAxisConfigBuilder().unit('s').axisPlacement(AxisPlacement.Left))
    .showLegend();
}

/** Builds a state timeline, which shows each series over time as the named states in `words`. */
export function states(of: Shown & { readonly words: NonNullable<Stat['words']> }): Builder<Panel> {
  return begin(new timelines.PanelBuilder(), { width: 12, ...of })
    .targets(targets(of.queries))
    .mappings(words(of.words))
    .mergeValues(true)
    .showValue(VisibilityMode.Never)
    .fillOpacity(70)
    .lineWidth(0)
    .legend(
      new VizLegendOptionsBuilder()
        .displayMode(LegendDisplayMode.List)
        .placement(LegendPlacement.Bottom)
        .showLegend(true),
    )
    .tooltip(new VizTooltipOptionsBuilder().mode(TooltipDisplayMode.Single));
}

/** Builds a table of the current series, with a column for each label except those in `hidden`. */
export function table(of: Shown & { readonly hidden: readonly string[] }): Builder<Panel> {
  return begin(new tables.PanelBuilder(), { width: 12, ...of })
    .targets(targets(of.queries).map((each) => each.format(PromQueryFormat.Table).instant()))
    .noValue('none')
    .withTransformation({
      id: 'organize',
      options: { excludeByName: Object.fromEntries(of.hidden.map((name) => [name, true])) },
    });
}
