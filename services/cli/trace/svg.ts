/**
 * Draws a message sequence chart as a self-contained SVG, sized to the text column of a repository's web page. Time
 * runs downward, and each member has a vertical lane. The text of each row is to the right of the lanes, so it covers
 * no arrow.
 */
import { showLine } from '#shared/ops/text.ts';
import type { Row, Scene, Step } from '#shared/ops/trace/rows.ts';
import type { Part } from '#shared/ops/trace/words.ts';
import { wrapWords } from './wrap.ts';

export interface SvgOptions {
  readonly title: string;
  readonly lanes: readonly string[];
  /** Footnotes below the chart, such as which events were omitted. */
  readonly notes: readonly string[];
}

/** The default width in pixels. The chart is wider only for a cluster with more than ten members. */
const WIDTH = 830;
const MARGIN = 16;
/** The x coordinate at which the time column ends and the lanes begin. */
const LANES_LEFT = 68;
/** The width that is divided among the lanes, and the minimum width of one lane. */
const LANES_WIDTH = 290;
const LANE_MIN = 36;
const TEXT_MIN = 370;
/**
 * The width of a character in the monospace font of rows, and a generous average for the proportional font of
 * sentences.
 */
const CHAR = 8.4;
const PROSE_CHAR = 7.8;
const LINE = 20;
/** The padding above and below the text of a row or of a scene's heading. */
const PAD = 5;

const PARTS: Readonly<Record<Part, string>> = {
  'phase 1': 'one',
  'phase 2': 'two',
  learning: 'learn',
  refusal: 'no',
  other: 'other',
};
const ROLES = { p: 'proposers', a: 'acceptors', l: 'learners' };
const OWNERS = 5;

/**
 * The colour of each CSS class in light and dark mode. CSS variables are avoided, because some SVG viewers do not
 * support them.
 */
const COLOURS: Readonly<Record<string, readonly [light: string, dark: string]>> = {
  paper: ['#ffffff', '#0d1117'],
  ink: ['#1c2330', '#e6eaf2'],
  dim: ['#566072', '#9aa5b8'],
  lane: ['#b4bdcc', '#465164'],
  band: ['#e8effa', '#1b2940'],
  shade: ['#d9dbdf', '#33373e'],
  one: ['#1f5fbf', '#7db3ff'],
  two: ['#a04e00', '#ffb060'],
  learn: ['#1b7a3d', '#6fd596'],
  no: ['#c02334', '#ff7d8a'],
  other: ['#1c2330', '#e6eaf2'],
  p0: ['#4d5bd0', '#97a3ff'],
  p1: ['#6a3fc4', '#b59bff'],
  p2: ['#00807a', '#4fd6cf'],
  p3: ['#b8860b', '#f0c75e'],
  p4: ['#b0307a', '#f28cc4'],
};

const fills = (page: 0 | 1): string =>
  Object.entries(COLOURS)
    .map(([name, colours]) => `.${name} { fill: ${colours[page]} }`)
    .join(' ');

const STYLE = `
  text { font-family: "Helvetica Neue", Helvetica, Arial, "Liberation Sans", sans-serif; font-size: 14px }
  .words, .head { font-family: ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace }
  .title { font-size: 16px } .sentence { font-size: 15px } .title, .head { font-weight: bold } .bar { fill-opacity: .5 }
  ${fills(0)}
  @media (prefers-color-scheme: dark) { ${fills(1)} }`;

/** Converts rows to a single scene without a heading, with one step per row. */
export function sceneOf(rows: readonly Row[]): Scene {
  return { steps: rows.map((row) => ({ ...row, from: [row.from], shaded: [] })) };
}

/** Returns an SVG document that shows these scenes in order. */
export function renderSvg(scenes: readonly Scene[], options: SvgOptions): string {
  return new SvgChart(scenes, options).draw();
}

