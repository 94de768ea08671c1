/** Runs a load from several client processes, which start, measure and stop together. */
import { fork } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { SynodError } from '#shared/base/errors.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { Histogram } from './histogram.ts';
import type { Done, FromWorker, Job, ToWorker } from './messages.ts';

export interface LoadOptions {
  readonly kind: Job['kind'];
  readonly log: string;
  readonly valueBytes: number;
  /** The total over all processes: proposals in flight for `unary`, streams for `stream`. */
  readonly lanes: number;
  readonly processes: number;
  readonly clientsEach: number;
  /** Returns the proposer addresses that a process should use. */
  readonly proposers: (worker: number) => readonly string[];
  /** The client's TLS files, if the cluster uses TLS. */
  readonly tls?: TlsFiles | undefined;
  readonly warmUpMs: number;
  /** How long to measure. 0 means until `total` values have been proposed. */
  readonly measureMs: number;
  readonly total: number;
  readonly onMeasure?: () => Promise<void>;
  readonly onMeasured?: () => Promise<void>;
  /** Called about ten times a second. */
  readonly onProgress?: (acknowledged: number) => void;
}

export interface LoadResult {
  readonly workers: readonly Done[];
  readonly perSecond: number;
  readonly latency: Histogram;
  readonly cpuSeconds: number;
  readonly failures: number;
}

export async function runLoad(options: LoadOptions): Promise<LoadResult> {
  const workers = Array.from({ length: options.processes }, (_, at) => new Worker(at, options));
  const progress = setInterval(() => {
    options.onProgress?.(workers.reduce((sum, worker) => sum + worker.acknowledged, 0));
  }, 100);
  try {
    await Promise.all(workers.map((worker) => worker.started));
    if (options.measureMs > 0) {
      await wait(options.warmUpMs);
      await options.onMeasure?.();
      for (const worker of workers) worker.send({ kind: 'measure' });
      await wait(options.measureMs);
      for (const worker of workers) worker.send({ kind: 'stop' });
      await options.onMeasured?.();
    } else for (const worker of workers) worker.send({ kind: 'measure' });
    const done = await Promise.all(workers.map((worker) => worker.done));
    const latency = new Histogram();
    for (const each of done) latency.merge(each.latency);
    return {
      workers: done,
      latency,
      perSecond: done.reduce((sum, each) => sum + (each.measured * 1_000) / Math.max(1, each.measuredMs), 0),
      cpuSeconds: done.reduce((sum, each) => sum + each.cpuSeconds, 0),
      failures: done.reduce((sum, each) => sum + each.failures.length, 0),
    };
  } finally {
    clearInterval(progress);
    for (const worker of workers) worker.kill();
  }
}

class Worker {
  readonly started: Promise<void>;
  readonly done: Promise<Done>;
  acknowledged = 0;
  readonly #child: ChildProcess;

  constructor(worker: number, options: LoadOptions) {
    const { kind, log, valueBytes, clientsEach, total, processes, tls } = options;
    const lanes = Math.floor(options.lanes / processes) + (worker < options.lanes % processes ? 1 : 0);
    this.#child = fork(fileURLToPath(new URL('./worker.ts', import.meta.url)), { serialization: 'advanced' });
    let onStarted: () => void = () => undefined;
    this.started = new Promise((resolve) => (onStarted = resolve));
    this.done = new Promise((resolve, reject) => {
      this.#child.on('message', (message: FromWorker) => {
        if (message.kind === 'started') onStarted();
        else if (message.kind === 'progress') this.acknowledged = message.acknowledged;
        else if (message.kind === 'failed') reject(new Error(`a client process failed: ${message.message}`));
        else resolve(message);
      });
      this.#child.on('exit', (code) => {
        reject(new Error(`a client process ended with code ${String(code)} before its work was done`));
      });
    });
    // A worker that fails before it has started must end the wait for its start, too.
    this.started = Promise.race([this.started, this.done.then(() => undefined)]);
    this.done.catch(() => undefined);
    const proposers = options.proposers(worker);
    const job: Job = {
      kind,
      proposers,
      tls,
      log,
      worker,
      clients: Math.min(clientsEach, lanes),
      lanes,
      valueBytes,
      total: Math.ceil(total / processes),
    };
    this.send({ kind: 'start', job });
  }

  send(message: ToWorker): void {
    if (this.#child.connected) this.#child.send(message);
  }

  kill(): void {
    if (this.#child.exitCode === null) this.#child.kill('SIGKILL');
  }
}

export function wait(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/**
 * Settles like `work`, but rejects as soon as the signal is aborted, or at once if it already is. The work is not
 * cancelled.
 */
export function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = (): void => reject(new SynodError('CANCELLED', 'stopped'));
    if (signal.aborted) stop();
    signal.addEventListener('abort', stop);
    work.finally(() => signal.removeEventListener('abort', stop)).then(resolve, reject);
  });
}
