/** The metrics of a proposer: notes of its machine, and proposals by outcome. */
import type { FastLeft, FastOutcome, Note, Phase, Protocol, QuorumOutcome } from '#shared/paxos/notes.ts';
import { BATCH_BUCKETS } from '#shared/process/telemetry/metrics.ts';
import type { ActivityNames, ActivityNow, Metrics } from '#shared/process/telemetry/metrics.ts';
import type { Protocol as ClientProtocol } from '#shared/wire/codec/client.ts';
import type { ProposalEnd } from '#shared/wire/codec/history.ts';

const PHASES = ['prepare', 'accept'] as const satisfies readonly Phase[];
const PROTOCOLS = ['basic', 'multi', 'fast', 'probe', 'finish'] as const satisfies readonly Protocol[];
const QUORUM_OUTCOMES = [
  'reached',
  'rejected',
  'timeout',
  'collision',
  'recovered',
] as const satisfies readonly QuorumOutcome[];
const OUTCOMES = ['chosen', 'known', 'refused', 'timeout'] as const satisfies readonly ProposalEnd[];
const CHANGES = ['taken', 'resigned', 'lost'] as const;
const FAST_OUTCOMES = ['fast', 'coordinated', 'recovered', 'fallback'] as const satisfies readonly FastOutcome[];
const FAST_LEFT = ['collided', 'led', 'unreachable', 'unknown'] as const satisfies readonly FastLeft[];
const OPEN_CHANGES = ['opened', 'closed'] as const;
const PEER_CHANGES = ['up', 'silent', 'refused'] as const;
const BYTES_BUCKETS = [64, 256, 1_024, 4_096, 16_384, 65_536, 262_144, 1_048_576, 4_194_304] as const;

/** Values that are read when metrics are scraped. */
export interface Gauges {
  /** How many proposals of clients ended in this way. */
  readonly ended: (protocol: ClientProtocol, outcome: ProposalEnd) => number;
  readonly inFlight: () => number;
  readonly queued: () => number;
  readonly pending: () => number;
  readonly pendingMax: () => number;
  readonly leaderless: () => number;
  readonly waiting: () => number;
  readonly waitingForLogs: () => number;
  readonly led: () => number;
  readonly peersAlive: () => number;
  readonly acceptorsConnected: () => number;
  /** Whether the acceptor at a position is connected. */
  readonly isConnected: (position: number) => boolean;
  /** Whether the acceptors that answer heartbeats contain a quorum of a phase. */
  readonly hasQuorum: (phase: Phase) => boolean;
  readonly stoppedLogs: () => number;
  readonly learnersReachable: () => number;
}

const PROPOSALS = 'synod_proposer_proposals_total';
const ACTIVITY: ActivityNames = {
  tallies: {
    // The probe is left out, because no client waits for it.
    ...Object.fromEntries(
      (['basic', 'multi', 'fast'] as const).flatMap((protocol) =>
        OUTCOMES.map((outcome) => [`${protocol}.${outcome}`, [PROPOSALS, { protocol, outcome }]] as const),
      ),
    ),
    forwarded: ['synod_proposer_forwarded_total', {}],
    collisions: ['synod_proposer_collisions_total', {}],
    recoveries: ['synod_proposer_quorums_total', { result: 'recovered' }],
    campaigns: ['synod_proposer_campaigns_total', {}],
  },
  times: {
    promise: ['synod_proposer_promise_seconds', {}],
    accept: ['synod_proposer_accept_seconds', {}],
    'quorum.prepare': ['synod_proposer_quorum_seconds', { phase: 'prepare' }],
    'quorum.accept': ['synod_proposer_quorum_seconds', { phase: 'accept' }],
    ...Object.fromEntries(
      FAST_OUTCOMES.map((outcome) => [`way.${outcome}`, ['synod_proposer_fast_seconds', { outcome }]] as const),
    ),
  },
};

/** The metrics that `Status` shows. */
export function proposerActivity(metrics: Metrics): Promise<ActivityNow> {
  return metrics.activity(ACTIVITY);
}

export type ProposerMetrics = ReturnType<typeof proposerMetrics>;

