/** Generates puts with etcd's own `tools/benchmark`, which shares no code with Synod. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';
import type { Run } from './compare-report.ts';
import { KEY_BYTES } from './key-space.ts';
import { CONNECTIONS } from './loads.ts';
import type { Store } from './sides.ts';
import { checkRevisions, revisionAt } from './versions.ts';

export interface Puts {
  readonly clients: number;
  readonly valueBytes: number;
  /** The number of puts per call. Above 1, each call is a `Txn`. */
  readonly count: number;
}

interface Report extends Run {
  readonly seconds: number;
  readonly perSecond: number;
}

/** A run gets this factor more calls than it should need, because its rate is only estimated from the previous run. */
const MARGIN = 1.25;
/** The timeout of one run. The tool itself would wait forever for a dead member. */
const RUN_MS_MAX = 600_000;

/** Runs one kind of load against one cluster, and remembers the last rate. */
export class EtcdBenchmark {
  readonly #program: string;
  readonly #keys: number;
  readonly #puts: Puts;
  readonly #signal: AbortSignal;
  #perSecond = 0;

  constructor(program: string, keys: number, puts: Puts, signal: AbortSignal) {
    this.#program = program;
    this.#keys = keys;
    this.#puts = puts;
    this.#signal = signal;
  }

  /**
   * Runs the load for at least `seconds`. The tool takes a number of calls rather than a duration, so a run that ends
   * too soon is discarded and repeated with more calls.
   */
  async run(store: Store, seconds: number): Promise<Run> {
    for (;;) {
      const total = Math.max(2 * this.#puts.clients, Math.ceil(MARGIN * seconds * this.#perSecond));
      const before = await revisionAt(store.addresses[0] ?? '', store.tls);
      const { seconds: took, ...run } = parseReport(await this.#execute(store, total));
      const faults = run.faults.length > 0 ? run.faults : await checkRevisions(store, before + total);
      this.#perSecond = run.perSecond;
      if (took >= seconds || faults.length > 0) return { ...run, faults };
    }
  }

  /** Runs the tool and returns its output. Each of its connections rotates through all members. */
  async #execute({ addresses, tls }: Store, total: number): Promise<string> {
    const { clients, valueBytes, count } = this.#puts;
    const flags = {
      endpoints: addresses.map((address) => `${tls === undefined ? 'http' : 'https'}://${address}`).join(),
      ...(tls && { cacert: tls.ca, cert: tls.cert, key: tls.key }),
      conns: Math.min(CONNECTIONS, clients),
      clients,
      total,
      'key-size': KEY_BYTES,
      'key-space-size': this.#keys,
      'val-size': valueBytes,
      ...(count > 1 && { 'txn-ops': count }),
      precise: true,
    };
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${String(value)}`);
    const options = { signal: this.#signal, timeout: RUN_MS_MAX, maxBuffer: Infinity };
    return (await promisify(execFile)(this.#program, [count > 1 ? 'txn-put' : 'put', ...args], options)).stdout;
  }
}

/**
 * Parses the tool's output. Throws if it has neither a summary nor errors. Percentiles that the tool omits for too few
 * calls are NaN.
 */
export function parseReport(text: string): Report {
  const numberAfter = (label: string): number | undefined => {
    const found = new RegExp(String.raw`^\s*${label}\s+(\d[\d.e+-]*)`, 'm').exec(text);
    return found === null ? undefined : Number(found[1]);
  };
  const errors = [...(text.split('Error distribution:')[1] ?? '').matchAll(/^\s*\[(\d+)\]\s+(.*)$/gm)];
  const faults = errors.map(([, count, why]) => `${String(count)} calls failed: ${String(why)}`);
  const [seconds, perSecond] = [numberAfter('Total:'), numberAfter('Requests/sec:')];
  if (faults.length === 0 && (seconds === undefined || perSecond === undefined))
    throw new SynodError('FAILED_PRECONDITION', `etcd's benchmark has printed no summary: ${text}`);
  const msAfter = (label: string): number => 1_000 * (numberAfter(label) ?? NaN);
  const latencies = { meanMs: msAfter('Average:'), p50Ms: msAfter('50% in'), p99Ms: msAfter('99% in') };
  return { seconds: seconds ?? 0, perSecond: perSecond ?? 0, ...latencies, faults };
}
