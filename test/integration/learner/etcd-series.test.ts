/** Goal: the series that etcd's dashboards read say what has happened. Method: a cluster with real gRPC in one process. */
import { afterEach, expect, test } from '@jest/globals';
import { InProcessCluster } from '../../support/proposer.ts';
import { storeLog } from '#shared/kv/log.ts';
import { until } from '../../support/until.ts';

let cluster: InProcessCluster;
afterEach(() => cluster.end());

const PUT = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"';
const WATCH = 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"';

test('they follow calls, streams, sizes, the leader and the quorum', async () => {
  cluster = await InProcessCluster.startAll();
  await cluster.stopLearner();
  await cluster.startLearner({ 'etcd.listen': '127.0.0.1:0' });
  const url = cluster.learner.stores.url!;
  const post = (path: string, body: object): Promise<Response> =>
    fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body), headers: { connection: 'close' } });
  const put = async (key: string): Promise<number> => (await post('kv/put', { key, value: 'dg==' })).status;
  const scrape = async (): Promise<Record<string, number>> => {
    const lines = (await (await fetch(`${url}/metrics`)).text()).split('\n').filter((line) => /^\w/.test(line));
    return Object.fromEntries(lines.map((line) => [line.replace(/ \S+$/, ''), Number(line.split(' ').at(-1))]));
  };

  expect([await put('YQ=='), await put('Yg=='), await put('')]).toEqual([200, 200, 400]);
  const watch = await post('watch', { create_request: { key: 'YQ==' } });
  const status = (await (await post('maintenance/status', {})).json()) as Record<string, string>;
  const first = await scrape();
  expect(first).toMatchObject({
    etcd_server_has_leader: 1,
    etcd_server_is_leader: 1,
    etcd_server_leader_changes_seen_total: 0,
    etcd_server_proposals_failed_total: 0,
    etcd_server_quota_backend_bytes: Number(status['dbSizeQuota']),
    etcd_mvcc_db_total_size_in_use_in_bytes: Number(status['dbSizeInUse']),
    etcd_debugging_mvcc_current_revision: 3,
    etcd_debugging_mvcc_watcher_total: 1,
    // Two puts, one without a key, and the watch.
    etcd_network_client_grpc_received_bytes_total: 6 + 6 + 3 + 5,
    [`grpc_server_started_total{${PUT}}`]: 3,
    [`grpc_server_handled_total{grpc_code="OK",${PUT}}`]: 2,
    [`grpc_server_handled_total{grpc_code="InvalidArgument",${PUT}}`]: 1,
    [`grpc_server_handling_seconds_bucket{${PUT},le="+Inf"}`]: 3,
    [`grpc_server_started_total{${WATCH}}`]: 1,
    [`grpc_server_handled_total{grpc_code="Canceled",${WATCH}}`]: 0,
  });
  for (const name of ['etcd_network_client_grpc_sent_bytes_total', 'process_resident_memory_bytes'])
    expect(Object.entries(first).find(([series]) => series.startsWith(name))?.[1]).toBeGreaterThan(0);

  await watch.body!.cancel();
  await until(() => cluster.learner.stores.gauges().kv_watches() === 0);
  await cluster.killProposer(await cluster.leaderOf(storeLog(1)));
  expect(await put('YQ==')).toBe(200);
  await until(() => (cluster.learner.replica.progress(storeLog(1))?.held ?? 0) > 0);
  const second = await scrape();
  expect(second[`grpc_server_handled_total{grpc_code="Canceled",${WATCH}}`]).toBe(1);
  expect(second['etcd_server_leader_changes_seen_total']).toBe(1);
  expect(second['etcd_disk_backend_commit_duration_seconds_count{role="learner",id="1"}']).toBeGreaterThan(0);

  for (const id of [1, 2]) await cluster.stopAcceptor(id);
  expect(await scrape()).toMatchObject({ etcd_server_has_leader: 0, etcd_server_is_leader: 0 });
});
