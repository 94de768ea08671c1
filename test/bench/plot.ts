/** Draws line charts as a self-contained SVG, without scripts, fonts or style sheets. */

export interface Series {
  readonly name: string;
  readonly points: readonly (readonly [x: number, y: number])[];
}

export interface Panel {
  readonly title: string;
  readonly x: string;
  readonly y: string;
  readonly series: readonly Series[];
  /** Whether the x axis is logarithmic. It is then labelled with powers of ten, instead of with each point's x. */
  readonly isLogarithmic?: boolean;
}

/**
 * The colours suit red-green colour blindness. Each series also has its own marker, so that it can be identified
 * without colour.
 */
const COLOURS = ['#0072b2', '#d55e00', '#009e73', '#666666'] as const;
const MARKS = ['circle', 'square', 'diamond', 'triangle'] as const;
const WIDTH = 420;
const HEIGHT = 330;
const BOX = { left: 62, right: 14, top: 36, bottom: 46 } as const;
const LEGEND_ROW = 20;

/**
 * Draws the panels in rows of up to `perRowMax`. They share one legend, placed below them or in the last row's free
 * space, so all panels must have the same series in the same order.
 */
export function plot(panels: readonly Panel[], perRowMax = panels.length): string {
  const names = panels[0]?.series.map(({ name }) => name) ?? [];
  const perRow = Math.max(1, Math.min(perRowMax, panels.length));
  const width = WIDTH * perRow;
  const rows = panels.length / perRow;
  const left = BOX.left + WIDTH * (panels.length % perRow);
  const legend = HEIGHT * Math.floor(rows) + (left > BOX.left ? BOX.top : 0);
  const height = Math.max(HEIGHT * Math.ceil(rows), legend + LEGEND_ROW * names.length + 12);
  const lines = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" font-family="sans-serif" font-size="12" fill="#222222" role="img">`,
    `  <title>${escaped(panels.map(({ title }) => title).join('; '))}</title>`,
    `  <rect width="${width}" height="${height}" fill="#ffffff"/>`,
    ...panels.flatMap((panel, at) => [
      `  <g transform="translate(${(at % perRow) * WIDTH} ${Math.floor(at / perRow) * HEIGHT})">`,
      ...panelLines(panel).map((line) => `    ${line}`),
      '  </g>',
    ]),
    ...names.flatMap((name, at) => {
      const y = legend + LEGEND_ROW * (at + 0.5);
      return [
        `  ${line([left, y], [left + 30, y], colourOf(at))}`,
        `  ${mark(at, left + 15, y)}`,
        `  <text x="${left + 40}" y="${y + 4}">${escaped(name)}</text>`,
      ];
    }),
    '</svg>',
  ];
  return `${lines.join('\n')}\n`;
}

function panelLines({ title, x, y, series, isLogarithmic = false }: Panel): string[] {
  const given = [...new Set(series.flatMap(({ points }) => points.map(([at]) => at)))].sort((a, b) => a - b);
  const xs = isLogarithmic ? powersAround(given[0] ?? 1, given.at(-1) ?? 1) : given;
  const scaled = (value: number): number => (isLogarithmic ? Math.log10(value) : value);
  const [least, most] = [scaled(xs[0] ?? 1), scaled(xs.at(-1) ?? 1)];
  const top = niceAbove(Math.max(0, ...series.flatMap(({ points }) => points.map(([, value]) => value))));
  const right = WIDTH - BOX.right;
  const bottom = HEIGHT - BOX.bottom;
  const atX = (value: number): number =>
    BOX.left + ((scaled(value) - least) / Math.max(1, most - least)) * (right - BOX.left);
  const atY = (value: number): number => bottom - (value / top) * (bottom - BOX.top);
  const middle = (BOX.top + bottom) / 2;
  return [
    `<text x="${(BOX.left + right) / 2}" y="20" text-anchor="middle" font-size="14">${escaped(title)}</text>`,
    ...[0, 1, 2, 3, 4].flatMap((step) => {
      const value = (top * step) / 4;
      return [
        line([BOX.left, atY(value)], [right, atY(value)], '#dddddd', 1),
        `<text x="${BOX.left - 8}" y="${fixed(atY(value) + 4)}" text-anchor="end">${numberText(value)}</text>`,
      ];
    }),
    ...xs.map((value) => {
      const text = numberText(value);
      // Shift a label left if it would be cut off at the right edge.
      const at = Math.min(atX(value), WIDTH - 4 * text.length);
      return `<text x="${fixed(at)}" y="${bottom + 18}" text-anchor="middle">${text}</text>`;
    }),
    `<text x="${(BOX.left + right) / 2}" y="${HEIGHT - 10}" text-anchor="middle">${escaped(x)}</text>`,
    `<text x="16" y="${middle}" text-anchor="middle" transform="rotate(-90 16 ${middle})">${escaped(y)}</text>`,
    ...series.flatMap(({ points }, at) => [
      `<polyline fill="none" stroke="${colourOf(at)}" stroke-width="2" points="${points.map(([px, py]) => `${fixed(atX(px))},${fixed(atY(py))}`).join(' ')}"/>`,
      ...points.map(([px, py]) => mark(at, atX(px), atY(py))),
    ]),
  ];
}

function line(from: readonly [number, number], to: readonly [number, number], colour: string, width = 2): string {
  const [x1, y1, x2, y2] = [...from, ...to].map(fixed);
  return `<line x1="${String(x1)}" y1="${String(y1)}" x2="${String(x2)}" y2="${String(y2)}" stroke="${colour}" stroke-width="${width}"/>`;
}

function mark(at: number, x: number, y: number): string {
  const fill = `fill="${colourOf(at)}"`;
  const shape = MARKS[at % MARKS.length];
  if (shape === 'circle') return `<circle cx="${fixed(x)}" cy="${fixed(y)}" r="4" ${fill}/>`;
  if (shape === 'square') return `<rect x="${fixed(x - 4)}" y="${fixed(y - 4)}" width="8" height="8" ${fill}/>`;
  const corners =
    shape === 'diamond'
      ? [
          [0, -5],
          [5, 0],
          [0, 5],
          [-5, 0],
        ]
      : [
          [0, -5],
          [5, 4],
          [-5, 4],
        ];
  return `<polygon points="${corners.map(([dx = 0, dy = 0]) => `${fixed(x + dx)},${fixed(y + dy)}`).join(' ')}" ${fill}/>`;
}

function colourOf(at: number): string {
  return COLOURS[at % COLOURS.length] ?? '#000000';
}

/** Rounds up to 1, 2, 4, 5 or 8 times a power of ten, so that dividing the axis into four gives readable labels. */
function niceAbove(value: number): number {
  if (value <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 4, 5, 8, 10].map((times) => times * power).find((each) => each >= value) ?? 10 * power;
}

/** Returns the consecutive powers of ten that span the range from `least` to `most`. */
function powersAround(least: number, most: number): number[] {
  const [first, last] = [Math.floor(Math.log10(least)), Math.ceil(Math.log10(most))];
  return Array.from({ length: last - first + 1 }, (_, step) => 10 ** (first + step));
}

function numberText(value: number): string {
  return Number(value.toPrecision(3)).toLocaleString('en-US', { maximumFractionDigits: 2 });
}

function fixed(value: number): string {
  return String(Math.round(value * 10) / 10);
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}