/** Creates every series, at zero. `acceptors` are the ids in the order of the configuration. */
export function proposerMetrics(metrics: Metrics, acceptors: readonly number[]) {
  let ids = acceptors.map(String);
  const series = makeSeries(metrics, ids);
  return {
    /** Replaces the acceptor ids in the labels after a change of configuration. */
    reconfigure: (next: readonly number[]): void => {
      ids = next.map(String);
    },
    gauges: (of: Gauges): void => {
      countProposals(metrics, series, of);
      exposeGauges(metrics, () => ids, of);
    },
    note: (note: Note): void => {
      countNote(series, ids, note);
    },
  };
}

type Series = ReturnType<typeof makeSeries>;

function makeSeries(metrics: Metrics, ids: readonly string[]) {
  const rtt = {
    promise: metrics.histogram('synod_proposer_promise_seconds', 'Time from a Prepare to the promise of one acceptor', {
      acceptor: ids,
    }),
    accept: metrics.histogram('synod_proposer_accept_seconds', 'Time from an Accept to the vote of one acceptor', {
      acceptor: ids,
    }),
  };
  const quorumTime = metrics.histogram('synod_proposer_quorum_seconds', 'Time until a phase had its quorum', {
    phase: PHASES,
  });
  const quorums = metrics.counter('synod_proposer_quorums_total', 'Phases by result', {
    phase: PHASES,
    protocol: PROTOCOLS,
    result: QUORUM_OUTCOMES,
  });
  const values = metrics.histogram('synod_proposer_batch_values', 'Values per batch', {}, BATCH_BUCKETS);
  const bytes = metrics.histogram('synod_proposer_batch_bytes', 'Bytes per batch', {}, BYTES_BUCKETS);
  const changes = metrics.counter('synod_proposer_leader_changes_total', 'Leaderships taken, resigned and lost', {
    change: CHANGES,
  });
  const campaigns = metrics.counter('synod_proposer_campaigns_total', 'Attempts to lead a log', {});
  const peers = metrics.counter('synod_proposer_peer_changes_total', 'Other proposers that became alive or dead', {
    change: PEER_CHANGES,
  });
  const noOps = metrics.counter('synod_proposer_no_ops_total', 'Slots filled with a no-op', {});
  const recovered = metrics.counter(
    'synod_proposer_reproposed_total',
    'Slots whose values were proposed again after a change of leader',
    {},
  );
  const fast = metrics.histogram('synod_proposer_fast_seconds', 'Latency of FAST proposals, by path', {
    outcome: FAST_OUTCOMES,
  });
  const collisions = metrics.counter(
    'synod_proposer_collisions_total',
    'Slots in which fast votes went to several values and none could get a fast quorum',
    {},
  );
  const left = metrics.counter(
    'synod_proposer_fast_left_total',
    'How often the FAST proposals of a log went to a leader',
    {
      reason: FAST_LEFT,
    },
  );
  const openings = metrics.counter(
    'synod_proposer_fast_openings_total',
    'Logs opened for fast voting, and closed again',
    {
      change: OPEN_CHANGES,
    },
  );
  const pauses = metrics.histogram('synod_proposer_pause_seconds', 'Pauses of this process', {});
  const probe = metrics.histogram('synod_proposer_probe_seconds', 'Latency of successful probes', {});
  return {
    rtt,
    quorumTime,
    quorums,
    values,
    bytes,
    changes,
    fast,
    collisions,
    left,
    openings,
    campaigns,
    peers,
    noOps,
    recovered,
    pauses,
    probe,
    // These are plain counters that are read at each scrape, because updating a metric for each event would cost too
    // much.
    forwarded: 0,
    probes: { chosen: 0, timeout: 0 },
  };
}

/**
 * Exposes the proposal counters. Clients' proposals are counted by the history; probes have no record there, and are
 * counted in `series`.
 */
function countProposals(metrics: Metrics, series: Series, { ended }: Gauges): void {
  const labels = { protocol: ['basic', 'multi', 'fast', 'probe'], outcome: OUTCOMES } as const;
  metrics.counterOf(PROPOSALS, 'Proposals by outcome', labels, () => [
    ...(['basic', 'multi', 'fast'] as const).flatMap((protocol) =>
      OUTCOMES.map((outcome) => [{ protocol, outcome }, ended(protocol, outcome)] as const),
    ),
    [{ protocol: 'probe', outcome: 'chosen' }, series.probes.chosen],
    [{ protocol: 'probe', outcome: 'timeout' }, series.probes.timeout],
  ]);
  metrics.counterOf('synod_proposer_forwarded_total', 'Proposals forwarded to the leader', {}, () => [
    [{}, series.forwarded],
  ]);
}

