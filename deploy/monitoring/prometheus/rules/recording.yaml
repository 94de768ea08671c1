# Recording rules: expressions that alerts and dashboards use often. Names are LEVEL:METRIC:OPERATION. All are per `namespace` and
# `synod_cluster`, which the scrape configuration adds; both may be missing if Prometheus reads a single cluster.
# `>= 0` drops the NaN of an empty
# histogram, and `> 0` under a division drops series without any events.
groups:
  - name: synod-recording
    rules:
      - record: cluster_protocol_outcome:synod_proposer_proposals:rate5m
        expr: sum by (namespace, synod_cluster, protocol, outcome) (rate(synod_proposer_proposals_total[5m]))

      - record: cluster_phase_protocol_result:synod_proposer_quorums:rate5m
        expr: sum by (namespace, synod_cluster, phase, protocol, result) (rate(synod_proposer_quorums_total[5m]))

      - record: cluster:synod_proposer_timeouts:ratio5m
        expr: |-
          sum by (namespace, synod_cluster) (cluster_protocol_outcome:synod_proposer_proposals:rate5m{protocol!="probe",outcome="timeout"})
          / (sum by (namespace, synod_cluster) (cluster_protocol_outcome:synod_proposer_proposals:rate5m{protocol!="probe"}) > 0)

      - record: cluster:synod_proposer_refusals:ratio5m
        expr: |-
          sum by (namespace, synod_cluster) (cluster_protocol_outcome:synod_proposer_proposals:rate5m{protocol!="probe",outcome="refused"})
          / (sum by (namespace, synod_cluster) (cluster_protocol_outcome:synod_proposer_proposals:rate5m{protocol!="probe"}) > 0)

      - record: cluster:synod_proposer_collisions:ratio5m
        expr: |-
          sum by (namespace, synod_cluster) (rate(synod_proposer_collisions_total[5m]))
          / (sum by (namespace, synod_cluster) (rate(synod_proposer_fast_seconds_count[5m])) > 0)

      - record: cluster_acceptor:synod_proposer_promise_seconds:p95_5m
        expr: histogram_quantile(0.95, sum by (namespace, synod_cluster, acceptor, le) (rate(synod_proposer_promise_seconds_bucket[5m]))) >= 0

      - record: cluster_acceptor:synod_proposer_accept_seconds:p95_5m
        expr: histogram_quantile(0.95, sum by (namespace, synod_cluster, acceptor, le) (rate(synod_proposer_accept_seconds_bucket[5m]))) >= 0

      - record: cluster_id:synod_acceptor_fsync_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (namespace, synod_cluster, id, le) (rate(synod_acceptor_fsync_seconds_bucket[5m]))) >= 0

      - record: cluster_id:synod_learner_apply_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (namespace, synod_cluster, id, le) (rate(synod_learner_apply_seconds_bucket[5m]))) >= 0

      - record: cluster_id:synod_acceptor_journal_used:ratio
        expr: |-
          max by (namespace, synod_cluster, id) (synod_acceptor_journal_bytes)
          / max by (namespace, synod_cluster, id) (synod_acceptor_journal_bytes_max)
