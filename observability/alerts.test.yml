# promtool test rules observability/alerts.test.yml
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  # A node dies and comes back.
  - interval: 1m
    input_series:
      - series: 'up{job="quorate",instance="two"}'
        values: "1 1 0 0 0 1 1"
    alert_rule_test:
      - alertname: QuorateNodeDown
        eval_time: 1m
        exp_alerts: []
      - alertname: QuorateNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate, instance: two }
            exp_annotations:
              summary: "two is unreachable"
              runbook: docs/operate/alerts.md#quoratenodedown
      - alertname: QuorateNodeDown
        eval_time: 6m
        exp_alerts: []
  # A plugin rejects a thousand commands, and invalid or misdirected requests are refused. Neither is a cluster fault.
  - interval: 1m
    input_series:
      - series: 'quorate_commands_total{instance="one",outcome="rejection"}'
        values: "0+1000x30"
      - series: 'quorate_refusals_total{instance="one",reason="NOT_LEADER"}'
        values: "0+1000x30"
      - series: 'quorate_refusals_total{instance="one",reason="INVALID_ARGUMENT"}'
        values: "0+1000x30"
      - series: 'quorate_refusals_total{instance="one",reason="OUTCOME_UNKNOWN"}'
        values: "0x30"
      - series: 'quorate_plugin_traps_total{instance="one",call="command",cause="instruction"}'
        values: "0x30"
    alert_rule_test:
      - { alertname: QuorateRequestsFail, eval_time: 25m, exp_alerts: [] }
      - { alertname: QuorateOverloaded, eval_time: 25m, exp_alerts: [] }
      - { alertname: QuoratePluginTraps, eval_time: 25m, exp_alerts: [] }
  # The first failure after a start counts, because the series begins with 0.
  - interval: 1m
    input_series:
      - series: 'quorate_refusals_total{instance="one",reason="NO_QUORUM"}'
        values: "0 0 0+60x20"
    alert_rule_test:
      - alertname: QuorateRequestsFail
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, reason: NO_QUORUM }
            exp_annotations:
              summary: "1 requests per second are failing with NO_QUORUM"
              runbook: docs/operate/alerts.md#quoraterequestsfail
  # One diverged replica is replaced between two scrapes. Another group has no majority to decide which one is wrong.
  - interval: 1m
    input_series:
      - { series: 'quorate_replicas_broken{instance="one"}', values: "0 0 1x59 0x10" }
      - { series: 'quorate_undecided_divergences_total{instance="two"}', values: "0 0 1x70" }
    alert_rule_test:
      - alertname: QuorateReplicasBroken
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "1 replicas on one have diverged or were corrupt"
              runbook: docs/operate/alerts.md#quoratereplicasbroken
      - alertname: QuorateReplicasDisagree
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, instance: two }
            exp_annotations:
              summary: "The replicas of a group led by two differ, and no majority agrees"
              runbook: docs/operate/alerts.md#quoratereplicasdisagree
      - { alertname: QuorateReplicasBroken, eval_time: 65m, exp_alerts: [] }
      - { alertname: QuorateReplicasDisagree, eval_time: 65m, exp_alerts: [] }
  # A follower lags for a long time.
  - interval: 1m
    input_series:
      - series: 'quorate_follower_lag_entries_max{instance="one"}'
        values: "0 20000x20"
    alert_rule_test:
      - { alertname: QuorateFollowerLags, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateFollowerLags
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "A follower of a group led by one is 20000 entries behind"
              runbook: docs/operate/alerts.md#quoratefollowerlags
  # A certificate that lasts 100 minutes alerts only in its last 20.
  - interval: 1m
    input_series:
      - series: 'quorate_certificate_expiration_timestamp_seconds{instance="one",certificate="public"}'
        values: "6000x100"
      - series: 'quorate_certificate_renewal_timestamp_seconds{instance="one",certificate="public"}'
        values: "4800x100"
    alert_rule_test:
      - { alertname: QuorateCertificateEnds, eval_time: 79m, exp_alerts: [] }
      - alertname: QuorateCertificateEnds
        eval_time: 85m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one, certificate: public }
            exp_annotations:
              summary: "A certificate (public) of one expires in 15m 0s"
              runbook: docs/operate/alerts.md#quoratecertificateends
  # After an hour, a certificate has only two weeks left.
  - interval: 1m
    input_series:
      - series: 'quorate_certificate_expiration_timestamp_seconds{instance="one",certificate="node"}'
        values: "1213200x120"
      - series: 'quorate_certificate_expiration_timestamp_seconds{instance="one",certificate="authority"}'
        values: "315360000x120"
    alert_rule_test:
      - { alertname: QuorateCertificateEnds, eval_time: 50m, exp_alerts: [] }
      - alertname: QuorateCertificateEnds
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one, certificate: node }
            exp_annotations:
              summary: "A certificate (node) of one expires in 13d 23h 30m 0s"
              runbook: docs/operate/alerts.md#quoratecertificateends
  # A node reports problems from the second minute on, each for slightly longer than its alert tolerates.
  - interval: 1m
    input_series:
      - { series: 'quorate_takes_part{instance="one"}', values: "1 0x30" }
      - { series: 'quorate_tokens_required{instance="one"}', values: "1 0x30" }
      - { series: 'quorate_replicas_without_leader{instance="one"}', values: "0 3x30" }
      - { series: 'quorate_replicas{instance="one",state="failed"}', values: "0 2x30" }
      - { series: 'quorate_disk_free_bytes{instance="one"}', values: "20 5x30" }
      - { series: 'quorate_disk_size_bytes{instance="one"}', values: "100x31" }
      - { series: 'quorate_clock_offset_seconds{instance="one"}', values: "0 -2x30" }
      - { series: 'quorate_groups_frozen{instance="one"}', values: "0 4x30" }
      - { series: 'quorate_groups_stream_nearly_full{instance="one"}', values: "0 2x30" }
      - { series: 'quorate_groups_idempotency_nearly_full{instance="one"}', values: "0 2x30" }
      - { series: 'quorate_groups_without_snapshot{instance="one"}', values: "0 6x30" }
      - { series: 'process_open_fds{job="quorate",instance="one"}', values: "10 95x30" }
      - { series: 'process_max_fds{job="quorate",instance="one"}', values: "100x31" }
      - { series: 'quorate_tenant_quota_used{instance="one",tenant="acme",quota="groups"}', values: "2 19x30" }
      - { series: 'quorate_tenant_quota_max{instance="one",tenant="acme",quota="groups"}', values: "20x31" }
    alert_rule_test:
      - { alertname: QuorateNodeApart, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateNodeApart
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations:
              summary: "one is running but not participating in its cluster"
              runbook: docs/operate/alerts.md#quoratenodeapart
      - { alertname: QuorateTokensNotRequired, eval_time: 15m, exp_alerts: [] }
      - alertname: QuorateTokensNotRequired
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "one accepts clients without a token"
              runbook: docs/operate/alerts.md#quoratetokensnotrequired
      - { alertname: QuorateGroupsWithoutLeader, eval_time: 2m, exp_alerts: [] }
      - alertname: QuorateGroupsWithoutLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations:
              summary: "3 replicas on one have no leader"
              runbook: docs/operate/alerts.md#quorategroupswithoutleader
      - { alertname: QuorateReplicasFailed, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateReplicasFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one, state: failed }
            exp_annotations:
              summary: "2 replicas on one have failed"
              runbook: docs/operate/alerts.md#quoratereplicasfailed
      - { alertname: QuorateDiskFillsUp, eval_time: 10m, exp_alerts: [] }
      - alertname: QuorateDiskFillsUp
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations:
              summary: "The disk of one has 5% free space"
              runbook: docs/operate/alerts.md#quoratediskfillsup
      - { alertname: QuorateClockWrong, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateClockWrong
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "The clock of one is 2 seconds off"
              runbook: docs/operate/alerts.md#quorateclockwrong
      - { alertname: QuorateGroupsFrozen, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateGroupsFrozen
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "4 groups led by one are frozen and refuse commands"
              runbook: docs/operate/alerts.md#quorategroupsfrozen
      - { alertname: QuorateStreamNearlyFull, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateStreamNearlyFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "2 groups led by one are running out of space for unacknowledged events"
              runbook: docs/operate/alerts.md#quoratestreamnearlyfull
      - { alertname: QuorateIdempotencyKeysNearlyFull, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateIdempotencyKeysNearlyFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "2 groups led by one are running out of space for idempotency keys"
              runbook: docs/operate/alerts.md#quorateidempotencykeysnearlyfull
      - { alertname: QuorateSnapshotsFail, eval_time: 15m, exp_alerts: [] }
      - alertname: QuorateSnapshotsFail
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "Snapshots are failing for 6 groups led by one"
              runbook: docs/operate/alerts.md#quoratesnapshotsfail
      - { alertname: QuorateFilesRunOut, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateFilesRunOut
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: one }
            exp_annotations:
              summary: "one is using 95% of its open file limit"
              runbook: docs/operate/alerts.md#quoratefilesrunout
      - { alertname: QuorateQuotaRunsOut, eval_time: 15m, exp_alerts: [] }
      - alertname: QuorateQuotaRunsOut
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one, tenant: acme, quota: groups }
            exp_annotations:
              summary: "acme is using 95% of its groups quota"
              runbook: docs/operate/alerts.md#quoratequotarunsout
  # Half of all log writes are slow, queues are full, and a plugin traps.
  - interval: 1m
    input_series:
      - series: 'quorate_hop_duration_seconds_bucket{instance="one",hop="disk",le="0.25"}'
        values: "0+30x40"
      - series: 'quorate_hop_duration_seconds_bucket{instance="one",hop="disk",le="0.5"}'
        values: "0+60x40"
      - series: 'quorate_hop_duration_seconds_bucket{instance="one",hop="disk",le="+Inf"}'
        values: "0+60x40"
      - series: 'quorate_refusals_total{instance="one",reason="OVERLOADED"}'
        values: "0+120x40"
      - series: 'quorate_plugin_traps_total{instance="one",call="command",cause="instruction"}'
        values: "0+6x40"
    alert_rule_test:
      - { alertname: QuorateDiskSlow, eval_time: 10m, exp_alerts: [] }
      - alertname: QuorateDiskSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "The p99 log write latency on one is 495ms"
              runbook: docs/operate/alerts.md#quoratediskslow
      - { alertname: QuorateOverloaded, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateOverloaded
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "one is refusing 2 requests per second because queues are full"
              runbook: docs/operate/alerts.md#quorateoverloaded
      - { alertname: QuoratePluginTraps, eval_time: 15m, exp_alerts: [] }
      - alertname: QuoratePluginTraps
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cause: instruction }
            exp_annotations:
              summary: "Commands are trapping repeatedly: instruction"
              runbook: docs/operate/alerts.md#quorateplugintraps
  # Ten groups elect a leader at startup, and then repeatedly after half an hour.
  - interval: 1m
    input_series:
      - series: 'quorate_elections_begun_total{instance="one"}'
        values: "0 10x30 20+10x30"
      - series: 'quorate_replicas_leading{instance="one"}'
        values: "10x61"
    alert_rule_test:
      - { alertname: QuorateLeadersChange, eval_time: 30m, exp_alerts: [] }
      - alertname: QuorateLeadersChange
        eval_time: 60m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Groups have had frequent leader elections in the last 15 minutes"
              runbook: docs/operate/alerts.md#quorateleaderschange
  # One node is cut off from the catalog. On the other, an issuer's keys are stale for ten minutes.
  - interval: 1m
    input_series:
      - { series: 'quorate_issuers_stale{instance="one"}', values: "1x30" }
      - { series: 'quorate_issuers_stale{instance="two"}', values: "0x9 1x9 0x10" }
    alert_rule_test:
      - { alertname: QuorateIssuerKeysStale, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateIssuerKeysStale
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The keys of an issuer are no longer synchronized with its provider"
              runbook: docs/operate/alerts.md#quorateissuerkeysstale
      - { alertname: QuorateIssuerKeysStale, eval_time: 22m, exp_alerts: [] }
  # After 20 minutes, one backup service stops making progress, and another one dies.
  - interval: 1m
    input_series:
      - series: 'quorate_backup_lag_seconds{instance="one"}'
        values: "7x20 67+60x40"
      - series: 'quorate_backup_lag_limit_seconds{instance="one"}'
        values: "60x61"
      - series: 'quorate_backup_failures_total{instance="one"}'
        values: "0x20 12+12x40"
      - series: 'up{job="quorate-backup",instance="two"}'
        values: "1x20 0x40"
    alert_rule_test:
      - { alertname: QuorateBackupBehind, eval_time: 24m, exp_alerts: [] }
      - alertname: QuorateBackupBehind
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations: &backup_behind
              summary: "Backups are behind, or the backup service is not running"
              runbook: docs/operate/alerts.md#quoratebackupbehind
          - exp_labels: { severity: critical, job: quorate-backup, instance: two }
            exp_annotations: *backup_behind
      - { alertname: QuorateBackupFails, eval_time: 45m, exp_alerts: [] }
      - alertname: QuorateBackupFails
        eval_time: 55m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "Operations of the backup service one have been failing for 30 minutes"
              runbook: docs/operate/alerts.md#quoratebackupfails
  # No backup service is scraped at all.
  - interval: 1m
    input_series: []
    alert_rule_test:
      - alertname: QuorateBackupBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: *backup_behind
  - interval: 1m
    input_series:
      - { series: 'quorate_state_damaged{instance="one"}', values: "0 0 1 1" }
    alert_rule_test:
      - { alertname: QuorateStateDamaged, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateStateDamaged
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations:
              summary: "The state database of one is corrupt"
              runbook: docs/operate/alerts.md#quoratestatedamaged
  - interval: 1m
    input_series:
      - { series: 'quorate_placement_nodes{health="dead",instance="one"}', values: "0x10 2x15" }
    alert_rule_test:
      - { alertname: QuorateNodeDead, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateNodeDead
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The placement driver considers 2 node(s) dead"
              runbook: docs/operate/alerts.md#quoratenodedead
  - interval: 1m
    input_series:
      - { series: 'quorate_placement_groups{problem="under_replicated",instance="one"}', values: "0x10 2x40" }
    alert_rule_test:
      - { alertname: QuorateGroupsUnderReplicated, eval_time: 39m, exp_alerts: [] }
      - alertname: QuorateGroupsUnderReplicated
        eval_time: 43m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "2 group(s) still have a replica on a dead node"
              runbook: docs/operate/alerts.md#quorategroupsunderreplicated
  - interval: 1m
    input_series:
      - { series: 'quorate_placement_groups{problem="badly_spread",instance="one"}', values: "0x10 2x130" }
    alert_rule_test:
      - { alertname: QuorateGroupsBadlySpread, eval_time: 129m, exp_alerts: [] }
      - alertname: QuorateGroupsBadlySpread
        eval_time: 133m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "2 group(s) could be spread over more zones or racks"
              runbook: docs/operate/alerts.md#quorategroupsbadlyspread
  - interval: 1m
    input_series:
      - { series: 'quorate_placement_moves_cancelled_total{instance="one"}', values: "0x10 1+1x70" }
    alert_rule_test:
      - { alertname: QuorateMovesFail, eval_time: 69m, exp_alerts: [] }
      - alertname: QuorateMovesFail
        eval_time: 73m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "Replica moves have been failing for an hour"
              runbook: docs/operate/alerts.md#quoratemovesfail
  - name: a copied data directory
    interval: 1m
    input_series:
      - { series: 'quorate_peers_running_twice{instance="one"}', values: "0 1x10" }
    alert_rule_test:
      - { alertname: QuorateNodeRunsTwice, eval_time: 0m, exp_alerts: [] }
      - alertname: QuorateNodeRunsTwice
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "one has refused a process that runs on a copied data directory"
              runbook: docs/operate/alerts.md#quoratenoderunstwice
  - name: groups and ranges in trouble
    interval: 1m
    input_series:
      - { series: 'quorate_groups_near_limit{instance="one",limit="sessions_max"}', values: "2x30" }
      - { series: 'quorate_groups_near_limit{instance="one",limit="idempotency_keys_max"}', values: "1x30" }
      - { series: 'quorate_groups_trapping{instance="one"}', values: "2x30" }
      - { series: 'quorate_ranges_with_stuck_slice{instance="one"}', values: "2x30" }
      - { series: 'quorate_ranges_oversized{instance="one"}', values: "2x30" }
    alert_rule_test:
      - { alertname: QuorateGroupsNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateGroupsNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one, limit: sessions_max }
            exp_annotations:
              summary: "2 groups led by one are close to sessions_max"
              runbook: docs/operate/alerts.md#quorategroupsnearlimit
      - { alertname: QuorateGroupsTrap, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateGroupsTrap
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "The plugins of 2 groups led by one keep trapping"
              runbook: docs/operate/alerts.md#quorategroupstrap
      - { alertname: QuorateSliceStuck, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateSliceStuck
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations:
              summary: "2 ranges led by one have keys that no range can adopt"
              runbook: docs/operate/alerts.md#quorateslicestuck
      - { alertname: QuorateRangesOversized, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateRangesOversized
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "2 ranges led by one are over twice their split size"
              runbook: docs/operate/alerts.md#quoraterangesoversized
  - name: failing calls and index violations
    interval: 1m
    input_series:
      - { series: 'quorate_failing_calls_age_seconds{instance="one"}', values: "0+60x30" }
      - { series: 'quorate_failing_calls_age_seconds{instance="two"}', values: "10x30" }
      - { series: 'quorate_index_violations{instance="one"}', values: "0 4000x29" }
    alert_rule_test:
      - { alertname: QuorateCallsFailing, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateCallsFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "A scheduled call or callback of a group led by one keeps failing"
              runbook: docs/operate/alerts.md#quoratecallsfailing
      - { alertname: QuorateIndexViolated, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateIndexViolated
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "The indexes of groups led by one have 4000 violations"
              runbook: docs/operate/alerts.md#quorateindexviolated
  - name: throttled groups
    interval: 1m
    input_series:
      - { series: 'quorate_groups_throttled{instance="one",cause="fuel_per_second"}', values: "1x30" }
      - { series: 'quorate_groups_throttled{instance="two",cause="neighbours"}', values: "1x5 0x25" }
    alert_rule_test:
      - alertname: QuorateGroupsThrottled
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one, cause: fuel_per_second }
            exp_annotations:
              summary: "Groups on one are throttled because of fuel_per_second"
              runbook: docs/operate/alerts.md#quorategroupsthrottled
  - name: messages that wait or fail
    interval: 1m
    input_series:
      - { series: 'quorate_outbox_age_seconds{instance="one"}', values: "0+60x30" }
      - { series: 'quorate_outbox_age_seconds{instance="two"}', values: "59x30" }
      - { series: 'quorate_groups_outbox_full{instance="one"}', values: "2x30" }
      - { series: 'quorate_message_outcomes_total{instance="one",outcome="unknown"}', values: "0x4 1x25" }
      - { series: 'quorate_message_outcomes_total{instance="one",outcome="rejection"}', values: "0+9x30" }
    alert_rule_test:
      - { alertname: QuorateMessagesOverdue, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateMessagesOverdue
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "A group led by one has messages that have been pending for over a minute"
              runbook: docs/operate/alerts.md#quoratemessagesoverdue
      - { alertname: QuorateOutboxFull, eval_time: 1m, exp_alerts: [] }
      - alertname: QuorateOutboxFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, instance: one }
            exp_annotations:
              summary: "2 groups led by one refuse commands that send messages"
              runbook: docs/operate/alerts.md#quorateoutboxfull
      - { alertname: QuorateMessagesFail, eval_time: 25m, exp_alerts: [] }
      - alertname: QuorateMessagesFail
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, outcome: unknown }
            exp_annotations:
              summary: "Messages have ended with the outcome unknown"
              runbook: docs/operate/alerts.md#quoratemessagesfail
  # One Nacos gateway stops, then the other, and then service discovery drops both.
  - interval: 1m
    input_series:
      - { series: 'up{job="quorate-nacos",instance="one"}', values: "1 0x9 stale" }
      - { series: 'up{job="quorate-nacos",instance="two"}', values: "1x5 0x4 stale" }
    alert_rule_test:
      - { alertname: QuorateNacosGatewaysDown, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateNacosGatewaysDown
        eval_time: 8m
        exp_alerts: &no_gateway
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No Nacos gateway is reachable"
              runbook: docs/operate/alerts.md#quoratenacosgatewaysdown
      - { alertname: QuorateNacosGatewaysDown, eval_time: 30m, exp_alerts: *no_gateway }
  # Two Nacos gateways lose the cluster, one of them briefly.
  - interval: 1m
    input_series:
      - { series: 'quorate_nacos_degraded{instance="one"}', values: "1x5" }
      - { series: 'quorate_nacos_degraded{instance="two"}', values: "0 0 0 1 0" }
    alert_rule_test:
      - alertname: QuorateNacosGatewayDegraded
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one }
            exp_annotations:
              summary: "The Nacos gateway one serves its last known data"
              runbook: docs/operate/alerts.md#quoratenacosgatewaydegraded
  # A cluster without Nacos.
  - interval: 1m
    input_series:
      - { series: 'up{job="quorate",instance="one"}', values: "1x10" }
    alert_rule_test:
      - { alertname: QuorateNacosGatewaysDown, eval_time: 10m, exp_alerts: [] }
  # One webhook keeps failing, another recovers, and a second gateway is down.
  - interval: 1m
    input_series:
      - { series: 'quorate_gateway_webhook_failing{instance="one",webhook="billing"}', values: "1x20" }
      - { series: 'quorate_gateway_webhook_failing{instance="one",webhook="audit"}', values: "1x10 0x9" }
      - { series: 'up{job="quorate-gateway",instance="two"}', values: "0x20" }
    alert_rule_test:
      - { alertname: QuorateWebhooksStuck, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateWebhooksStuck
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, instance: one, webhook: billing }
            exp_annotations:
              summary: "A webhook of the gateway one is failing, or the gateway is not running"
              runbook: docs/operate/alerts.md#quoratewebhooksstuck
          - exp_labels: { severity: warning, job: quorate-gateway, instance: two }
            exp_annotations:
              summary: "A webhook of the gateway two is failing, or the gateway is not running"
              runbook: docs/operate/alerts.md#quoratewebhooksstuck
