/** Puts by etcd's own `tools/benchmark`, which shares no code with Synod. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { SynodError } from '../../shared/base/errors.ts';
import type { Run } from './compare-report.ts';
import { KEY_BYTES } from './key-space.ts';
import { CONNECTIONS } from './loads.ts';
import type { Store } from './sides.ts';
import { checkRevisions, revisionAt } from './versions.ts';

export interface Puts {
  readonly clients: number;
  readonly valueBytes: number;
  /** Above 1, each call is a `Txn` of that many puts. */
  readonly count: number;
}

interface Report extends Run {
  readonly seconds: number;
  readonly perSecond: number;
}

/** A run is planned this much longer than it has to be, because its rate is known only from the run before. */
const MARGIN = 1.25;
/** The tool waits for ever for a member that is gone. */
const RUN_MS_MAX = 600_000;

/** One load on one cluster. */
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

  /** The tool takes a number of calls, and no time. So a run that ends too soon is dropped, and made again with more calls. */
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

  /** Returns what the tool has printed. Each of its connections calls all members in turn. */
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

/** Throws if the text has neither figures nor errors. The tool leaves out the percentiles that it has too few calls for. */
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
