/** A program of docs/recipes in a process of its own, which can be killed or paused right after a line that it prints. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, eventually } from '../support/cluster.ts';
import type { Harness } from '../support/cluster.ts';

/** A text of the recipe, and what takes its place everywhere. */
export type Edit = readonly [string, string];

export interface Changes {
  readonly edits?: readonly Edit[];
  /** One after the other: the process sends itself the signal as soon as it has printed such a line. */
  readonly signals?: readonly (readonly [RegExp, 'SIGKILL' | 'SIGSTOP'])[];
}

/** The default of 5 s would let a busy machine decide a test. */
const PATIENT: Edit = ['connect()', 'connect({ timeoutMs: 300_000 })'];

function changed(file: string, { edits = [], signals = [] }: Changes): string {
  let source = readFileSync(join(ROOT, file), 'utf8');
  for (const [from, to] of [PATIENT, ...edits]) {
    if (!source.includes(from)) throw new Error(`${file} does not contain ${from}`);
    source = source.replaceAll(from, () => to);
  }
  const steps = signals.map(([line, signal]) => `[${String(line)}, '${signal}']`);
  return `{
    const steps = [${steps.join()}];
    const { writeSync } = await import('node:fs');
    console.log = (line) => {
      writeSync(1, line + '\\n');
      if (steps[0]?.[0].test(line)) process.kill(process.pid, steps.shift()[1]);
    };
  }
  ${source}`;
}

export class Recipe {
  readonly #child: ChildProcess;
  #out = '';
  #err = '';
  #hasEnded = false;

  /** Without `changes`, it runs the file itself, as its first lines say. */
  constructor(harness: Harness, name: string, args: readonly string[], changes?: Changes) {
    const file = `docs/recipes/${name}.mjs`;
    const source = changes === undefined ? [] : ['--input-type=module', '--eval', changed(file, changes)];
    const env = { ...process.env, SYNOD_PORT_BASE: String(harness.cluster.portBase) };
    const child = spawn(process.execPath, [...source, file, ...args], { cwd: ROOT, env });
    child.stdout.setEncoding('utf8').on('data', (text: string) => (this.#out += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => (this.#err += text));
    child.on('close', () => (this.#hasEnded = true));
    this.#child = child;
    harness.onStop(() => this.kill());
  }

  get lines(): string[] {
    return this.#out.split('\n').slice(0, -1);
  }

  /** Waits until a condition gives something. Fails with all output if the process ends first. */
  until<T>(what: string, condition: () => Promise<T | undefined | false> | T | undefined | false): Promise<T> {
    return eventually(what, async () => {
      const hadEnded = this.#hasEnded;
      const found = await condition();
      if (hadEnded && (found === undefined || found === false)) throw new Error('the process has ended');
      return found;
    }).catch((error: unknown) => {
      throw new Error(`waited in vain: ${what}\n${this.#out}${this.#err}`, { cause: error });
    });
  }

  /** The first such line. */
  prints(pattern: RegExp): Promise<string> {
    return this.until(`it prints ${String(pattern)}`, () => this.lines.find((line) => pattern.test(line)));
  }

  /** Lets a paused process continue, and gives the next line that it prints. */
  resume(): Promise<string> {
    const printed = this.lines.length;
    return this.until('it continues', () => {
      // Again and again, in case it has printed its line and not yet stopped.
      this.#child.kill('SIGCONT');
      return this.lines[printed];
    });
  }

  /** All its lines, once it has ended by itself without an error. */
  async output(): Promise<string[]> {
    await this.until('it exits with 0', () => this.#hasEnded && this.#child.exitCode === 0);
    return this.lines;
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }
}
