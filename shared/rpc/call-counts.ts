/** What the calls of a server have done, by method. Plain numbers, so that counting costs a call next to nothing. */
import { LATENCY_BUCKETS } from '../process/telemetry/metrics.ts';
import type { Method } from './methods.ts';

/** The status codes of gRPC are below this. */
const CODES = 17;

export type MethodKind = Pick<Method<unknown, unknown>, 'path' | 'requestStream' | 'responseStream'>;

export class MethodCounts {
  readonly method: MethodKind;
  started = 0;
  /** Calls that have ended, by status code. */
  readonly handled = new Float64Array(CODES);
  receivedBytes = 0;
  sentBytes = 0;
  /** Unary calls by the first of `LATENCY_BUCKETS` that they did not exceed, then all slower ones; and their sum. */
  readonly buckets = new Float64Array(LATENCY_BUCKETS.length + 1);
  seconds = 0;

  constructor(method: MethodKind) {
    this.method = method;
  }

  /** `ms`: how long the handler of a unary call took. */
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

/** By path. Servers enter their methods, and several may count together. */
export type CallCounts = Map<string, MethodCounts>;
