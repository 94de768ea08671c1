# Each alert fires in cluster `hurt` after a while, does not before, and never in cluster `calm`, which has the same series.
rule_files:
  - ../rules/recording.yaml
  - ../rules/alerts.yaml
evaluation_interval: 15s
tests:
  # SynodLearnerBehind, lag: a learner that stays behind; one that comes level in between keeps up.
  - interval: 15s
    input_series:
      - series: 'synod_learner_lag_slots{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '20000+0x60'
      - series: 'synod_learner_lag_slots{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '20000+0x4 100 20000+0x4 100 20000+0x4 100 20000+0x4 100 20000+0x4 100'
    alert_rule_test:
      - eval_time: 1m45s
        alertname: SynodLearnerBehind
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodLearnerBehind
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: lag
              namespace: shop
              synod_cluster: hurt
              role: 'learner'
              id: '1'
            exp_annotations:
              description: 'For minutes, learner 1 of cluster hurt has been at least 20k slots behind the votes. Reads there are delayed, and acceptors retain what it does not hold.'
              runbook_url: 'docs/run/alerts.md#synodlearnerbehind'
              summary: 'Learner 1 of cluster hurt is lagging'
  # SynodLearnerBehind, stuck: a learner with a log that misses slots and applies none; one whose log goes on at once is not stuck.
  - interval: 15s
    input_series:
      - series: 'synod_learner_stuck_logs{namespace="shop",synod_cluster="hurt",role="learner",id="2"}'
        values: '0+0x15 1+0x60'
      - series: 'synod_learner_stuck_logs{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '0+0x22 1+0x1 0+0x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodLearnerBehind
        exp_alerts: []
      - eval_time: 6m
        alertname: SynodLearnerBehind
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: stuck
              namespace: shop
              synod_cluster: hurt
              role: 'learner'
              id: '2'
            exp_annotations:
              description: 'Learner 2 of cluster hurt is missing slots in 1 of its logs, and has applied none of them for two minutes.'
              runbook_url: 'docs/run/alerts.md#synodlearnerbehind'
              summary: 'Learner 2 of cluster hurt is stuck'
  # SynodMemberSlow, transactions: five transactions in a hundred take more than 250 ms.
  - interval: 15s
    input_series:
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="hurt",role="learner",id="2",le="0.01"}'
        values: '0+90x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="calm",role="learner",id="2",le="0.01"}'
        values: '0+90x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="hurt",role="learner",id="2",le="0.1"}'
        values: '0+92x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="calm",role="learner",id="2",le="0.1"}'
        values: '0+99x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="hurt",role="learner",id="2",le="0.25"}'
        values: '0+95x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="calm",role="learner",id="2",le="0.25"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="hurt",role="learner",id="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="calm",role="learner",id="2",le="0.5"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="hurt",role="learner",id="2",le="+Inf"}'
        values: '0+100x80'
      - series: 'synod_learner_apply_seconds_bucket{namespace="shop",synod_cluster="calm",role="learner",id="2",le="+Inf"}'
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
              condition: transactions
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: 'In the last 5 minutes, one percent of the transactions of learner 2 in cluster hurt took 450ms or longer.'
              runbook_url: 'docs/run/alerts.md#synodmemberslow'
              summary: 'The disk of learner 2 of cluster hurt is slow'
  # SynodDigestMismatch: one mismatch is enough.
  - interval: 15s
    input_series:
      - series: 'synod_learner_digest_mismatches{namespace="shop",synod_cluster="hurt",role="learner",id="2"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_learner_digest_mismatches{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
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
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: "Learner 2 of cluster hurt found digests that differ from another learner's at the same slot (1 since its start)."
              runbook_url: 'docs/run/alerts.md#synoddigestmismatch'
              summary: "The state of learner 2 of cluster hurt differs from another learner's"
  # SynodStoreFull, nearly-full: nine tenths of the quota, or seven; a learner that serves no store has none.
  - interval: 15s
    input_series:
      - series: 'synod_learner_kv_bytes{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '500+0x8 900+0x60'
      - series: 'synod_learner_kv_bytes{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '700+0x80'
      - series: 'synod_learner_kv_bytes{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '0+0x80'
      - series: 'synod_learner_kv_bytes_max{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '1000+0x80'
      - series: 'synod_learner_kv_bytes_max{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '1000+0x80'
      - series: 'synod_learner_kv_bytes_max{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '0+0x80'
    alert_rule_test:
      - eval_time: 5m
        alertname: SynodStoreFull
        exp_alerts: []
      - eval_time: 9m
        alertname: SynodStoreFull
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: nearly-full
              namespace: shop
              synod_cluster: hurt
              id: '1'
            exp_annotations:
              description: 'The keys and values at learner 1 of cluster hurt use 90% of store.quota. Above the limit, the store takes no more until the alarm NOSPACE is switched off.'
              runbook_url: 'docs/run/alerts.md#synodstorefull'
              summary: 'The store for clients of etcd in cluster hurt is nearly full'
  # SynodLogStopped, stopped: a learner, and a proposer, at which logs go no further.
  - interval: 15s
    input_series:
      - series: 'synod_learner_stopped_logs{namespace="shop",synod_cluster="hurt",role="learner",id="2"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_proposer_stopped_logs{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '0+0x20 3+0x40'
      - series: 'synod_learner_stopped_logs{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '0+0x60'
      - series: 'synod_proposer_stopped_logs{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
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
              condition: stopped
              namespace: shop
              synod_cluster: hurt
              role: 'learner'
              id: '2'
            exp_annotations:
              description: '1 logs are stopped at learner 2 of cluster hurt. Other logs are not affected. synodctl status shows the causes and remedies.'
              runbook_url: 'docs/run/alerts.md#synodlogstopped'
              summary: 'Logs are stopped at learner 2 of cluster hurt'
  # SynodStoreFull, full: a store has the alarm, however small it is.
  - interval: 15s
    input_series:
      - series: 'synod_learner_kv_full{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_learner_kv_full{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodStoreFull
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodStoreFull
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: full
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'Stores of cluster hurt that have the alarm NOSPACE: 1. They refuse every put until somebody switches it off.'
              runbook_url: 'docs/run/alerts.md#synodstorefull'
              summary: 'A store of cluster hurt takes no new data'
  # SynodLearnerDiskNearlyFull: the learner says so for a minute.
  - interval: 15s
    input_series:
      - series: 'synod_learner_disk_nearly_full{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_learner_disk_nearly_full{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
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
              namespace: shop
              synod_cluster: hurt
              id: '1'
            exp_annotations:
              description: 'At learner 1 of cluster hurt, large logs wait for space, and a write to a store raises the alarm NOSPACE.'
              runbook_url: 'docs/run/alerts.md#synodlearnerdisknearlyfull'
              summary: 'The disk of learner 1 of cluster hurt is nearly full'
  # SynodBackupOld: a backup that stops after a minute, and a learner that restarts much later. One learner that hears of the
  # backup is enough, a restart beside a working backup is no fault, and a cluster may have none.
  - interval: 15s
    input_series: &backupStops
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+15x4 60+0x40 stale _x7 0+0x120'
      - series: 'synod_learner_backup_expected{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '1+0x45 stale _x7 1+0x120'
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0+15x39 0+0x7 720+15x120'
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '15+0x120'
      - series: 'synod_learner_backup_expected{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '1+0x120'
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="without",role="learner",id="1"}'
        values: '0+0x120'
      - series: 'synod_learner_backup_expected{namespace="shop",synod_cluster="without",role="learner",id="1"}'
        values: '0+0x120'
    alert_rule_test:
      - eval_time: 5m45s
        alertname: SynodBackupOld
        exp_alerts: []
      - eval_time: 11m45s
        alertname: SynodBackupOld
        exp_alerts: &backupOld
          - exp_labels:
              severity: warning
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'Cluster hurt is meant to have a backup, and none has reported a point to restore from the last five minutes. What was written since then is in no backup.'
              runbook_url: 'docs/run/alerts.md#synodbackupold'
              summary: 'The backup of cluster hurt is old'
  # SynodBackupOld stays after that restart.
  - interval: 15s
    input_series: *backupStops
    alert_rule_test:
      - eval_time: 13m
        alertname: SynodBackupOld
        exp_alerts: *backupOld
      - eval_time: 30m
        alertname: SynodBackupOld
        exp_alerts: *backupOld
  # SynodBackupOld: a backup that has never worked …
  - interval: 15s
    input_series: &backupNeverWorks
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x120'
      - series: 'synod_learner_backup_expected{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x39 1+0x39 0+0x40'
    alert_rule_test:
      - eval_time: 12m
        alertname: SynodBackupOld
        exp_alerts: *backupOld
  # … until an operator withdraws it.
  - interval: 15s
    input_series: *backupNeverWorks
    alert_rule_test:
      - eval_time: 26m
        alertname: SynodBackupOld
        exp_alerts: []
  # SynodBackupFailing: snapshots fail while segments go on. A learner whose last report is old does not count.
  - interval: 15s
    input_series:
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+15x60'
      - series: 'synod_learner_backup_failing{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '1+0x60'
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0+15x60'
      - series: 'synod_learner_backup_failing{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '1+0x8 0+0x52'
      - series: 'synod_learner_backup_timestamp_seconds{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '15+0x60'
      - series: 'synod_learner_backup_failing{namespace="shop",synod_cluster="calm",role="learner",id="2"}'
        values: '1+0x60'
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodBackupFailing
        exp_alerts: []
      - eval_time: 6m
        alertname: SynodBackupFailing
        exp_alerts:
          - exp_labels:
              severity: warning
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'For five minutes, synod backup has reported a failure for cluster hurt, such as a snapshot for which its disk has no room. synodctl status shows the cause.'
              runbook_url: 'docs/run/alerts.md#synodbackupfailing'
              summary: 'The backup of cluster hurt fails'