class SvgChart {
  readonly #scenes: readonly Scene[];
  readonly #steps: readonly Step[];
  readonly #options: SvgOptions;
  readonly #laneWidth: number;
  readonly #textLeft: number;
  readonly #width: number;
  /**
   * Whether lanes get coloured bars that show which proposer each acceptor has promised. Promises are per log, so bars
   * are drawn only if all of them concern one log.
   */
  readonly #hasBars: boolean;
  /** For each acceptor's lane, the proposer that it has promised as of the step being drawn. */
  readonly #owners = new Map<string, number>();
  readonly #out: string[] = [];
  /** The lower edge of what is drawn so far. */
  #y = 10;

  constructor(scenes: readonly Scene[], options: SvgOptions) {
    this.#scenes = scenes;
    this.#steps = scenes.flatMap(({ steps }) => steps);
    this.#options = options;
    this.#laneWidth = Math.max(LANE_MIN, Math.floor(LANES_WIDTH / Math.max(1, options.lanes.length)));
    this.#textLeft = LANES_LEFT + options.lanes.length * this.#laneWidth + 10;
    this.#width = Math.max(WIDTH, this.#textLeft + TEXT_MIN + MARGIN);
    const promises = this.#steps.filter(({ promisedTo }) => promisedTo !== undefined);
    this.#hasBars = new Set(promises.map(({ log }) => log)).size === 1;
  }

