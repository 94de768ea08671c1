/** The few kinds of panels that the dashboards are made of. Each takes a sentence of help, which Grafana shows behind an (i). */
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

/** The data source that the variable of every dashboard chose. */
export const DATASOURCE = { type: 'prometheus', uid: '${datasource}' } as const;

/** Units as Grafana names them. */
export type Unit = 's' | 'ops' | 'bytes' | 'Bps' | 'short' | 'percentunit' | 'none' | 'cps' | 'dateTimeFromNow';

/** An expression, and what its lines are called: `{{label}}` stands for a label's value. */
export type Query = readonly [expr: string, legend: string];

/** From a value on, a colour. The first counts from below. */
export type Steps = readonly (readonly [from: number | null, colour: string])[];

interface Shown {
  readonly title: string;
  /** What it shows and what to watch for: one or two sentences. */
  readonly help: string;
  readonly queries: readonly Query[];
  /** Of 24 columns. Default 8. */
  readonly width?: number;
  /** In rows of Grafana's grid. Default 8; 4 for a number. */
  readonly height?: number;
}

interface Lines extends Shown {
  /** Default `ops`: events per second. */
  readonly unit?: Unit;
  readonly stacked?: boolean;
  readonly steps?: Steps;
  /** Lines go up and down in steps. */
  readonly isState?: boolean;
}

interface Stat extends Shown {
  /** Default `none`. */
  readonly unit?: Unit;
  readonly steps: Steps;
  /** Words for values, such as 0 and 1. */
  readonly words?: Readonly<Record<string, readonly [text: string, colour: string]>>;
}

export const GREEN = 'green';
export const RED = 'red';
export const ORANGE = 'orange';
export const BLUE = 'blue';

/** 1 is good and 0 is bad. */
export const YES_OR_NO = { 0: ['no', RED], 1: ['yes', GREEN] } as const;
export const BAD_BELOW_ONE: Steps = [
  [null, RED],
  [1, GREEN],
];
export const PLAIN: Steps = [[null, BLUE]];

/** Good below these values. */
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

/** The middle and the slow end of a histogram, summed over the series that match, or apart by a label. */
export function quantiles(metric: string, matching: string, by?: string): Query[] {
  const labels = by === undefined ? 'le' : `${by}, le`;
  return (by === undefined ? [0.5, 0.95, 0.99] : [0.5, 0.99]).map((q) => [
    `histogram_quantile(${q}, sum by (${labels}) (rate(${metric}_bucket{${matching}}[$__rate_interval])))`,
    by === undefined ? `${q * 100} %` : `${q * 100} % {{${by}}}`,
  ]);
}

/** The buckets of a histogram for a heatmap, summed over the series that match. */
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

/** Begins a panel with what all kinds have in common. */
function begin<P extends PanelBuilder>(panel: P, { title, help, width, height = 8 }: Shown & { width: number }): P {
  return panel.title(title).description(help).datasource(DATASOURCE).span(width).height(height);
}

/** Values over time. */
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

/** One number for each line, as it is now. Over a range, a member that is gone would keep its last one. */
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

/** How many observations of a time fell into each bucket of a histogram. Queries as of `buckets`. */
export function heatmap(of: Shown): Builder<Panel> {
  return begin(new heatmaps.PanelBuilder(), { width: 12, ...of })
    .targets(targets(of.queries).map((each) => each.format(PromQueryFormat.Heatmap)))
    .calculate(false)
    .color(new heatmaps.HeatmapColorOptionsBuilder().mode(heatmaps.HeatmapColorMode.Scheme).scheme('Oranges').steps(64))
    .filterValues(new heatmaps.FilterValueRangeBuilder().le(1e-9))
    .yAxis(new heatmaps.YAxisConfigBuilder().unit('s').axisPlacement(AxisPlacement.Left))
    .showLegend();
}

/** What each line was over time, in words. */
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

/** The newest values with their labels as columns, without those named in `hidden`. */
export function table(of: Shown & { readonly hidden: readonly string[] }): Builder<Panel> {
  return begin(new tables.PanelBuilder(), { width: 12, ...of })
    .targets(targets(of.queries).map((each) => each.format(PromQueryFormat.Table).instant()))
    .noValue('none')
    .withTransformation({
      id: 'organize',
      options: { excludeByName: Object.fromEntries(of.hidden.map((name) => [name, true])) },
    });
}
