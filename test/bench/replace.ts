/**
 * Measures what clients notice while an acceptor is replaced (R17). An acceptor is killed and restarted with an empty
 * disk, and the others replace it automatically (`replace.after`). Each active log always has one proposal in flight.
 * The idle logs are written once beforehand.
 */
import { rm } from 'node:fs/promises';
import type { ClusterOptions } from '../../services/local/cluster.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { ClientError, connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { eventually } from '../support/until.ts';
import { median } from './histogram.ts';
import { makeValue } from './messages.ts';
import type { Failure } from './messages.ts';
import type { BenchOptions } from './options.ts';
import type { Target } from './target.ts';
import { wait } from './workers.ts';

export interface Replacement {
  /**
   * The longest time in which no log acknowledged a write, from the kill until all acceptors have copied their state.
   */
  readonly gapMs: number;
  /** The latency of the slowest write in the same period. */
  readonly slowestMs: number;
  /** The baseline before the kill: the longest gap, and the writes per second. */
  readonly calmGapMs: number;
  readonly calmPerSecond: number;
  /**
   * `completeMs` is the time from choosing the new configuration until all acceptors have copied their state. `ratio`
   * is the throughput during that time divided by the baseline.
   */
  readonly completeMs: number;
  readonly ratio: number;
}

export interface ReplaceResult {
  readonly logs: number;
  readonly used: number;
  readonly rounds: readonly Replacement[];
  readonly median: Replacement;
  readonly acknowledged: number;
  readonly failed: number;
  readonly faults: readonly string[];
}

export const REPLACING: Partial<ClusterOptions> = {
  // Turn off automatic restarts, so that a killed acceptor does not start before its disk is deleted.
  restart: false,
  roleArguments: {
    acceptor: ['--replace-after', '1s', '--logs-max', String(LIMITS.logsMax)],
  },
};

const VALUE_BYTES = 64;
const WRITE_MS_MAX = 120_000;
const COMPLETE_MS_MAX = 1_800_000;
const POLL_MS = 100;
/** How many logs are written or verified concurrently, outside the measured load. */
const AT_ONCE = 100;
/** Use a new client after this many logs, because a client keeps a session for each log. */
const LOGS_A_CLIENT = 5_000;
/**
 * The number of idle logs that are written again and verified at the end. If the new acceptors had lost such a log, its
 * first slot would be reused.
 */
const SAMPLE = 1_000;

/** One log, and what was proposed to it. */
class Written {
  readonly log: string;
  readonly worker = 0;
  readonly failures: Failure[] = [];
  proposed = 0;

  constructor(log: string) {
    this.log = log;
  }

  /** Proposes the next value. Returns whether it was acknowledged. */
  async write(client: SynodClient): Promise<boolean> {
    const counter = this.proposed++;
    try {
      await client.propose(this.log, makeValue(this.worker, counter, VALUE_BYTES));
      return true;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.failures.push({ counter, outcome: error.outcome, message: error.message });
      return false;
    }
  }
}

/** Statistics of the writes acknowledged since this object was created. */
class Span {
  readonly began = performance.now();
  count = 0;
  slowestMs = 0;
  #gapMs = 0;
  #last = this.began;

  add(proposedAt: number, now: number): void {
    this.count++;
    this.slowestMs = Math.max(this.slowestMs, now - proposedAt);
    this.#gapMs = Math.max(this.#gapMs, now - this.#last);
    this.#last = now;
  }

  /** The longest gap between writes, including the one that is still open. */
  get gapMs(): number {
    return Math.max(this.#gapMs, performance.now() - this.#last);
  }
}

class Load {
  span = new Span();
  #isStopped = false;
  readonly #lanes: Promise<unknown>;

  constructor(client: SynodClient, logs: readonly Written[]) {
    this.#lanes = Promise.all(logs.map((log) => this.#lane(client, log)));
    // Avoid an unhandled rejection. `stop` throws the error.
    this.#lanes.catch(() => undefined);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#lanes;
  }

  async #lane(client: SynodClient, log: Written): Promise<void> {
    while (!this.#isStopped) {
      const began = performance.now();
      if (await log.write(client)) this.span.add(began, performance.now());
    }
  }
}

