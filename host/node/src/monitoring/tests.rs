//! Tests of group health assessment, and of the order and remedies of problems.

use super::*;
use quorate_catalog::Quotas;
use quorate_replica::{Obstacle, StoredSize, ports::AppliedPoint};
use quorate_types::{
    GroupId, GroupLimits, GroupName, Level, MachineKind, Member, MemberRole, NodeId, ReplicaId, TenantShare,
};

fn led_by(leader: u64, term: u64) -> ReplicaReport {
    ReplicaReport { leader: Some(NodeId(leader)), term, ..ReplicaReport::default() }
}

fn condition(name: &GroupName, issue: HealthIssue) -> Condition<'_> {
    Condition::Group { name, kind: MachineKind::Memory, level: Level::SUPPORTED_MAX, quotas: None, issue }
}

/// Assesses a group on nodes 1 to 3 that retains 100 bytes of events.
fn assess(reports: &[(u64, ReplicaReport)], down: &[u64]) -> (Option<u64>, Health, Vec<HealthIssue>) {
    let group = GroupId(7);
    let members =
        [1, 2, 3].map(|id| Member { replica: ReplicaId(id), node: NodeId(id), role: MemberRole::Voter });
    let reports =
        reports.iter().map(|(node, report)| (NodeId(*node), [(group, report.clone())].into())).collect();
    let status = Observations { reports, down: down.iter().copied().map(NodeId).collect() }
        .assess(group, &members, 100);
    (status.leader.map(|node| node.0), status.health, status.issues)
}

#[test]
fn leader_comes_from_highest_term_report_unless_that_leader_is_down_or_disagrees() {
    assert_eq!(assess(&[(1, led_by(1, 5)), (2, led_by(2, 4))], &[]), (Some(1), Health::Healthy, vec![]));
    assert_eq!(assess(&[(1, led_by(2, 5))], &[]), (Some(2), Health::Healthy, vec![]));
    let lost = vec![HealthIssue::Electing, HealthIssue::NodeDown(NodeId(2))];
    assert_eq!(assess(&[(1, led_by(2, 5))], &[2]), (None, Health::Unavailable, lost));
    assert_eq!(assess(&[(1, led_by(2, 5)), (2, ReplicaReport::default())], &[]).0, None);
    assert_eq!(assess(&[], &[]), (None, Health::Unknown, vec![]));
    assert_eq!(assess(&[], &[1, 2, 3]).1, Health::Unavailable);
}

#[test]
fn issues_in_replicated_state_come_from_the_replica_with_highest_applied_index() {
    let old = ReplicaReport { applied: 8, is_frozen: true, ..led_by(1, 1) };
    let new = ReplicaReport { applied: 9, pending_bytes: 80, ..led_by(1, 1) };
    assert_eq!(
        assess(&[(1, new), (2, old)], &[]),
        (Some(1), Health::Degraded, vec![HealthIssue::ConsumerBacklog])
    );
}

#[test]
fn causes_are_listed_before_their_effects_and_warnings_last() {
    let (name, node) = ("a/b".parse().unwrap(), NodeId(2));
    let quotas = Quotas { groups_max: Some(10), plugin_bytes_max: Some(100), ..Quotas::default() };
    let conditions = quota_conditions("a", &quotas, (8, 79), TenantShare::default()).chain([
        condition(&name, HealthIssue::NoQuorum),
        condition(&name, HealthIssue::NodeDown(node)),
        Condition::NodeUnreachable(node),
    ]);
    let mut problems: Vec<_> = conditions.filter_map(Condition::problem).collect();
    problems.sort_by_key(Problem::sort_key);
    let texts: Vec<_> = problems.iter().map(|problem| problem.text.as_str()).collect();
    assert_eq!(
        texts,
        [
            "Node 2 is unreachable.",
            "Group a/b has no leader, because a majority of its replicas is unavailable.",
            "Tenant a is close to its groups quota (8 of 10)."
        ]
    );
}

