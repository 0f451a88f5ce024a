//! Tests of the bounds of the history, and of combining its records.

use super::*;
use crate::monitoring::{ClusterFacts, Condition, HealthIssue, Observations};
use quorate_catalog::{BackupScope, CatalogState};
use quorate_consensus::Now;
use quorate_proto::v1::{HistorySample, TimelineEvent, TimelineKind as Kind};
use quorate_replica::ports::{LogLevel, LogLine, Trap, TrapKind};
use quorate_types::{GroupName, Level, MachineKind, NodeId, TenantShares};
use std::{ops::Range, time::Duration};

fn in_group(kind: Kind, time_ms: u64, tenant: &str, group: u64) -> TimelineEvent {
    TimelineEvent {
        tenant: tenant.into(),
        groups: vec![format!("{tenant}/g{group}")],
        ..event(kind, time_ms)
    }
}

#[test]
fn samples_cover_thirty_hours_and_steps_keep_totals_and_peaks() {
    let reading = |number: u64| HistorySample {
        time_ms: number * SAMPLE_MS,
        commands: 2 * number,
        memory_bytes: number % 720,
        command_latency: vec![0, number, 7],
        ..Default::default()
    };
    let mut samples = Samples::default();
    (0..40 * 720).for_each(|number| samples.push(increase(&reading(number), &reading(number + 1))));
    let hours = samples.steps(&(0..=u64::MAX), step_ms(24 * 3_600_000, 24));
    assert_eq!((hours.len(), hours[0].time_ms), (30, 10 * 3_600_000));
    assert_eq!((hours[0].commands, hours[0].memory_bytes), (1440, 719));
    assert_eq!(hours[0].command_latency, [0, 720]);
    assert_eq!((step_ms(1, 1000), step_ms(u64::MAX, 1)), (SAMPLE_MS, u64::MAX));
}

#[test]
fn floods_evict_neither_other_kinds_nor_other_tenants() {
    let mut timeline = Timeline::default();
    let quiet = [in_group(Kind::Upgraded, 1, "loud", 0), in_group(Kind::Trapped, 1, "quiet", 0)];
    timeline.add(quiet.clone());
    timeline.add((0..10_000).map(|group| in_group(Kind::Elected, group, "loud", group)));
    let burst = timeline.iter().next().unwrap();
    assert_eq!((burst.count, burst.last_ms, burst.groups.len()), (10_000, 9_999, 16));

    let trap =
        |group| TimelineEvent { detail: "x".repeat(3_000), ..in_group(Kind::Trapped, 2, "loud", group) };
    timeline.add((0..1_000).map(trap));
    assert!(timeline.iter().count() < 350);
    assert!(timeline.iter().any(|event| *event == trap(999)));
    assert!(quiet.iter().all(|kept| timeline.iter().any(|event| event == kept)));

    let mut page = timeline.iter().cloned().collect();
    assert!(keep_newest(&mut page, 3));
    assert!(page.iter().map(TimelineEvent::kind).eq([Kind::Elected, Kind::Upgraded, Kind::Trapped]));
    timeline.expire(8 * 24 * 3_600_000);
    assert_eq!(timeline.iter().count(), 0);
}

#[test]
fn merge_joins_copies_but_not_repetitions() {
    let seen =
        |(kind, time_ms, count, node)| TimelineEvent { count, observers: vec![node], ..event(kind, time_ms) };
    let (lost, trap) = (Kind::NodeLost, Kind::Trapped);
    let copies = [(lost, 10, 1, 1), (lost, 50, 1, 1), (lost, 11, 1, 2), (trap, 7, 3, 1), (trap, 5, 9, 2)];
    let merged = merge(copies.map(seen).into());
    let found: Vec<_> =
        merged.into_iter().map(|event| (event.time_ms, event.count, event.observers)).collect();
    assert_eq!(found, [(10, 1, vec![1, 2]), (50, 1, vec![1]), (5, 9, vec![1, 2])]);
}

#[test]
fn filter_hides_other_tenants_and_earlier_tenants_of_the_same_name() {
    let filter = EventFilter { period: 5..=9, tenant: Some("acme".into()), group: None };
    let matches = |event| filter.matches(&CatalogState::default(), &event);
    assert!(matches(in_group(Kind::Trapped, 5, "acme", 1)) && matches(event(Kind::NodeLost, 9)));
    assert!(!matches(in_group(Kind::Trapped, 5, "other", 1)) && !matches(event(Kind::NodeLost, 4)));
    assert!(!matches(TimelineEvent { tenant_created_ms: 1, ..in_group(Kind::Trapped, 5, "acme", 1) }));
}

#[test]
fn start_reports_crash_and_version_change() {
    let mut timeline = Timeline::default();
    timeline.add([timeline.start_event(NodeId(1), "1.0", 1)]);
    let crashed = timeline.start_event(NodeId(1), "1.0", 3);
    assert_eq!((crashed.kind(), crashed.before.as_str()), (Kind::NodeRecovered, ""));
    timeline.add([event(Kind::NodeStopped, 2)]);
    let upgraded = timeline.start_event(NodeId(1), "1.1", 3);
    assert_eq!((upgraded.kind(), upgraded.before.as_str()), (Kind::NodeStarted, "1.0"));
}

