//! Tests of the incremental reports that a node sends to the placement driver.

use super::cluster::{sample, vitals};
use crate::placement::{GroupSample, Reporter};
use quorate_types::{GroupId, NodeId, NodeReport, REPORT_CHANGES_MAX, ReportSequence, Survey};
use std::{collections::BTreeSet, ops::Range, time::Duration};

/// The driver's end of a stream of reports.
#[derive(Default)]
struct Reader {
    seen: ReportSequence,
    led: BTreeSet<u64>,
}

impl Reader {
    fn read(
        &mut self,
        reporter: &mut Reporter,
        second: u64,
        led: impl IntoIterator<Item = GroupSample>,
    ) -> NodeReport {
        let survey = Survey { seen: self.seen, ..Survey::default() };
        let report = reporter.report(Duration::from_secs(second), &survey, vitals(1), led);
        assert!(
            report.led_groups.len() + report.resigned_groups.len() + report.manual_transfers.len()
                <= REPORT_CHANGES_MAX
        );
        self.seen = report.sequence;
        self.led.retain(|group| !report.is_reset && !report.resigned_groups.contains(&GroupId(*group)));
        self.led.extend(report.led_groups.iter().map(|led| led.group.0));
        report
    }
}

fn idle(groups: Range<u64>) -> impl Iterator<Item = GroupSample> {
    groups.map(|group| sample(GroupId(group)))
}

#[test]
fn only_changes_are_reported_and_a_lost_report_is_sent_again() {
    let (mut reporter, mut reader) = (Reporter::new(1), Reader::default());
    assert_eq!(reader.read(&mut reporter, 0, idle(1..4)).led_groups.len(), 3);
    assert_eq!(reader.read(&mut reporter, 1, idle(1..4)).led_groups, []);
    let lost = Reader { seen: reader.seen, ..Reader::default() }.read(&mut reporter, 2, idle(2..5));
    assert_eq!((lost.led_groups.len(), lost.resigned_groups.len(), lost.is_reset), (1, 1, false));
    assert_eq!(reader.read(&mut reporter, 3, idle(2..5)), lost);
}

#[test]
fn first_report_after_node_restart_replaces_its_earlier_reports() {
    let mut reader = Reader::default();
    reader.read(&mut Reporter::new(1), 0, idle(1..4));
    reader.read(&mut Reporter::new(2), 1, idle(5..9));
    assert_eq!(reader.led, (5..9).collect());
}

#[test]
fn two_drivers_page_through_large_reports_even_after_node_loses_many_leaderships() {
    let (mut reporter, mut readers) = (Reporter::new(1), [Reader::default(), Reader::default()]);
    for groups in [1..10_000, 6_000..16_000] {
        for has_more in [true, true, false] {
            for reader in &mut readers {
                assert_eq!(reader.read(&mut reporter, 0, idle(groups.clone())).has_more, has_more);
            }
        }
        assert!(readers.iter().all(|reader| reader.led == groups.clone().collect()));
    }
}

#[test]
fn reported_load_stabilizes_despite_noise_and_drops_to_zero_when_idle() {
    let (mut reporter, mut reader) = (Reporter::new(1), Reader::default());
    let mut group = GroupSample { command_time: Duration::from_secs(900), ..sample(GroupId(1)) };
    let mut run = |seconds: Range<u64>, even_ms, odd_ms| {
        let reports = seconds.flat_map(|second| {
            group.command_time += Duration::from_millis(if second % 2 == 0 { even_ms } else { odd_ms });
            reader.read(&mut reporter, second, [group.clone()]).led_groups
        });
        reports.map(|led| led.command_load).collect::<Vec<_>>()
    };
    assert!(matches!(run(0..60, 70, 130)[..], [0, 90_000..110_000, .., 95_000..105_000]));
    assert!(run(60..300, 70, 130).is_empty());
    assert_eq!(run(300..600, 0, 0).last(), Some(&0));
}

#[test]
fn list_of_full_disks_expires_unless_placement_driver_renews_it() {
    let mut reporter = Reporter::new(1);
    reporter.report(
        Duration::ZERO,
        &Survey { full_nodes: vec![NodeId(2)], ..Survey::default() },
        vitals(1),
        [],
    );
    assert_eq!(reporter.full_nodes(Duration::from_secs(59)), [NodeId(2)]);
    assert_eq!(reporter.full_nodes(Duration::from_secs(60)), []);
}