#[test]
fn small_quota_on_watches_is_reported_once_it_refuses_end_users() {
    let mut quotas = Quotas::default();
    quotas.per_node_max.watches = Some(4);
    let reported = |watches| {
        let mut share = TenantShare::default();
        share.peak_resources.watches = watches;
        Some(quota_conditions("a", &quotas, (0, 0), share).next()?.problem()?.text)
    };
    let text = "Tenant a is close to its watches quota (3 of 4). New live queries of end users are refused.";
    assert_eq!([2, 3].map(reported), [None, Some(text.to_owned())]);
}

#[test]
fn recovery_is_advised_only_after_quorum_loss_with_a_survivor() {
    let report_with = |run_state| ReplicaReport { run_state, ..ReplicaReport::default() };
    let (running, starting, failed) =
        (ReplicaRunState::Running, ReplicaRunState::Starting, ReplicaRunState::Failed);
    let cases: [([ReplicaRunState; 3], &[u64], bool, &str); 6] = [
        ([running, starting, starting], &[], false, "Wait."),
        ([running, running, running], &[], false, "Wait."),
        ([running, running, running], &[3], false, "Wait."),
        ([running, running, running], &[2, 3], true, "group recover a/b:9"),
        ([running, failed, running], &[3], true, "group recover a/b:9"),
        ([failed, running, running], &[2, 3], true, "group replace-range a/b:9"),
    ];
    for (run_states, down, is_critical, advice) in cases {
        let reports: Vec<_> = (1..).zip(run_states.map(report_with)).collect();
        let (name, issue) = ("a/b:9".parse().unwrap(), assess(&reports, down).2[0]);
        let problem = condition(&name, issue).problem().unwrap();
        assert!(
            problem.is_critical == is_critical && problem.remedy.contains(advice),
            "{run_states:?} {down:?}: {problem:?}"
        );
    }
}

#[test]
fn remedies_for_a_range_suggest_commands_for_the_whole_sharded_group() {
    let name = "a/b:9".parse().unwrap();
    let remedy = |issue| condition(&name, issue).problem().unwrap().remedy;
    let keys = |max| HealthIssue::Limit(LimitUsage { limit: Limit::IdempotencyKeys, used: max, max });
    assert!(remedy(HealthIssue::StreamFull).contains("`quorate consumer list a/b`"));
    assert!(remedy(keys(600_000)).contains("`quorate group set a/b --limit idempotency_keys_max=1000000`"));
    assert!(remedy(keys(1_000_000)).starts_with("The limit cannot be raised."));
}

#[test]
fn remedy_exceeds_the_limits_of_memory_only_for_a_store_machine_in_a_finalized_cluster() {
    let name = "a/b".parse().unwrap();
    for (kind, level, max, expected) in [
        (MachineKind::Store, Level::RELEASE_0_4, 1_000_000, "idempotency_keys_max=2000000`"),
        (MachineKind::Store, Level::RELEASE_0_4, 10_000_000_000, "cannot be raised"),
        (MachineKind::Store, Level::RANGES, 600_000, "idempotency_keys_max=1000000`"),
        (MachineKind::Store, Level::RANGES, 1_000_000, "`quorate cluster finalize`"),
        (MachineKind::Memory, Level::RANGES, 1_000_000, "cannot be raised"),
    ] {
        let issue = HealthIssue::Limit(LimitUsage { limit: Limit::IdempotencyKeys, used: max, max });
        let remedy =
            Condition::Group { name: &name, kind, level, quotas: None, issue }.problem().unwrap().remedy;
        assert!(remedy.contains(expected), "{kind} machine at level {level}: {remedy}");
    }
}

#[test]
fn remedy_for_a_limit_respects_the_cap_of_its_tenant() {
    let (name, kind, level) = ("a/b".parse().unwrap(), MachineKind::Memory, Level::SUPPORTED_MAX);
    let issue = HealthIssue::Limit(LimitUsage { limit: Limit::Sessions, used: 100, max: 100 });
    let remedy = |cap| {
        let quotas = Quotas { limits_max: [("sessions_max".to_owned(), cap)].into(), ..Quotas::default() };
        Condition::Group { name: &name, kind, level, quotas: Some(&quotas), issue }.problem().unwrap().remedy
    };
    assert_eq!(remedy(150), "Reduce the usage, or run `quorate group set a/b --limit sessions_max=150`.");
    assert_eq!(
        remedy(100),
        "Reduce the usage, or have a cluster admin run `quorate tenant quota a --update --limit sessions_max=200`, \
         and then run `quorate group set a/b --limit sessions_max=200`."
    );
}

