/** Runs many seeds in child processes and adds up their results and coverage. */
import { fork, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { hasGroups } from './changes/groups.ts';
import { hasChanges } from './changes/plan.ts';
import { hasZones } from './changes/zones.ts';
import { addCoverage, holesOf } from './coverage.ts';
import { drawPlan } from './plan.ts';
import type { FromWorker, ToWorker } from './worker.ts';
import { simulate, type SimResult } from './world.ts';

export interface BatchOptions {
  readonly from: number;
  readonly seeds: number;
  /** Number of child processes; 1 runs the seeds in this process. */
  readonly workers: number;
  /** Whether to continue after a violation. */
  readonly keepGoing: boolean;
  /** Run only seeds whose plans have store clients. */
  readonly store: boolean;
  /** Run only seeds that change the acceptors, lose a zone or move the store. */
  readonly changes: boolean;
  readonly onProgress?: (progress: BatchResult) => void;
}

export interface BatchResult {
  readonly seeds: number;
  readonly chosen: number;
  readonly answered: number;
  readonly reads: number;
  readonly seconds: number;
  readonly violations: readonly { readonly seed: number; readonly violation: string }[];
  readonly coverage: Readonly<Record<string, number>>;
  /** Required coverage events that no seed reached (see coverage.ts). */
  readonly holes: readonly string[];
}

/** Number of seeds sent to a child process at a time. */
const CHUNK = 4;

export class Batch {
  readonly #options: BatchOptions;
  readonly #began = performance.now();
  readonly #coverage: Record<string, number> = {};
  readonly #violations: { seed: number; violation: string }[] = [];
  #done = 0;
  #chosen = 0;
  #answered = 0;
  #reads = 0;
  #next: number;
  #taken = 0;

  constructor(options: BatchOptions) {
    this.#options = options;
    this.#next = options.from;
  }

  async run(): Promise<BatchResult> {
    const { workers } = this.#options;
    if (workers <= 1) await this.#runHere();
    else await Promise.all(Array.from({ length: workers }, () => this.#runWorker()));
    return this.result();
  }

  /** The first seed that this batch has not started or skipped. */
  get next(): number {
    return this.#next;
  }

  result(): BatchResult {
    return {
      seeds: this.#done,
      chosen: this.#chosen,
      answered: this.#answered,
      reads: this.#reads,
      seconds: (performance.now() - this.#began) / 1_000,
      violations: [...this.#violations].sort((a, b) => a.seed - b.seed),
      coverage: this.#coverage,
      holes: holesOf(this.#coverage, this.#done),
    };
  }

  #take(): number[] {
    const { seeds, keepGoing, store, changes } = this.#options;
    const out: number[] = [];
    if (this.#violations.length > 0 && !keepGoing) return out;
    while (out.length < CHUNK && this.#taken < seeds) {
      const seed = this.#next++;
      if (changes && !hasChanges(seed) && !hasZones(seed) && !hasGroups(seed)) continue;
      if (store && drawPlan(seed).setup.store === undefined) continue;
      out.push(seed);
      this.#taken++;
    }
    return out;
  }

  async #runHere(): Promise<void> {
    for (let chunk = this.#take(); chunk.length > 0; chunk = this.#take())
      for (const seed of chunk) {
        this.#took(await simulate(seed));
        if (this.#violations.length > 0 && !this.#options.keepGoing) return;
      }
  }

  #runWorker(): Promise<void> {
    return new Promise((done, failed) => {
      const child = fork(join(import.meta.dirname, 'worker.ts'));
      let left = 0;
      child.on('message', (result: FromWorker) => {
        this.#took(result);
        if (--left === 0) left = this.#give(child);
      });
      child.once('error', failed);
      child.once('exit', (code) => {
        if (left > 0) failed(new Error(`a worker process ended with ${String(code)} and ${left} seeds to run`));
        else done();
      });
      left = this.#give(child);
    });
  }

  /** Sends a child process its next seeds, or disconnects it if none are left. Returns the number sent. */
  #give(child: ChildProcess): number {
    const chunk: ToWorker = this.#take();
    if (chunk.length === 0) child.disconnect();
    else child.send(chunk);
    return chunk.length;
  }

  #took(result: SimResult): void {
    this.#done++;
    this.#chosen += result.chosen;
    this.#answered += result.answered;
    this.#reads += result.reads;
    addCoverage(this.#coverage, result.coverage);
    const { seed, violation } = result;
    if (violation !== undefined) this.#violations.push({ seed, violation });
    this.#options.onProgress?.(this.result());
  }
}