  draw(): string {
    const { title, notes } = this.#options;
    this.#prose(this.#wrapped(title), 'ink title');
    this.#heads();
    for (const [at, { sentence, steps }] of this.#scenes.entries()) {
      if (sentence !== undefined) this.#band(`${at + 1}. ${sentence}`);
      for (const step of steps) this.#step(step);
    }
    this.#legend();
    for (const note of notes) this.#prose(this.#wrapped(note), 'dim');
    const [width, height] = [String(this.#width), String(this.#y + 10)];
    return [
      `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img" aria-label="${escape(title)}">`,
      `<style>${STYLE}\n</style>`,
      '<rect class="paper" width="100%" height="100%"/>',
      ...this.#out,
      '</svg>\n',
    ].join('\n');
  }

  #x(lane: string): number {
    return LANES_LEFT + (this.#options.lanes.indexOf(lane) + 0.5) * this.#laneWidth;
  }

  #heads(): void {
    const { lanes } = this.#options;
    const y = this.#y + 28;
    for (const [letter, role] of Object.entries(ROLES)) {
      const xs = lanes.filter((lane) => lane.startsWith(letter)).map((lane) => this.#x(lane));
      if (xs.length > 0) this.#text((Math.min(...xs) + Math.max(...xs)) / 2, y, role, 'dim', 'text-anchor="middle"');
    }
    this.#text(LANES_LEFT - 6, y + LINE, 'ms', 'dim', 'text-anchor="end"');
    for (const lane of lanes) this.#text(this.#x(lane), y + LINE, lane, 'ink head', 'text-anchor="middle"');
    this.#y = y + LINE + 8;
  }

  #band(sentence: string): void {
    const lines = this.#wrapped(sentence);
    this.#rect('band', 0, this.#y, this.#width, lines.length * LINE + 2 * PAD + 4);
    this.#y += PAD + 2;
    this.#prose(lines, 'ink sentence');
    this.#y += PAD + 2;
  }

  #step(step: Step): void {
    const who = step.to.length === 0 ? `${step.from.join(', ')}: ` : '';
    const lines = wrapWords(who + step.text, Math.floor((this.#width - this.#textLeft - MARGIN) / CHAR));
    const height = lines.length * LINE + 2 * PAD;
    const y = this.#y + PAD + LINE / 2;
    if (this.#hasBars && step.promisedTo !== undefined)
      for (const lane of step.from) this.#owners.set(lane, step.promisedTo);
    this.#lanes(step.shaded, height);
    const ms = step.wallMs - (this.#steps[0]?.wallMs ?? 0);
    this.#text(LANES_LEFT - 6, y + 5, ms.toFixed(ms < 10_000 ? 1 : 0), 'dim', 'text-anchor="end"');
    this.#out.push(`<g class="${PARTS[step.part]}">`);
    this.#arrows(step, y);
    // Set textLength, so that a line cannot overflow if the viewer substitutes a wider font.
    for (const [at, line] of lines.entries())
      this.#text(this.#textLeft, y + 5 + at * LINE, line, 'words', `textLength="${fixed(line.length * CHAR)}"`);
    this.#out.push('</g>');
    this.#y += height;
  }

  /** Draws the segment of every lane that lies behind the current step. */
  #lanes(shaded: readonly string[], height: number): void {
    for (const lane of this.#options.lanes) {
      const x = this.#x(lane);
      const owner = this.#owners.get(lane);
      if (shaded.includes(lane)) this.#rect('shade', x - 15, this.#y, 30, height);
      else this.#rect('lane', Math.floor(x), this.#y, 1, height);
      if (owner !== undefined) this.#rect(barOf(owner), x - 4, this.#y, 8, height);
    }
  }

  /** Draws a dot for each sender, an arrowhead for each receiver, and a line that connects them. */
  #arrows(step: Step, y: number): void {
    const xs = (names: readonly string[]): number[] =>
      names.filter((lane) => this.#options.lanes.includes(lane)).map((lane) => this.#x(lane));
    const from = xs(step.from);
    const to = xs(step.to).filter((x) => !from.includes(x));
    const [left, right] = [Math.min(...from, ...to), Math.max(...from, ...to)];
    if (to.length > 0) this.#rect('line', left + 2, y - 1, Math.max(0, right - left - 4), 2);
    for (const x of from)
      this.#out.push(`<circle cx="${fixed(x)}" cy="${fixed(y)}" r="${to.length > 0 ? '4' : '5.5'}"/>`);
    for (const x of to)
      this.#out.push(`<path d="M${fixed(x)} ${fixed(y)} l${x > (from[0] ?? 0) ? '-11' : '11'} -5.5 v11 Z"/>`);
  }

  /** Draws a legend of the colours that actually appear in the chart. */
  #legend(): void {
    const steps = this.#steps;
    const owners = new Set(this.#hasBars ? steps.flatMap(({ promisedTo }) => promisedTo ?? []) : []);
    const keys = Object.entries(PARTS).filter(([name]) => name !== 'other' && steps.some(({ part }) => part === name));
    if (steps.some(({ shaded }) => shaded.length > 0)) keys.push(['cut off or dead', 'shade']);
    for (const owner of [...owners].sort()) keys.push([`promised to p${owner}`, barOf(owner)]);
    this.#rect('lane', 0, this.#y, this.#width, 1);
    this.#y += 10;
    let x = MARGIN;
    for (const [text, kind] of keys) {
      const width = 32 + text.length * PROSE_CHAR;
      if (x + width > this.#width) [x, this.#y] = [MARGIN, this.#y + LINE];
      this.#rect(kind, x, this.#y + 3, 14, 14);
      this.#text(x + 20, this.#y + 15, text, 'ink');
      x += width;
    }
    this.#y += LINE + PAD;
  }

  #wrapped(text: string): string[] {
    return wrapWords(text, Math.floor((this.#width - 2 * MARGIN) / PROSE_CHAR));
  }

  #prose(lines: readonly string[], kind: string): void {
    for (const line of lines) {
      this.#text(MARGIN, this.#y + 15, line, kind);
      this.#y += LINE;
    }
  }

  #rect(kind: string, x: number, y: number, width: number, height: number): void {
    this.#out.push(
      `<rect class="${kind}" x="${fixed(x)}" y="${fixed(y)}" width="${fixed(width)}" height="${fixed(height)}"/>`,
    );
  }

  #text(x: number, y: number, text: string, kind: string, more?: string): void {
    const attributes = `x="${fixed(x)}" y="${fixed(y)}" class="${kind}"${more === undefined ? '' : ` ${more}`}`;
    this.#out.push(`<text ${attributes}>${escape(text)}</text>`);
  }
}

function barOf(proposer: number): string {
  return `p${proposer % OWNERS} bar`;
}

function fixed(n: number): string {
  return String(Math.round(n * 10) / 10);
}

const ENTITY: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

function escape(text: string): string {
  return showLine(text).replaceAll(/[&<>"]/g, (character) => ENTITY[character] ?? '');
}