function countNote(series: Series, ids: readonly string[], note: Note): void {
  switch (note.kind) {
    case 'promise-rtt':
      series.rtt.promise.observe({ acceptor: ids[note.acceptor] ?? '' }, note.ms / 1_000);
      return;
    case 'accept-rtt':
      series.rtt.accept.observe({ acceptor: ids[note.acceptor] ?? '' }, note.ms / 1_000);
      return;
    case 'quorum':
      series.quorums.inc({ phase: note.phase, protocol: note.protocol, result: note.outcome });
      if (note.outcome === 'reached') series.quorumTime.observe({ phase: note.phase }, note.ms / 1_000);
      return;
    case 'batch':
      series.values.observe({}, note.values);
      series.bytes.observe({}, note.bytes);
      return;
    case 'leader':
      series.changes.inc({ change: note.change });
      return;
    case 'campaign':
      series.campaigns.inc({});
      return;
    case 'peer':
      series.peers.inc({ change: note.change });
      return;
    case 'no-op':
      series.noOps.inc({}, note.count);
      return;
    case 'reproposed':
      series.recovered.inc({}, note.count);
      return;
    case 'fast':
      series.fast.observe({ outcome: note.outcome }, note.ms / 1_000);
      return;
    case 'collision':
      series.collisions.inc({});
      return;
    case 'left':
      series.left.inc({ reason: note.why });
      return;
    case 'opened':
    case 'closed':
      series.openings.inc({ change: note.kind });
      return;
    case 'pause':
      series.pauses.observe({}, note.ms / 1_000);
      return;
    case 'forwarded':
      series.forwarded += note.count;
      return;
    case 'probe':
      series.probes[note.outcome]++;
      if (note.outcome === 'chosen') series.probe.observe({}, note.ms / 1_000);
      return;
    default:
      return;
  }
}

function exposeGauges(metrics: Metrics, ids: () => readonly string[], of: Gauges): void {
  const gauge = (name: string, help: string, read: () => number): void => {
    metrics.gaugeOf(`synod_proposer_${name}`, help, read);
  };
  gauge('in_flight', 'Proposals sent to the acceptors but not yet chosen', of.inFlight);
  gauge('queued', 'Proposals waiting to be sent', of.queued);
  gauge('pending', 'Proposals held by this proposer, including forwarded ones', of.pending);
  gauge('pending_max', 'Maximum number of proposals held by this proposer (proposals.in-flight.max)', of.pendingMax);
  gauge('leaderless_logs', 'Logs with proposals that wait because there is no leader', of.leaderless);
  gauge('session_waiting', "Proposals waiting for a number in this proposer's own session", of.waiting);
  gauge(
    'waiting_for_logs',
    'Proposals waiting behind others, because the window to acceptors and peers is full',
    of.waitingForLogs,
  );
  gauge('led_logs', 'Logs that this proposer leads', of.led);
  gauge('peers_alive', 'Other proposers that are alive', of.peersAlive);
  gauge('acceptors_connected', 'Acceptors that take part and answer heartbeats', of.acceptorsConnected);
  gauge(
    'stopped_logs',
    'Logs that this proposer stopped at the last attempt, because a rule was broken in them',
    of.stoppedLogs,
  );
  gauge('learners_reachable', 'Learners that answered recently', of.learnersReachable);
  metrics.gaugesOf(
    'synod_proposer_acceptor_connected',
    '1 while this acceptor takes part and answers heartbeats',
    'acceptor',
    () => Object.fromEntries(ids().map((id, position) => [id, () => Number(of.isConnected(position))])),
  );
  metrics.gaugesOf(
    'synod_proposer_quorum_connected',
    '1 while the acceptors that answer heartbeats are sufficient for this phase',
    'phase',
    Object.fromEntries(PHASES.map((phase) => [phase, () => Number(of.hasQuorum(phase))])),
  );
}
