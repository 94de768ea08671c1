/** Lays out paragraphs and tables for the width of the terminal (80 columns by default), and colours states. */
import { styleText } from 'node:util';
import type { Io } from './io.ts';
import { columnsOf, showLine } from '#shared/ops/text.ts';

const COLORS = { good: 'green', doubtful: 'yellow', bad: 'red' } as const;
const GAP = '  ';

export type Tone = keyof typeof COLORS;

/** A word such as `ready` or `NO QUORUM`, and whether it is good news. Without a tone it gets no colour. */
export interface State {
  readonly text: string;
  readonly tone: Tone | undefined;
}

/** The tones of the states of members. */
export const MEMBER_TONES: Readonly<Record<string, Tone>> = {
  ready: 'good',
  'not ready': 'doubtful',
  spare: 'doubtful',
  down: 'bad',
  missing: 'bad',
};

/** A line of a table. */
export interface Row {
  readonly cells: readonly (string | State)[];
  /** Each note is printed on its own line below the row. */
  readonly notes?: readonly string[];
}

/** Collects the lines of paragraphs and tables. */
export class Sheet {
  readonly lines: string[] = [];
  readonly #hasColor: boolean;
  readonly #columns: number;

  constructor({ color = false, columns = 80 }: Pick<Io, 'color' | 'columns'>) {
    this.#hasColor = color;
    this.#columns = columns;
  }

  /** Adds a text, wrapped between words. If `state` is given, the text must begin with it, and that part gets its colour. */
  paragraph(text: string, state?: State, indent = ''): void {
    const [first = '', ...rest] = wrap(showLine(text), this.#columns - indent.length);
    const length = state?.text.length ?? 0;
    const start = this.#paint({ text: first.slice(0, length), tone: state?.tone });
    this.lines.push(indent + start + first.slice(length), ...rest.map((line) => indent + GAP + line));
  }

  /**
   * Adds a table. No cell is truncated, because people copy names and addresses from it. Instead, a cell of the column
   * with the title `long` moves to a line of its own if it would make the table wider than the terminal.
   */
  table(head: readonly string[], given: readonly Row[], { long }: { readonly long?: string } = {}): void {
    const rows = [{ cells: head }, ...given].map(({ cells, notes = [] }: Row) => {
      const states = cells.map((cell) => (typeof cell === 'string' ? { text: cell, tone: undefined } : cell));
      return { notes, cells: states.map(({ text, tone }) => ({ text: showLine(text), tone })) };
    });
    const widest = (at: number, max = Infinity): number =>
      rows.reduce((most, { cells }) => {
        const width = columnsOf(cells[at]?.text ?? '');
        return width > max ? most : Math.max(most, width);
      }, head[at]?.length ?? 0);
    const others = head.reduce((sum, title, at) => (title === long ? sum : sum + widest(at) + GAP.length), 0);
    const widths = head.map((title, at) => widest(at, title === long ? this.#columns - others : Infinity));
    for (const { cells, notes } of rows) {
      const tooWide = cells.find(({ text }, at) => columnsOf(text) > (widths[at] ?? 0));
      const line = cells.map((cell, at) => {
        const width = widths[at] ?? 0;
        return cell === tooWide ? ' '.repeat(width) : this.#paint(cell) + ' '.repeat(width - columnsOf(cell.text));
      });
      const isAbove = tooWide !== undefined && tooWide === cells[0];
      if (isAbove) this.lines.push(this.#paint(tooWide));
      this.lines.push(line.join(GAP).trimEnd());
      if (tooWide !== undefined && !isAbove) this.paragraph(tooWide.text, tooWide, GAP);
      for (const note of notes) this.paragraph(note, undefined, GAP);
    }
  }

  #paint(state: State): string {
    return this.#hasColor ? paint(state) : state.text;
  }
}

/** Returns a state in the colour of its tone. The caller decides whether colours are wanted. */
export function paint({ text, tone }: State): string {
  return tone === undefined ? text : styleText(COLORS[tone], text, { validateStream: false });
}

/**
 * Wraps a text between words. Lines after the first are shorter, to leave room for an indent. A word that is longer
 * than a line is not split.
 */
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
