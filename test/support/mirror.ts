/** Runs `synodctl import --follow` in the background of the test's process. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { synodctl } from './synodctl.ts';
import type { Result } from './synodctl.ts';
import { eventually } from './until.ts';

export class RunningMirror {
  /** The lines printed so far, from both stdout and stderr. */
  readonly said: string[] = [];
  readonly #file: string;
  readonly #abort = new AbortController();
  readonly #ended: Promise<Result>;
  #hasEnded = false;
  #read = 0;

  /** Starts the command. The file that requests the switch-over will be created in the given directory. */
  constructor(from: string, to: string, directory: string, ...more: string[]) {
    this.#file = join(directory, 'switch');
    const say = (line: string): void => void this.said.push(line);
    const args = ['import', '--from', from, '--follow', '--switch-file', this.#file, '--quiet-time', '1ms', ...more];
    const io = { out: say, err: say, signal: this.#abort.signal };
    this.#ended = synodctl(to, args, io).finally(() => (this.#hasEnded = true));
  }

  /** Waits for the next line that contains `text`. Rejects if the command ends without printing one. */
  says(text: string): Promise<string> {
    return eventually(`the mirror says "${text}"`, () => {
      while (this.#read < this.said.length) {
        const line = this.said[this.#read++]!;
        if (line.includes(text)) return line;
      }
      if (this.#hasEnded) throw new Error(`the mirror has ended without "${text}":\n${this.said.join('\n')}`);
      return undefined;
    });
  }

  askForSwitch(): void {
    writeFileSync(this.#file, '');
  }

  /** Requests the switch-over and returns the command's exit code. Rejects if the command refuses to switch. */
  async switch(): Promise<number> {
    this.askForSwitch();
    const line = await eventually('the switch is decided', () =>
      this.#hasEnded ? '' : this.said.slice(this.#read).find((each) => /not ?switched/i.test(each)),
    );
    if (line !== '') throw new Error(line);
    return this.code();
  }

  async code(): Promise<number> {
    return (await this.#ended).code;
  }

  interrupt(): Promise<number> {
    this.#abort.abort();
    return this.code();
  }
}
