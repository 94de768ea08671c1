/**
 * `npm run bench -- fast` measures what Fast Paxos saves without contention, and what it costs under contention. Every
 * message between roles gets a fixed delay. Each client uses its own proposer, without delay, and has one proposal in
 * flight.
 */
import { join } from 'node:path';
import { startCluster } from '../../services/local/cluster.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { faults } from '#shared/client/faults.ts';
import { ClientError, connect } from '#shared/client/index.ts';
import type { Proposed, SynodClient } from '#shared/client/index.ts';
import { Histogram, median } from './histogram.ts';
import { makeValue } from './messages.ts';
import type { Failure } from './messages.ts';
import type { BenchOptions } from './options.ts';
import { Target } from './target.ts';
import { unlessAborted, wait } from './workers.ts';

const ACCEPTORS = 4;
const PROPOSERS = 8;
const DELAY_MS = 5;
const CONCURRENT = [1, 2, 3, 4, 6, 8] as const;
const VALUE_BYTES = 64;
const CALL_MS = 20_000;
const OPEN_MS = 60_000;

export type Mode = 'coordinated' | 'classic' | 'automatic' | 'multi';

/** For each mode, its title in the plot and the flags of its proposers. */
export const MODES: Readonly<Record<Mode, { readonly title: string; readonly settings: readonly string[] }>> = {
  coordinated: {
    title: 'FAST, coordinated recovery',
    settings: ['--fast-recovery', 'coordinated', '--fast-collisions-max', '100'],
  },
  classic: {
    title: 'FAST, classic recovery',
    settings: ['--fast-recovery', 'classic', '--fast-collisions-max', '100'],
  },
  automatic: { title: 'FAST, default settings', settings: [] },
  multi: { title: 'Multi-Paxos', settings: [] },
};

