/** The dashboard for acceptors: promises, votes, the journal and its disk, and connected learners. */
import { MEMBER, dashboard, rate } from './dashboard.ts';
import type { Row } from './dashboard.ts';
import { BAD_BELOW_ONE, PLAIN, YES_OR_NO, badFrom, buckets, heatmap, lines, quantiles, stat } from './panels.ts';
import { basics, processRow } from './process.ts';

const STATE: Row = {
  title: 'State',
  panels: [
    ...basics('acceptor'),
    stat({
      title: 'Takes part',
      help: 'Whether it is a member with the right disk, and may promise and vote. If not, its log output says why.',
      queries: [[`synod_acceptor_speaks{${MEMBER}}`, '{{id}}']],
      steps: BAD_BELOW_ONE,
      words: YES_OR_NO,
    }),
    stat({
      title: 'Accepts new slots',
      help: 'Whether its journal has room. If too many acceptors have none, proposals are refused.',
      queries: [[`synod_acceptor_journal_has_room{${MEMBER}}`, '{{id}}']],
      steps: BAD_BELOW_ONE,
      words: YES_OR_NO,
    }),
    stat({
      title: 'Logs',
      help: 'The number of logs that it knows. At logs.max, it refuses new ones until an operator ends some.',
      queries: [
        [`synod_acceptor_logs{${MEMBER}}`, '{{id}}'],
        [`synod_acceptor_logs_max{${MEMBER}}`, '{{id}} limit'],
      ],
      unit: 'short',
      steps: PLAIN,
    }),
  ],
};

const VOTES: Row = {
  title: 'Promises and votes',
  panels: [
    lines({
      title: 'Slots voted for',
      help: 'Votes per second. The acceptors of a cluster vote for nearly the same slots.',
      queries: [[rate('synod_acceptor_votes_total', 'id'), '{{id}}']],
    }),
    lines({
      title: 'Bytes voted for',
      help: 'Bytes of values per second. They go to the journal and to learners.',
      queries: [[rate('synod_acceptor_voted_bytes_total', 'id'), '{{id}}']],
      unit: 'Bps',
    }),
    lines({
      title: 'Values of an Accept',
      help: 'The number of slots per message. While its pipeline is full, the leader collects values and sends them together.',
      queries: quantiles('synod_acceptor_accept_values', MEMBER),
      unit: 'short',
    }),
    lines({
      title: 'Promises',
      help: 'Promises per second by purpose: to lead a log, for a decree, to complete a slot, to open a log for FAST.',
      queries: [[rate('synod_acceptor_promises_total', 'id, purpose'), '{{id}} {{purpose}}']],
    }),
    lines({
      title: 'Rejects',
      help: 'Refused Prepares and Accepts by reason. `ballot`, `led` and, with FAST, `collision` are normal. `space` and `busy` point to the disk. `conflict` must stay 0.',
      queries: [[rate('synod_acceptor_rejects_total', 'phase, reason'), '{{phase}} {{reason}}']],
    }),
    lines({
      title: 'Proposers connected',
      help: 'Streams from proposers. Each proposer has one to each acceptor.',
      queries: [[`synod_acceptor_sessions{${MEMBER}}`, '{{id}}']],
      unit: 'none',
      isState: true,
    }),
  ],
};

const JOURNAL: Row = {
  title: 'The journal and its disk',
  panels: [
    heatmap({
      title: 'Syncs',
      help: 'The time to make a record durable. Nothing leaves an acceptor before that, so it is part of every proposal.',
      queries: buckets('synod_acceptor_fsync_seconds', MEMBER),
    }),
    lines({
      title: 'Syncs by acceptor',
      help: 'The same as numbers. An alert fires if the 99th percentile over five minutes is above 100 ms.',
      queries: quantiles('synod_acceptor_fsync_seconds', MEMBER, 'id'),
      unit: 's',
      width: 12,
      steps: badFrom(0.1),
    }),
    lines({
      title: 'Entries of a record',
      help: 'Entries that shared one write and one sync, because they arrived during the previous sync.',
      queries: quantiles('synod_acceptor_record_entries', MEMBER),
      unit: 'short',
    }),
    lines({
      title: 'Waiting for the disk',
      help: 'Bytes of entries that wait to be written. Above 64 MiB, or less in a small memory budget, Accepts are refused as busy.',
      queries: [[`synod_acceptor_journal_queued_bytes{${MEMBER}}`, '{{id}}']],
      unit: 'bytes',
    }),
    lines({
      title: 'Held messages',
      help: 'Messages that wait until everything that they depend on is durable.',
      queries: [[`synod_acceptor_held_messages{${MEMBER}}`, '{{id}}']],
      unit: 'short',
    }),
    lines({
      title: 'Size',
      help: 'Size of the journal on disk, including preallocated space, and journal.bytes.max. From half of that on, it is trimmed, as far as learners hold the values.',
      queries: [
        [`synod_acceptor_journal_bytes{${MEMBER}}`, '{{id}}'],
        [`synod_acceptor_journal_bytes_max{${MEMBER}}`, '{{id}} limit'],
      ],
      unit: 'bytes',
    }),
    lines({
      title: 'Used',
      help: 'The same as a percentage. Above 100 %, new slots are refused.',
      queries: [[`synod_acceptor_journal_bytes{${MEMBER}} / synod_acceptor_journal_bytes_max{${MEMBER}}`, '{{id}}']],
      unit: 'percentunit',
      steps: badFrom(1, 0.8),
    }),
    lines({
      title: 'Trims',
      help: 'How often a trim floor rose because enough learner disks held the slots below it.',
      queries: [[rate('synod_acceptor_trims_total', 'id'), '{{id}}']],
    }),
  ],
};

const FOLLOWERS: Row = {
  title: 'Learners and callers',
  panels: [
    lines({
      title: 'Learners connected',
      help: 'Learners that receive its votes, and those that were too slow and are catching up from the journal. While too few are connected, the journal is not trimmed.',
      queries: [
        [`synod_acceptor_followers{${MEMBER}}`, '{{id}} connected'],
        [`synod_acceptor_followers_behind{${MEMBER}}`, '{{id}} behind'],
        [`synod_acceptor_holders_missing{${MEMBER}}`, '{{id}} missing'],
      ],
      unit: 'none',
      isState: true,
    }),
    lines({
      title: 'Votes that learners were too slow for',
      help: 'Messages that a learner did not receive in time and reads again from the journal.',
      queries: [[rate('synod_acceptor_follow_dropped_total', 'id'), '{{id}} dropped']],
    }),
    lines({
      title: 'Unary calls',
      help: 'Calls from people, tools and proposers in other languages, by method and result. Synod’s own roles use streams.',
      queries: [[rate('synod_acceptor_call_seconds_count', 'method, result'), '{{method}} {{result}}']],
    }),
    lines({
      title: 'Time of unary calls',
      help: 'The median and the 99th percentile, by method.',
      queries: quantiles('synod_acceptor_call_seconds', MEMBER, 'method'),
      unit: 's',
      width: 24,
    }),
  ],
};

export const acceptor = dashboard({
  uid: 'acceptor',
  title: 'Synod / Acceptor',
  description: 'Promises, votes, the journal and its disk. The acceptors hold the state that decides.',
  members: 'synod_acceptor_ready',
  rows: [STATE, VOTES, JOURNAL, FOLLOWERS, processRow('acceptor')],
});