#[test]
fn remedy_for_throttling_creates_a_missing_tenant_first() {
    let (name, kind, level) = ("a/b".parse().unwrap(), MachineKind::Store, Level::SUPPORTED_MAX);
    let issue = HealthIssue::Throttled(ThrottleCause::Neighbours);
    let remedy =
        |quotas| Condition::Group { name: &name, kind, level, quotas, issue }.problem().unwrap().remedy;
    let (quotas, raise) = (Quotas::default(), "`quorate tenant quota a --update --weight NUMBER`.");
    assert!(remedy(Some(&quotas)).ends_with(&format!("share with {raise}")));
    assert!(remedy(None).ends_with(&format!("share with `quorate tenant create a` and then {raise}")));
}

#[test]
fn memory_is_near_its_limit_before_any_checkpoint() {
    let limits = GroupLimits::default();
    let size = StoredSize { memory_bytes: limits.memory_bytes_max, ..StoredSize::default() };
    let near = near_limits(&AppliedPoint::joining(), &limits, size, 0);
    assert_eq!(near.iter().map(|usage| usage.limit).collect::<Vec<_>>(), [Limit::MemoryBytes]);
}

#[test]
fn outbox_is_a_problem_once_its_leader_reports_it_overdue_or_full() {
    let name = "a/b:9".parse().unwrap();
    let problem = |term, outbox| {
        let reports = [(1, ReplicaReport { outbox: Some(outbox), ..led_by(1, term) }), (2, led_by(2, 5))];
        assess(&reports, &[]).2.pop().and_then(|issue| condition(&name, issue).problem())
    };
    let recent = OutboxReport { age_ms: 59_999, obstacle: Some(Obstacle::Held), ..OutboxReport::default() };
    let old = OutboxReport { age_ms: 60_000, ..recent };
    assert_eq!(problem(6, recent), None);
    assert_eq!(problem(4, old), None, "a deposed leader's report is outdated");

    let overdue = problem(6, old).unwrap();
    assert_eq!((overdue.kind, overdue.is_critical), ("outbox_backlog", false));
    assert_eq!(overdue.text, "Group a/b:9 has overdue messages: the outbox is held.");
    assert!(overdue.remedy.contains("`quorate group outbox a/b --release`"));

    for holds_timers in [false, true] {
        let full = problem(6, OutboxReport { refuses_clients: true, holds_timers, ..recent }).unwrap();
        assert_eq!((full.kind, full.is_critical), ("outbox_full", true));
        assert_eq!(full.text.contains("fires no timers"), holds_timers);
    }
}

#[test]
fn merged_backlog_has_the_highest_age_and_keeps_an_obstacle() {
    let backlog = |age_ms, obstacle| BacklogStatus { messages: 1, bytes: 10, age_ms, obstacle };
    let mut sum = backlog(5, Some(Obstacle::Moving));
    sum.merge(backlog(7, Some(Obstacle::Frozen)));
    sum.merge(backlog(9, None));
    sum.merge(backlog(1, Some(Obstacle::Throttled)));
    assert_eq!(sum, BacklogStatus { messages: 4, bytes: 40, age_ms: 9, obstacle: Some(Obstacle::Frozen) });
}

#[test]
fn held_timers_are_a_critical_problem_that_names_the_reserve() {
    let timers = TimerObstacles { are_held: true, ..TimerObstacles::default() };
    let issues = assess(&[(1, ReplicaReport { timers, ..led_by(1, 1) })], &[]).2;
    let problem = condition(&"a/b".parse().unwrap(), issues[0]).problem().unwrap();
    assert_eq!((problem.kind, problem.is_critical), ("timers_held", true));
    assert!(problem.text.ends_with("has used up its reserve."));
}
