/** What the suites of other people share. They take minutes, so they run only with SYNOD_SUITES=1, as in .ci/nightly. */
import { execFileSync, spawn } from 'node:child_process';
import type { SpawnOptions } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, jest, test } from '@jest/globals';
import { eventually } from '../../support/cluster.ts';

// On two cores, Go compiles for several minutes.
jest.setTimeout(1_800_000);

/** Where a suite is asked for, it is never skipped: a program that is missing fails it. */
export function describeSuite(name: string, body: () => void): void {
  if (process.env['SYNOD_SUITES'] === '1') describe(name, body);
  else describe.skip(`${name} (skipped: SYNOD_SUITES=1 is not set)`, () => test.todo('all'));
}

/** The module that pins what is fetched. */
export const GO_MODULE = join(import.meta.dirname, 'go');

/** Returns what it prints. */
export function go(folder: string, ...args: string[]): string {
  return execFileSync('go', args, { cwd: folder, env: { ...process.env, CGO_ENABLED: '0' }, encoding: 'utf8' });
}

/** A program of somebody else, with its output in a file. */
export class Daemon {
  readonly #log: string;
  readonly #pid: number;
  readonly #ended: Promise<unknown>;
  #isRunning = true;

  constructor(command: string, args: readonly string[], log: string, options: SpawnOptions = {}) {
    const output = openSync(log, 'a');
    const child = spawn(command, args, { ...options, stdio: ['ignore', output, output] });
    closeSync(output);
    this.#ended = new Promise((resolve) => child.once('exit', resolve).once('error', resolve));
    void this.#ended.then(() => (this.#isRunning = false));
    if (child.pid === undefined) throw new Error(`${command} cannot be started: is it on the PATH?`);
    this.#log = log;
    this.#pid = child.pid;
  }

  get said(): string {
    return readFileSync(this.#log, 'utf8');
  }

  /** Waits until a question neither fails nor says no. Throws, with the last output, if the program ends first. */
  async until(what: string, ask: () => Promise<boolean>): Promise<void> {
    let failure: unknown = '';
    await eventually(what, async () => {
      if (!this.#isRunning) throw new Error(`it has ended before ${what}`);
      return (await ask().catch((error: unknown) => void (failure = error))) === true || sleep(500, false);
    }).catch((error: unknown) => {
      throw new Error([error, failure, this.said.slice(-4_000)].map(String).join('\n'));
    });
  }

  async kill(): Promise<void> {
    if (this.#isRunning) process.kill(this.#pid, 'SIGKILL');
    await this.#ended;
  }
}
