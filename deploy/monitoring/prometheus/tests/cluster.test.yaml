# Each alert fires in cluster `hurt` after a while, does not before, and never in cluster `calm`, which has the same series.
rule_files:
  - ../rules/recording.yaml
  - ../rules/alerts.yaml
evaluation_interval: 15s
tests:
  # SynodNoQuorum, probes: no proposer gets a probe chosen any more; where one of two does, a quorum is there.
  - interval: 15s
    external_labels:
      synod_runbooks: https://wiki.example.com/synod/alerts
    input_series:
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="probe",outcome="chosen"}'
        values: '100+1x8 108+0x40'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="probe",outcome="chosen"}'
        values: '100+1x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="2",protocol="probe",outcome="chosen"}'
        values: '100+1x8 108+0x40'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="2",protocol="probe",outcome="chosen"}'
        values: '100+0x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodNoQuorum
        exp_alerts: []
      - eval_time: 4m30s
        alertname: SynodNoQuorum
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: probes
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'No proposer of cluster hurt got a probe chosen in the last 90 seconds, although each tries every 10 s. Proposals fail, unless a leader goes on with a smaller phase-2 quorum. Linearizable reads fail if learners reach no phase-1 quorum. Values that were already chosen are safe.'
              runbook_url: 'https://wiki.example.com/synod/alerts#synodnoquorum'
              summary: 'No probe is chosen in cluster hurt'
  # SynodNoQuorum, connections: too few acceptors for every proposer; where one has enough, clients are served.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_quorum_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="1",phase="accept"}'
        values: '1+0x8 0+0x40'
      - series: 'synod_proposer_quorum_connected{namespace="shop",synod_cluster="calm",role="proposer",id="1",phase="accept"}'
        values: '1+0x60'
      - series: 'synod_proposer_quorum_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="2",phase="accept"}'
        values: '0+0x60'
      - series: 'synod_proposer_quorum_connected{namespace="shop",synod_cluster="calm",role="proposer",id="2",phase="accept"}'
        values: '0+0x60'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="1"}'
        values: '1+0x60'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="1"}'
        values: '1+0x60'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="2"}'
        values: '1+0x8 0+0x40'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="2"}'
        values: '1+0x60'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="hurt",role="proposer",id="1",acceptor="3"}'
        values: '0+0x60'
      - series: 'synod_proposer_acceptor_connected{namespace="shop",synod_cluster="calm",role="proposer",id="1",acceptor="3"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m
        alertname: SynodNoQuorum
        exp_alerts: []
      - eval_time: 3m
        alertname: SynodNoQuorum
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: connections
              namespace: shop
              synod_cluster: hurt
              phase: 'accept'
            exp_annotations:
              description: 'No proposer of cluster hurt is connected to enough acceptors for the accept phase. Acceptors connected to some proposer: 1.'
              runbook_url: 'docs/run/alerts.md#synodnoquorum'
              summary: 'Too few acceptors are connected in cluster hurt'
  # SynodMemberDown, proposer: one proposer is partitioned, and the other is not.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="probe",outcome="chosen"}'
        values: '100+1x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="probe",outcome="chosen"}'
        values: '100+1x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="2",protocol="probe",outcome="chosen"}'
        values: '100+1x8 108+0x40'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="2",protocol="probe",outcome="chosen"}'
        values: '100+1x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodMemberDown
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodMemberDown
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: proposer
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: 'Proposer 2 of cluster hurt got no probe chosen in the last 90 seconds, while others did. Clients that reach only this proposer get no answers.'
              runbook_url: 'docs/run/alerts.md#synodmemberdown'
              summary: 'Proposer 2 of cluster hurt is partitioned'
  # SynodProposalsFailing, no-leader: logs that stay without a leader; the moment of an election is not that.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_leaderless_logs{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '0+0x8 3+0x40'
      - series: 'synod_proposer_leaderless_logs{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '0+0x8 3 0+0x40'
      - series: 'synod_proposer_leaderless_logs{namespace="shop",synod_cluster="hurt",role="proposer",id="2"}'
        values: '0+0x60'
      - series: 'synod_proposer_leaderless_logs{namespace="shop",synod_cluster="calm",role="proposer",id="2"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m15s
        alertname: SynodProposalsFailing
        exp_alerts: []
      - eval_time: 3m
        alertname: SynodProposalsFailing
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: no-leader
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'For 30 s, proposals have been waiting in logs (3) of cluster hurt that have no leader. Normally, a leader is found within a second.'
              runbook_url: 'docs/run/alerts.md#synodproposalsfailing'
              summary: 'Logs of cluster hurt wait for a leader'
  # SynodMemberSlow, elections: logs that change hands all the time; one whose leader resigns each time, as for FAST, is not that.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_leader_changes_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",change="taken"}'
        values: '2+1x80'
      - series: 'synod_proposer_leader_changes_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",change="taken"}'
        values: '100+1x80'
      - series: 'synod_proposer_leader_changes_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",change="resigned"}'
        values: '0+0x80'
      - series: 'synod_proposer_leader_changes_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",change="resigned"}'
        values: '0+1x80'
      - series: 'synod_proposer_led_logs{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '2+0x80'
      - series: 'synod_proposer_led_logs{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '1+0x80'
      # Each log got one leader, and is without one after a change of the acceptors until it is written again.
      - series: 'synod_proposer_leader_changes_total{namespace="shop",synod_cluster="changed",role="proposer",id="1",change="taken"}'
        values: '0+1x12 12+0x68'
      - series: 'synod_proposer_leader_changes_total{namespace="shop",synod_cluster="changed",role="proposer",id="1",change="resigned"}'
        values: '0+0x80'
      - series: 'synod_proposer_led_logs{namespace="shop",synod_cluster="changed",role="proposer",id="1"}'
        values: '0+1x12 0+0x68'
    alert_rule_test:
      - eval_time: 1m
        alertname: SynodMemberSlow
        exp_alerts: []
      - eval_time: 10m
        alertname: SynodMemberSlow
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: elections
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'In the last 10 minutes, each log with a leader in cluster hurt got a new one 20.0 times on average, not counting moves by operators. Each change delays clients by some hundred milliseconds.'
              runbook_url: 'docs/run/alerts.md#synodmemberslow'
              summary: 'Leaders change too often in cluster hurt'
  # SynodProposalsFailing, timeouts: one proposal in eleven times out; one in 1,500 does elsewhere.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="multi",outcome="chosen"}'
        values: '0+150x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="multi",outcome="chosen"}'
        values: '0+1500x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="multi",outcome="timeout"}'
        values: '0+0x8 0+15x40'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="multi",outcome="timeout"}'
        values: '0+1x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="probe",outcome="chosen"}'
        values: '0+1x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="probe",outcome="chosen"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m
        alertname: SynodProposalsFailing
        exp_alerts: []
      - eval_time: 8m
        alertname: SynodProposalsFailing
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: timeouts
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: '9.091% of the proposals of cluster hurt reached their deadline in the last 5 minutes, with outcome none or unknown.'
              runbook_url: 'docs/run/alerts.md#synodproposalsfailing'
              summary: 'Proposals time out in cluster hurt'
  # SynodProposalsFailing, refusals: one proposal in eleven is refused; where nobody proposes, no share is reckoned.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="multi",outcome="chosen"}'
        values: '0+150x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="multi",outcome="chosen"}'
        values: '0+0x60'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="hurt",role="proposer",id="1",protocol="multi",outcome="refused"}'
        values: '0+0x8 0+15x40'
      - series: 'synod_proposer_proposals_total{namespace="shop",synod_cluster="calm",role="proposer",id="1",protocol="multi",outcome="refused"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 2m
        alertname: SynodProposalsFailing
        exp_alerts: []
      - eval_time: 8m
        alertname: SynodProposalsFailing
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: refusals
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: '9.091% of the proposals of cluster hurt were refused in the last 5 minutes, because of too much load, full journals or invalid requests.'
              runbook_url: 'docs/run/alerts.md#synodproposalsfailing'
              summary: 'Proposals are refused in cluster hurt'
  # SynodOverloaded, proposals: nine tenths of the proposals that it may hold, or not quite eight.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_pending{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '0+0x8 9000+0x40'
      - series: 'synod_proposer_pending{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '7900+0x60'
      - series: 'synod_proposer_pending_max{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '10000+0x60'
      - series: 'synod_proposer_pending_max{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '10000+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodOverloaded
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodOverloaded
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: proposals
              namespace: shop
              synod_cluster: hurt
              id: '1'
            exp_annotations:
              description: 'Proposer 1 of cluster hurt holds 90% of proposals.in-flight.max. Above the limit, it refuses proposals.'
              runbook_url: 'docs/run/alerts.md#synodoverloaded'
              summary: 'Proposer 1 of cluster hurt is close to its limit of proposals'
  # SynodLogStopped, vote-conflict: one conflict is enough; collisions of FAST are the protocol at work.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",phase="accept",reason="conflict"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="calm",role="acceptor",id="2",phase="accept",reason="conflict"}'
        values: '0+0x60'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="hurt",role="acceptor",id="2",phase="accept",reason="collision"}'
        values: '0+3x60'
      - series: 'synod_acceptor_rejects_total{namespace="shop",synod_cluster="calm",role="acceptor",id="2",phase="accept",reason="collision"}'
        values: '0+3x60'
    alert_rule_test:
      - eval_time: 1m
        alertname: SynodLogStopped
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodLogStopped
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: vote-conflict
              namespace: shop
              synod_cluster: hurt
              id: '2'
            exp_annotations:
              description: 'Acceptor 2 of cluster hurt refused Accepts (1 in the last 10 minutes) because it had voted for another value at the same ballot. A correct proposer never sends two.'
              runbook_url: 'docs/run/alerts.md#synodlogstopped'
              summary: 'Acceptor 2 of cluster hurt received two values at one classic ballot'
  # SynodProposalsFailing, no-learner: no proposer reaches a learner; one that reaches one is enough.
  - interval: 15s
    input_series:
      - series: 'synod_proposer_learners_reachable{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '2+0x8 0+0x40'
      - series: 'synod_proposer_learners_reachable{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '0+0x60'
      - series: 'synod_proposer_learners_reachable{namespace="shop",synod_cluster="hurt",role="proposer",id="2"}'
        values: '2+0x8 0+0x40'
      - series: 'synod_proposer_learners_reachable{namespace="shop",synod_cluster="calm",role="proposer",id="2"}'
        values: '1+0x60'
    alert_rule_test:
      - eval_time: 2m30s
        alertname: SynodProposalsFailing
        exp_alerts: []
      - eval_time: 4m
        alertname: SynodProposalsFailing
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: no-learner
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'For a minute, no proposer of cluster hurt has reached any learner. New leaders cannot start. If the learners are down, journals are not trimmed either.'
              runbook_url: 'docs/run/alerts.md#synodproposalsfailing'
              summary: 'No proposer reaches a learner in cluster hurt'
  # SynodProposalsFailing, no-proposer: acceptors are scraped, proposers are not; whether their targets fail or are gone is the same.
  - interval: 15s
    input_series:
      - series: 'up{job="synod",namespace="shop",synod_cluster="hurt",instance="acceptor-1"}'
        values: '1+0x60'
      - series: 'up{job="synod",namespace="shop",synod_cluster="hurt",instance="proposer-1"}'
        values: '1+0x8 0+0x4 stale'
      - series: 'synod_proposer_ready{namespace="shop",synod_cluster="hurt",role="proposer",id="1"}'
        values: '1+0x8 stale'
      - series: 'up{job="synod",namespace="shop",synod_cluster="calm",instance="proposer-1"}'
        values: '1+0x60'
      - series: 'synod_proposer_ready{namespace="shop",synod_cluster="calm",role="proposer",id="1"}'
        values: '0+0x60'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodProposalsFailing
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodProposalsFailing
        exp_alerts:
          - exp_labels:
              severity: critical
              condition: no-proposer
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'Prometheus reads members of cluster hurt (1), but no proposer has answered for a minute. Proposals fail, and alerts based on the metrics of proposers cannot fire.'
              runbook_url: 'docs/run/alerts.md#synodproposalsfailing'
              summary: 'Cluster hurt has no proposer'
  # SynodMemberDown, learners: all acceptors miss a learner; a standby that has none is not enough.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_holders_missing{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '0+0x8 1+0x40'
      - series: 'synod_acceptor_holders_missing{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '0+0x60'
      - series: 'synod_acceptor_holders_missing{namespace="shop",synod_cluster="hurt",role="acceptor",id="4"}'
        values: '2+0x60'
      - series: 'synod_acceptor_holders_missing{namespace="shop",synod_cluster="calm",role="acceptor",id="4"}'
        values: '2+0x60'
    alert_rule_test:
      - eval_time: 6m
        alertname: SynodMemberDown
        exp_alerts: []
      - eval_time: 8m
        alertname: SynodMemberDown
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: learners
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'For five minutes, every acceptor of cluster hurt has had too few learners with all trimmed values (missing: 1). Journals are not trimmed, and the cluster survives fewer losses than its acceptors would.'
              runbook_url: 'docs/run/alerts.md#synodmemberdown'
              summary: 'Too few learners follow the acceptors of cluster hurt'

  # SynodZoneNeeded: a cluster with three zones needs one of them; one with two zones always does.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_zone_may_fail{namespace="shop",synod_cluster="hurt",role="acceptor",id="1",zone_name="a"}'
        values: '1+0x8 0+0x60'
      - series: 'synod_acceptor_zone_may_fail{namespace="shop",synod_cluster="hurt",role="acceptor",id="1",zone_name="b"}'
        values: '1+0x70'
      - series: 'synod_acceptor_zone_may_fail{namespace="shop",synod_cluster="hurt",role="acceptor",id="1",zone_name="c"}'
        values: '1+0x70'
      - series: 'synod_acceptor_zone_may_fail{namespace="shop",synod_cluster="calm",role="acceptor",id="1",zone_name="a"}'
        values: '0+0x70'
      - series: 'synod_acceptor_zone_may_fail{namespace="shop",synod_cluster="calm",role="acceptor",id="1",zone_name="b"}'
        values: '1+0x70'
    alert_rule_test:
      - eval_time: 11m
        alertname: SynodZoneNeeded
        exp_alerts: []
      - eval_time: 13m
        alertname: SynodZoneNeeded
        exp_alerts:
          - exp_labels:
              severity: warning
              namespace: shop
              synod_cluster: hurt
              zone_name: a
            exp_annotations:
              description: 'For ten minutes, cluster hurt has depended on zone a for its quorum, for its last proposer or learner, or for values that only learners there hold.'
              runbook_url: 'docs/run/alerts.md#synodzoneneeded'
              summary: 'Cluster hurt would not survive the loss of zone a'

  # SynodJournalFull, growing: both journals gain a byte each second, but only one cannot be trimmed.
  - interval: 15s
    input_series:
      - series: 'synod_acceptor_journal_bytes{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '0+15x70'
      - series: 'synod_acceptor_journal_bytes_max{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '10000+0x70'
      - series: 'synod_acceptor_holders_missing{namespace="shop",synod_cluster="hurt",role="acceptor",id="1"}'
        values: '0+0x8 1+0x60'
      - series: 'synod_acceptor_journal_bytes{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '0+15x70'
      - series: 'synod_acceptor_journal_bytes_max{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '10000+0x70'
      - series: 'synod_acceptor_holders_missing{namespace="shop",synod_cluster="calm",role="acceptor",id="1"}'
        values: '0+0x70'
    alert_rule_test:
      - eval_time: 3m
        alertname: SynodJournalFull
        exp_alerts: []
      - eval_time: 5m
        alertname: SynodJournalFull
        exp_alerts:
          - exp_labels:
              severity: warning
              condition: growing
              namespace: shop
              synod_cluster: hurt
            exp_annotations:
              description: 'Acceptors of cluster hurt cannot trim, because too few learners run, or none outside one zone. At the present rate, writes to a busy log or store may stop in 1h 10m 0s.'
              runbook_url: 'docs/run/alerts.md#synodjournalfull'
              summary: 'The journals of cluster hurt last for 1h 10m 0s'
