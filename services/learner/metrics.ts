/** The metrics of a learner. Their names begin with `synod_learner_`. */
import type { Note } from '#shared/paxos/notes.ts';
import { BATCH_BUCKETS, LATENCY_BUCKETS } from '#shared/process/telemetry/metrics.ts';
import type { ActivityNames, ActivityNow, Counter, Histogram, Metrics } from '#shared/process/telemetry/metrics.ts';

const READS = { kind: ['local', 'linearizable', 'end', 'sessions'], outcome: ['answered', 'refused', 'late'] } as const;
const ASKED = { asked: ['acceptors', 'learners', 'finish'] } as const;
const COPIES = { outcome: ['chosen', 'snapshot', 'failed'] } as const;
const NONE = {} as const;

export type ReadKind = (typeof READS.kind)[number];

/** Values that are read at every scrape. */
const GAUGES = {
  lag_slots: 'Slots with votes that are not applied yet, over all logs',
  applied_slots: 'Applied slots, over all logs',
  held_slots: 'Slots on disk, over all logs',
  logs: 'Logs that this learner knows',
  behind_logs: 'Logs with missing slots',
  stuck_logs: 'Logs with missing slots that have applied none for two minutes',
  subscribers: 'Open subscriptions',
  waiting_reads: 'Reads and session tables waiting for a slot',
  apply_queue_bytes: 'Bytes of values waiting to be applied',
  dropped_votes: 'Votes dropped because the queue was full; they are fetched later',
  digest_mismatches: "Digests that differed from another learner's",
  stopped_logs: 'Logs stopped at this learner; synodctl status shows the causes and remedies',
  store_bytes: 'Size of the store on disk',
  disk_nearly_full: '1 while its disk is nearly full',
  connected_acceptors: 'Connected acceptors',
  kv_revision: 'Revisions of all stores for clients of etcd, added up',
  kv_bytes: 'Size of the keys and values of the fullest store, earlier revisions included',
  kv_bytes_max: 'The size above which that store takes no more',
  kv_full: 'Stores that have the alarm NOSPACE, and take no new data',
  kv_watches: 'Open watches',
  kv_watches_behind: 'Watches that have not had all changes yet',
  backup_expected: '1 from the first start of synod backup until synodctl backup forget',
  backup_failing: '1 if the last report of synod backup names a failure',
  backup_timestamp_seconds: 'The newest point that the backup can restore; 0 until synod backup has reported one',
  backup_bytes: 'Size of the files of the backup, as last reported',
} as const;
export type Gauges = Readonly<Record<keyof typeof GAUGES, () => number>>;

const ACTIVITY: ActivityNames = {
  tallies: {
    learned: ['synod_learner_learned_slots_total', {}],
    reads: ['synod_learner_reads_total', { outcome: 'answered' }],
  },
  times: { apply: ['synod_learner_apply_seconds', {}] },
};

export class LearnerMetrics {
  readonly #metrics: Metrics;
  readonly #votes: Counter<{ acceptor: readonly string[] }>;
  readonly #learned: Counter<typeof NONE>;
  readonly #gaps: Counter<typeof ASKED>;
  readonly #reads: Counter<typeof READS>;
  readonly #copies: Counter<typeof COPIES>;
  readonly #applySeconds: Histogram<typeof NONE>;
  readonly #applySlots: Histogram<typeof NONE>;

  constructor(metrics: Metrics, acceptors: readonly number[], gauges: Gauges) {
    this.#metrics = metrics;
    const ids = { acceptor: acceptors.map(String) };
    this.#votes = metrics.counter('synod_learner_votes_total', 'Slots voted for, as reported by each acceptor', ids);
    this.#learned = metrics.counter('synod_learner_learned_slots_total', 'Slots learned to be chosen', NONE);
    this.#gaps = metrics.counter('synod_learner_gaps_total', 'Requests for missing slots, by the members asked', ASKED);
    this.#reads = metrics.counter('synod_learner_reads_total', 'Reads by kind and outcome', READS);
    this.#copies = metrics.counter(
      'synod_learner_catch_ups_total',
      'Logs copied from another learner, by outcome',
      COPIES,
    );
    this.#applySeconds = metrics.histogram(
      'synod_learner_apply_seconds',
      'Time of a transaction of the store',
      NONE,
      LATENCY_BUCKETS,
    );
    this.#applySlots = metrics.histogram(
      'synod_learner_apply_batch_slots',
      'Slots per transaction',
      NONE,
      BATCH_BUCKETS,
    );
    metrics.gauges(GAUGES, gauges);
  }

  /** The part of the metrics that `Status` shows. */
  activity(): Promise<ActivityNow> {
    return this.#metrics.activity(ACTIVITY);
  }

  votes(acceptor: number, slots: number): void {
    this.#votes.inc({ acceptor: String(acceptor) }, slots);
  }

  note(note: Note): void {
    if (note.kind === 'learned') this.#learned.inc({}, note.count);
    else if (note.kind === 'gap') this.#gaps.inc({ asked: note.asked });
  }

  transaction(slots: number, ms: number): void {
    this.#applySeconds.observe({}, ms / 1_000);
    this.#applySlots.observe({}, slots);
  }

  copied(outcome: 'chosen' | 'snapshot' | 'failed'): void {
    this.#copies.inc({ outcome });
  }

  read(kind: ReadKind, outcome: 'answered' | 'refused' | 'late'): void {
    this.#reads.inc({ kind, outcome });
  }
}
