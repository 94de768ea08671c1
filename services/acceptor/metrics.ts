/** The Prometheus metrics of an acceptor, fed by its state machine, journal and streams. */
import { reasonOf } from './core.ts';
import type { Purpose, RejectReason } from '#shared/paxos/messages.ts';
import type { ZoneRisk } from '#shared/membership/zones.ts';
import type { Note, Phase } from '#shared/paxos/notes.ts';
import { BATCH_BUCKETS } from '#shared/process/telemetry/metrics.ts';
import type { ActivityNames, ActivityNow, Metrics } from '#shared/process/telemetry/metrics.ts';

const PURPOSES = ['lead', 'decree', 'finish', 'open'] as const satisfies readonly Purpose[];
const PHASES = ['prepare', 'accept', 'any'] as const satisfies readonly (Phase | 'any')[];
const REASONS = [
  ...(['ballot', 'led', 'floor', 'space', 'logs', 'ended'] as const),
  ...(['round', 'busy', 'conflict', 'ahead', 'not-open'] as const),
  // Proposers sent different values at the same fast ballot, which is normal in Fast Paxos.
  'collision',
] as const satisfies readonly (RejectReason | 'collision')[];

/** The help text of each gauge. Gauges are evaluated when metrics are scraped. */
const GAUGES = {
  journal_bytes: 'Size of the journal on disk, including preallocated space',
  journal_bytes_max: 'Size of the journal above which new slots are refused (journal.bytes.max)',
  journal_segments: 'Files of the journal',
  journal_queued_bytes: 'Bytes of entries waiting to be written',
  journal_has_room: '1 while the journal has room for new slots',
  refused_logs:
    'Logs that have used their part of the journal, and get no new slots; 0 while the whole journal is full',
  held_messages: 'Messages waiting until everything they depend on is durable',
  logs: 'Logs that this acceptor knows',
  logs_max: 'Number of logs above which new ones are refused (logs.max)',
  speaks: '1 once this acceptor is a member and may promise and vote',
  spare: '1 while it waits to become a member: its disk is new, or was removed',
  complete: '1 while it is a member and has copied all logs after the last change of acceptors',
  logs_to_copy: 'Logs that it still has to copy after a change of acceptors, as far as it has listed them',
  sessions: 'Connected proposers',
  followers: 'Connected learners',
  holders_missing:
    'By how many the connected learners that hold all trimmed values fall short of the holders that are needed',
  followers_behind: 'Learners that were too slow for live votes and are catching up',
} as const;
export type Gauges = Readonly<Record<keyof typeof GAUGES, () => number>>;

export type AcceptorMetrics = ReturnType<typeof acceptorMetrics>;

/** Registers the acceptor's metrics with all series at zero, and returns the functions that update them. */
export function acceptorMetrics(metrics: Metrics) {
  const syncs = metrics.histogram('synod_acceptor_fsync_seconds', 'Time to make a journal record durable', {});
  const entries = metrics.histogram(
    'synod_acceptor_record_entries',
    'Journal entries per write and sync',
    {},
    BATCH_BUCKETS,
  );
  const values = metrics.histogram('synod_acceptor_accept_values', 'Values per Accept', {}, BATCH_BUCKETS);
  const promises = metrics.counter('synod_acceptor_promises_total', 'Promises by purpose', { purpose: PURPOSES });
  const votes = metrics.counter('synod_acceptor_votes_total', 'Slots voted for', {});
  const bytes = metrics.counter('synod_acceptor_voted_bytes_total', 'Bytes of values voted for', {});
  const rejects = metrics.counter('synod_acceptor_rejects_total', 'Refused Prepares and Accepts', {
    phase: PHASES,
    reason: REASONS,
  });
  const trims = metrics.counter('synod_acceptor_trims_total', 'How often a trim floor rose', {});
  const dropped = metrics.counter(
    'synod_acceptor_follow_dropped_total',
    'Messages that a learner was too slow to receive, and reads again from the journal',
    {},
  );
  return {
    gauges: (of: Gauges): void => {
      metrics.gauges(GAUGES, of);
    },
    /**
     * Registers the zone gauge. `risks` maps each zone to what the cluster would lose with it; undefined means nothing.
     */
    zones: (risks: () => ReadonlyMap<string, ZoneRisk | undefined>): void => {
      metrics.gaugesOf(
        'synod_acceptor_zone_may_fail',
        'Whether the cluster would go on with all its data if this zone were lost now; only for zones on the list of members',
        'zone_name',
        () => Object.fromEntries(Array.from(risks(), ([zone, risk]) => [zone, () => Number(risk === undefined)])),
      );
    },
    synced: (ms: number): void => {
      syncs.observe({}, ms / 1_000);
    },
    recorded: (count: number): void => {
      entries.observe({}, count);
    },
    dropped: (count: number): void => {
      dropped.inc({}, count);
    },
    busy: (): void => {
      rejects.inc({ phase: 'accept', reason: 'busy' });
    },
    note: (note: Note): void => {
      if (note.kind === 'promised') promises.inc({ purpose: note.purpose });
      else if (note.kind === 'rejected') rejects.inc({ phase: note.phase, reason: reasonOf(note) });
      else if (note.kind === 'trimmed') trims.inc({});
      else if (note.kind === 'voted') {
        votes.inc({}, note.count);
        bytes.inc({}, note.bytes);
        values.observe({}, note.count);
      }
    },
  };
}

const ACTIVITY: ActivityNames = {
  tallies: {
    promises: ['synod_acceptor_promises_total', {}],
    votes: ['synod_acceptor_votes_total', {}],
    rejects: ['synod_acceptor_rejects_total', {}],
  },
  times: { fsync: ['synod_acceptor_fsync_seconds', {}] },
};

/** Returns the counters and latencies that the Status response includes. */
export function acceptorActivity(metrics: Metrics): Promise<ActivityNow> {
  return metrics.activity(ACTIVITY);
}

/** Returns a callback that records the latency of a unary call, by method and by success or failure. */
export function callMetrics(metrics: Metrics): (method: string, code: number, ms: number) => void {
  const methods = [
    'Prepare',
    'Accept',
    'Tip',
    'Initialise',
    'Introduce',
    'Forget',
    'Excuse',
    'Status',
    'Logs',
  ] as const;
  const results = ['ok', 'failed'] as const;
  const seconds = metrics.histogram('synod_acceptor_call_seconds', 'Time to answer a unary call', {
    method: methods,
    result: results,
  });
  return (path, code, ms) => {
    const name = path.slice(path.lastIndexOf('/') + 1);
    const method = methods.find((each) => each === name);
    if (method !== undefined) seconds.observe({ method, result: code === 0 ? 'ok' : 'failed' }, ms / 1_000);
  };
}
