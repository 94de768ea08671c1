/** Sentences and tables for a person: as wide as the terminal, or 80 columns, and with states in colour where colours are shown. */
import type { Io } from './io.ts';
import { columnsOf, showLine } from '../../shared/ops/text.ts';

const [RED, GREEN, YELLOW] = [31, 32, 33];
/** By the first words of a cell or a sentence. */
const STATES: readonly (readonly [RegExp, number])[] = [
  [/^(OK(?!.*although)|ready|chosen|known)\b/, GREEN],
  [/^(OK|NOT READY|UNKNOWN|not ready|spare|timeout)\b/, YELLOW],
  [/^(down|missing|refused)\b|^[A-Z]{2,}( [A-Z]{2,})*\b/, RED],
];
const GAP = '  ';

/** A line of a table. */
export interface Row {
  readonly cells: readonly string[];
  /** Each is printed below the cells. */
  readonly notes?: readonly string[];
}

/** The titles of columns that are special. */
export interface Special {
  /** A cell of this column gets a line of its own if the table would be too wide with it. */
  readonly long?: string;
  /** This column has states. */
  readonly state?: string;
}

export class Sheet {
  readonly #io: Pick<Io, 'out' | 'color'>;
  readonly #columns: number;

  constructor(io: Pick<Io, 'out' | 'color' | 'columns'>) {
    this.#io = io;
    this.#columns = io.columns ?? 80;
  }

  /** A text, broken between words. A state at its beginning, such as `NO QUORUM`, has its colour. */
  say(text: string, indent = ''): void {
    const [first = '', ...rest] = wrap(showLine(text), this.#columns - indent.length);
    this.#io.out(indent + this.#painted(first));
    for (const line of rest) this.#io.out(indent + GAP + line);
  }

  /** Nothing is cut off: people copy names and addresses. */
  table(head: readonly string[], given: readonly Row[], { long, state }: Special): void {
    const rows = [{ cells: head }, ...given].map((row: Row) => ({ ...row, cells: row.cells.map(showLine) }));
    const widest = (at: number, max = Infinity): number =>
      rows.reduce((most, { cells }) => {
        const width = columnsOf(cells[at] ?? '');
        return width > max ? most : Math.max(most, width);
      }, head[at]?.length ?? 0);
    const others = head.reduce((sum, title, at) => (title === long ? sum : sum + widest(at) + GAP.length), 0);
    const widths = head.map((title, at) => widest(at, title === long ? this.#columns - others : Infinity));
    for (const { cells, notes = [] } of rows) {
      const apart = cells.findIndex((cell, at) => columnsOf(cell) > (widths[at] ?? 0));
      const line = cells.map((cell, at) => {
        const shown = at === apart ? '' : cell;
        const padding = ' '.repeat((widths[at] ?? 0) - columnsOf(shown));
        return (head[at] === state ? this.#painted(shown) : shown) + padding;
      });
      if (apart === 0) this.#io.out(cells[0] ?? '');
      this.#io.out(line.join(GAP).trimEnd());
      for (const note of apart > 0 ? [cells[apart] ?? '', ...notes] : notes) this.say(note, GAP);
    }
  }

  #painted(text: string): string {
    return this.#io.color === true ? painted(text) : text;
  }
}

/** The text, with the state that it begins with in colour. */
export function painted(text: string): string {
  const found = STATES.find(([words]) => words.test(text));
  return found === undefined ? text : text.replace(found[0], `\u001b[${found[1]}m$&\u001b[0m`);
}

/** Lines after the first leave room for an indent. A word that is longer than a line stays whole. */
function wrap(text: string, columns: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(/(?<=\S)(?= )/)) {
    const room = lines.length === 0 ? columns : columns - GAP.length;
    if (line === '' || columnsOf(line + word) <= room) line += word;
    else {
      lines.push(line);
      line = word.trimStart();
    }
  }
  return [...lines, line];
}