/// Lets node 1 of three reach these nodes in these seconds. Returns each event's second, kind and node.
fn contact_events(views: &[(Range<u64>, &[u64])]) -> Vec<(u64, Kind, u64)> {
    let (mut tracker, mut events) = (ContactTracker::new(NodeId(1), Duration::ZERO), Vec::new());
    for (seconds, nodes) in views {
        let contacts =
            Contacts { reachable: nodes.iter().copied().map(NodeId).collect(), has_quorum: nodes.len() > 1 };
        for second in seconds.clone() {
            let now = Now { monotonic: Duration::from_secs(second), wall_ms: second * 1_000 };
            events.extend(tracker.observe(now, &contacts, &CatalogState::default(), |_| None));
        }
    }
    events.iter().map(|event| (event.time_ms / 1_000, event.kind(), event.node)).collect()
}

#[test]
fn quorum_loss_and_its_end_are_recorded_but_first_contact_is_not() {
    assert_eq!(
        contact_events(&[(0..2, &[1]), (2..4, &[1, 2]), (4..80, &[1]), (80..90, &[1, 2])]),
        [
            (4, Kind::NodeLost, 2),
            (4, Kind::QuorumLost, 0),
            (80, Kind::NodeReturned, 2),
            (80, Kind::QuorumRestored, 0)
        ]
    );
    assert_eq!(contact_events(&[(0..30, &[1])]), [(10, Kind::QuorumLost, 0)]);
}

#[test]
fn paused_node_blames_only_peers_that_stay_away() {
    assert_eq!(
        contact_events(&[(0..21, &[1, 2, 3]), (95..96, &[1, 2, 3]), (96..99, &[1]), (99..120, &[1, 2])]),
        [(20, Kind::NodePaused, 1), (105, Kind::NodeLost, 3)]
    );
}

/// Returns a node's timeline after it has checked for problems every five seconds.
fn problem_events<'a>(
    node: u64,
    seconds: Range<u64>,
    found: impl Fn(u64) -> Vec<Condition<'a>>,
) -> Vec<TimelineEvent> {
    let (mut tracker, mut timeline) = (ProblemTracker::default(), Timeline::default());
    for second in seconds.step_by(5) {
        let facts = ClusterFacts {
            state: &CatalogState::default(),
            usage: &TenantShares::new(),
            observations: &Observations::default(),
            applied_time_ms: &|_, _| 0,
            now_ms: second * 1_000,
        };
        timeline.add(tracker.record(&facts, found(second)));
    }
    timeline.iter().map(|event| TimelineEvent { observers: vec![node], ..event.clone() }).collect()
}

#[test]
fn flapping_problem_is_one_entry_across_a_failover() {
    let found = |second: u64| {
        let quotas = [
            ("fuel_per_second", second.is_multiple_of(20) && !(201..300).contains(&second)),
            ("groups", second >= 50),
            ("watches", second == 30),
        ];
        let reached = quotas.into_iter().filter(|(_, is_reached)| *is_reached);
        reached
            .map(|(quota, _)| Condition::Quota {
                tenant: "acme",
                quota,
                used: second,
                max: 90,
                is_full: false,
                largest: None,
            })
            .collect()
    };
    let events = merge([problem_events(1, 0..100, found), problem_events(2, 110..400, found)].concat());
    let periods: Vec<_> =
        events.iter().map(|one| (&*one.after, one.time_ms, one.last_ms, one.count)).collect();
    assert_eq!(
        periods,
        [
            ("fuel_per_second", 0, 200_000, 1),
            ("fuel_per_second", 300_000, 380_000, 1),
            ("groups", 50_000, 395_000, 1)
        ]
    );
    for (group, expected) in [("acme/any", true), ("other/any", false)] {
        let filter = EventFilter { period: 60_000..=61_000, tenant: None, group: group.parse().ok() };
        assert_eq!(filter.matches(&CatalogState::default(), &events[0]), expected);
    }
}

#[test]
fn problems_are_bounded_fairly_and_always_have_a_tenant() {
    for (tenants, recorded) in [(1, 33), (20, 256)] {
        let loud = (0..1_000).map(|number| format!("loud{}/g{number}", number % tenants));
        let names: Vec<GroupName> =
            loud.chain(["quiet/g".into()]).map(|name| name.parse().unwrap()).collect();
        let events = problem_events(1, 0..20, |_| {
            let (kind, level, issue) = (MachineKind::Store, Level::SUPPORTED_MAX, HealthIssue::Frozen);
            let frozen = names.iter().map(|name| Condition::Group { name, kind, level, quotas: None, issue });
            frozen.chain([Condition::BackupOverdue(&BackupScope::Cluster)]).collect()
        });
        assert_eq!(events.len(), recorded);
        assert!(events.iter().any(|event| event.tenant == "quiet" && event.groups == ["quiet/g"]));
    }
}

#[test]
fn trap_detail_has_each_line_once_and_both_ends_of_a_long_stack() {
    let trap = Trap { kind: TrapKind::Instruction, message: "abort; the plugin logged: first / last".into() };
    let line = |message: &str| LogLine { level: LogLevel::Error, message: message.into() };
    let detail = trap_detail(&trap, &["first", &"€".repeat(5_000), "last"].map(line));
    assert!(
        detail.starts_with("trap: abort\nfirst\n€") && detail.ends_with("€\nlast") && detail.len() < 3_100
    );
}

#[test]
fn lasting_problem_is_saved_twice_a_minute_and_loads_as_one_entry() {
    let (mut timeline, mut saved, mut loaded) = (Timeline::default(), Vec::new(), Timeline::default());
    for time_ms in (0..600_000).step_by(5_000) {
        let event = TimelineEvent { last_ms: time_ms + 5_000, ..in_group(Kind::Problem, time_ms, "acme", 1) };
        saved.extend(timeline.needs_saving(&event).then(|| event.clone()));
        timeline.add([event]);
    }
    assert_eq!(saved.len(), 21);
    loaded.add(saved);
    assert!(loaded.iter().eq(timeline.iter()));
}
