/** Draws a message sequence chart in a terminal. Time runs downward, and each member has a vertical lane. */
import type { Row } from '#shared/ops/trace/rows.ts';
import type { Part } from '#shared/ops/trace/words.ts';
import { wrapWords } from './wrap.ts';

/** The width of one lane and of the time column, in terminal columns. */
const LANE = 4;
const TIME = 9;
/** The minimum width of the text column, however many lanes there are. */
const TEXT_MIN = 24;

const COLOR: Readonly<Record<Part, number>> = {
  'phase 1': 34,
  'phase 2': 33,
  learning: 32,
  refusal: 31,
  other: 90,
};

export class TextChart {
  readonly #lanes: readonly string[];
  readonly #width: number;
  readonly #color: boolean;
  /** The time of the first row, in milliseconds since 1970. All times are printed relative to it. */
  #beganAt: number | undefined;

  /** `width` is the width of the terminal in columns. */
  constructor(lanes: readonly string[], width: number, color: boolean) {
    this.#lanes = lanes;
    this.#width = Math.max(width - 1, TIME + LANE * lanes.length + TEXT_MIN);
    this.#color = color;
  }

  /** Returns the header line with the name of each lane. */
  head(): string {
    return `${'ms'.padStart(TIME - 2)}  ${this.#lanes.map((lane) => lane.padEnd(LANE)).join('')}`.trimEnd();
  }

  /** Returns the lines for one row. A long text wraps onto further lines. */
  lines(row: Row): string[] {
    this.#beganAt ??= row.wallMs;
    const time = (row.wallMs - this.#beganAt).toFixed(1).padStart(TIME - 2);
    const name = row.to.length === 0 ? `${row.from} ` : '';
    const room = this.#width - TIME - LANE * this.#lanes.length;
    const [first = '', ...rest] = wrapWords(name + row.text, room, 2);
    const paint = (text: string): string => (this.#color ? `\u001b[${COLOR[row.part]}m${text}\u001b[0m` : text);
    const quiet = this.#lanes.map(() => '│'.padEnd(LANE)).join('');
    return [
      `${time}  ${paint(this.#drawn(row))}${paint(first)}`.trimEnd(),
      ...rest.map((text) => `${' '.repeat(TIME)}${quiet}${paint(`  ${text}`)}`),
    ];
  }

  #drawn(row: Row): string {
    const cells = this.#lanes.flatMap(() => ['│', ...new Array<string>(LANE - 1).fill(' ')]);
    const at = (lane: string): number => this.#lanes.indexOf(lane) * LANE;
    const from = at(row.from);
    const targets = row.to.map(at).filter((cell) => cell >= 0 && cell !== from);
    if (row.to.length === 0 || from < 0 || targets.length === 0) {
      const dot = from >= 0 ? from : (targets[0] ?? -1);
      if (dot >= 0) cells[dot] = row.to.length === 0 ? '●' : '○';
      return cells.join('');
    }
    const left = Math.min(from, ...targets);
    const right = Math.max(from, ...targets);
    for (let cell = left; cell <= right; cell++) cells[cell] = cell % LANE === 0 ? '┼' : '─';
    for (const target of targets) cells[target] = target > from ? '▶' : '◀';
    cells[from] = left === from ? '├' : right === from ? '┤' : '┼';
    return cells.join('');
  }
}
