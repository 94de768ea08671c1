/**
 * Per-method statistics of a server's calls. They are plain numbers, so that counting adds almost nothing to a call.
 */
import { LATENCY_BUCKETS } from '#shared/process/telemetry/metrics.ts';
import type { Method } from './methods.ts';

/** The number of gRPC status codes (0 to 16). */
const CODES = 17;

export type MethodKind = Pick<Method<unknown, unknown>, 'path' | 'requestStream' | 'responseStream'>;

export class MethodCounts {
  readonly method: MethodKind;
  started = 0;
  /** The number of finished calls, by status code. */
  readonly handled = new Float64Array(CODES);
  receivedBytes = 0;
  sentBytes = 0;
  /**
   * A latency histogram of unary calls: one count for each of `LATENCY_BUCKETS`, and one for slower calls. `seconds` is
   * the sum of the latencies.
   */
  readonly buckets = new Float64Array(LATENCY_BUCKETS.length + 1);
  seconds = 0;

  constructor(method: MethodKind) {
    this.method = method;
  }

  /** Counts a finished call. For a unary call, `ms` is the time that its handler took. */
  ended(code: number, ms?: number): void {
    this.handled[code] = (this.handled[code] ?? 0) + 1;
    if (ms === undefined) return;
    const seconds = ms / 1_000;
    let at = 0;
    while (seconds > (LATENCY_BUCKETS[at] ?? Infinity)) at++;
    this.buckets[at] = (this.buckets[at] ?? 0) + 1;
    this.seconds += seconds;
  }
}

/** The statistics by method path. Each server adds its methods, and several servers may share one map. */
export type CallCounts = Map<string, MethodCounts>;
