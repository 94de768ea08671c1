/** The result of a chaos run, as written to the JSON file and used for the text report and the HTML page. */
import type { Shape } from '../../services/local/cluster.ts';
import type { Moment, Outcome } from './history.ts';
import type { Judgement } from './verify.ts';

/** A fault that was injected. Times are in milliseconds since the start of the run. */
export interface FaultRecord {
  readonly kind: string;
  readonly text: string;
  readonly members: readonly string[];
  readonly beganMs: number;
  endedMs: number;
  note: string | undefined;
}

/** Counts for one time interval of the HTML page's timeline. */
export interface Bucket {
  readonly ok: number;
  readonly none: number;
  readonly unknown: number;
  /** Milliseconds of the slowest operation that succeeded; 0 where none did. */
  readonly slowestMs: number;
  /** The number of responses that named each proposer as leader, by proposer id. */
  readonly leaders: Readonly<Record<string, number>>;
  /** For each client, the numbers of successful and of unsuccessful operations. */
  readonly clients: readonly (readonly [number, number])[];
}

export interface ChaosResult {
  readonly when: string;
  readonly commit: string | null;
  readonly machine: string;
  readonly node: string;
  readonly seed: number;
  readonly seconds: number;
  /** The length of the whole timeline, including the fault-free periods at its start and end. */
  readonly durationMs: number;
  readonly shape: Shape;
  readonly clients: number;
  readonly counts: Readonly<Record<Outcome, number>>;
  /** Operations that succeeded before the first fault. */
  readonly okBeforeFaults: number;
  readonly kinds: Readonly<Record<string, { readonly ok: number; readonly other: number }>>;
  readonly faults: readonly FaultRecord[];
  /** How often members adopted new certificates without a restart during the faults; absent without TLS. */
  readonly renewalsTaken?: number | undefined;
  /** The number of the last configuration; absent in results of earlier versions. */
  readonly configurations?: number;
  /** Faults that this machine cannot do, with the reason. */
  readonly skipped: readonly string[];
  readonly judged: Omit<Judgement, 'violations'>;
  /** The violations found; empty if the run passed. */
  readonly violations: readonly string[];
  readonly bucketMs: number;
  readonly buckets: readonly Bucket[];
}

/** Groups operations into time buckets by when they ended. */
export function bucketsOf(
  moments: readonly Moment[],
  durationMs: number,
  clients: number,
  bucketMs: number,
): readonly Bucket[] {
  const buckets = Array.from({ length: Math.ceil(durationMs / bucketMs) }, () => {
    const leaders: Record<string, number> = {};
    const each = Array.from({ length: clients }, (): [number, number] => [0, 0]);
    return { ok: 0, none: 0, unknown: 0, slowestMs: 0, leaders, clients: each };
  });
  for (const { client, calledMs, returnedMs, outcome, leader } of moments) {
    const bucket = buckets[Math.min(buckets.length - 1, Math.floor(returnedMs / bucketMs))];
    if (bucket === undefined) continue;
    bucket[outcome]++;
    const own = bucket.clients[client];
    if (own !== undefined) own[outcome === 'ok' ? 0 : 1]++;
    if (outcome === 'ok') bucket.slowestMs = Math.max(bucket.slowestMs, Math.round(returnedMs - calledMs));
    if (leader !== undefined) bucket.leaders[String(leader)] = (bucket.leaders[String(leader)] ?? 0) + 1;
  }
  return buckets;
}
