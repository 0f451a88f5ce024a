//! Formats alarms and log messages about skewed wall clocks.

use quorate_consensus::ClockReport;
use quorate_types::NodeId;

/// Returns the alarm about `node`'s clock, or `None` if the clock is in sync.
pub(super) fn alarm(report: &ClockReport, node: NodeId) -> Option<String> {
    let ahead_ms = *report.offsets_ms.get(&node)?;
    let (seconds, millis) = (ahead_ms.unsigned_abs() / 1_000, ahead_ms.unsigned_abs() % 1_000);
    let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
    Some(if report.is_undecided {
        format!(
            "its wall clock is {seconds}.{millis:03} s {direction} another node's, and no majority of the nodes' \
             clocks agrees: synchronize all clocks with NTP"
        )
    } else {
        format!(
            "its wall clock is {seconds}.{millis:03} s {direction} the majority of nodes, so it leads a group only \
             if no other node can: synchronize the clock with NTP"
        )
    })
}

/// Logs a changed clock report: one warning per skewed clock, or that all are in sync.
pub(crate) fn log_clocks(report: &ClockReport) {
    for node in report.offsets_ms.keys() {
        if let Some(alarm) = alarm(report, *node) {
            tracing::warn!(%node, "{alarm}");
        }
    }
    if report.offsets_ms.is_empty() {
        tracing::info!("wall clocks of all nodes are in sync");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn alarm_message_gives_clock_offset_or_reports_lack_of_majority() {
        let offsets_ms = BTreeMap::from([(NodeId(2), 3_600_007), (NodeId(3), -700)]);
        let report = ClockReport { is_undecided: false, offsets_ms };
        let text = alarm(&report, NodeId(2)).expect("an alarm");
        assert!(text.contains("3600.007 s ahead of the majority of nodes"), "{text}");
        assert!(alarm(&report, NodeId(3)).expect("an alarm").contains("0.700 s behind"));
        assert_eq!(alarm(&report, NodeId(1)), None);
        let undecided = ClockReport { is_undecided: true, ..report };
        assert!(alarm(&undecided, NodeId(2)).expect("an alarm").contains("no majority"));
    }
}
