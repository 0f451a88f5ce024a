//! Tests of the pass for a tenant with a live group and a deleted one.

use super::*;
use crate::{placement::tests::cluster::Cluster, quotas::QuotaAllocator};
use quorate_catalog::{AccessChange, Change, LifecycleChange, Quotas};
use quorate_replica::{Command, EntryBody, in_memory::InMemoryReplica, ports::QuotaFull};
use quorate_replica_testing::NativePlugin;
use quorate_types::{GroupLimits, NodeId, PluginDigest};

const NOW_MS: u64 = 1_000_000_000;
const LIVE: GroupId = GroupId(1);
const MARK: QuotaEffect = QuotaEffect::SetFull(LIVE, true);

fn leader(group: GroupId, plugin_bytes: u64) -> ReplicaUsage {
    let applied = Arc::new(AppliedPoint::joining());
    ReplicaUsage {
        group,
        kind: MachineKind::Store,
        role: RoleChange { role: Role::Leader, term: applied.term, leader: None },
        applied,
        size: StoredSize { plugin_bytes, follows_entries: true, ..StoredSize::default() },
    }
}

/// Creates the tenant `acme` with the live group 1 and the deleted group 2.
pub(in crate::quotas) fn cluster_with(quotas: Quotas) -> Cluster {
    cluster_at(Level::SUPPORTED_MAX, quotas)
}

fn cluster_at(level: Level, quotas: Quotas) -> Cluster {
    let (mut cluster, name) =
        (Cluster::at_level(level, 3, &[[1, 2, 3]; 2]), "acme".parse::<TenantName>().unwrap());
    cluster.apply(Change::Access(AccessChange::CreateTenant { name: name.clone() }));
    cluster.apply(Change::Access(AccessChange::ChangeTenant {
        name,
        shares_plugins: None,
        paused: None,
        quotas: Some(quotas),
    }));
    cluster.apply(Change::Lifecycle(LifecycleChange::SetRetention { retention_ms: 60_000 }));
    cluster.apply(Change::Lifecycle(LifecycleChange::SoftDelete("acme/g2".parse().unwrap())));
    cluster
}

/// Returns the effects of some passes under a quota of 100 bytes.
fn effects(passes: usize, live: ReplicaUsage, deleted_bytes: u64) -> Vec<QuotaEffect> {
    let cluster = cluster_with(Quotas { stored_bytes_max: Some(100), ..Quotas::default() });
    let tenant =
        LocalTenant { replicas: vec![live, leader(GroupId(2), deleted_bytes)], ..LocalTenant::default() };
    let (tenants, mut enforcer) =
        (LocalTenants::from([("acme".to_owned(), tenant)]), QuotaEnforcer::default());
    let pass = |_| {
        let usage = enforcer.report(Duration::ZERO, &cluster.catalog, &tenants).unwrap().into_iter();
        let shares = usage
            .map(|(name, used)| (name, TenantShare { stored: used.stored, ..TenantShare::default() }))
            .collect();
        enforcer.enforce(Now { wall_ms: NOW_MS, ..Now::default() }, &cluster.catalog, &tenants, Some(&shares))
    };
    (0..passes).flat_map(pass).collect()
}

#[test]
fn deleted_group_delays_the_mark_only_by_its_own_size() {
    assert!(matches!(effects(4, leader(LIVE, 90), 90)[..], [QuotaEffect::Evict(_)]));
    assert!(effects(1, leader(LIVE, 110), 1).contains(&MARK));
}

#[test]
fn changed_memory_machine_is_measured_if_its_memory_could_hide_a_nearly_full_quota() {
    let is_measured = |(plugin_bytes, unverified_bytes, memory_bytes)| {
        let size = StoredSize { plugin_bytes, unverified_bytes, memory_bytes, ..StoredSize::default() };
        let live = ReplicaUsage { kind: MachineKind::Memory, size, ..leader(LIVE, 0) };
        effects(1, live, 0).contains(&QuotaEffect::Measure(LIVE))
    };
    let (may_have_grown, may_have_shrunk, small, unchanged) =
        ((10, 1, 70), (85, 1, 1), (10, 1, 69), (85, 0, 300));
    assert_eq!(
        [may_have_grown, may_have_shrunk, small, unchanged].map(is_measured),
        [true, true, false, false]
    );
}

#[test]
fn outdated_size_purges_nothing() {
    let mut live = leader(LIVE, 90);
    for doubt in [(true, 0), (false, 1)] {
        (live.size.is_outdated, live.size.unverified_bytes) = doubt;
        assert_eq!(effects(4, live.clone(), 90), [QuotaEffect::Measure(LIVE)]);
    }
}

#[test]
fn estimate_is_measured_before_a_purge_needs_it() {
    let mut live = leader(LIVE, 10);
    live.size.unverified_bytes = 1;
    assert_eq!(effects(1, live, 10), [QuotaEffect::Measure(LIVE)]);
}

#[test]
fn replaying_leader_neither_marks_its_group_nor_purges_another() {
    let mut live = leader(LIVE, 110);
    live.role.term += 1;
    assert!(effects(6, live, 1).iter().all(|effect| *effect == QuotaEffect::SetFull(GroupId(2), true)));
}

#[test]
fn idle_group_gets_an_entry_if_its_tenant_needs_the_space_of_expired_keys() {
    let expires = |(plugin_bytes, submitted_ms)| {
        let plugin = Arc::new(NativePlugin::new(MachineKind::Store));
        let mut group =
            InMemoryReplica::open(plugin, PluginDigest::of(b"plugin"), GroupLimits::default()).unwrap();
        group
            .append(EntryBody::commands(submitted_ms, [Command::keyed("add a 1", "key".parse().unwrap())]))
            .unwrap();
        let mut live = ReplicaUsage { applied: group.replica.applied_point(), ..leader(LIVE, plugin_bytes) };
        live.role.term = live.applied.term;
        effects(1, live, 0).contains(&QuotaEffect::Expire(LIVE))
    };
    assert_eq!([(99, 1), (99, NOW_MS), (50, 1)].map(expires), [true, false, false]);
}

