/** The dashboard for FAST proposals: which path they took, the latency of each path, and the cost of collisions. */
import { CLUSTER, MEMBER, dashboard, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import { GREEN, RED, badFrom, buckets, heatmap, lines, quantiles, stat } from './panels.ts';

const WAYS: Row = {
  title: 'Paths',
  panels: [
    stat({
      title: 'On the fast path',
      help: 'The share of FAST proposals that a fast quorum chose directly. If it is low, Multi is faster.',
      queries: [
        [
          `sum(rate(synod_proposer_fast_seconds_count{${MEMBER},outcome="fast"}[$__rate_interval])) / (sum(rate(synod_proposer_fast_seconds_count{${MEMBER}}[$__rate_interval])) > 0)`,
          'fast',
        ],
      ],
      unit: 'percentunit',
      steps: [
        [null, RED],
        [0.8, GREEN],
      ],
      width: 6,
      height: 8,
    }),
    lines({
      title: 'FAST proposals by path',
      help: 'fast: a fast quorum voted for it. coordinated: it collided, and the proposer that opened the ballot decided from the votes. recovered: decided by a classic ballot. fallback: through a leader.',
      queries: [[rate('synod_proposer_fast_seconds_count', 'outcome'), '{{outcome}}']],
      stacked: true,
      width: 9,
    }),
    lines({
      title: 'Proposals by outcome',
      help: 'The answers to clients that used FAST.',
      queries: [[rate('synod_proposer_proposals_total', 'outcome', `${MEMBER},protocol="fast"`), '{{outcome}}']],
      width: 9,
    }),
  ],
};

const TIMES: Row = {
  title: 'Latency by path',
  panels: [
    heatmap({
      title: 'All paths',
      help: 'The latency of FAST proposals. Two bands are two paths: one round trip if nothing collides, several after a collision.',
      queries: buckets('synod_proposer_fast_seconds', MEMBER),
    }),
    lines({
      title: 'By path',
      help: 'The median and the 99th percentile. Compare them with Multi on the cluster dashboard.',
      queries: quantiles('synod_proposer_fast_seconds', MEMBER, 'outcome'),
      unit: 's',
      width: 12,
    }),
  ],
};

const COLLISIONS: Row = {
  title: 'Collisions',
  panels: [
    lines({
      title: 'Collisions',
      help: 'Slots per second in which the votes went to several values, so that none could get a fast quorum.',
      queries: [[rate('synod_proposer_collisions_total', 'id'), 'proposer {{id}}']],
    }),
    lines({
      title: 'Collisions per proposal',
      help: 'Over five minutes. Above 0.2, a log is better off with a leader. Synod gives it one and tries fast voting again later.',
      queries: [[`cluster:synod_proposer_collisions:ratio5m{${CLUSTER}}`, '{{synod_cluster}}']],
      unit: 'percentunit',
      steps: badFrom(0.2),
    }),
    lines({
      title: 'How fast rounds ended',
      help: 'Phases of FAST proposals by result. recovered means that a later ballot found the value of the slot.',
      queries: [
        [rate('synod_proposer_quorums_total', 'phase, result', `${MEMBER},protocol="fast"`), '{{phase}} {{result}}'],
      ],
    }),
    lines({
      title: 'Logs opened for FAST',
      help: 'Logs that their leader opened for fast voting, and that were closed again. If this happens all the time, the log is better off with a leader.',
      queries: [[rate('synod_proposer_fast_openings_total', 'change'), '{{change}}']],
    }),
    lines({
      title: 'FAST suspended',
      help: 'How often the FAST proposals of a log went to a leader, because of too many collisions, an existing leader, too few reachable acceptors, or an unknown result.',
      queries: [[rate('synod_proposer_fast_left_total', 'reason'), '{{reason}}']],
    }),
    lines({
      title: 'Refused fast votes',
      help: 'Accepts that were refused because the acceptor voted for another value (collision), the log is not open for FAST there, or the slot is too far ahead.',
      queries: [
        [rate('synod_acceptor_rejects_total', 'reason', `${CLUSTER},reason=~"collision|not-open|ahead"`), '{{reason}}'],
      ],
    }),
  ],
};

export const fast = dashboard({
  uid: 'fast',
  title: 'Synod / Fast paths',
  description: 'FAST proposals: which path they took, how long they took, and what collisions cost.',
  members: 'synod_proposer_ready',
  rows: [WAYS, TIMES, COLLISIONS],
});
