/** Proposals, one after the other, while a test does something to the pods. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { eventually } from '../support/cluster.ts';
import { ROOT } from '../support/source.ts';
import { faultsOf, longestGapMs, parseLines } from './judge.ts';
import type { PodCluster } from './pod-cluster.ts';

const LOG = 'load';

export class Load {
  readonly #cluster: PodCluster;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  #out = '';

  constructor(cluster: PodCluster, proposers: readonly string[]) {
    this.#cluster = cluster;
    this.#child = spawn(process.execPath, [join(ROOT, 'deploy/kubernetes/kind/load.mjs'), LOG, ...proposers], {
      env: { ...process.env, ...cluster.clientEnv(), SYNOD_ROOT: ROOT },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#ended = new Promise((resolve) => this.#child.once('close', resolve));
    this.#child.stdout?.setEncoding('utf8').on('data', (text: string) => (this.#out += text));
  }

  get isRunning(): boolean {
    return !this.#child.killed;
  }

  /** Resolves when some more values are chosen. */
  async goesOn(msMax: number): Promise<void> {
    const answered = (): number => this.#out.split('"slot":').length;
    const before = answered();
    await eventually('proposals go on', () => answered() > before + 5, msMax);
  }

  async stop(): Promise<void> {
    this.#child.kill('SIGTERM');
    await this.#ended;
  }

  /** Stops, reads the log with synodctl in a pod, and says which answered values are not in their slots. */
  async faults(): Promise<string[]> {
    await this.stop();
    const answers = parseLines(this.#out).filter(({ value }) => value !== undefined);
    process.stderr.write(`${answers.length} values, the longest time without one ${longestGapMs(answers)} ms\n`);
    const command = ['log', '--log', LOG, '--limit', '1000000', '--json', '--timeout', '300'];
    const { code, out, err } = await this.#cluster.ctl(...command);
    return code === 0 ? faultsOf(answers, parseLines(out)) : [`the log cannot be read: ${err}`];
  }
}
