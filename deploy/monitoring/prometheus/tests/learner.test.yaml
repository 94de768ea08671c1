# Each alert fires in cluster `hurt` after a while, does not before, and never in cluster `calm`, which has the same series.
rule_files:
  - ../rules/recording.yaml
  - ../rules/alerts.yaml
evaluation_interval: 15s
tests:
  # SynodLearnerLagging: a learner that stays behind; one that comes level in between keeps up.
  - interval: 15s
    input_series:
      - series: 'synod_learner_lag_slots{cluster="hurt",role="learner",id="1"}'
        values: '20000+0x60'
      - series: 'synod_learner_lag_slots{cluster="calm",role="learner",id="1"}'
        values: '20000+0x4 100 20000+0x4 100 20000+0x4 100 20000+0x4 100 20000+0x4 100'
    alert_rule_test:
      - eval_time: 1m45s
        alertname: SynodLearnerLagging
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodLearnerLagging
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: hurt
              role: 'learner'
              id: '1'
            exp_annotations:
              description: 'For minutes, learner 1 of cluster hurt has been at least 20k slots behind the votes. Reads there are delayed, and acceptors retain what it does not hold.'
              runbook: 'docs/runbooks/learner-lagging.md'
              summary: 'Learner 1 of cluster hurt is lagging'
  # SynodLearnerStuck: a learner with a log that misses slots and applies none; one whose log goes on at once is not stuck.
  - interval: 15s
    input_series:
      - series: 'synod_learner_stuck_logs{cluster="hurt",role="learner",id="2"}'
        values: '0+0x15 1+0x60'
      - series: 'synod_learner_stuck_logs{cluster="calm",role="learner",id="2"}'
        values: '0+0x22 1+0x1 0+0x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodLearnerStuck
        exp_alerts: []
      - eval_time: 6m
        alertname: SynodLearnerStuck
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: hurt
              role: 'learner'
              id: '2'
            exp_annotations:
              description: 'Learner 2 of cluster hurt is missing slots in 1 of its logs, and has applied none of them for two minutes.'
              runbook: 'docs/runbooks/learner-stuck.md'
              summary: 'Learner 2 of cluster hurt is stuck'
  # SynodLearnerSlow: five transactions in a hundred take more than 250 ms.
  - interval: 15s
    input_series:
      - series: 'synod_learner_apply_seconds_bucket{cluster="hurt",role="learner",id="2",le="0.01"}'
        values: '0+90x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="calm",role="learner",id="2",le="0.01"}'
        values: '0+90x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="hurt",role="learner",id="2",le="0.1"}'
        values: '0+92x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="calm",role="learner",id="2",le="0.1"}'
        values: '0+99x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="hurt",role="learner",id="2",le="0.25"}'
        values: '0+95x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="calm",role="learner",id="2",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="hurt",role="learner",id="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="calm",role="learner",id="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="hurt",role="learner",id="2",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{cluster="calm",role="learner",id="2",le="+Inf"}'
        values: '0+100x80'
    alert_rule_test:
      - eval_time: 9m
        alertname: SynodLearnerSlow
        exp_alerts: []
      - eval_time: 17m
        alertname: SynodLearnerSlow
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: hurt
              id: '2'
            exp_annotations:
              description: 'In the last 5 minutes, one percent of the transactions of learner 2 in cluster hurt took 450ms or longer.'
              runbook: 'docs/runbooks/learner-slow.md'
              summary: 'The disk of learner 2 of cluster hurt is slow'
  # SynodLearnerTooSlowToFollow: a learner that never comes level with an acceptor, or does every few minutes.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_followers_behind{cluster="hurt",role="acceptor",id="1"}'
        values: '1+0x80'
      - series: 'synod_acceptor_followers_behind{cluster="calm",role="acceptor",id="1"}'
        values: '1+0x10 0 1+0x10 0 1+0x10 0 1+0x10 0 1+0x10'
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodLearnerTooSlowToFollow
        exp_alerts: []
      - eval_time: 11m
        alertname: SynodLearnerTooSlowToFollow
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: hurt
              id: '1'
            exp_annotations:
              description: 'For ten minutes, learners have been reading from the journal of acceptor 1 in cluster hurt instead of receiving its votes live: 1.'
              runbook: 'docs/runbooks/learner-too-slow-to-follow.md'
              summary: 'Learners cannot keep up with the votes of acceptor 1 of cluster hurt'
  # SynodDigestMismatch: one mismatch is enough.
  - interval: 15s
    input_series:
      - series: 'synod_learner_digest_mismatches{cluster="hurt",role="learner",id="2"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_learner_digest_mismatches{cluster="calm",role="learner",id="2"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: SynodDigestMismatch
        exp_alerts: []
      - eval_time: 3m
        alertname: SynodDigestMismatch
        exp_alerts:
          - exp_labels:
              severity: critical
              cluster: hurt
              id: '2'
            exp_annotations:
              description: "Learner 2 of cluster hurt found digests that differ from another learner's at the same slot (1 since its start; R11)."
              runbook: 'docs/runbooks/digest-mismatch.md'
              summary: "The state of learner 2 of cluster hurt differs from another learner's"
  # SynodKvNearlyFull: nine tenths of the quota, or seven; a learner that serves no store has none.
  - interval: 15s
    input_series:
      - series: 'synod_learner_kv_bytes{cluster="hurt",role="learner",id="1"}'
        values: '500+0x8 900+0x60'
      - series: 'synod_learner_kv_bytes{cluster="calm",role="learner",id="1"}'
        values: '700+0x80'
      - series: 'synod_learner_kv_bytes{cluster="calm",role="learner",id="2"}'
        values: '0+0x80'
      - series: 'synod_learner_kv_bytes_max{cluster="hurt",role="learner",id="1"}'
        values: '1000+0x80'
      - series: 'synod_learner_kv_bytes_max{cluster="calm",role="learner",id="1"}'
        values: '1000+0x80'
      - series: 'synod_learner_kv_bytes_max{cluster="calm",role="learner",id="2"}'
        values: '0+0x80'
    alert_rule_test:
      - eval_time: 5m
        alertname: SynodKvNearlyFull
        exp_alerts: []
      - eval_time: 9m
        alertname: SynodKvNearlyFull
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: hurt
              id: '1'
            exp_annotations:
              description: 'The keys and values at learner 1 of cluster hurt use 90% of store.quota. Above the limit, the store takes no more until the alarm NOSPACE is switched off.'
              runbook: 'docs/runbooks/kv-nearly-full.md'
              summary: 'The store for clients of etcd in cluster hurt is nearly full'
  # SynodLogStopped: a learner, and a proposer, at which logs go no further.
  - interval: 15s
    input_series:
      - series: 'synod_learner_stopped_logs{cluster="hurt",role="learner",id="2"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_proposer_stopped_logs{cluster="hurt",role="proposer",id="1"}'
        values: '0+0x20 3+0x40'
      - series: 'synod_learner_stopped_logs{cluster="calm",role="learner",id="2"}'
        values: '0+0x60'
      - series: 'synod_proposer_stopped_logs{cluster="calm",role="proposer",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: SynodLogStopped
        exp_alerts: []
      - eval_time: 3m
        alertname: SynodLogStopped
        exp_alerts:
          - exp_labels:
              severity: critical
              cluster: hurt
              role: 'learner'
              id: '2'
            exp_annotations:
              description: '1 logs are stopped at learner 2 of cluster hurt. Other logs are not affected. synodctl status shows the causes and remedies.'
              runbook: 'docs/runbooks/log-stopped.md'
              summary: 'Logs are stopped at learner 2 of cluster hurt'
  # SynodKvFull: a store has the alarm, however small it is.
  - interval: 15s
    input_series:
      - series: 'synod_learner_kv_full{cluster="hurt",role="learner",id="1"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_learner_kv_full{cluster="calm",role="learner",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodKvFull
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodKvFull
        exp_alerts:
          - exp_labels:
              severity: critical
              cluster: hurt
            exp_annotations:
              description: 'Stores of cluster hurt that have the alarm NOSPACE: 1. They refuse every put until somebody switches it off.'
              runbook: 'docs/runbooks/kv-full.md'
              summary: 'A store of cluster hurt takes no new data'
  # SynodLearnerDiskNearlyFull: the learner says so for a minute.
  - interval: 15s
    input_series:
      - series: 'synod_learner_disk_nearly_full{cluster="hurt",role="learner",id="1"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_learner_disk_nearly_full{cluster="calm",role="learner",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodLearnerDiskNearlyFull
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodLearnerDiskNearlyFull
        exp_alerts:
          - exp_labels:
              severity: warning
              cluster: hurt
              id: '1'
            exp_annotations:
              description: 'At learner 1 of cluster hurt, large logs wait for space, and a write to a store raises the alarm NOSPACE.'
              runbook: 'docs/runbooks/learner-disk-nearly-full.md'
              summary: 'The disk of learner 1 of cluster hurt is nearly full'
