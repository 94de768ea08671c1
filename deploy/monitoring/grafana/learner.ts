/** The dashboard for learners: their lag, whether their digests agree, reads, and their disks. */
import { CLUSTER, MEMBER, dashboard, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import { BAD_ABOVE_ZERO, PLAIN, badFrom, buckets, heatmap, lines, quantiles, stat } from './panels.ts';
import { basics, processRow } from './process.ts';

const STATE: Row = {
  title: 'State',
  panels: [
    ...basics('learner'),
    stat({
      title: 'Stopped logs',
      help: 'Logs that are stopped here, while all others continue. synodctl status shows the causes and remedies.',
      queries: [[`synod_learner_stopped_logs{${MEMBER}}`, '{{id}}']],
      steps: BAD_ABOVE_ZERO,
    }),
    stat({
      title: 'Digest mismatches',
      help: 'Digests that differed from another learner’s at the same slot, since the start. Act at once if this is not 0.',
      queries: [[`synod_learner_digest_mismatches{${MEMBER}}`, '{{id}}']],
      steps: BAD_ABOVE_ZERO,
    }),
    stat({
      title: 'Acceptors connected',
      help: 'Acceptors that it is connected to. It needs a quorum of them to learn values.',
      queries: [[`synod_learner_connected_acceptors{${MEMBER}}`, '{{id}}']],
      steps: PLAIN,
    }),
  ],
};

const KEEPS_UP: Row = {
  title: 'Progress',
  panels: [
    lines({
      title: 'Lag',
      help: 'Slots with votes that are not applied yet, over all logs. Under load, some are always in flight; the lag must return to 0.',
      queries: [[`synod_learner_lag_slots{${MEMBER}}`, '{{id}}']],
      unit: 'short',
      steps: badFrom(10_000),
    }),
    lines({
      title: 'Logs behind',
      help: 'Logs with missing slots. If this lasts for more than a moment, the learner is asking for them. Stuck ones have applied none for two minutes.',
      queries: [
        [`synod_learner_behind_logs{${MEMBER}}`, '{{id}}'],
        [`synod_learner_stuck_logs{${MEMBER}}`, '{{id}} stuck'],
      ],
      unit: 'none',
    }),
    lines({
      title: 'Slots applied and held',
      help: 'Slots per second that it applied, and that are durable on its disk. The second follows the first.',
      queries: [
        [`sum by (id) (deriv(synod_learner_applied_slots{${MEMBER}}[$__rate_interval]))`, '{{id}} applied'],
        [`sum by (id) (deriv(synod_learner_held_slots{${MEMBER}}[$__rate_interval]))`, '{{id}} held'],
      ],
    }),
    lines({
      title: 'Slots learned',
      help: 'Slots per second for which it counted a quorum of votes.',
      queries: [[rate('synod_learner_learned_slots_total', 'id'), '{{id}}']],
    }),
    lines({
      title: 'Votes received',
      help: 'Votes per second from each acceptor. If one is missing here, it cannot reach this learner.',
      queries: [[rate('synod_learner_votes_total', 'id, acceptor'), '{{id}} from acceptor {{acceptor}}']],
    }),
    lines({
      title: 'Requests for missing slots',
      help: 'How often it asked for missing slots: from acceptors, from other learners, or by asking a proposer to complete them.',
      queries: [[rate('synod_learner_gaps_total', 'id, asked'), '{{id}} {{asked}}']],
    }),
    lines({
      title: 'Logs copied',
      help: 'Logs copied from another learner because acceptors no longer have them: as chosen values, as a snapshot, or failed.',
      queries: [[rate('synod_learner_catch_ups_total', 'id, outcome'), '{{id}} {{outcome}}']],
    }),
    lines({
      title: 'Waiting to be applied',
      help: 'Bytes of values that wait to be applied. Votes beyond their share of the memory are dropped and fetched later.',
      queries: [[`synod_learner_apply_queue_bytes{${MEMBER}}`, '{{id}}']],
      unit: 'bytes',
    }),
    lines({
      title: 'Dropped votes',
      help: 'Votes dropped since the start because that queue was full. They are fetched later.',
      queries: [[`synod_learner_dropped_votes{${MEMBER}}`, '{{id}}']],
      unit: 'short',
    }),
  ],
};

const READERS: Row = {
  title: 'Readers',
  panels: [
    lines({
      title: 'Reads',
      help: 'Reads by kind and outcome: answered, refused, or late (past their deadline). Clients and proposers request `end` and `sessions`.',
      queries: [[rate('synod_learner_reads_total', 'kind, outcome'), '{{kind}} {{outcome}}']],
    }),
    lines({
      title: 'Waiting reads',
      help: 'Reads and session tables that wait for a slot.',
      queries: [[`synod_learner_waiting_reads{${MEMBER}}`, '{{id}}']],
      unit: 'short',
    }),
    lines({
      title: 'Subscriptions',
      help: 'Open subscriptions to logs. More learners can share them.',
      queries: [[`synod_learner_subscribers{${MEMBER}}`, '{{id}}']],
      unit: 'none',
      isState: true,
    }),
  ],
};

const STORE: Row = {
  title: 'The store and its disk',
  panels: [
    heatmap({
      title: 'Transactions',
      help: 'The time of a transaction of the store. Waiting values are applied together.',
      queries: buckets('synod_learner_apply_seconds', MEMBER),
    }),
    lines({
      title: 'Transactions by learner',
      help: 'The same as numbers. An alert fires if the 99th percentile over five minutes is above 250 ms.',
      queries: [
        ...quantiles('synod_learner_apply_seconds', MEMBER, 'id'),
        [`cluster_id:synod_learner_apply_seconds:p99_5m{${CLUSTER}}`, '99 % of 5 minutes {{id}}'],
      ],
      unit: 's',
      width: 12,
      steps: badFrom(0.25),
    }),
    lines({
      title: 'Slots of a transaction',
      help: 'The number of slots per transaction.',
      queries: quantiles('synod_learner_apply_batch_slots', MEMBER),
      unit: 'short',
    }),
    lines({
      title: 'Size',
      help: 'Size of the store on disk. It keeps every chosen value, unless synodctl log keep limits that.',
      queries: [[`synod_learner_store_bytes{${MEMBER}}`, '{{id}}']],
      unit: 'bytes',
    }),
    lines({
      title: 'Logs',
      help: 'The number of logs that it knows, including those of probes.',
      queries: [[`synod_learner_logs{${MEMBER}}`, '{{id}}']],
      unit: 'short',
    }),
  ],
};

export const learner = dashboard({
  uid: 'learner',
  title: 'Synod / Learner',
  description: 'Do learners keep up and agree? What do readers get? How are the disks?',
  members: 'synod_learner_ready',
  rows: [STATE, KEEPS_UP, READERS, STORE, processRow('learner')],
});