export interface Latency {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface Contention {
  readonly mode: Mode;
  readonly proposers: number;
  readonly perSecond: number;
  readonly all: Latency;
  /** Latencies by the path on which a proposal was chosen. Empty for Multi-Paxos. */
  readonly paths: Readonly<Record<'fast' | 'recovered' | 'classic', Latency>>;
  /** Share of the proposals that collided. */
  readonly collided: number;
  readonly faults: readonly string[];
}

export interface FastResult {
  readonly delayMs: number;
  readonly acceptors: number;
  /**
   * The uncontended case: one client at a proposer that is not the leader. The two protocols are measured in
   * alternating blocks.
   */
  readonly alone: {
    readonly fast: Latency;
    readonly multi: Latency;
    /** For each block, the median latency of Fast Paxos divided by that of Multi-Paxos. */
    readonly ratios: readonly number[];
    readonly medianRatio: number;
    readonly faults: readonly string[];
  };
  readonly contention: readonly Contention[];
}

export async function measureFast(
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<FastResult> {
  const alone = await withCluster(directory, 'alone', { proposers: 2, settings: [] }, signal, (target) =>
    measureAlone(target, options, say),
  );
  const contention: Contention[] = [];
  for (const modes of [['coordinated'], ['classic'], ['automatic', 'multi']] as const) {
    const wanted = modes.flatMap((mode) =>
      CONCURRENT.filter((each) => options.only?.test(`${mode} ${each}`) ?? true).map((proposers) => ({
        mode,
        proposers,
      })),
    );
    if (wanted.length === 0) continue;
    say(`Starting ${String(ACCEPTORS)} acceptors and ${String(PROPOSERS)} proposers (${modes.join(', ')}) …`);
    const shape = { proposers: PROPOSERS, settings: MODES[modes[0]].settings };
    await withCluster(directory, modes[0], shape, signal, async (target) => {
      for (const each of wanted) contention.push(await measureContention(target, each, options, say));
    });
  }
  return { delayMs: DELAY_MS, acceptors: ACCEPTORS, alone, contention };
}

/** Starts a cluster with delayed messages, calls `run`, and stops the cluster. */
async function withCluster<T>(
  directory: string,
  name: string,
  { proposers, settings }: { readonly proposers: number; readonly settings: readonly string[] },
  signal: AbortSignal,
  run: (target: Target) => Promise<T>,
): Promise<T> {
  const cluster = await startCluster({
    data: join(directory, name),
    portBase: 'free',
    signal,
    faults: true,
    acceptors: ACCEPTORS,
    proposers,
    learners: 2,
    roleArguments: { proposer: settings },
  });
  const target = new Target(cluster);
  try {
    const result = delayMessages(target).then(() => run(target));
    return await unlessAborted(signal, result);
  } finally {
    target.close();
    await cluster.stop();
  }
}

/** Injects a delay into every message between roles, at its sender. */
async function delayMessages({ cluster }: Target): Promise<void> {
  const peers = (['acceptor', 'proposer', 'learner'] as const).map((role) => ({ role, id: undefined }));
  const action = { kind: 'delay', ms: DELAY_MS, jitterMs: 0 } as const;
  const adding = cluster.members.map(({ grpc }) => faults.add(grpc, { id: 'wide', action, peers, direction: 'out' }));
  await Promise.all(adding);
}

// ── one client alone ─────────────────────────────────────────────────────────────────────────────────────────────────────

const BLOCKS = 10;

async function measureAlone(
  target: Target,
  options: BenchOptions,
  say: (line: string) => void,
): Promise<FastResult['alone']> {
  const logs = { multi: new Lane(target, 'alone-multi'), fast: new Lane(target, 'alone-fast') };
  try {
    await logs.multi.lead();
    await logs.fast.open();
    say('Warming up …');
    // Run both protocols until the JIT has compiled their code.
    const warm = performance.now() + options.warmUpSeconds * 1_000;
    while (performance.now() < warm) for (const way of ['multi', 'fast'] as const) await logs[way].propose(way);
    const whole = { multi: new Histogram(), fast: new Histogram() };
    const ratios: number[] = [];
    for (let block = 0; block < BLOCKS; block++) {
      const middle = { multi: 0, fast: 0 };
      // Alternate the order, so that drift in the machine's speed affects both protocols equally.
      for (const way of block % 2 === 0 ? (['multi', 'fast'] as const) : (['fast', 'multi'] as const)) {
        const times = new Histogram();
        const end = performance.now() + (options.seconds * 1_000) / BLOCKS;
        do {
          const { ms } = await logs[way].propose(way);
          times.add(ms);
        } while (performance.now() < end);
        whole[way].merge(times.state());
        middle[way] = times.percentileMs(0.5);
      }
      ratios.push(middle.fast / middle.multi);
    }
    const medianRatio = median(ratios);
    const [fast, multi] = [latency(whole.fast), latency(whole.multi)];
    say(
      `  alone: FAST ${fast.p50Ms.toFixed(1)} ms, Multi-Paxos ${multi.p50Ms.toFixed(1)} ms, ${medianRatio.toFixed(2)}`,
    );
    return {
      fast,
      multi,
      ratios,
      medianRatio,
      faults: [...(await logs.multi.verify()), ...(await logs.fast.verify())],
    };
  } finally {
    logs.multi.close();
    logs.fast.close();
  }
}

/** One client of one log, which makes one proposal at a time through a chosen proposer. */
class Lane {
  readonly #target: Target;
  readonly #log: string;
  readonly #worker: number;
  #client: SynodClient | undefined;
  #proposed = 0;
  readonly #failures: Failure[] = [];

  constructor(target: Target, log: string, worker = 0) {
    this.#target = target;
    this.#log = log;
    this.#worker = worker;
  }

  /** Sends all further proposals to this proposer. */
  beside(proposer: number): void {
    this.#client?.close();
    const address = this.#target.cluster.addresses('proposer')[proposer - 1] as string;
    this.#client = connect({ proposers: [address], timeoutMs: CALL_MS });
  }

  /**
   * Makes sure that the log has a leader, then switches to a proposer that is not the leader. Returns the leader's id.
   */
  async lead(): Promise<number> {
    this.beside(1);
    await this.propose('multi');
    const leader = await this.#target.leader(this.#log);
    if (leader === undefined) throw new SynodError('UNAVAILABLE', `nobody leads ${this.#log}`);
    this.beside(leader === 1 ? 2 : 1);
    await this.propose('multi');
    return leader;
  }

  /** Like `lead`, and then proposes until the leader has opened a fast ballot. Returns the leader's id. */
  async open(): Promise<number> {
    const leader = await this.lead();
    const end = performance.now() + OPEN_MS;
    for (;;) {
      const { path } = await this.propose('fast');
      if (path === 'fast') return leader;
      await wait(20);
      if (performance.now() > end)
        throw new SynodError('UNAVAILABLE', `${this.#log} was not opened within ${String(OPEN_MS)} ms`);
    }
  }

  async propose(protocol: 'fast' | 'multi'): Promise<{ readonly ms: number; readonly path: Proposed['path'] }> {
    const counter = this.#proposed++;
    const began = performance.now();
    try {
      if (this.#client === undefined) throw new Error('no proposer was chosen');
      const { path } = await this.#client.propose(this.#log, makeValue(this.#worker, counter, VALUE_BYTES), {
        protocol,
      });
      return { ms: performance.now() - began, path };
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.#failures.push({ counter, outcome: error.outcome, message: error.message });
      throw error;
    }
  }

  get claimed(): { readonly worker: number; readonly proposed: number; readonly failures: readonly Failure[] } {
    return { worker: this.#worker, proposed: this.#proposed, failures: this.#failures };
  }

  async verify(more: readonly Lane[] = []): Promise<string[]> {
    await this.#target.drained(this.#log, 60_000);
    const { faults: found } = await this.#target.verify(
      this.#log,
      [this, ...more].map(({ claimed }) => claimed),
    );
    return [...found];
  }

  close(): void {
    this.#client?.close();
  }
}

// ── several at once ──────────────────────────────────────────────────────────────────────────────────────────────────────

async function measureContention(
  target: Target,
  { mode, proposers }: { readonly mode: Mode; readonly proposers: number },
  options: BenchOptions,
  say: (line: string) => void,
): Promise<Contention> {
  const log = `${mode}-${proposers}`;
  const lanes = Array.from({ length: proposers }, (_, worker) => new Lane(target, log, worker));
  const [first, ...others] = lanes as [Lane, ...Lane[]];
  try {
    const protocol = mode === 'multi' ? 'multi' : 'fast';
    const leader = mode === 'multi' ? await first.lead() : await first.open();
    // Assign the leader last, so that clients use only other proposers unless all proposers are needed.
    const all = Array.from({ length: PROPOSERS }, (_, at) => at + 1);
    const order = [...all.filter((id) => id !== leader), leader];
    for (const [at, lane] of lanes.entries()) lane.beside(order[at] ?? 1);
    // Propose once from each lane, so that its session is open before the measurement.
    await Promise.all(lanes.map((lane) => lane.propose(protocol)));
    const paths = { fast: new Histogram(), recovered: new Histogram(), classic: new Histogram() };
    const whole = new Histogram();
    const began = performance.now();
    const end = began + options.seconds * 1_000;
    let failed: string | undefined;
    const run = async (lane: Lane): Promise<void> => {
      while (performance.now() < end && failed === undefined) {
        try {
          const { ms, path } = await lane.propose(protocol);
          whole.add(ms);
          if (path !== undefined) paths[path].add(ms);
        } catch (error) {
          failed = messageOf(error);
        }
      }
    };
    await Promise.all(lanes.map(run));
    const perSecond = (whole.count * 1_000) / (performance.now() - began);
    const collided = paths.recovered.count / Math.max(1, whole.count);
    const found = await first.verify(others);
    say(
      `  ${MODES[mode].title}, ${proposers} at once: ${perSecond.toFixed(0)}/s, ${(collided * 100).toFixed(0)} % collided`,
    );
    return {
      mode,
      proposers,
      perSecond,
      collided,
      all: latency(whole),
      paths: { fast: latency(paths.fast), recovered: latency(paths.recovered), classic: latency(paths.classic) },
      faults: [...found, ...(failed === undefined ? [] : [`a proposal failed: ${failed}`])],
    };
  } finally {
    for (const lane of lanes) lane.close();
  }
}

function latency(times: Histogram): Latency {
  return { count: times.count, p50Ms: times.percentileMs(0.5), p99Ms: times.percentileMs(0.99) };
}
