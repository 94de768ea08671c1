/**
 * Prints a demonstration: as text in 80 columns with a chart of the messages, or as one JSON object per line. Only the
 * printing pauses for the reader. The cluster runs ahead, so the pauses do not affect what happens.
 */
import { styleText } from 'node:util';
import type { Traced } from '#shared/client/trace.ts';
import type { Io } from '../io.ts';
import { ageText } from '#shared/ops/text.ts';
import { TextChart } from '../trace/chart.ts';
import { jsonLine } from '#shared/ops/trace/recording.ts';
import type { Row } from '#shared/ops/trace/rows.ts';
import { wrapWords } from '../trace/wrap.ts';
import type { Verdict } from '#shared/ops/demo/claims.ts';
import type { Narrator } from '#shared/ops/demo/narrator.ts';
import type { Text } from '#shared/ops/language.ts';

const COLUMNS = 80;

/** The pause after each word of a sentence, and after each row of the chart, in milliseconds. */
const WORD_MS = 220;
const ROW_MS = 150;

export interface TellerOptions {
  readonly demo: string;
  readonly json: boolean;
  /** Print without pauses. JSON output never pauses. */
  readonly fast: boolean;
  readonly lanes: readonly string[];
  readonly wait: (ms: number) => Promise<void>;
}

export class TerminalNarrator implements Narrator {
  readonly #io: Io;
  readonly #options: TellerOptions;
  readonly #chart: TextChart;
  #scenes = 0;
  #ended = false;
  #printed = Promise.resolve();

  constructor(io: Io, options: TellerOptions) {
    this.#io = io;
    this.#options = options;
    this.#chart = new TextChart(options.lanes, COLUMNS, io.color ?? false);
  }

  title({ en: text }: Text): void {
    this.#emit({ title: text }, ['', this.#paint('bold', text)]);
  }

  /** Begins a scene, and announces what is about to happen in it. */
  scene({ en: text }: Text): void {
    const head = this.#paint('gray', this.#chart.head());
    this.#emit({ scene: text }, ['', ...wrap(`${++this.#scenes}. ${text}`, ''), '', head], readingMs(text));
  }

  say({ en: text }: Text): void {
    this.#emit({ text }, wrap(text, '   '), readingMs(text));
  }

  /** Prints a raw event, only with `--json`. Text output gets the events as chart rows, through `row`. */
  event(event: Traced): void {
    const { json, demo } = this.#options;
    if (json && !this.#ended) this.#io.out(`{"demo":${JSON.stringify(demo)},"event":${jsonLine(event)}}`);
  }

  row(row: Row): void {
    if (this.#options.json || this.#ended) return;
    this.#print(this.#chart.lines(row), ROW_MS);
  }

  claim({ en: text }: Text, { holds, because }: Verdict): void {
    const mark = this.#paint(holds ? 'green' : 'red', holds ? '✓' : '✗');
    const [first = '', ...rest] = wrap(text, '     ');
    const lines = [
      ` ${mark}   ${first.trimStart()}`,
      ...rest,
      ...wrap(`(${because})`, '     ').map((line) => this.#paint('gray', line)),
    ];
    this.#emit({ claim: text, holds, because }, lines, readingMs(text));
  }

  /** Prints the conclusion. `stays` is true if the cluster keeps running, so that the user can still read the log. */
  end(claims: number, ms: number, log: string, stays: boolean): void {
    // Events that arrive from now on belong to no scene, and are not printed.
    this.#ended = true;
    const text = `All ${claims} statements match the recorded events (${ageText(ms)}).`;
    const more = `To see what remains: synodctl log --log ${log} --all`;
    this.#emit({ done: true, claims, log }, ['', text, ...(stays ? [more] : [])]);
  }

  /** Resolves once all queued lines are printed. */
  printed(): Promise<void> {
    return this.#printed;
  }

  #emit(fields: object, lines: readonly string[], pauseMs = 0): void {
    const { json, demo } = this.#options;
    this.#print(json ? [JSON.stringify({ demo, ...fields })] : lines, pauseMs);
  }

  #print(lines: readonly string[], pauseMs: number): void {
    const { fast, json, wait } = this.#options;
    const print = (): void => {
      for (const line of lines) this.#io.out(line);
    };
    if (fast || json) print();
    else
      this.#printed = this.#printed.then(async () => {
        // After Ctrl-C, drop the lines that are still queued.
        if (this.#io.signal.aborted) return;
        print();
        await wait(pauseMs);
      });
  }

  #paint(style: 'bold' | 'gray' | 'green' | 'red', text: string): string {
    return this.#io.color === true && text !== '' ? styleText(style, text, { validateStream: false }) : text;
  }
}

function readingMs(text: string): number {
  return text.split(' ').length * WORD_MS;
}

function wrap(text: string, indent: string): string[] {
  return wrapWords(text, COLUMNS - indent.length).map((line) => indent + line);
}
