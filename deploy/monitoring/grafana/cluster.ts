/**
 * The overview dashboard: whether clients can read and write, latency, health, the outcomes of proposals, and
 * leadership.
 */
import { CLUSTER, dashboard, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import {
  BAD_ABOVE_ZERO,
  BAD_BELOW_ONE,
  GREEN,
  PLAIN,
  RED,
  YES_OR_NO,
  badFrom,
  buckets,
  heatmap,
  lines,
  quantiles,
  stat,
  states,
  table,
} from './panels.ts';

const READY = `{__name__=~"synod_(acceptor|proposer|learner)_ready",${CLUSTER},role=~"$role"}`;

/**
 * A query that is 1 if the cluster can serve reads and writes, and otherwise 0. It is a product of three conditions.
 * The first also checks the proposer's quorum, because a proposer stays ready until two probes have failed.
 */
const SERVES = [
  `max by (synod_cluster) (synod_proposer_ready{${CLUSTER}} * ignoring (phase) synod_proposer_quorum_connected{${CLUSTER},phase="accept"})`,
  `max by (synod_cluster) (synod_learner_ready{${CLUSTER}})`,
  `(max by (synod_cluster) (synod_learner_kv_full{${CLUSTER}}) == bool 0)`,
].join(' * ');

const NO_PROBES = `${CLUSTER},protocol!="probe"`;

const FIRST: Row = {
  title: 'Can clients read and write, and how fast?',
  panels: [
    stat({
      title: 'Reads and writes work',
      help: 'Whether a ready proposer hears a quorum of acceptors, a learner is ready, and no store is full. If not, synodctl status says why. It also names single logs that are stopped.',
      // The `or` branch makes the panel show "no" instead of "no data" when all proposers or all learners are down.
      queries: [[`${SERVES} or 0 * max by (synod_cluster) (up{${CLUSTER},job="synod"})`, '{{synod_cluster}}']],
      steps: BAD_BELOW_ONE,
      words: YES_OR_NO,
      width: 3,
      height: 9,
    }),
    lines({
      title: 'Promise latency',
      help: 'From a Prepare, which begins an election, to the promise of one acceptor, over all acceptors. With a steady leader, these are the probes.',
      queries: quantiles('synod_proposer_promise_seconds', CLUSTER),
      unit: 's',
      width: 7,
      height: 9,
    }),
    lines({
      title: 'Accept latency',
      help: 'From an Accept to the vote of one acceptor, including its sync, over all acceptors. Every write waits for a quorum of these.',
      queries: quantiles('synod_proposer_accept_seconds', CLUSTER),
      unit: 's',
      width: 7,
      height: 9,
    }),
    lines({
      title: 'Quorum outcomes',
      help: 'How phases ended: reached, rejected by a higher ballot (in etcd: term), timeout, or for FAST collision and recovered. If hardly any prepare is reached, no leader can be elected. Probes are not included.',
      queries: [
        [
          // The `and` clause hides outcomes that have never occurred, which would clutter the legend.
          `${rate('synod_proposer_quorums_total', 'phase, result', NO_PROBES)} and sum by (phase, result) (synod_proposer_quorums_total{${NO_PROBES}}) > 0`,
          '{{phase}} {{result}}',
        ],
      ],
      width: 7,
      height: 9,
    }),
  ],
};

const HEALTH: Row = {
  title: 'Is it healthy?',
  panels: [
    stat({
      title: 'A quorum answers',
      help: 'Whether some proposer has heard enough acceptors in the last 3 seconds for each phase: prepare elects a leader, and accept commits a write.',
      queries: [
        [`min by (phase) (max by (synod_cluster, phase) (synod_proposer_quorum_connected{${CLUSTER}}))`, '{{phase}}'],
      ],
      steps: BAD_BELOW_ONE,
      words: YES_OR_NO,
    }),
    stat({
      title: 'Failed quorums',
      help: 'How often no quorum answered in time, in the last 5 minutes. Probes are rounds that each proposer runs every 10 s, so they fail in an idle cluster too.',
      queries: [
        [`round(sum(increase(synod_proposer_quorums_total{${NO_PROBES},result="timeout"}[5m])))`, 'for clients'],
        [
          `round(sum(increase(synod_proposer_proposals_total{${CLUSTER},protocol="probe",outcome="timeout"}[5m])))`,
          'probes',
        ],
      ],
      steps: BAD_ABOVE_ZERO,
    }),
    stat({
      title: 'Alerts',
      help: 'Synod’s alerts that are firing. Each has a runbook in docs/run/alerts.md.',
      queries: [
        [
          `sum(ALERTS{${CLUSTER},alertname=~"Synod.+",alertstate="firing",severity="critical"}) or vector(0)`,
          'critical',
        ],
        [`sum(ALERTS{${CLUSTER},alertname=~"Synod.+",alertstate="firing",severity="warning"}) or vector(0)`, 'warning'],
      ],
      steps: BAD_ABOVE_ZERO,
    }),
    stat({
      title: 'Acceptors connected',
      help: 'Acceptors that take part and answer a proposer. Without a quorum, nothing is committed.',
      queries: [
        [`sum(max by (synod_cluster, acceptor) (synod_proposer_acceptor_connected{${CLUSTER}}))`, 'connected'],
        [`count(max by (synod_cluster, acceptor) (synod_proposer_acceptor_connected{${CLUSTER}}))`, 'of'],
      ],
      steps: PLAIN,
    }),
    stat({
      title: 'Logs without a leader',
      help: 'Logs with proposals that wait because there is no leader. This is normal for a moment after a failure.',
      queries: [[`sum(max by (synod_cluster) (synod_proposer_leaderless_logs{${CLUSTER}}))`, 'logs']],
      steps: BAD_ABOVE_ZERO,
    }),
    stat({
      title: 'Learners agree',
      help: 'Differences between the digests of learners at the same slot. Act at once if this is not 0.',
      queries: [[`sum(synod_learner_digest_mismatches{${CLUSTER}})`, 'mismatches']],
      steps: BAD_ABOVE_ZERO,
    }),
    states({
      title: 'Members',
      help: 'Whether each member reports that it can do its work (/readyz). A gap means that Prometheus could not read the member.',
      queries: [[READY, '{{role}} {{id}}']],
      words: { 0: ['not ready', RED], 1: ['ready', GREEN] },
      height: 9,
    }),
    table({
      title: 'Firing and pending alerts',
      help: 'Empty if all is well. docs/run/alerts.md says what each alert and condition means, and what to do.',
      queries: [[`ALERTS{${CLUSTER},alertname=~"Synod.+"}`, '']],
      hidden: ['Time', 'Value', '__name__', 'job'],
      height: 9,
    }),
  ],
};

const PROPOSALS: Row = {
  title: 'Proposals',
  panels: [
    lines({
      title: 'Proposals by outcome',
      help: 'The answers to clients: chosen, known (a retry that had already taken effect), refused, timeout. Probes are not included.',
      queries: [[rate('synod_proposer_proposals_total', 'outcome', NO_PROBES), '{{outcome}}']],
      stacked: true,
    }),
    lines({
      title: 'Proposals by protocol',
      help: 'Multi uses a leader, basic decides a single value without one, and fast goes directly to the acceptors. Probes are Synod’s own.',
      queries: [[rate('synod_proposer_proposals_total', 'protocol', CLUSTER), '{{protocol}}']],
    }),
    lines({
      title: 'Failed proposals',
      help: 'The share of proposals that were refused or timed out, over five minutes. An alert fires above 1 %.',
      queries: [
        [`cluster:synod_proposer_timeouts:ratio5m{${CLUSTER}}`, 'timeout {{synod_cluster}}'],
        [`cluster:synod_proposer_refusals:ratio5m{${CLUSTER}}`, 'refused {{synod_cluster}}'],
      ],
      unit: 'percentunit',
      steps: badFrom(0.01),
    }),
  ],
};

const LATENCY: Row = {
  title: 'Latency',
  panels: [
    heatmap({
      title: 'Promises: round trips',
      help: 'From a Prepare to the promise of one acceptor. In an idle cluster, you see the probes, one every 10 s per proposer.',
      queries: buckets('synod_proposer_promise_seconds', CLUSTER),
    }),
    heatmap({
      title: 'Accepts: round trips',
      help: 'From an Accept to the vote of one acceptor, including its sync. A second band means that one acceptor is slower.',
      queries: buckets('synod_proposer_accept_seconds', CLUSTER),
    }),
    lines({
      title: 'Time to a quorum',
      help: 'The time until a phase had its quorum. Clients wait for the accept phase, and for queues before it.',
      queries: quantiles('synod_proposer_quorum_seconds', CLUSTER, 'phase'),
      unit: 's',
    }),
    lines({
      title: 'Accepts by acceptor',
      help: 'The 95th percentile over five minutes. An acceptor far above the others has a slow disk or network; the quorum does not wait for it.',
      queries: [[`cluster_acceptor:synod_proposer_accept_seconds:p95_5m{${CLUSTER}}`, 'acceptor {{acceptor}}']],
      unit: 's',
    }),
    lines({
      title: 'Syncs by acceptor',
      help: 'The 99th percentile over five minutes of the time to make a record of the journal durable. An alert fires above 100 ms.',
      queries: [[`cluster_id:synod_acceptor_fsync_seconds:p99_5m{${CLUSTER}}`, 'acceptor {{id}}']],
      unit: 's',
      steps: badFrom(0.1),
    }),
  ],
};

const LEADERS: Row = {
  title: 'Leaders and learners',
  panels: [
    lines({
      title: 'Logs led',
      help: 'The number of logs that each proposer leads. Zero everywhere is normal if only Basic and FAST are used.',
      queries: [[`sum by (synod_cluster, id) (synod_proposer_led_logs{${CLUSTER}})`, 'proposer {{id}}']],
      unit: 'none',
      isState: true,
      stacked: true,
    }),
    lines({
      title: 'Leader changes',
      help: 'Leaderships taken, resigned (on purpose) and lost, per second. A steady rate means that leaders change too often.',
      queries: [[rate('synod_proposer_leader_changes_total', 'change', CLUSTER), '{{change}}']],
    }),
    lines({
      title: 'Learner lag in slots',
      help: 'Slots with votes that are not applied yet. The lag follows the load and must return to 0.',
      queries: [[`sum by (synod_cluster, id) (synod_learner_lag_slots{${CLUSTER}})`, 'learner {{id}}']],
      unit: 'short',
      steps: badFrom(10_000),
    }),
    lines({
      title: 'Journals',
      help: 'How much of journal.bytes.max each acceptor uses. Trimming keeps it at about half. Above 100 %, new slots are refused.',
      queries: [[`cluster_id:synod_acceptor_journal_used:ratio{${CLUSTER}}`, 'acceptor {{id}}']],
      unit: 'percentunit',
      steps: badFrom(1, 0.8),
    }),
    lines({
      title: 'Event loops',
      help: 'The longest time that each process was blocked since the last scrape. Above half a second, proposers take one another for dead.',
      queries: [
        [
          `{__name__=~"synod_(acceptor|proposer|learner)_event_loop_lag_seconds",${CLUSTER},role=~"$role"}`,
          '{{role}} {{id}}',
        ],
      ],
      unit: 's',
      steps: badFrom(0.5),
    }),
    lines({
      title: 'Learned slots',
      help: 'Slots per second that each learner learned to be chosen. All learners learn all slots.',
      queries: [[rate('synod_learner_learned_slots_total', 'synod_cluster, id', CLUSTER), 'learner {{id}}']],
    }),
    table({
      title: 'Versions',
      help: 'The version that each member runs. Two versions are normal only during an update.',
      queries: [
        [
          `max by (synod_cluster, role, id, version, instance) ({__name__=~"synod_(acceptor|proposer|learner)_build_info",${CLUSTER},role=~"$role"})`,
          '',
        ],
      ],
      hidden: ['Time', 'Value'],
      width: 24,
    }),
  ],
};

const CHANGES: Row = {
  title: 'Changes of acceptors',
  panels: [
    lines({
      title: 'Configuration',
      help: 'The number of the newest configuration that each member knows. After a change, all have the same one within seconds.',
      queries: [
        [`{__name__=~"synod_(acceptor|proposer|learner)_configuration",${CLUSTER},role=~"$role"}`, '{{role}} {{id}}'],
      ],
      unit: 'none',
      isState: true,
    }),
    lines({
      title: 'Complete members and spares',
      help: 'Acceptors that are members with all logs, and those that wait to become members. The others are copying logs.',
      queries: [
        [`sum(synod_acceptor_complete{${CLUSTER}})`, 'complete'],
        [`sum(synod_acceptor_spare{${CLUSTER}})`, 'spares'],
        [`count(synod_acceptor_spare{${CLUSTER}})`, 'running'],
      ],
      unit: 'none',
      isState: true,
    }),
    lines({
      title: 'Logs still to copy',
      help: 'After a change, every member copies all logs. The disks of removed acceptors are needed until a quorum has done so.',
      queries: [[`synod_acceptor_logs_to_copy{${CLUSTER}}`, '{{id}}']],
      unit: 'short',
    }),
  ],
};

export const cluster = dashboard({
  uid: 'cluster',
  title: 'Synod / Cluster',
  description:
    'Start here: can clients read and write, how long do the phases take, is it healthy, what happens to proposals, which proposers lead?',
  roles: true,
  rows: [FIRST, HEALTH, PROPOSALS, LATENCY, LEADERS, CHANGES],
});
