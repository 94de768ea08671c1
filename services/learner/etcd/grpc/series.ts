/**
 * The metrics that dashboards and alerts for etcd use, under etcd's names. Only those with a true equivalent are
 * provided. The metrics of the write-ahead log and of peers are not, because the acceptors keep the journal and have
 * their own metrics.
 */
import { LATENCY_BUCKETS } from '#shared/process/telemetry/metrics.ts';
import type { CallCounts, MethodCounts, MethodKind } from '#shared/rpc/call-counts.ts';
import { dbSizeOf } from '../maintenance.ts';
import type { StoreStatus } from '../maintenance.ts';
import type { ServedStore } from '../served-store.ts';
import type { Metrics } from './pages.ts';

/** The names of the gRPC status codes, by number, as Go spells them. */
const CODES = [
  ...['OK', 'Canceled', 'Unknown', 'InvalidArgument', 'DeadlineExceeded', 'NotFound', 'AlreadyExists'],
  ...['PermissionDenied', 'ResourceExhausted', 'FailedPrecondition', 'Aborted', 'OutOfRange', 'Unimplemented'],
  ...['Internal', 'Unavailable', 'DataLoss', 'Unauthenticated'],
];

/** A learner's transactions correspond to etcd's backend commits. All of its stores share this metric. */
const COMMITS = { own: 'synod_learner_apply_seconds', etcd: 'etcd_disk_backend_commit_duration_seconds' };

/**
 * Returns a store's metrics, preceded by the learner's own if `showsLearner` is set. A private store's tenant must not
 * see those, because they reveal other stores.
 */
export function withEtcdSeries(
  learner: Metrics,
  store: ServedStore,
  status: StoreStatus,
  calls: CallCounts,
  showsLearner: boolean,
): Metrics {
  const scrape = async (): Promise<string> => {
    const [own, hasLeader] = await Promise.all([learner.scrape(), store.leader.hasLeader()]);
    const commits = own.split('\n').flatMap((line) => {
      return line.includes(COMMITS.own) ? [line.replace(COMMITS.own, COMMITS.etcd)] : [];
    });
    return [
      ...(showsLearner ? [own, ...commits] : []),
      ...ofStore(store, status, hasLeader),
      ...ofCalls(calls),
      '',
    ].join('\n');
  };
  return { contentType: learner.contentType, scrape };
}

function* ofStore(store: ServedStore, status: StoreStatus, hasLeader: boolean): Iterable<string> {
  const { known, watches, counts } = store.node;
  yield* gauge('etcd_server_has_leader', '1 while a quorum of acceptors answers', Number(hasLeader));
  yield* counter('etcd_server_leader_changes_seen_total', 'Changes of the proposer that leads', counts.leaderChanges);
  yield* gauge('etcd_server_proposals_pending', 'Commands of this learner without an answer', counts.pending);
  yield* counter('etcd_server_proposals_failed_total', 'Commands of this learner that failed', counts.failed);
  yield* gauge('etcd_server_proposals_applied_total', 'Applied slots of the store', status.applied());
  yield* gauge('etcd_server_quota_backend_bytes', 'The quota of the store', store.settings.quotaBytes);
  yield* gauge('etcd_debugging_mvcc_watcher_total', 'Open watches', watches.length);
  yield* gauge('etcd_debugging_mvcc_slow_watcher_total', 'Watches that have not had all changes', watches.behind);
  // Skip the metrics that need the store's state if its log is stopped. The others must still be served, especially
  // then.
  if (known === undefined || store.node.isStopped) return;
  const isLeader = hasLeader && status.leader() === store.identity.member;
  yield* gauge('etcd_server_is_leader', '1 at the member that Status names as the leader', Number(isLeader));
  yield* gauge('etcd_mvcc_db_total_size_in_bytes', 'dbSize, as in Status', dbSizeOf(known));
  yield* gauge('etcd_mvcc_db_total_size_in_use_in_bytes', 'dbSizeInUse, as in Status', known.live.events.bytes);
  yield* gauge('etcd_debugging_mvcc_keys_total', 'Keys that exist', known.live.index.keyCount);
  yield* gauge('etcd_debugging_mvcc_current_revision', 'The revision of the store', known.head.revision);
  yield* gauge('etcd_debugging_mvcc_compact_revision', 'The revision of the last compaction', known.head.compacted);
}

function* ofCalls(calls: CallCounts): Iterable<string> {
  const all = [...calls.values()].map((counts) => [labelsOf(counts.method), counts] as const);
  const sum = (of: 'receivedBytes' | 'sentBytes'): number => all.reduce((total, [, counts]) => total + counts[of], 0);
  yield* counter('etcd_network_client_grpc_received_bytes_total', 'Bytes of requests', sum('receivedBytes'));
  yield* counter('etcd_network_client_grpc_sent_bytes_total', 'Bytes of answers', sum('sentBytes'));
  yield* heading('grpc_server_started_total', 'Calls that have begun', 'counter');
  for (const [labels, { started }] of all) yield `grpc_server_started_total{${labels}} ${started}`;
  yield* heading('grpc_server_handled_total', 'Calls that have ended', 'counter');
  for (const [labels, { handled }] of all)
    for (const [code, name] of CODES.entries())
      yield `grpc_server_handled_total{grpc_code="${name}",${labels}} ${handled[code] ?? 0}`;
  yield* heading('grpc_server_handling_seconds', 'Time of unary calls', 'histogram');
  for (const [labels, counts] of all) if (counts.seconds > 0) yield* times(labels, counts);
}

function* times(labels: string, { buckets, seconds }: MethodCounts): Iterable<string> {
  let count = 0;
  for (const [at, calls] of buckets.entries()) {
    count += calls;
    yield `grpc_server_handling_seconds_bucket{${labels},le="${LATENCY_BUCKETS[at] ?? '+Inf'}"} ${count}`;
  }
  yield `grpc_server_handling_seconds_sum{${labels}} ${seconds}`;
  yield `grpc_server_handling_seconds_count{${labels}} ${count}`;
}

function labelsOf({ path, requestStream, responseStream }: MethodKind): string {
  const [, service = '', method = ''] = path.split('/');
  const type = requestStream ? 'bidi_stream' : responseStream ? 'server_stream' : 'unary';
  return `grpc_method="${method}",grpc_service="${service}",grpc_type="${type}"`;
}

function gauge(name: string, help: string, value: number): string[] {
  return [...heading(name, help, 'gauge'), `${name} ${value}`];
}

function counter(name: string, help: string, value: number): string[] {
  return [...heading(name, help, 'counter'), `${name} ${value}`];
}

function heading(name: string, help: string, type: 'gauge' | 'counter' | 'histogram'): string[] {
  return [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`];
}