#[test]
fn commands_since_a_checkpoint_do_not_prevent_a_purge() {
    let mut live = ReplicaUsage { kind: MachineKind::Memory, ..leader(LIVE, 50) };
    (live.size.follows_entries, live.size.unverified_bytes) = (false, 1_000);
    assert!(matches!(effects(4, live, 60)[..], [.., QuotaEffect::Evict(_)]));
}

#[test]
fn outdated_size_on_another_node_purges_nothing_under_a_leader_of_the_previous_release() {
    let catalog =
        cluster_at(Level::RELEASE_0_4, Quotas { stored_bytes_max: Some(100), ..Quotas::default() }).catalog;
    let purges = |is_outdated| {
        let (mut live, mut allocator) = (leader(LIVE, 90), QuotaAllocator::default());
        live.size.is_outdated = is_outdated;
        let mut nodes = [live, leader(GroupId(2), 90)].map(|replica| {
            let tenant = LocalTenant { replicas: vec![replica], ..LocalTenant::default() };
            (QuotaEnforcer::default(), LocalTenants::from([("acme".to_owned(), tenant)]))
        });
        let pass = |index: usize| {
            let ((enforcer, tenants), node) = (&mut nodes[index], NodeId(index as u64));
            let (now, name) = (Duration::ZERO, "acme".parse().unwrap());
            allocator.record_report(now, &catalog, node, enforcer.report(now, &catalog, tenants).unwrap());
            let mut share = allocator.shares(now, &catalog, node, &name);
            share.stored.outdated = share.stored.unverified;
            enforcer.enforce(Now::default(), &catalog, tenants, Some(&[(name, share)].into()))
        };
        [0, 1].repeat(4).into_iter().flat_map(pass).any(|effect| matches!(effect, QuotaEffect::Evict(_)))
    };
    assert_eq!([true, false].map(purges), [false, true]);
}

#[test]
fn group_without_a_leader_purges_nothing() {
    let catalog = cluster_with(Quotas { stored_bytes_max: Some(100), ..Quotas::default() }).catalog;
    let purges = |leaderless| {
        let tenant = LocalTenant { replicas: vec![leader(GroupId(2), 60)], ..LocalTenant::default() };
        let (tenants, mut enforcer) =
            (LocalTenants::from([("acme".to_owned(), tenant)]), QuotaEnforcer::default());
        let stored = StoredBytes { counted: 120, leaderless, ..StoredBytes::default() };
        let shares = [("acme".parse().unwrap(), TenantShare { stored, ..TenantShare::default() })].into();
        let pass = |_| {
            enforcer.report(Duration::ZERO, &catalog, &tenants);
            enforcer.enforce(Now::default(), &catalog, &tenants, Some(&shares))
        };
        (0..4).flat_map(pass).any(|effect| matches!(effect, QuotaEffect::Evict(_)))
    };
    assert_eq!([60, 0].map(purges), [false, true]);
}

#[test]
fn full_tenant_purges_below_its_quota_only_if_all_groups_have_a_leader() {
    let mut live = leader(LIVE, 99);
    Arc::make_mut(&mut live.applied).full = Some(QuotaFull::new(99));
    let tenant = LocalTenant { replicas: vec![live], ..LocalTenant::default() };
    let purges = |leaderless| {
        let stored = StoredBytes { counted: 99 + leaderless, leaderless, ..StoredBytes::default() };
        tenant.needs_purge(stored, 100, FullnessDecision::default())
    };
    assert_eq!([0, 50].map(purges), [true, false]);
}

#[test]
fn election_in_the_catalog_does_not_delay_the_mark() {
    let catalog = cluster_with(Quotas { stored_bytes_max: Some(100), ..Quotas::default() }).catalog;
    let tenant = LocalTenant { replicas: vec![leader(LIVE, 10)], ..LocalTenant::default() };
    let (tenants, name) =
        (LocalTenants::from([("acme".to_owned(), tenant)]), "acme".parse::<TenantName>().unwrap());
    let (mut enforcer, mut allocator) = (QuotaEnforcer::default(), QuotaAllocator::default());
    let elsewhere = TenantUsage { group_bytes: [(GroupId(2), 300)].into(), ..TenantUsage::default() };
    let pass = |(second, term, has_other_reported): (u64, Option<u64>, bool)| {
        let now = Duration::from_secs(second);
        let Some(term) = term else {
            enforcer.report(now, &catalog, &tenants);
            return !enforcer.enforce(Now::default(), &catalog, &tenants, None).is_empty();
        };
        let allocator = allocator.in_term(term);
        if has_other_reported {
            allocator.record_report(now, &catalog, NodeId(2), [(name.clone(), elsewhere.clone())].into());
        }
        allocator.record_report(now, &catalog, NodeId(1), enforcer.report(now, &catalog, &tenants).unwrap());
        let shares = [(name.clone(), allocator.shares(now, &catalog, NodeId(1), &name))].into();
        enforcer
            .enforce(Now::default(), &catalog, &tenants, Some(&shares))
            .contains(&QuotaEffect::SetFull(LIVE, true))
    };
    let passes = [
        (0, Some(1), true),
        (1, Some(1), true),
        (2, None, false),
        (3, Some(2), false),
        (4, Some(2), true),
        (5, Some(2), true),
    ];
    assert_eq!(passes.map(pass), [false, false, false, false, false, true]);
}
