# Each alert fires in cluster `hurt` after a while, does not before, and never in cluster `calm`, which has the same series.
rule_files:
  - ../rules/recording.yaml
  - ../rules/alerts.yaml
evaluation_interval: 15s
tests:
  # SynodMemberDown, scrape: a member that cannot be scraped; targets of others are not ours.
  - interval: 15s
    input_series:
      - series: 'up{namespace="shop",synod_cluster="hurt",job="synod",instance="127.0.0.1:8101"}'
        values: '1+0x8 0+0x40'
      - series: 'up{namespace="shop",synod_cluster="calm",job="synod",instance="127.0.0.1:8101"}'
        values: '1+0x60'
      - series: 'up{namespace="shop",synod_cluster="hurt",job="other",instance="127.0.0.1:9100"}'
        values: '0+0x60'
      - series: 'up{namespace="shop",synod_cluster="calm",job="other",instance="127.0.0.1:9100"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodMemberDown
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodMemberDown
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: scrape
              namespace: shop
              synod_cluster: hurt
              job: 'synod'
              instance: '127.0.0.1:8101'
            exp_annotations:
              description: 'For a minute, Prometheus could not read /metrics of 127.0.0.1:8101 in cluster hurt. The process is down, blocked, or cut off from Prometheus.'
              runbook_url: 'docs/run/alerts.md#synodmemberdown'
              summary: 'Prometheus cannot read 127.0.0.1:8101 of cluster hurt'
  # SynodMemberDown, acceptor: an acceptor that no proposer reaches; one that one of them reaches is up.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3"}'
        values: '1+0x8 0+0x40'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3"}'
        values: '0+0x60'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="2",acceptor="3"}'
        values: '1+0x8 0+0x40'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="calm",role="proposer",id="2",acceptor="3"}'
        values: '1+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodMemberDown
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodMemberDown
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: acceptor
              namespace: shop
              synod_cluster: hurt
              acceptor: '3'
            exp_annotations:
              description: 'For a minute, no proposer of cluster hurt has been connected to acceptor 3, or the acceptor refuses to take part. The others continue while they have a quorum.'
              runbook_url: 'docs/run/alerts.md#synodmemberdown'
              summary: 'No proposer reaches acceptor 3 of cluster hurt'
  # SynodAcceptorNotVoting, disk-in-doubt: an acceptor that stays silent; a start takes some seconds.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_speaks{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_speaks{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x3 1+0x60'
    alert_rule_test:
      - eval_time: 45s
        alertname: SynodAcceptorNotVoting
        exp_alerts: []
      - eval_time: 3m
        alertname: SynodAcceptorNotVoting
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: disk-in-doubt
              namespace: shop
              synod_cluster: hurt
              id: '3'
            exp_annotations:
              description: 'For a minute, acceptor 3 of cluster hurt has neither promised nor voted, because it is not sure that its disk is complete. Its log output and its readiness check say why.'
              runbook_url: 'docs/run/alerts.md#synodacceptornotvoting'
              summary: 'Acceptor 3 of cluster hurt refuses to take part'
  # SynodAcceptorNotVoting, standby: a standby that nobody takes in; one that is a member after five minutes passes. No other alert speaks of either.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_spare{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '1+0x60'
      - series: 'synod_acceptor_spare{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '1+0x20 0+0x40'
      - series: 'synod_acceptor_speaks{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_speaks{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x20 1+0x40'
      - series: 'synod_acceptor_complete{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_complete{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x22 1+0x38'
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x22 1+0x38'
      - series: 'synod_acceptor_configuration{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '2+0x60'
      - series: 'synod_acceptor_configuration{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '2+0x20 3+0x40'
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodAcceptorNotVoting
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodNotReady
        exp_alerts: []
      - eval_time: 9m
        alertname: SynodAcceptorNotVoting
        exp_alerts: []
      - eval_time: 12m
        alertname: SynodNotReady
        exp_alerts: []
      - eval_time: 12m
        alertname: SynodAcceptorNotVoting
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: standby
              namespace: shop
              synod_cluster: hurt
              id: '3'
            exp_annotations:
              description: 'For ten minutes, acceptor 3 of cluster hurt has been running without being a member. Its disk is new, or it was removed. Its readiness check says which.'
              runbook_url: 'docs/run/alerts.md#synodacceptornotvoting'
              summary: 'Acceptor 3 of cluster hurt waits to become a member'
  # SynodNotReady, state-transfer: a member that stays incomplete; five minutes of copying pass, and so does a cluster that has not formed.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_spare{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_spare{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_spare{namespace="shop",synod_cluster="new",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_complete{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_complete{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x20 1+0x40'
      - series: 'synod_acceptor_complete{namespace="shop",synod_cluster="new",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '0+0x20 1+0x40'
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="new",role="acceptor",id="3"}'
        values: '0+0x60'
      - series: 'synod_acceptor_configuration{namespace="shop",synod_cluster="hurt",role="acceptor",id="3"}'
        values: '2+0x60'
      - series: 'synod_acceptor_configuration{namespace="shop",synod_cluster="calm",role="acceptor",id="3"}'
        values: '2+0x60'
      - series: 'synod_acceptor_configuration{namespace="shop",synod_cluster="new",role="acceptor",id="3"}'
        values: '1+0x60'
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodNotReady
        exp_alerts: []
      - eval_time: 9m
        alertname: SynodNotReady
        exp_alerts: []
      - eval_time: 12m
        alertname: SynodNotReady
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: state-transfer
              namespace: shop
              synod_cluster: hurt
              id: '3'
            exp_annotations:
              description: 'For ten minutes, acceptor 3 of cluster hurt has been copying logs. Until it has all, it depends on the disks of other acceptors, also of those that were removed.'
              runbook_url: 'docs/run/alerts.md#synodnotready'
              summary: 'A change of acceptors does not finish in cluster hurt'
  # SynodNotReady, readiness: a member that stays not ready; a minute of it passes.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '1+0x60'
      - series: 'synod_acceptor_ready{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '1+0x60'
      - series: 'synod_proposer_ready{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '1+0x8 0+0x40'
      - series: 'synod_proposer_ready{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '1+0x8 0+0x4 1+0x40'
      - series: 'synod_learner_ready{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '1+0x60'
      - series: 'synod_learner_ready{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '1+0x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodNotReady
        exp_alerts: []
      - eval_time: 6m
        alertname: SynodNotReady
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: readiness
              namespace: shop
              synod_cluster: hurt
              role: 'proposer'
              id: '1'
            exp_annotations:
              description: 'For two minutes, /readyz of proposer 1 in cluster hurt has not returned 200. It names the failed check.'
              runbook_url: 'docs/run/alerts.md#synodnotready'
              summary: 'proposer 1 of cluster hurt is not ready'
  # SynodMemberDown, restarts: four starts within a quarter of an hour, or one; other jobs are not ours.
  - interval: 15s
    input_series:
      - series: 'process_start_time_seconds{namespace="shop",synod_cluster="hurt",job="synod",role="learner",id="1"}'
        values: '100+0x4 200+0x4 300+0x4 400+0x4 500+0x60'
      - series: 'process_start_time_seconds{namespace="shop",synod_cluster="calm",job="synod",role="learner",id="1"}'
        values: '100+0x20 200+0x60'
      - series: 'process_start_time_seconds{namespace="shop",synod_cluster="hurt",job="other",role="learner",id="9"}'
        values: '100+1x60'
      - series: 'process_start_time_seconds{namespace="shop",synod_cluster="calm",job="other",role="learner",id="9"}'
        values: '100+1x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodMemberDown
        exp_alerts: []
      - eval_time: 7m
        alertname: SynodMemberDown
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: restarts
              namespace: shop
              synod_cluster: hurt
              role: 'learner'
              id: '1'
            exp_annotations:
              description: 'learner 1 of cluster hurt started 4 times in the last 15 minutes.'
              runbook_url: 'docs/run/alerts.md#synodmemberdown'
              summary: 'learner 1 of cluster hurt keeps restarting'
  # SynodMemberSlow, event-loop: a process that stands still in every minute; once is not that.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_event_loop_lag_seconds{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '0.7+0x60'
      - series: 'synod_proposer_event_loop_lag_seconds{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '0.01+0x10 0.9 0.01+0x60'
      - series: 'synod_learner_event_loop_lag_seconds{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0.01+0x60'
      - series: 'synod_learner_event_loop_lag_seconds{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0.01+0x60'
    alert_rule_test:
      - eval_time: 2m
        alertname: SynodMemberSlow
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodMemberSlow
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: event-loop
              namespace: shop
              synod_cluster: hurt
              role: 'proposer'
              id: '1'
            exp_annotations:
              description: 'In each of the last minutes, proposer 1 of cluster hurt was blocked for up to 700ms. Above half a second, proposers take one another for dead.'
              runbook_url: 'docs/run/alerts.md#synodmemberslow'
              summary: 'proposer 1 of cluster hurt is blocked repeatedly'
  # SynodFaultsOnPurpose: faults that stay in force; a short trial is not that.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_faults_active{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '2+0x60'
      - series: 'synod_acceptor_faults_active{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '2+0x8 0+0x40'
      - series: 'synod_learner_faults_active{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x60'
      - series: 'synod_learner_faults_active{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 4m
        alertname: SynodFaultsOnPurpose
        exp_alerts: []
      - eval_time: 6m
        alertname: SynodFaultsOnPurpose
        exp_alerts:
          - exp_labels:
              severity: warning
              namespace: shop
              synod_cluster: hurt
              role: 'acceptor'
              id: '1'
            exp_annotations:
              description: 'For five minutes, faults (synodctl fault) have been active at acceptor 1 of cluster hurt, now 2. If others depend on the cluster, disable fault injection.'
              runbook_url: 'docs/run/alerts.md#synodfaultsonpurpose'
              summary: 'Faults are injected into acceptor 1 of cluster hurt'
  # SynodCertificateExpires, soon: a certificate that nobody renews; without TLS, there is none.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '1209780+0x60'
      - series: 'synod_acceptor_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '1209780+0x8 12097800+0x40'
      - series: 'synod_learner_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x60'
      - series: 'synod_learner_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m
        alertname: SynodCertificateExpires
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodCertificateExpires
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: soon
              namespace: shop
              synod_cluster: hurt
              role: 'acceptor'
              id: '1'
            exp_annotations:
              description: 'acceptor 1 of cluster hurt uses a certificate that is valid until 1970-01-15 00:03:00 +0000 UTC. It should have been renewed by now.'
              runbook_url: 'docs/run/alerts.md#synodcertificateexpires'
              summary: 'The certificate of acceptor 1 of cluster hurt expires within 14 days'
  # SynodCertificateExpires, today: the same, of a member that Prometheus can no longer read.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '86580+0x8 stale'
      - series: 'synod_acceptor_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '86580+0x7 12097800+0x40'
      - series: 'synod_learner_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="hurt",role="learner",id="1"}'
        values: '0+0x60'
      - series: 'synod_learner_certificate_expiry_timestamp_seconds{namespace="shop",synod_cluster="calm",role="learner",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m
        alertname: SynodCertificateExpires
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: soon
              namespace: shop
              synod_cluster: hurt
              role: 'acceptor'
              id: '1'
            exp_annotations:
              description: 'acceptor 1 of cluster hurt uses a certificate that is valid until 1970-01-02 00:03:00 +0000 UTC. It should have been renewed by now.'
              runbook_url: 'docs/run/alerts.md#synodcertificateexpires'
              summary: 'The certificate of acceptor 1 of cluster hurt expires within 14 days'
      - eval_time: 4m
        alertname: SynodCertificateExpires
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: soon
              namespace: shop
              synod_cluster: hurt
              role: 'acceptor'
              id: '1'
            exp_annotations:
              description: 'acceptor 1 of cluster hurt uses a certificate that is valid until 1970-01-02 00:03:00 +0000 UTC. It should have been renewed by now.'
              runbook_url: 'docs/run/alerts.md#synodcertificateexpires'
              summary: 'The certificate of acceptor 1 of cluster hurt expires within 14 days'
          - exp_labels:
              severity: critical
              condition: today
              namespace: shop
              synod_cluster: hurt
              role: 'acceptor'
              id: '1'
            exp_annotations:
              description: 'acceptor 1 of cluster hurt uses a certificate that is valid until 1970-01-02 00:03:00 +0000 UTC. After that, it gets no new connections to other members, clients or Prometheus.'
              runbook_url: 'docs/run/alerts.md#synodcertificateexpires'
              summary: 'The certificate of acceptor 1 of cluster hurt expires within a day, or has expired'
