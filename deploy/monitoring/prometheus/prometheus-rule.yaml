# Made from rules/*.yaml by npm run dashboards.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: synod
  labels:
    app.kubernetes.io/part-of: synod
spec:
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
    - name: synod-alerts
      rules:
        - alert: SynodNoQuorum
          expr: sum by (namespace, synod_cluster) (increase(synod_proposer_proposals_total{protocol="probe",outcome="chosen"}[90s])) == 0
          for: 30s
          labels:
            severity: critical
            condition: probes
          annotations:
            summary: No probe is chosen in cluster {{ $labels.synod_cluster }}
            description: No proposer of cluster {{ $labels.synod_cluster }} got a probe chosen in the last 90 seconds, although each tries every 10 s. Proposals fail, unless a leader goes on with a smaller phase-2 quorum. Linearizable reads fail if learners reach no phase-1 quorum. Values that were already chosen are safe.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodnoquorum'
        - alert: SynodNoQuorum
          expr: max by (namespace, synod_cluster, phase) (synod_proposer_quorum_connected) == 0
          for: 20s
          labels:
            severity: critical
            condition: connections
          annotations:
            summary: Too few acceptors are connected in cluster {{ $labels.synod_cluster }}
            description: 'No proposer of cluster {{ $labels.synod_cluster }} is connected to enough acceptors for the {{ $labels.phase }} phase. {{ with printf `sum(max by (acceptor) (synod_proposer_acceptor_connected{synod_cluster="%s"}))` $labels.synod_cluster | query }}Acceptors connected to some proposer: {{ . | first | value | humanize }}.{{ end }}'
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodnoquorum'
        - alert: SynodProposalsFailing
          expr: |-
            count by (namespace, synod_cluster) (up{job="synod"}) > 0
            unless on (namespace, synod_cluster)
            count by (namespace, synod_cluster) (synod_proposer_ready) > 0
          for: 1m
          labels:
            severity: critical
            condition: no-proposer
          annotations:
            summary: Cluster {{ $labels.synod_cluster }} has no proposer
            description: Prometheus reads members of cluster {{ $labels.synod_cluster }} ({{ $value | humanize }}), but no proposer has answered for a minute. Proposals fail, and alerts based on the metrics of proposers cannot fire.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodproposalsfailing'
        - alert: SynodProposalsFailing
          expr: max by (namespace, synod_cluster) (synod_proposer_learners_reachable) == 0
          for: 1m
          labels:
            severity: critical
            condition: no-learner
          annotations:
            summary: No proposer reaches a learner in cluster {{ $labels.synod_cluster }}
            description: For a minute, no proposer of cluster {{ $labels.synod_cluster }} has reached any learner. New leaders cannot start. If the learners are down, journals are not trimmed either.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodproposalsfailing'
        - alert: SynodProposalsFailing
          expr: max by (namespace, synod_cluster) (synod_proposer_leaderless_logs) > 0
          for: 30s
          labels:
            severity: critical
            condition: no-leader
          annotations:
            summary: Logs of cluster {{ $labels.synod_cluster }} wait for a leader
            description: For 30 s, proposals have been waiting in logs ({{ $value | humanize }}) of cluster {{ $labels.synod_cluster }} that have no leader. Normally, a leader is found within a second.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodproposalsfailing'
        - alert: SynodProposalsFailing
          expr: cluster:synod_proposer_timeouts:ratio5m > 0.01
          for: 2m
          labels:
            severity: critical
            condition: timeouts
          annotations:
            summary: Proposals time out in cluster {{ $labels.synod_cluster }}
            description: "{{ $value | humanizePercentage }} of the proposals of cluster {{ $labels.synod_cluster }} reached their deadline in the last 5 minutes, with outcome none or unknown."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodproposalsfailing'
        - alert: SynodProposalsFailing
          expr: cluster:synod_proposer_refusals:ratio5m > 0.01
          for: 2m
          labels:
            severity: warning
            condition: refusals
          annotations:
            summary: Proposals are refused in cluster {{ $labels.synod_cluster }}
            description: "{{ $value | humanizePercentage }} of the proposals of cluster {{ $labels.synod_cluster }} were refused in the last 5 minutes, because of too much load, full journals or invalid requests."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodproposalsfailing'
        - alert: SynodMemberDown
          expr: up{job="synod"} == 0
          for: 1m
          labels:
            severity: warning
            condition: scrape
          annotations:
            summary: Prometheus cannot read {{ $labels.instance }} of cluster {{ $labels.synod_cluster }}
            description: For a minute, Prometheus could not read /metrics of {{ $labels.instance }} in cluster {{ $labels.synod_cluster }}. The process is down, blocked, or cut off from Prometheus.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberdown'
        - alert: SynodMemberDown
          expr: max by (namespace, synod_cluster, acceptor) (synod_proposer_acceptor_connected) == 0
          for: 1m
          labels:
            severity: warning
            condition: acceptor
          annotations:
            summary: No proposer reaches acceptor {{ $labels.acceptor }} of cluster {{ $labels.synod_cluster }}
            description: For a minute, no proposer of cluster {{ $labels.synod_cluster }} has been connected to acceptor {{ $labels.acceptor }}, or the acceptor refuses to take part. The others continue while they have a quorum.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberdown'
        - alert: SynodMemberDown
          expr: |-
            sum by (namespace, synod_cluster, id) (increase(synod_proposer_proposals_total{protocol="probe",outcome="chosen"}[90s])) == 0
            and on (namespace, synod_cluster)
            sum by (namespace, synod_cluster) (increase(synod_proposer_proposals_total{protocol="probe",outcome="chosen"}[90s])) > 0
          for: 1m
          labels:
            severity: warning
            condition: proposer
          annotations:
            summary: Proposer {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is partitioned
            description: Proposer {{ $labels.id }} of cluster {{ $labels.synod_cluster }} got no probe chosen in the last 90 seconds, while others did. Clients that reach only this proposer get no answers.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberdown'
        - alert: SynodMemberDown
          expr: min by (namespace, synod_cluster) (synod_acceptor_holders_missing) > 0
          for: 5m
          labels:
            severity: warning
            condition: learners
          annotations:
            summary: Too few learners follow the acceptors of cluster {{ $labels.synod_cluster }}
            description: "For five minutes, every acceptor of cluster {{ $labels.synod_cluster }} has had too few learners with all trimmed values (missing: {{ $value | humanize }}). Journals are not trimmed, and the cluster survives fewer losses than its acceptors would."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberdown'
        - alert: SynodMemberDown
          expr: max by (namespace, synod_cluster, role, id) (changes(process_start_time_seconds{job="synod"}[15m])) > 3
          labels:
            severity: warning
            condition: restarts
          annotations:
            summary: "{{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} keeps restarting"
            description: '{{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} started {{ $value | printf "%.0f" }} times in the last 15 minutes.'
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberdown'
        - alert: SynodAcceptorNotVoting
          expr: |-
            max by (namespace, synod_cluster, id) (synod_acceptor_speaks) == 0
            unless
            max by (namespace, synod_cluster, id) (synod_acceptor_spare) > 0
          for: 1m
          labels:
            severity: critical
            condition: disk-in-doubt
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} refuses to take part
            description: For a minute, acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} has neither promised nor voted, because it is not sure that its disk is complete. Its log output and its readiness check say why.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodacceptornotvoting'
        - alert: SynodAcceptorNotVoting
          expr: max by (namespace, synod_cluster, id) (synod_acceptor_spare) > 0
          for: 10m
          labels:
            severity: warning
            condition: standby
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} waits to become a member
            description: For ten minutes, acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} has been running without being a member. Its disk is new, or it was removed. Its readiness check says which.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodacceptornotvoting'
        - alert: SynodNotReady
          expr: |-
            max by (namespace, synod_cluster, role, id) ({__name__=~"synod_(acceptor|proposer|learner)_ready"}) == 0
            unless
            max by (namespace, synod_cluster, role, id) (synod_acceptor_complete) == 0
          for: 2m
          labels:
            severity: warning
            condition: readiness
          annotations:
            summary: "{{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is not ready"
            description: For two minutes, /readyz of {{ $labels.role }} {{ $labels.id }} in cluster {{ $labels.synod_cluster }} has not returned 200. It names the failed check.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodnotready'
        - alert: SynodNotReady
          expr: |-
            max by (namespace, synod_cluster, id) (synod_acceptor_complete) == 0
            and
            max by (namespace, synod_cluster, id) (synod_acceptor_spare) == 0
            and
            max by (namespace, synod_cluster, id) (synod_acceptor_configuration) > 1
          for: 10m
          labels:
            severity: warning
            condition: state-transfer
          annotations:
            summary: A change of acceptors does not finish in cluster {{ $labels.synod_cluster }}
            description: For ten minutes, acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} has been copying logs. Until it has all, it depends on the disks of other acceptors, also of those that were removed.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodnotready'
        - alert: SynodMemberSlow
          expr: cluster_id:synod_acceptor_fsync_seconds:p99_5m > 0.1
          for: 10m
          labels:
            severity: warning
            condition: fsync
          annotations:
            summary: The disk of acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is slow
            description: In the last 5 minutes, one percent of the syncs of acceptor {{ $labels.id }} in cluster {{ $labels.synod_cluster }} took {{ $value | humanizeDuration }} or longer. An acceptor sends a vote only after its sync.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberslow'
        - alert: SynodMemberSlow
          expr: cluster_id:synod_learner_apply_seconds:p99_5m > 0.25
          for: 10m
          labels:
            severity: warning
            condition: transactions
          annotations:
            summary: The disk of learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is slow
            description: In the last 5 minutes, one percent of the transactions of learner {{ $labels.id }} in cluster {{ $labels.synod_cluster }} took {{ $value | humanizeDuration }} or longer.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberslow'
        - alert: SynodMemberSlow
          expr: |-
            cluster_acceptor:synod_proposer_accept_seconds:p95_5m / on (namespace, synod_cluster) group_left () quantile by (namespace, synod_cluster) (0.5, cluster_acceptor:synod_proposer_accept_seconds:p95_5m) > 4
            and
            cluster_acceptor:synod_proposer_accept_seconds:p95_5m > 0.05
          for: 10m
          labels:
            severity: warning
            condition: votes
          annotations:
            summary: Acceptor {{ $labels.acceptor }} of cluster {{ $labels.synod_cluster }} is slower than the others
            description: The votes of acceptor {{ $labels.acceptor }} in cluster {{ $labels.synod_cluster }} take {{ $value | printf "%.1f" }} times as long as those of the median acceptor (95th percentile over 5 minutes). Nobody waits for it while the others have a quorum.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberslow'
        - alert: SynodMemberSlow
          expr: max by (namespace, synod_cluster, role, id) (max_over_time({__name__=~"synod_(acceptor|proposer|learner)_event_loop_lag_seconds"}[1m])) > 0.5
          for: 3m
          labels:
            severity: warning
            condition: event-loop
          annotations:
            summary: "{{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is blocked repeatedly"
            description: In each of the last minutes, {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} was blocked for up to {{ $value | humanizeDuration }}. Above half a second, proposers take one another for dead.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberslow'
        - alert: SynodMemberSlow
          expr: (sum by (namespace, synod_cluster) (increase(synod_proposer_leader_changes_total{change="taken"}[10m])) - sum by (namespace, synod_cluster) (increase(synod_proposer_leader_changes_total{change="resigned"}[10m]))) / clamp_min(max_over_time(sum by (namespace, synod_cluster) (synod_proposer_led_logs)[10m:15s]), 1) > 4
          labels:
            severity: warning
            condition: elections
          annotations:
            summary: Leaders change too often in cluster {{ $labels.synod_cluster }}
            description: In the last 10 minutes, each log with a leader in cluster {{ $labels.synod_cluster }} got a new one {{ $value | printf "%.1f" }} times on average, not counting moves by operators. Each change delays clients by some hundred milliseconds.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodmemberslow'
        - alert: SynodOverloaded
          expr: max by (namespace, synod_cluster, id) (synod_proposer_pending) / max by (namespace, synod_cluster, id) (synod_proposer_pending_max) > 0.8
          for: 1m
          labels:
            severity: warning
            condition: proposals
          annotations:
            summary: Proposer {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is close to its limit of proposals
            description: Proposer {{ $labels.id }} of cluster {{ $labels.synod_cluster }} holds {{ $value | humanizePercentage }} of proposals.in-flight.max. Above the limit, it refuses proposals.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodoverloaded'
        - alert: SynodOverloaded
          expr: sum by (namespace, synod_cluster, id) (rate(synod_acceptor_rejects_total{reason=~"busy|space"}[5m])) > 0.1
          for: 5m
          labels:
            severity: warning
            condition: accepts
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} refuses Accepts for lack of space or time
            description: 'In the last 5 minutes, acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} refused {{ $value | printf "%.1f" }} Accepts per second: more data waits for its disk than its memory budget allows, the disk is full, or a log has used its quota of the journal.'
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodoverloaded'
        - alert: SynodLearnerBehind
          expr: min_over_time(synod_learner_lag_slots[2m]) > 10000
          for: 2m
          labels:
            severity: warning
            condition: lag
          annotations:
            summary: Learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is lagging
            description: For minutes, learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} has been at least {{ $value | humanize }} slots behind the votes. Reads there are delayed, and acceptors retain what it does not hold.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodlearnerbehind'
        - alert: SynodLearnerBehind
          expr: synod_learner_stuck_logs > 0
          for: 1m
          labels:
            severity: warning
            condition: stuck
          annotations:
            summary: Learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is stuck
            description: Learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is missing slots in {{ $value | humanize }} of its logs, and has applied none of them for two minutes.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodlearnerbehind'
        - alert: SynodJournalFull
          expr: cluster_id:synod_acceptor_journal_used:ratio > 0.8
          for: 5m
          labels:
            severity: warning
            condition: nearly-full
          annotations:
            summary: The journal of acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is nearly full
            description: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} uses {{ $value | humanizePercentage }} of journal.bytes.max. It drops values that enough learner disks hold. Above the limit, it refuses new slots.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodjournalfull'
        - alert: SynodJournalFull
          expr: max by (namespace, synod_cluster, id) (synod_acceptor_journal_has_room) == 0
          for: 30s
          labels:
            severity: critical
            condition: full
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} refuses new slots
            description: The journal of acceptor {{ $labels.id }} in cluster {{ $labels.synod_cluster }} has reached journal.bytes.max, or its disk is full. If this affects too many acceptors, proposals are refused with RESOURCE_EXHAUSTED.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodjournalfull'
        - alert: SynodJournalFull
          expr: max by (namespace, synod_cluster, id) (synod_acceptor_refused_logs) > 0
          for: 2m
          labels:
            severity: critical
            condition: log-quota
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} refuses new slots of some logs
            description: "At acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }}, some logs have used their quota of the journal: {{ $value | humanize }}. If this affects too many acceptors, their proposals are refused, and writes to their stores time out."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodjournalfull'
        - alert: SynodJournalFull
          expr: |-
            min by (namespace, synod_cluster) (
              clamp_min(0.45 * synod_acceptor_journal_bytes_max - synod_acceptor_journal_bytes, 0)
                / clamp_min(deriv(synod_acceptor_journal_bytes[15m]), 1)
            ) < 604800
            and
            min by (namespace, synod_cluster) (synod_acceptor_holders_missing) > 0
          for: 2m
          labels:
            severity: warning
            condition: growing
          annotations:
            summary: The journals of cluster {{ $labels.synod_cluster }} last for {{ $value | humanizeDuration }}
            description: Acceptors of cluster {{ $labels.synod_cluster }} cannot trim, because too few learners run, or none outside one zone. At the present rate, writes to a busy log or store may stop in {{ $value | humanizeDuration }}.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodjournalfull'
        - alert: SynodZoneNeeded
          expr: |-
            max by (namespace, synod_cluster, zone_name) (synod_acceptor_zone_may_fail) == 0
            and on (namespace, synod_cluster)
            count by (namespace, synod_cluster) (max by (namespace, synod_cluster, zone_name) (synod_acceptor_zone_may_fail)) >= 3
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: Cluster {{ $labels.synod_cluster }} would not survive the loss of zone {{ $labels.zone_name }}
            description: For ten minutes, cluster {{ $labels.synod_cluster }} has depended on zone {{ $labels.zone_name }} for its quorum, for its last proposer or learner, or for values that only learners there hold.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodzoneneeded'
        - alert: SynodLearnerDiskNearlyFull
          expr: max by (namespace, synod_cluster, id) (synod_learner_disk_nearly_full) > 0
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: The disk of learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} is nearly full
            description: At learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }}, large logs wait for space, and a write to a store raises the alarm NOSPACE.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodlearnerdisknearlyfull'
        - alert: SynodStoreFull
          expr: max by (namespace, synod_cluster, id) (synod_learner_kv_bytes) / max by (namespace, synod_cluster, id) (synod_learner_kv_bytes_max) > 0.8
          for: 5m
          labels:
            severity: warning
            condition: nearly-full
          annotations:
            summary: The store for clients of etcd in cluster {{ $labels.synod_cluster }} is nearly full
            description: The keys and values at learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} use {{ $value | humanizePercentage }} of store.quota. Above the limit, the store takes no more until the alarm NOSPACE is switched off.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodstorefull'
        - alert: SynodStoreFull
          expr: max by (namespace, synod_cluster) (synod_learner_kv_full) > 0
          for: 30s
          labels:
            severity: critical
            condition: full
          annotations:
            summary: A store of cluster {{ $labels.synod_cluster }} takes no new data
            description: "Stores of cluster {{ $labels.synod_cluster }} that have the alarm NOSPACE: {{ $value | humanize }}. They refuse every put until somebody switches it off."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodstorefull'
        - alert: SynodTooManyLogs
          expr: max by (namespace, synod_cluster, id) (synod_acceptor_logs / synod_acceptor_logs_max) >= 0.8
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} has nearly reached logs.max
            description: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} has {{ $value | humanizePercentage }} of the logs and decrees that it takes (logs.max). At the limit, it refuses new ones.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodtoomanylogs'
        - alert: SynodLogStopped
          expr: max by (namespace, synod_cluster, role, id) (synod_learner_stopped_logs or synod_proposer_stopped_logs) > 0
          labels:
            severity: critical
            condition: stopped
          annotations:
            summary: Logs are stopped at {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }}
            description: "{{ $value | humanize }} logs are stopped at {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }}. Other logs are not affected. synodctl status shows the causes and remedies."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodlogstopped'
        - alert: SynodLogStopped
          expr: sum by (namespace, synod_cluster, id) (increase(synod_acceptor_rejects_total{reason="conflict"}[10m])) > 0
          labels:
            severity: critical
            condition: vote-conflict
          annotations:
            summary: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} received two values at one classic ballot
            description: Acceptor {{ $labels.id }} of cluster {{ $labels.synod_cluster }} refused Accepts ({{ $value | printf "%.0f" }} in the last 10 minutes) because it had voted for another value at the same ballot. A correct proposer never sends two.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodlogstopped'
        - alert: SynodDigestMismatch
          expr: max by (namespace, synod_cluster, id) (synod_learner_digest_mismatches) > 0
          labels:
            severity: critical
          annotations:
            summary: The state of learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} differs from another learner's
            description: Learner {{ $labels.id }} of cluster {{ $labels.synod_cluster }} found digests that differ from another learner's at the same slot ({{ $value | humanize }} since its start).
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synoddigestmismatch'
        - alert: SynodCertificateExpires
          expr: |-
            max by (namespace, synod_cluster, role, id) (last_over_time({__name__=~"synod_(acceptor|proposer|learner)_certificate_expiry_timestamp_seconds"}[1d])) > 0
            and
            max by (namespace, synod_cluster, role, id) (last_over_time({__name__=~"synod_(acceptor|proposer|learner)_certificate_expiry_timestamp_seconds"}[1d])) - time() < 1209600
          labels:
            severity: warning
            condition: soon
          annotations:
            summary: The certificate of {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} expires within 14 days
            description: "{{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} uses a certificate that is valid until {{ $value | humanizeTimestamp }}. It should have been renewed by now."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodcertificateexpires'
        - alert: SynodCertificateExpires
          expr: |-
            max by (namespace, synod_cluster, role, id) (last_over_time({__name__=~"synod_(acceptor|proposer|learner)_certificate_expiry_timestamp_seconds"}[1d])) > 0
            and
            max by (namespace, synod_cluster, role, id) (last_over_time({__name__=~"synod_(acceptor|proposer|learner)_certificate_expiry_timestamp_seconds"}[1d])) - time() < 86400
          labels:
            severity: critical
            condition: today
          annotations:
            summary: The certificate of {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} expires within a day, or has expired
            description: "{{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }} uses a certificate that is valid until {{ $value | humanizeTimestamp }}. After that, it gets no new connections to other members, clients or Prometheus."
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodcertificateexpires'
        - alert: SynodBackupOld
          expr: |-
            time() - max by (namespace, synod_cluster) (max_over_time(synod_learner_backup_timestamp_seconds[5m])) > 300
            and
            max by (namespace, synod_cluster) (max_over_time(synod_learner_backup_expected[5m])) == 1
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: The backup of cluster {{ $labels.synod_cluster }} is old
            description: Cluster {{ $labels.synod_cluster }} is meant to have a backup, and none has reported a point to restore from the last five minutes. What was written since then is in no backup.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodbackupold'
        - alert: SynodBackupFailing
          expr: |-
            max by (namespace, synod_cluster) (synod_learner_backup_failing and topk by (namespace, synod_cluster) (1, synod_learner_backup_timestamp_seconds)) == 1
            and
            time() - max by (namespace, synod_cluster) (synod_learner_backup_timestamp_seconds) <= 300
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: The backup of cluster {{ $labels.synod_cluster }} fails
            description: For five minutes, synod backup has reported a failure for cluster {{ $labels.synod_cluster }}, such as a snapshot for which its disk has no room. synodctl status shows the cause.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodbackupfailing'
        - alert: SynodFaultsOnPurpose
          expr: max by (namespace, synod_cluster, role, id) ({__name__=~"synod_(acceptor|proposer|learner)_faults_active"}) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: Faults are injected into {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }}
            description: For five minutes, faults (synodctl fault) have been active at {{ $labels.role }} {{ $labels.id }} of cluster {{ $labels.synod_cluster }}, now {{ $value | humanize }}. If others depend on the cluster, disable fault injection.
            runbook_url: '{{ or $externalLabels.synod_runbooks "docs/run/alerts.md" }}#synodfaultsonpurpose'
