# Prometheus alerting rules. Each links to its runbook in the manual.
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          runbook: docs/operate/alerts.md#quoratenodedown
      - alert: QuorateNodeApart
        expr: quorate_takes_part == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is running but not participating in its cluster"
          runbook: docs/operate/alerts.md#quoratenodeapart
      - alert: QuorateNodeRunsTwice
        expr: quorate_peers_running_twice > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has refused a process that runs on a copied data directory"
          runbook: docs/operate/alerts.md#quoratenoderunstwice
      - alert: QuorateTokensNotRequired
        expr: quorate_tokens_required == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} accepts clients without a token"
          runbook: docs/operate/alerts.md#quoratetokensnotrequired
      - alert: QuorateGroupsWithoutLeader
        expr: quorate_replicas_without_leader > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have no leader"
          runbook: docs/operate/alerts.md#quorategroupswithoutleader
      - alert: QuorateReplicasFailed
        expr: quorate_replicas{state="failed"} > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have failed"
          runbook: docs/operate/alerts.md#quoratereplicasfailed
      - alert: QuorateReplicasBroken
        expr: quorate_replicas_broken > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have diverged or were corrupt"
          runbook: docs/operate/alerts.md#quoratereplicasbroken
      - alert: QuorateReplicasDisagree
        expr: increase(quorate_undecided_divergences_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "The replicas of a group led by {{ $labels.instance }} differ, and no majority agrees"
          runbook: docs/operate/alerts.md#quoratereplicasdisagree
      - alert: QuorateDiskFillsUp
        expr: quorate_disk_free_bytes / quorate_disk_size_bytes < 0.1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space"
          runbook: docs/operate/alerts.md#quoratediskfillsup
      - alert: QuorateRequestsFail
        expr: sum by (reason) (rate(quorate_refusals_total{reason=~"INTERNAL|NO_QUORUM|OUTCOME_UNKNOWN|QUERY_FAILED|REPLICA_FAILED|STORAGE_FAILED|STORAGE_FULL|STORAGE_STALLED"}[5m])) > 0.1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanize }} requests per second are failing with {{ $labels.reason }}"
          runbook: docs/operate/alerts.md#quoraterequestsfail
      - alert: QuorateOverloaded
        expr: sum by (instance) (rate(quorate_refusals_total{reason="OVERLOADED"}[5m])) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is refusing {{ $value | humanize }} requests per second because queues are full"
          runbook: docs/operate/alerts.md#quorateoverloaded
      - alert: QuorateDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(quorate_hop_duration_seconds_bucket{hop="disk"}[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The p99 log write latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          runbook: docs/operate/alerts.md#quoratediskslow
      - alert: QuorateFollowerLags
        expr: quorate_follower_lag_entries_max > 10000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A follower of a group led by {{ $labels.instance }} is {{ $value }} entries behind"
          runbook: docs/operate/alerts.md#quoratefollowerlags
      - alert: QuorateLeadersChange
        expr: sum(increase(quorate_elections_begun_total[15m])) > 3 * sum(quorate_replicas_leading) + 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Groups have had frequent leader elections in the last 15 minutes"
          runbook: docs/operate/alerts.md#quorateleaderschange
      - alert: QuorateClockWrong
        expr: abs(quorate_clock_offset_seconds) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value }} seconds off"
          runbook: docs/operate/alerts.md#quorateclockwrong
      - alert: QuorateGroupsFrozen
        expr: quorate_groups_frozen > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} groups led by {{ $labels.instance }} are frozen and refuse commands"
          runbook: docs/operate/alerts.md#quorategroupsfrozen
      - alert: QuorateStreamNearlyFull
        expr: quorate_groups_stream_nearly_full > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} groups led by {{ $labels.instance }} are running out of space for unacknowledged events"
          runbook: docs/operate/alerts.md#quoratestreamnearlyfull
      - alert: QuorateIdempotencyKeysNearlyFull
        expr: quorate_groups_idempotency_nearly_full > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} groups led by {{ $labels.instance }} are running out of space for idempotency keys"
          runbook: docs/operate/alerts.md#quorateidempotencykeysnearlyfull
      - alert: QuorateGroupsNearLimit
        expr: quorate_groups_near_limit{limit!~"idempotency.*"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} groups led by {{ $labels.instance }} are close to {{ $labels.limit }}"
          runbook: docs/operate/alerts.md#quorategroupsnearlimit
      - alert: QuorateGroupsTrap
        expr: quorate_groups_trapping > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The plugins of {{ $value }} groups led by {{ $labels.instance }} keep trapping"
          runbook: docs/operate/alerts.md#quorategroupstrap
      - alert: QuorateCallsFailing
        expr: quorate_failing_calls_age_seconds >= 300
        labels:
          severity: warning
        annotations:
          summary: "A scheduled call or callback of a group led by {{ $labels.instance }} keeps failing"
          runbook: docs/operate/alerts.md#quoratecallsfailing
      - alert: QuorateIndexViolated
        expr: quorate_index_violations > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The indexes of groups led by {{ $labels.instance }} have {{ $value }} violations"
          runbook: docs/operate/alerts.md#quorateindexviolated
      - alert: QuorateGroupsThrottled
        expr: quorate_groups_throttled > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Groups on {{ $labels.instance }} are throttled because of {{ $labels.cause }}"
          runbook: docs/operate/alerts.md#quorategroupsthrottled
      - alert: QuorateSliceStuck
        expr: quorate_ranges_with_stuck_slice > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} ranges led by {{ $labels.instance }} have keys that no range can adopt"
          runbook: docs/operate/alerts.md#quorateslicestuck
      - alert: QuorateRangesOversized
        expr: quorate_ranges_oversized > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} ranges led by {{ $labels.instance }} are over twice their split size"
          runbook: docs/operate/alerts.md#quoraterangesoversized
      - alert: QuorateMessagesOverdue
        expr: quorate_outbox_age_seconds >= 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A group led by {{ $labels.instance }} has messages that have been pending for over a minute"
          runbook: docs/operate/alerts.md#quoratemessagesoverdue
      - alert: QuorateOutboxFull
        expr: quorate_groups_outbox_full > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} groups led by {{ $labels.instance }} refuse commands that send messages"
          runbook: docs/operate/alerts.md#quorateoutboxfull
      - alert: QuorateMessagesFail
        expr: sum by (outcome) (increase(quorate_message_outcomes_total{outcome=~"trapped|refused|unknown"}[10m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Messages have ended with the outcome {{ $labels.outcome }}"
          runbook: docs/operate/alerts.md#quoratemessagesfail
      - alert: QuoratePluginTraps
        expr: sum by (cause) (rate(quorate_plugin_traps_total{call=~"command|timer",cause!="entry_full"}[10m])) > 0.01
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Commands are trapping repeatedly: {{ $labels.cause }}"
          runbook: docs/operate/alerts.md#quorateplugintraps
      - alert: QuorateSnapshotsFail
        expr: quorate_groups_without_snapshot > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Snapshots are failing for {{ $value }} groups led by {{ $labels.instance }}"
          runbook: docs/operate/alerts.md#quoratesnapshotsfail
      - alert: QuorateStateDamaged
        expr: quorate_state_damaged == 1
        labels:
          severity: critical
        annotations:
          summary: "The state database of {{ $labels.instance }} is corrupt"
          runbook: docs/operate/alerts.md#quoratestatedamaged
      - alert: QuorateFilesRunOut
        expr: process_open_fds{job="quorate"} / process_max_fds{job="quorate"} > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is using {{ $value | humanizePercentage }} of its open file limit"
          runbook: docs/operate/alerts.md#quoratefilesrunout
      - alert: QuorateQuotaRunsOut
        expr: quorate_tenant_quota_used / quorate_tenant_quota_max > 0.9
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.tenant }} is using {{ $value | humanizePercentage }} of its {{ $labels.quota }} quota"
          runbook: docs/operate/alerts.md#quoratequotarunsout
      - alert: QuorateCertificateEnds
        # Nodes of earlier releases export no renewal time, and get the fixed two weeks.
        expr: quorate_certificate_expiration_timestamp_seconds - time() < 14 * 86400 unless quorate_certificate_renewal_timestamp_seconds > time()
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A certificate ({{ $labels.certificate }}) of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/operate/alerts.md#quoratecertificateends
      - alert: QuorateUpgradeUnfinalized
        # The window bridges restarts, which would otherwise reset the week.
        expr: max(max_over_time(quorate_upgrade_unfinalized[15m])) > 0
        for: 7d
        labels:
          severity: warning
        annotations:
          summary: "An upgrade of Quorate has not been finalized for a week"
          runbook: docs/operate/alerts.md#quorateupgradeunfinalized
      - alert: QuorateIssuerKeysStale
        # The minimum ignores a node whose copy of the catalog is behind.
        expr: min(quorate_issuers_stale) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The keys of an issuer are no longer synchronized with its provider"
          runbook: docs/operate/alerts.md#quorateissuerkeysstale
      - alert: QuorateBackupBehind
        expr: quorate_backup_lag_seconds > quorate_backup_lag_limit_seconds or up{job="quorate-backup"} == 0 or absent(quorate_backup_lag_seconds or up{job="quorate-backup"} == 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Backups are behind, or the backup service is not running"
          runbook: docs/operate/alerts.md#quoratebackupbehind
      - alert: QuorateBackupFails
        expr: increase(quorate_backup_failures_total[15m]) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Operations of the backup service {{ $labels.instance }} have been failing for 30 minutes"
          runbook: docs/operate/alerts.md#quoratebackupfails
      - alert: QuorateNodeDead
        # These windows bridge a change of the catalog leader, which alone exports the gauges.
        expr: max(max_over_time(quorate_placement_nodes{health="dead"}[1m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The placement driver considers {{ $value }} node(s) dead"
          runbook: docs/operate/alerts.md#quoratenodedead
      - alert: QuorateGroupsUnderReplicated
        expr: max(max_over_time(quorate_placement_groups{problem="under_replicated"}[1m])) > 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} group(s) still have a replica on a dead node"
          runbook: docs/operate/alerts.md#quorategroupsunderreplicated
      - alert: QuorateGroupsBadlySpread
        expr: max(max_over_time(quorate_placement_groups{problem="badly_spread"}[1m])) > 0
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} group(s) could be spread over more zones or racks"
          runbook: docs/operate/alerts.md#quorategroupsbadlyspread
      - alert: QuorateMovesFail
        expr: sum(increase(quorate_placement_moves_cancelled_total[30m])) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Replica moves have been failing for an hour"
          runbook: docs/operate/alerts.md#quoratemovesfail
      - alert: QuorateNacosGatewaysDown
        # The window covers gateways that service discovery has dropped. Without the job, this never fires.
        expr: count(count_over_time(up{job="quorate-nacos"}[1d])) unless count(up{job="quorate-nacos"} == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No Nacos gateway is reachable"
          runbook: docs/operate/alerts.md#quoratenacosgatewaysdown
      - alert: QuorateNacosGatewayDegraded
        expr: quorate_nacos_degraded == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The Nacos gateway {{ $labels.instance }} serves its last known data"
          runbook: docs/operate/alerts.md#quoratenacosgatewaydegraded
      - alert: QuorateWebhooksStuck
        expr: quorate_gateway_webhook_failing == 1 or up{job="quorate-gateway"} == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A webhook of the gateway {{ $labels.instance }} is failing, or the gateway is not running"
          runbook: docs/operate/alerts.md#quoratewebhooksstuck
