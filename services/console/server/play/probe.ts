/**
 * The playground's probe. It proposes values one at a time, about one per second, and reports the current value's state
 * every second.
 */
import { messageOf } from '#shared/base/errors.ts';
import { connect } from '#shared/client/index.ts';
import type { Progress, SynodClient } from '#shared/client/index.ts';
import { sleep } from '#shared/base/retry.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { mergeTraces } from '#shared/client/trace.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { RetentionCommand, RetentionResult } from '#shared/machine/retention.ts';
import { realClock } from '#shared/process/clock.ts';
import type { Reach } from '#shared/ops/reach.ts';
import { FAULT_MINUTES, PROBE_LOG, PROBE_SLOTS } from '../../api/play.ts';
import type { ProbeSample } from '../../api/play.ts';

const SAMPLE_MS = 1_000;
/** The number of recent slots whose voters are remembered. */
const SLOTS_MAX = 16;
/** The proposal timeout. It is longer than a fault lasts, so a stuck value is chosen once the fault expires. */
const PROPOSE_MS = 2 * FAULT_MINUTES * 60_000;

export interface ProbeOptions {
  readonly signal: AbortSignal;
  readonly onSample: (sample: ProbeSample) => void;
}

/** The ids of the acceptors that voted, by slot. */
type Votes = Map<number, Set<number>>;

/** Runs the probe until the signal aborts. Rejects if the cluster refuses a value or the log's retention limit. */
export async function probe(reach: Reach, { signal: given, onSample: onBeat }: ProbeOptions): Promise<void> {
  const addresses = (role: 'proposer' | 'learner'): string[] => reach.endpoints.of(role).map(({ address }) => address);
  const client = connect({ proposers: addresses('proposer'), learners: addresses('learner'), tls: reach.tls });
  const over = new AbortController();
  const signal = AbortSignal.any([given, over.signal]);
  const votes: Votes = new Map();
  const beats = async (): Promise<void> => {
    for (let value = 1; !signal.aborted; value++) {
      const rest = sleep(realClock, SAMPLE_MS, signal);
      await proposeOne(client, value, votes, { signal, onSample: onBeat });
      await rest;
    }
  };
  try {
    await Promise.all([beats(), countVotes(reach, votes, signal), limitLog(client, signal)]);
  } catch (error) {
    if (!given.aborted) throw error;
  } finally {
    over.abort();
    client.close();
  }
}

async function proposeOne(client: SynodClient, value: number, votes: Votes, options: ProbeOptions): Promise<void> {
  const { signal, onSample: onBeat } = options;
  const began = performance.now();
  const voters = new Set<number>();
  const sample = (slot: number | null, waitedMs: number): void => {
    if (!signal.aborted) onBeat({ atMs: Date.now(), value, slot, voters: [...voters].sort((a, b) => a - b), waitedMs });
  };
  const onProgress = (progress: Progress): void => {
    if (progress.kind === 'accepted') voters.add(progress.acceptor);
  };
  const stuck = setInterval(() => sample(null, performance.now() - began), SAMPLE_MS);
  const { slot } = await client
    .propose(PROBE_LOG, `probe ${value}`, { signal, onProgress, timeoutMs: PROPOSE_MS })
    .finally(() => clearInterval(stuck));
  const waitedMs = performance.now() - began;
  // The response arrives as soon as a quorum has voted. Wait a little, so that the remaining votes are counted too.
  await sleep(realClock, 2 * DEFAULT_TIMING.heartbeatMs, signal);
  for (const acceptor of votes.get(slot) ?? []) voters.add(acceptor);
  sample(slot, waitedMs);
}

/** Collects votes from the acceptors' own traces, because a proposer stops reporting votes once it has a quorum. */
async function countVotes({ endpoints, tls }: Reach, votes: Votes, signal: AbortSignal): Promise<void> {
  const acceptors = endpoints.of('acceptor').map(({ address }) => address);
  for await (const event of mergeTraces(acceptors, { log: PROBE_LOG, tls, signal, settleMs: 20 })) {
    if (event.kind !== 'voted') continue;
    const end = event.first + event.count;
    for (let slot = Math.max(event.first, end - SLOTS_MAX); slot < end; slot++)
      votes.getOrInsert(slot, new Set()).add(event.member.id);
    for (const slot of votes.keys()) if (votes.size > SLOTS_MAX) votes.delete(slot);
  }
}

/**
 * Sets the retention limit of the probe's log. That command goes through consensus too, so it is retried until there is
 * a quorum.
 */
async function limitLog(client: SynodClient, signal: AbortSignal): Promise<void> {
  const command: RetentionCommand = { keep: PROBE_LOG, slots: PROBE_SLOTS };
  for (;;) {
    const answer = await client.execute('retention', encodeJson(command), { signal }).catch((error: unknown) => {
      if (signal.aborted || (error as { code?: string }).code === 'PERMISSION_DENIED') throw error;
    });
    if (answer !== undefined) {
      const { refused } = decodeJson(answer.result) as RetentionResult;
      if (refused === undefined) return;
      throw new Error(`the log ${PROBE_LOG} cannot be limited: ${messageOf(refused)}`);
    }
    await sleep(realClock, SAMPLE_MS, signal);
  }
}
