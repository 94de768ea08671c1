/** The dashboard for proposers: their connections, proposals and queues, the latency of each phase, and leadership. */
import { MEMBER, dashboard, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import {
  BAD_ABOVE_ZERO,
  BAD_BELOW_ONE,
  GREEN,
  PLAIN,
  RED,
  YES_OR_NO,
  buckets,
  heatmap,
  lines,
  quantiles,
  stat,
  states,
} from './panels.ts';
import { basics, processRow } from './process.ts';

const STATE: Row = {
  title: 'State',
  panels: [
    ...basics('proposer'),
    stat({
      title: 'Acceptors connected',
      help: 'Acceptors that it is connected to and that take part.',
      queries: [[`synod_proposer_acceptors_connected{${MEMBER}}`, '{{id}}']],
      steps: PLAIN,
    }),
    stat({
      title: 'Peers connected',
      help: 'Other proposers that it receives heartbeats from and can call. Without any, it works alone, and no other proposer takes over from it.',
      queries: [[`synod_proposer_peers_alive{${MEMBER}}`, '{{id}}']],
      steps: PLAIN,
    }),
    stat({
      title: 'Learners reachable',
      help: 'Learners that answered recently. It needs one to start leading a log.',
      queries: [[`synod_proposer_learners_reachable{${MEMBER}}`, '{{id}}']],
      steps: BAD_BELOW_ONE,
    }),
    states({
      title: 'Connections to acceptors',
      help: 'The acceptors that each proposer is connected to and that take part.',
      queries: [[`synod_proposer_acceptor_connected{${MEMBER}}`, 'proposer {{id}} to acceptor {{acceptor}}']],
      words: { 0: ['cut off', RED], 1: ['connected', GREEN] },
    }),
    states({
      title: 'Quorums connected',
      help: 'Whether those acceptors are sufficient for each phase: prepare elects a leader, accept chooses values.',
      queries: [[`synod_proposer_quorum_connected{${MEMBER}}`, 'proposer {{id}} {{phase}}']],
      words: YES_OR_NO,
    }),
  ],
};

const TAKES: Row = {
  title: 'Proposals',
  panels: [
    lines({
      title: 'Proposals by outcome',
      help: 'The answers to its clients, by protocol. Probes have no client.',
      queries: [[rate('synod_proposer_proposals_total', 'protocol, outcome'), '{{protocol}} {{outcome}}']],
    }),
    lines({
      title: 'Held',
      help: 'Proposals that it holds, including forwarded ones, and the limit (proposals.in-flight.max). At the limit, more are refused.',
      queries: [
        [`synod_proposer_pending{${MEMBER}}`, '{{id}} held'],
        [`synod_proposer_pending_max{${MEMBER}}`, '{{id}} limit'],
      ],
      unit: 'short',
    }),
    lines({
      title: 'Where they wait',
      help: 'Sent but not yet chosen; waiting to be sent; waiting for a number in the session that this proposer uses for clients without their own; waiting behind other logs of their caller.',
      queries: [
        [`synod_proposer_in_flight{${MEMBER}}`, '{{id}} in flight'],
        [`synod_proposer_queued{${MEMBER}}`, '{{id}} queued'],
        [`synod_proposer_session_waiting{${MEMBER}}`, '{{id}} wait for a session'],
        [`synod_proposer_waiting_for_logs{${MEMBER}}`, '{{id}} wait for the window'],
      ],
      unit: 'short',
    }),
    lines({
      title: 'Forwarded',
      help: 'Proposals that it forwarded to the leader of their log.',
      queries: [[rate('synod_proposer_forwarded_total', 'id'), '{{id}}']],
    }),
    lines({
      title: 'Values of a batch',
      help: 'Batches form while the pipeline is full. Under load they grow; otherwise they hold one value.',
      queries: quantiles('synod_proposer_batch_values', MEMBER),
      unit: 'short',
    }),
    lines({
      title: 'Bytes of a batch',
      help: 'A batch holds at most 1,000 values or 1 MiB, and always at least one value.',
      queries: quantiles('synod_proposer_batch_bytes', MEMBER),
      unit: 'bytes',
    }),
  ],
};

const PHASES: Row = {
  title: 'Phases',
  panels: [
    heatmap({
      title: 'Accepts: round trips',
      help: 'From an Accept to the vote of one acceptor, including its sync.',
      queries: buckets('synod_proposer_accept_seconds', MEMBER),
    }),
    heatmap({
      title: 'Promises: round trips',
      help: 'From a Prepare to the promise of one acceptor.',
      queries: buckets('synod_proposer_promise_seconds', MEMBER),
    }),
    lines({
      title: 'Accepts by acceptor',
      help: 'Shows whether an acceptor is slower than the others.',
      queries: quantiles('synod_proposer_accept_seconds', MEMBER, 'acceptor'),
      unit: 's',
    }),
    lines({
      title: 'Promises by acceptor',
      help: 'Shows whether an acceptor is slower than the others.',
      queries: quantiles('synod_proposer_promise_seconds', MEMBER, 'acceptor'),
      unit: 's',
    }),
    lines({
      title: 'Time to a quorum',
      help: 'The time until a phase had its quorum. It depends on the slowest acceptor that was needed.',
      queries: quantiles('synod_proposer_quorum_seconds', MEMBER, 'phase'),
      unit: 's',
    }),
    lines({
      title: 'How phases ended',
      help: 'Reached, rejected by a higher ballot, timeout; for FAST also collision and recovered. By protocol; probes and completed slots have their own.',
      queries: [[rate('synod_proposer_quorums_total', 'phase, protocol, result'), '{{phase}} {{protocol}} {{result}}']],
      width: 16,
    }),
    lines({
      title: 'The probe',
      help: 'The time of a complete round of Basic Paxos with a no-op, every 10 s. It shows how long a proposal would take, even if there are none.',
      queries: quantiles('synod_proposer_probe_seconds', MEMBER),
      unit: 's',
    }),
  ],
};

const LEADS: Row = {
  title: 'Leading',
  panels: [
    lines({
      title: 'Logs led',
      help: 'The number of logs that it leads. `synodctl logs` lists them.',
      queries: [[`synod_proposer_led_logs{${MEMBER}}`, '{{id}}']],
      unit: 'none',
      isState: true,
    }),
    lines({
      title: 'Leader changes',
      help: 'Leaderships taken, resigned on purpose, and lost to a higher ballot.',
      queries: [[rate('synod_proposer_leader_changes_total', 'id, change'), '{{id}} {{change}}']],
    }),
    lines({
      title: 'Campaigns',
      help: 'Attempts to lead a log. If many fail, proposers are competing, or there is no quorum.',
      queries: [[rate('synod_proposer_campaigns_total', 'id'), '{{id}}']],
    }),
    lines({
      title: 'Other proposers',
      help: 'Changes of other proposers: up again (up), dead after missing heartbeats or because they cannot be called (silent), or dead at once because their port refused connections (refused).',
      queries: [[rate('synod_proposer_peer_changes_total', 'id, change'), '{{id}} {{change}}']],
    }),
    lines({
      title: 'Slots found and filled',
      help: 'After a change of leader: slots whose values were proposed again, and gaps that were filled with a no-op.',
      queries: [
        [rate('synod_proposer_reproposed_total', 'id'), '{{id}} proposed again'],
        [rate('synod_proposer_no_ops_total', 'id'), '{{id}} no-ops'],
      ],
    }),
    lines({
      title: 'Logs without a leader',
      help: 'Logs with proposals that wait because there is no leader.',
      queries: [[`synod_proposer_leaderless_logs{${MEMBER}}`, '{{id}}']],
      unit: 'none',
      steps: BAD_ABOVE_ZERO,
    }),
    lines({
      title: 'Pauses',
      help: 'How often per second, and for how long, the process was blocked for more than a heartbeat. It then waits once before it reacts to what it missed.',
      queries: [
        [rate('synod_proposer_pause_seconds_count', 'id'), '{{id}} a second'],
        [
          `histogram_quantile(0.99, sum by (id, le) (rate(synod_proposer_pause_seconds_bucket{${MEMBER}}[$__rate_interval])))`,
          '{{id}} seconds, 99 %',
        ],
      ],
      unit: 'none',
      width: 24,
    }),
  ],
};

export const proposer = dashboard({
  uid: 'proposer',
  title: 'Synod / Proposer',
  description:
    'What proposers receive, hold and send, and the answers that they get. Clients connect to proposers; one of them leads each log.',
  members: 'synod_proposer_ready',
  rows: [STATE, TAKES, PHASES, LEADS, processRow('proposer')],
});
