/** The messages between the benchmark and its client processes, and the format of the values that they propose. */
import type { TlsFiles } from '#shared/client/index.ts';
import type { Outcome } from '#shared/base/errors.ts';
import type { HistogramState } from './histogram.ts';

export interface Job {
  readonly kind: 'unary' | 'stream';
  readonly proposers: readonly string[];
  readonly tls: TlsFiles | undefined;
  readonly log: string;
  /** The index of this client process. It is written into every value. */
  readonly worker: number;
  /** The number of clients, each with its own connection. */
  readonly clients: number;
  /** The total over all clients of this process: proposals in flight for `unary`, streams for `stream`. */
  readonly lanes: number;
  readonly valueBytes: number;
  /** Stop after this many proposals. 0 means run until the `stop` message. */
  readonly total: number;
}

export type ToWorker = { readonly kind: 'start'; readonly job: Job } | { readonly kind: 'measure' | 'stop' };

export interface Failure {
  readonly counter: number;
  readonly outcome: Outcome;
  readonly message: string;
}

export interface Done {
  readonly kind: 'done';
  readonly worker: number;
  /** The number of values proposed, which are numbered from 0. All except those in `failures` were acknowledged. */
  readonly proposed: number;
  readonly failures: readonly Failure[];
  /** The number of values acknowledged between the `measure` and `stop` messages, and the length of that interval. */
  readonly measured: number;
  readonly measuredMs: number;
  readonly latency: HistogramState;
  readonly cpuSeconds: number;
}

export type FromWorker =
  | { readonly kind: 'started' }
  | { readonly kind: 'progress'; readonly acknowledged: number }
  | Done
  | { readonly kind: 'failed'; readonly message: string };

/** Builds a value that contains its worker and counter, so that it can be identified when the log is verified. */
export function makeValue(worker: number, counter: number, bytes: number): Buffer {
  const value = Buffer.alloc(bytes, 0x2e);
  markValue(value, 0, worker, counter);
  return value;
}

/** Writes the worker and counter into an existing value, which begins at the offset `at`. */
export function markValue(bytes: Buffer, at: number, worker: number, counter: number): void {
  bytes.writeUInt32LE(worker, at);
  bytes.writeUIntLE(counter, at + 4, 6);
}

/** The minimum size of a value: four bytes for the worker and six for the counter. */
export const VALUE_BYTES_MIN = 10;

export function readValue(value: Uint8Array): { worker: number; counter: number } {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  if (bytes.length < VALUE_BYTES_MIN) throw new Error(`a value of ${bytes.length} bytes is none of the benchmark's`);
  return { worker: bytes.readUInt32LE(0), counter: bytes.readUIntLE(4, 6) };
}
