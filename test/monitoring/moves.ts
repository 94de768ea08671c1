/** What the workload does to metrics. Each must rise above zero, unless it is excused here. */

/** Values of labels that the workload brings about. */
export const HAPPENED = [
  ...['chosen', 'refused', 'timeout'].map((o) => `synod_proposer_proposals_total{protocol!="probe",outcome="${o}"}`),
  ...['basic', 'multi', 'fast', 'probe'].map((p) => `synod_proposer_proposals_total{protocol="${p}",outcome="chosen"}`),
  ...['taken', 'resigned', 'lost'].map((change) => `synod_proposer_leader_changes_total{change="${change}"}`),
  ...['up', 'refused', 'silent'].map((change) => `synod_proposer_peer_changes_total{change="${change}"}`),
  ...['reached', 'timeout'].map((result) => `synod_proposer_quorums_total{phase="prepare",result="${result}"}`),
  'synod_proposer_quorums_total{phase="accept",result="reached"}',
  'synod_proposer_fast_seconds_count{outcome="fast"}',
  'synod_proposer_fast_seconds_count{outcome!="fast"}',
  ...['lead', 'decree'].map((purpose) => `synod_acceptor_promises_total{purpose="${purpose}"}`),
  ...['ballot|led', 'collision'].map((reason) => `synod_acceptor_rejects_total{reason=~"${reason}"}`),
  ...['local', 'linearizable', 'end'].map((kind) => `synod_learner_reads_total{kind="${kind}",outcome="answered"}`),
];

const of = (role: string, ...names: string[]): string[] => names.map((name) => `synod_${role}_${name}`);
const ofAll = (...names: string[]): string[] =>
  ['proposer', 'acceptor', 'learner'].flatMap((role) => of(role, ...names));

export const MAY_STAY_ZERO: readonly string[] = [
  // Above zero for moments, which a scrape may miss.
  ...ofAll('memory_used_bytes'),
  ...of('proposer', 'in_flight'),
  ...of('acceptor', 'journal_queued_bytes', 'held_messages', 'holders_missing'),
  ...of('learner', 'lag_slots', 'behind_logs', 'waiting_reads', 'apply_queue_bytes', 'kv_watches_behind'),
  // They depend on who wins a race.
  ...of('proposer', 'no_ops_total', 'reproposed_total', 'fast_left_total', 'fast_openings_total'),
  ...of('learner', 'catch_ups_total'),
  // Overload.
  ...ofAll('log_lines_dropped_total', 'trace_dropped', 'grpc_unfinished_request_bytes', 'grpc_refused_total'),
  ...of('proposer', 'session_waiting', 'waiting_for_logs'),
  ...of('acceptor', 'follow_dropped_total', 'followers_behind'),
  ...of('learner', 'dropped_votes', 'etcd_refused_total'),
  // Damage, and full disks.
  ...of('learner', 'etcd_alarms'),
  ...of('proposer', 'stopped_logs'),
  ...of('acceptor', 'refused_logs'),
  ...of('learner', 'stuck_logs', 'digest_mismatches', 'stopped_logs', 'disk_nearly_full', 'kv_full'),
  // Each zone of the workload has all members of one role, so none may fail.
  ...of('acceptor', 'zone_may_fail'),
  // The workload has no TLS, no change of acceptors and no backup, and delays only what proposers send.
  ...ofAll('certificate_expiry_timestamp_seconds'),
  ...of('acceptor', 'spare', 'logs_to_copy', 'faults_messages_delayed_total'),
  ...of('learner', 'backup_expected', 'backup_failing'),
  ...of('learner', 'backup_timestamp_seconds', 'backup_bytes', 'faults_messages_delayed_total'),
];
