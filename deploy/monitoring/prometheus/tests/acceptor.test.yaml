# Each alert fires in cluster `hurt` after a while, does not before, and never in cluster `calm`, which has the same series.
rule_files:
  - ../rules/recording.yaml
  - ../rules/alerts.yaml
evaluation_interval: 15s
tests:
  # SynodMemberSlow, fsync: five syncs in a hundred take more than 100 ms; an acceptor that syncs nothing is not slow.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",le="0.01"}'
        values: '0+90x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="2",le="0.01"}'
        values: '0+95x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",le="0.1"}'
        values: '0+95x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="2",le="0.1"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="2",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="2",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="3",le="0.1"}'
        values: '0+0x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="3",le="0.1"}'
        values: '0+0x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="hurt",role="acceptor",id="3",le="+Inf"}'
        values: '0+0x80'
      - series: 'synod_acceptor_fsync_seconds_bucket{namespace="shop",synod_cluster="calm",role="acceptor",id="3",le="+Inf"}'
        values: '0+0x80'
    alert_rule_test:
      - eval_time: 9m
        alertname: SynodMemberSlow
        exp_alerts: []
      - eval_time: 17m
        alertname: SynodMemberSlow
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: fsync
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: 'In the last 5 minutes, one percent of the syncs of acceptor 2 in cluster hurt took 220ms or longer. An acceptor sends a vote only after its sync.'
              runbook_url: 'docs/run/alerts.md#synodmemberslow'
              summary: 'The disk of acceptor 2 of cluster hurt is slow'
  # SynodMemberSlow, votes: one acceptor far above the middle; where all are equally far away, none is slower.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="1",le="0.01"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="1",le="0.01"}'
        values: '0+0x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="1",le="0.1"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="1",le="0.1"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="1",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="1",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="1",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="1",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="1",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="1",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="2",le="0.01"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="2",le="0.01"}'
        values: '0+0x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="2",le="0.1"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="2",le="0.1"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="2",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="2",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="2",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="2",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3",le="0.01"}'
        values: '0+0x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3",le="0.01"}'
        values: '0+0x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3",le="0.1"}'
        values: '0+0x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3",le="0.1"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_proposer_accept_seconds_bucket{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3",le="+Inf"}'
        values: '0+100x80'
    alert_rule_test:
      - eval_time: 9m
        alertname: SynodMemberSlow
        exp_alerts: []
      - eval_time: 17m
        alertname: SynodMemberSlow
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: votes
              namespace: shop
              synod_cluster: hurt
              acceptor: '3'
            exp_annotations:
              description: 'The votes of acceptor 3 in cluster hurt take 25.5 times as long as those of the median acceptor (95th percentile over 5 minutes). Nobody waits for it while the others have a quorum.'
              runbook_url: 'docs/run/alerts.md#synodmemberslow'
              summary: 'Acceptor 3 of cluster hurt is slower than the others'
  # SynodJournalFull, nearly-full: nine tenths of the limit, or seven.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_journal_bytes{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '500+0x8 900+0x60'
      - series: 'synod_acceptor_journal_bytes{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '700+0x60'
      - series: 'synod_acceptor_journal_bytes_max{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '1000+0x80'
      - series: 'synod_acceptor_journal_bytes_max{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '1000+0x80'
    alert_rule_test:
      - eval_time: 5m
        alertname: SynodJournalFull
        exp_alerts: []
      - eval_time: 9m
        alertname: SynodJournalFull
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: nearly-full
              namespace: shop
              synod_cluster: hurt
              id: '1'
            exp_annotations:
              description: 'Acceptor 1 of cluster hurt uses 90% of journal.bytes.max. It drops values that enough learner disks hold. Above the limit, it refuses new slots.'
              runbook_url: 'docs/run/alerts.md#synodjournalfull'
              summary: 'The journal of acceptor 1 of cluster hurt is nearly full'
  # SynodJournalFull, full: a journal without room.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_journal_has_room{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '1+0x8 0+0x40'
      - series: 'synod_acceptor_journal_has_room{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '1+0x60'
    alert_rule_test:
      - eval_time: 2m15s
        alertname: SynodJournalFull
        exp_alerts: []
      - eval_time: 3m
        alertname: SynodJournalFull
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: full
              namespace: shop
              synod_cluster: hurt
              id: '1'
            exp_annotations:
              description: 'The journal of acceptor 1 in cluster hurt has reached journal.bytes.max, or its disk is full. If this affects too many acceptors, proposals are refused with RESOURCE_EXHAUSTED.'
              runbook_url: 'docs/run/alerts.md#synodjournalfull'
              summary: 'Acceptor 1 of cluster hurt refuses new slots'
  # SynodOverloaded, accepts: one refused Accept a second for want of room; refusals for a leader are the protocol at work.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="hurt",role="acceptor",id="1",phase="accept",reason="busy"}'
        values: '0+10x80'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="calm",role="acceptor",id="1",phase="accept",reason="busy"}'
        values: '0+0x80'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="hurt",role="acceptor",id="1",phase="accept",reason="space"}'
        values: '0+5x80'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="calm",role="acceptor",id="1",phase="accept",reason="space"}'
        values: '0+0x80'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="hurt",role="acceptor",id="1",phase="accept",reason="led"}'
        values: '0+0x80'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="calm",role="acceptor",id="1",phase="accept",reason="led"}'
        values: '0+50x80'
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodOverloaded
        exp_alerts: []
      - eval_time: 12m
        alertname: SynodOverloaded
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: accepts
              namespace: shop
              synod_cluster: hurt
              id: '1'
            exp_annotations:
              description: 'In the last 5 minutes, acceptor 1 of cluster hurt refused 1.0 Accepts per second: more data waits for its disk than its memory budget allows, the disk is full, or a log has used its quota of the journal.'
              runbook_url: 'docs/run/alerts.md#synodoverloaded'
              summary: 'Acceptor 1 of cluster hurt refuses Accepts for lack of space or time'
  # SynodTooManyLogs: the same number of logs is many for a small limit only.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_logs{namespace="shop",synod_cluster="hurt",role="acceptor",id="2"}'
        values: '0+0x8 24300+0x40'
      - series: 'synod_acceptor_logs_max{namespace="shop",synod_cluster="hurt",role="acceptor",id="2"}'
        values: '27000+0x49'
      - series: 'synod_acceptor_logs{namespace="shop",synod_cluster="calm",role="acceptor",id="2"}'
        values: '0+0x8 24300+0x40'
      - series: 'synod_acceptor_logs_max{namespace="shop",synod_cluster="calm",role="acceptor",id="2"}'
        values: '100000+0x49'
    alert_rule_test:
      - eval_time: 5m
        alertname: SynodTooManyLogs
        exp_alerts: []
      - eval_time: 9m
        alertname: SynodTooManyLogs
        exp_alerts:
          - exp_labels:
              severity: warning
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: 'Acceptor 2 of cluster hurt has 90% of the logs and decrees that it takes (logs.max). At the limit, it refuses new ones.'
              runbook_url: 'docs/run/alerts.md#synodtoomanylogs'
              summary: 'Acceptor 2 of cluster hurt has nearly reached logs.max'
  # SynodJournalFull, log-quota: a log has used its part for minutes; a moment is not enough.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_refused_logs{namespace="shop",synod_cluster="hurt",role="acceptor",id="2"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_acceptor_refused_logs{namespace="shop",synod_cluster="calm",role="acceptor",id="2"}'
        values: '0+0x8 1+0x4 0+0x40'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodJournalFull
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodJournalFull
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: log-quota
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: 'At acceptor 2 of cluster hurt, some logs have used their quota of the journal: 1. If this affects too many acceptors, their proposals are refused, and writes to their stores time out.'
              runbook_url: 'docs/run/alerts.md#synodjournalfull'
              summary: 'Acceptor 2 of cluster hurt refuses new slots of some logs'