export async function measureReplace(
  target: Target,
  options: BenchOptions,
  say: (line: string) => void,
): Promise<ReplaceResult> {
  const all = Array.from({ length: options.logs }, (_, at) => new Written(`bench-${at}`));
  const [used, idle] = [all.slice(0, options.used), all.slice(options.used)];
  const sample = idle.filter((_, at) => at % Math.ceil(idle.length / SAMPLE) === 0);
  say(`Writing to ${all.length} logs …`);
  await writeOnce(target, all);
  const rounds = await withClient(target, (client) => underLoad(target, new Load(client, used), options, say));
  say('Looking for every acknowledged value …');
  await writeOnce(target, sample);
  const faults = idle.flatMap(({ log, failures }) =>
    failures.map(({ message }) => `${log} was not written: ${message}`),
  );
  await inTurns([...used, ...sample], async (each) => {
    faults.push(...(await target.verify(each.log, [each])).faults.map((fault) => `${each.log}: ${fault}`));
  });
  const failed = all.reduce((sum, { failures }) => sum + failures.length, 0);
  const acknowledged = all.reduce((sum, { proposed }) => sum + proposed, 0) - failed;
  return { logs: all.length, used: used.length, rounds, median: medianOf(rounds), acknowledged, failed, faults };
}

async function underLoad(
  target: Target,
  load: Load,
  { replacements, seconds, warmUpSeconds }: BenchOptions,
  say: (line: string) => void,
): Promise<Replacement[]> {
  const rounds: Replacement[] = [];
  try {
    for (let round = 0; round < replacements; round++) {
      await wait(1_000 * warmUpSeconds);
      const done = await replaceOnce(target, load, 1 + (round % target.cluster.addresses('acceptor').length), seconds);
      say(`replacement ${round + 1} of ${replacements}: a gap of ${done.gapMs.toFixed(0)} ms`);
      rounds.push(done);
    }
  } finally {
    await load.stop();
  }
  return rounds;
}

async function replaceOnce(target: Target, load: Load, acceptor: number, seconds: number): Promise<Replacement> {
  const number = Math.max(...(await target.standings()).map((each) => each?.number ?? 0)) + 1;
  const calm = (load.span = new Span());
  await wait(1_000 * seconds);
  const before = { calmGapMs: calm.gapMs, calmPerSecond: (1_000 * calm.count) / (performance.now() - calm.began) };
  const span = (load.span = new Span());
  await loseDisk(target, acceptor);
  await untilStandings(target, `configuration ${number} is chosen`, (all) =>
    all.some((each) => each?.number === number),
  );
  const chosen = { at: performance.now(), count: span.count };
  await untilStandings(target, 'all acceptors are complete', (all) =>
    all.every((each) => each?.number === number && each.complete && each.speaks),
  );
  const completeMs = performance.now() - chosen.at;
  const ratio = (1_000 * (span.count - chosen.count)) / completeMs / before.calmPerSecond;
  // Keep measuring for a moment: with few logs, copying may finish before all logs have a leader again.
  await wait(1_000);
  return { gapMs: span.gapMs, slowestMs: span.slowestMs, ...before, completeMs, ratio };
}

async function loseDisk({ cluster }: Target, acceptor: number): Promise<void> {
  const member = cluster.members.find(({ role, id }) => role === 'acceptor' && id === acceptor);
  cluster.kill('acceptor', acceptor);
  await cluster.ended('acceptor', acceptor);
  await rm(member?.data as string, { recursive: true });
  await cluster.restart('acceptor', acceptor);
}

async function untilStandings(
  target: Target,
  what: string,
  holds: (all: Awaited<ReturnType<Target['standings']>>) => boolean,
): Promise<void> {
  await eventually(what, async () => holds(await target.standings()), COMPLETE_MS_MAX, POLL_MS);
}

async function writeOnce(target: Target, logs: readonly Written[]): Promise<void> {
  for (let at = 0; at < logs.length; at += LOGS_A_CLIENT)
    await withClient(target, (client) => inTurns(logs.slice(at, at + LOGS_A_CLIENT), (log) => log.write(client)));
}

async function withClient<T>({ cluster }: Target, work: (client: SynodClient) => Promise<T>): Promise<T> {
  const client = connect({ proposers: cluster.addresses('proposer'), timeoutMs: WRITE_MS_MAX });
  try {
    return await work(client);
  } finally {
    client.close();
  }
}

async function inTurns(logs: readonly Written[], work: (log: Written) => Promise<unknown>): Promise<void> {
  const left = logs.values();
  const lane = async (): Promise<void> => {
    for (const log of left) await work(log);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, lane));
}

/** Takes the median of each figure separately. */
function medianOf(rounds: readonly Replacement[]): Replacement {
  const of = (figure: keyof Replacement): number => median(rounds.map((round) => round[figure]));
  return {
    gapMs: of('gapMs'),
    slowestMs: of('slowestMs'),
    calmGapMs: of('calmGapMs'),
    calmPerSecond: of('calmPerSecond'),
    completeMs: of('completeMs'),
    ratio: of('ratio'),
  };
}
