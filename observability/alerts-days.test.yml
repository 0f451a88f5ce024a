# promtool test rules observability/alerts-days.test.yml
# These tests span days, so they evaluate the rules less often.
rule_files:
  - alerts.yml
evaluation_interval: 1h
tests:
  # An upgrade is finalized after seven and a half days.
  - interval: 10m
    input_series:
      - series: 'quorate_upgrade_unfinalized{instance="one"}'
        values: "1x1080 0x12"
    alert_rule_test:
      - { alertname: QuorateUpgradeUnfinalized, eval_time: 6d, exp_alerts: [] }
      - alertname: QuorateUpgradeUnfinalized
        eval_time: 7d1h
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "An upgrade of Quorate has not been finalized for a week"
              runbook: docs/operate/alerts.md#quorateupgradeunfinalized
      - { alertname: QuorateUpgradeUnfinalized, eval_time: 7d13h, exp_alerts: [] }
