//! Tests of the controller's decisions for given catalog and Raft states.

use super::*;
use crate::LeadingReplica;
use quorate_catalog::{
    CatalogCommand, CatalogState, Change, MembersEdit, NewGroup, PluginToPublish, RangeChange,
};
use quorate_consensus::{Configuration, LogPoint, MemberProgress, Order, ReplicaStatus, Request, Role};
use quorate_replica::ports::{ActivationRecord, AppliedPoint, GroupLimits};
use quorate_types::{
    CheckpointMode, ClusterId, CodeId, DirectoryId, ExecutionVersion, GroupPlacement, Labels, Level,
    MachineKind, Member, MemberRole, NodeId, PlacementMode, PluginDigest, Position, ReplicaId,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

const GROUP: GroupId = GroupId(1);

fn plugin(version: u32) -> PluginToPublish {
    let reference = format!("acme/kv@{version}");
    PluginToPublish {
        digest: PluginDigest::of(reference.as_bytes()),
        reference: reference.parse().expect("a reference"),
        bytes: 1,
        kind: MachineKind::Store,
        has_lifecycle: true,
        has_timers: true,
        declarations: None,
        contract_version: "0.1.0".into(),
        stored_on: vec![NodeId(1)],
    }
}

/// One of four nodes. The group `acme/a` is placed on nodes 1, 2 and 3, and each replica's ID equals its
/// node's ID.
struct Node {
    id: NodeId,
    now: Duration,
    catalog: CatalogState,
    controller: Controller,
    leading: Vec<LeadingReplica>,
    statuses: BTreeMap<GroupId, ReplicaStatus>,
    reachable: BTreeSet<NodeId>,
    plugins: BTreeSet<PluginDigest>,
    supported_levels: BTreeMap<NodeId, Level>,
    cluster: Option<ClusterId>,
    stored_level: Level,
}

impl Node {
    fn new(id: u64) -> Self {
        Self::with_replica(id, HeldReplica { replica: Some(ReplicaId(id)), damage: None }, "engine")
    }

    fn with_replica(id: u64, held: HeldReplica, engine: &str) -> Self {
        let mut node = Self {
            id: NodeId(id),
            now: Duration::ZERO,
            catalog: CatalogState::default(),
            controller: Controller::new(
                NodeIdentity {
                    node: NodeId(id),
                    address: format!("10.0.0.{id}:7600"),
                    engine_fingerprint: engine.into(),
                    directory: DirectoryId(id),
                    cluster: "test".to_owned(),
                    configured_nodes: (1..=4).map(NodeId).collect(),
                    labels: Labels::default(),
                },
                ControlPolicy::default(),
                BTreeMap::from([(GROUP, held)]),
            ),
            plugins: [plugin(1), plugin(2)].map(|plugin| plugin.digest).into(),
            leading: Vec::new(),
            statuses: BTreeMap::new(),
            reachable: (1..=4).map(NodeId).collect(),
            supported_levels: (1..=4).map(|node| (NodeId(node), Level::SUPPORTED_MAX)).collect(),
            cluster: None,
            stored_level: Level::AUTOMATIC_MAX,
        };
        for id in 1..=4 {
            node.change(Change::RegisterNode {
                node: NodeId(id),
                address: format!("10.0.0.{id}:7600"),
                engine_fingerprint: "engine".into(),
                directory: DirectoryId(id),
            });
        }
        node.change(Change::PublishPlugin(plugin(1)));
        node.change(Change::PublishPlugin(plugin(2)));
        node.change(Change::CreateGroup(NewGroup {
            name: "acme/a".parse().expect("a name"),
            plugin: plugin(1).reference,
            nodes: (1..=3).map(NodeId).collect(),
            witnesses: Vec::new(),
            execution: ExecutionVersion::V1,
            limits: GroupLimits::default(),
            checkpoints: CheckpointMode::Inline,
            freeze_after_traps: 0,
            placement: GroupPlacement::default(),
        }));
        node
    }

    fn change(&mut self, change: Change) {
        let command = CatalogCommand { actor: "ada".into(), change, requester: None };
        self.catalog.apply(Position::default(), &command).expect("the change is valid");
    }

    /// Makes this node the group's leader, with 1,000 entries. Each member is paired with its match index.
    fn lead_group(&mut self, members: &[(Member, u64)]) {
        let configuration = Configuration::new(members.iter().map(|(member, _)| *member).collect());
        let applied = Arc::new(AppliedPoint::initial(configuration.clone()));
        self.leading = vec![LeadingReplica { group: GROUP, applied }];
        let progress = members.iter().map(|(member, matched)| MemberProgress {
            member: *member,
            matched: *matched,
            committed: *matched,
            recently_active: true,
            awaits_snapshot: false,
            is_apply_lagging: false,
        });
        let status = ReplicaStatus {
            group: GROUP,
            replica: ReplicaId(self.id.0),
            is_witness: false,
            role: Role::Leader,
            term: 2,
            leader: None,
            configuration,
            commit: 1_000,
            applied: 1_000,
            last: LogPoint { index: 1_000, term: 2 },
            truncated: LogPoint::default(),
            snapshot: None,
            waiting_bytes: 0,
            progress: progress.collect(),
            is_hibernating: false,
            failure: None,
        };
        self.statuses = BTreeMap::from([(GROUP, status)]);
    }

    fn decide(&mut self, is_fresh: bool) -> Vec<ControlEffect> {
        let mut effects = Vec::new();
        let view = View {
            wall_ms: 0,
            node: self.id,
            catalog: &self.catalog,
            is_fresh,
            groups: &self.controller.work_set(self.now, &self.catalog),
            leading: &self.leading,
            statuses: &self.statuses,
            reachable: &self.reachable,
            plugins: &self.plugins,
            supported_levels: &self.supported_levels,
            cluster: self.cluster,
            stored_level: self.stored_level,
        };
        self.controller.decide(self.now, &view, &mut effects);
        effects.retain(|effect| !matches!(effect, ControlEffect::Notice(_)));
        effects
    }

    /// Like `decide`, but without the effects that create, open or remove the local replica.
    fn decide_for_group(&mut self, is_fresh: bool) -> Vec<ControlEffect> {
        let mut effects = self.decide(is_fresh);
        effects.retain(|effect| {
            !matches!(
                effect,
                ControlEffect::Open { .. } | ControlEffect::Remove { .. } | ControlEffect::Create { .. }
            )
        });
        effects
    }

    /// Runs a pass, and a second one with a fresh view if it requests a refresh. Returns the resulting
    /// effects.
    fn reconcile(&mut self) -> Vec<ControlEffect> {
        match self.decide_for_group(false).as_slice() {
            [ControlEffect::Refresh { .. }] => self.decide_for_group(true),
            [] => Vec::new(),
            other => panic!("unexpected effects from a stale view: {other:?}"),
        }
    }

    /// Runs a pass, and applies and returns the single catalog change that it proposes, if any.
    fn apply_proposed_change(&mut self) -> Option<Change> {
        let effects = self.reconcile();
        let [ControlEffect::Change { id, change }] = effects.as_slice() else {
            assert!(effects.is_empty(), "{effects:?}");
            return None;
        };
        self.change(change.clone());
        self.controller.handle(self.now, ControlInput::ChangeFinished { change: *id, is_applied: true });
        Some(change.clone())
    }

    fn break_replica(&mut self, replica: u64) {
        let (group, reason) = (GROUP, "it is wrong".to_owned());
        let broken = BrokenReplica { group, replica: Some(ReplicaId(replica)), reason, has_evidence: false };
        self.controller.handle(self.now, ControlInput::ReplicaBroken(broken));
    }

    /// Completes all pending membership changes, as the group's leader would.
    fn complete_membership_changes(&mut self) {
        while let Some(number) =
            self.catalog.group(GROUP).and_then(|group| Some(group.pending_change.as_ref()?.number))
        {
            self.change(Change::CompleteMembersChange { group: GROUP, number });
        }
    }
}

fn member(id: u64, role: MemberRole) -> Member {
    Member { replica: ReplicaId(id), node: NodeId(id), role }
}

fn voter(id: u64) -> Member {
    member(id, MemberRole::Voter)
}

fn broken(node: u64, replica: u64, replace: bool) -> Change {
    let description = "it is wrong".to_owned();
    Change::RecordBrokenReplica {
        group: GROUP,
        node: NodeId(node),
        replica: ReplicaId(replica),
        description,
        replace,
    }
}

#[test]
fn broken_replica_is_replaced_once_its_group_can_spare_it() {
    let mut node = Node::new(3);
    node.change(broken(2, 2, false));
    node.break_replica(3);
    assert_eq!(node.apply_proposed_change(), Some(broken(3, 3, true)), "the broken replica is reported");
    assert_eq!(
        node.catalog.group(GROUP).expect("the group").pending_change,
        None,
        "a replacement would lose the quorum"
    );
    assert_eq!(node.apply_proposed_change(), None, "no further change is possible");
    // An operator replaces the other broken replica.
    let edit = |add: &[u64], remove: &[u64]| Change::ChangeMembers {
        name: "acme/a".parse().expect("a name"),
        edit: MembersEdit::Partial {
            add: add.iter().map(|node| (NodeId(*node), MemberRole::Voter)).collect(),
            remove: remove.iter().map(|node| NodeId(*node)).collect(),
            promote: Vec::new(),
        },
    };
    node.change(edit(&[4], &[2]));
    node.complete_membership_changes();
    assert_eq!(node.apply_proposed_change(), Some(broken(3, 3, true)));
    assert!(
        node.catalog.group(GROUP).expect("the group").pending_change.is_some(),
        "the replacement has started"
    );
    node.complete_membership_changes();
    assert_eq!(node.apply_proposed_change(), None);
    assert_eq!(node.decide_for_group(false), [], "the replaced replica is no longer tracked");
}

#[test]
fn repeatedly_broken_replica_is_no_longer_replaced() {
    let mut node = Node::new(3);
    for _ in 0..ControlPolicy::default().replacements_per_group_max {
        let replica = node.catalog.group(GROUP).and_then(|group| group.replica_on(NodeId(3)));
        node.break_replica(replica.expect("the node has a replica").0);
        // A failed change does not count as a replacement, and is not retried immediately.
        assert!(matches!(node.reconcile().as_slice(), [ControlEffect::Change { .. }]));
        let failed = ControlInput::ChangeFinished { change: ChangeId::Broken(GROUP), is_applied: false };
        node.controller.handle(node.now, failed);
        assert_eq!(node.reconcile(), []);
        node.now += ControlPolicy::default().retry_delay;
        assert!(matches!(
            node.apply_proposed_change(),
            Some(Change::RecordBrokenReplica { replace: true, .. })
        ));
        node.complete_membership_changes();
    }
    let replica = node.catalog.group(GROUP).and_then(|group| group.replica_on(NodeId(3)));
    node.break_replica(replica.expect("the node has a replica").0);
    assert!(matches!(node.apply_proposed_change(), Some(Change::RecordBrokenReplica { replace: false, .. })));
    assert_eq!(node.apply_proposed_change(), None);
}

#[test]
fn broken_replicas_data_is_preserved_for_diagnosis_before_the_replica_is_reported() {
    let mut node = Node::new(3);
    let reason = "it is wrong".to_owned();
    let broken_replica =
        BrokenReplica { group: GROUP, replica: None, reason: reason.clone(), has_evidence: true };
    node.controller.handle(node.now, ControlInput::ReplicaBroken(broken_replica));
    assert_eq!(
        node.reconcile(),
        [ControlEffect::PreserveEvidence { group: GROUP, replica: ReplicaId(3), reason }]
    );
    assert_eq!(node.reconcile(), []);
    node.controller.handle(node.now, ControlInput::EvidencePreserved(GROUP));
    assert_eq!(node.apply_proposed_change(), Some(broken(3, 3, true)));
}

/// Returns the leader's effects while a fourth member, which is to become a voter, has this match index.
fn effects_with_learner(matched: u64, customize: impl FnOnce(&mut Node)) -> Vec<ControlEffect> {
    let mut node = Node::new(1);
    let add = vec![(NodeId(4), MemberRole::Voter)];
    let edit = MembersEdit::Partial { add, remove: Vec::new(), promote: Vec::new() };
    node.change(Change::ChangeMembers { name: "acme/a".parse().expect("a name"), edit });
    let learner = (member(4, MemberRole::Learner), matched);
    node.lead_group(&[(voter(1), 1_000), (voter(2), 1_000), (voter(3), 1_000), learner]);
    customize(&mut node);
    node.reconcile()
}

#[test]
fn learner_is_promoted_once_it_has_caught_up() {
    let is_promoted = |matched, customize: fn(&mut Node)| {
        let effects = effects_with_learner(matched, customize);
        match effects.as_slice() {
            [ControlEffect::ProposeMembers { members, .. }] => {
                assert_eq!(members, &[voter(1), voter(2), voter(3), voter(4)]);
                true
            }
            // The read keeps the group awake, so that the leader learns of further progress.
            [ControlEffect::Request { request: Request::Read(_), .. }] => false,
            other => panic!("{other:?}"),
        }
    };
    let lag_max = ControlPolicy::default().catch_up_lag_entries_max;
    assert!(is_promoted(1_000 - lag_max, |_| {}));
    assert!(!is_promoted(999 - lag_max, |_| {}));
    let short_log =
        |node: &mut Node| node.statuses.get_mut(&GROUP).expect("the node is the leader").last.index = 5;
    assert!(!is_promoted(0, short_log), "the learner has not responded yet");
    let lacks_snapshot = |node: &mut Node| {
        node.statuses.get_mut(&GROUP).expect("the node is the leader").progress[3].awaits_snapshot = true;
    };
    assert!(!is_promoted(1_000, lacks_snapshot));
    let is_applying = |node: &mut Node| {
        node.statuses.get_mut(&GROUP).expect("the node is the leader").progress[3].is_apply_lagging = true;
    };
    assert!(!is_promoted(1_000, is_applying));
    let make_unreachable = |node: &mut Node| node.reachable = (1..=3).map(NodeId).collect();
    assert!(!is_promoted(1_000, make_unreachable), "Raft's last contact predates the group's hibernation");
}

#[test]
fn member_removal_completes_once_a_majority_knows_that_it_is_committed() {
    let mut node = Node::new(1);
    let all = vec![(NodeId(1), MemberRole::Voter), (NodeId(2), MemberRole::Voter)];
    let edit = MembersEdit::Full(all);
    node.change(Change::ChangeMembers { name: "acme/a".parse().expect("a name"), edit });
    node.lead_group(&[(voter(1), 1_000), (voter(2), 999)]);
    assert!(matches!(
        node.reconcile().as_slice(),
        [ControlEffect::Request { request: Request::Read(_), .. }]
    ));
    // The voters need to know only that the change is committed, not any later entry.
    node.lead_group(&[(voter(1), 2_000), (voter(2), 1_000)]);
    assert_eq!(node.apply_proposed_change(), Some(Change::CompleteMembersChange { group: GROUP, number: 1 }));
    assert_eq!(node.reconcile(), []);
}

#[test]
fn quorum_loss_recovery_is_recorded_in_the_catalog_before_any_membership_change() {
    let mut node = Node::new(1);
    node.lead_group(&[(voter(1), 1_000)]);
    let recovered = Configuration { epoch: 1, ..Configuration::new(vec![voter(1)]) };
    node.statuses.get_mut(&GROUP).expect("the node is the leader").configuration = recovered.clone();
    assert_eq!(node.reconcile(), [], "Raft knows of the recovery before it is applied");
    node.leading[0].applied = Arc::new(AppliedPoint::initial(recovered));
    let survivors = vec![voter(1)];
    assert_eq!(
        node.apply_proposed_change(),
        Some(Change::RecordRecovery { group: GROUP, epoch: 1, survivors })
    );
    assert_eq!(node.apply_proposed_change(), None, "the group now has the desired members");
}

/// Returns whether the leader activates an upgrade that the nodes in `prepared` have compiled.
fn activates(prepared: &[u64], customize: impl FnOnce(&mut Node)) -> bool {
    let mut node = Node::new(1);
    let upgrade =
        Change::UpgradeGroup { name: "acme/a".parse().expect("a name"), plugin: Some(plugin(2).reference) };
    node.change(upgrade);
    for id in prepared {
        node.change(Change::RecordPrepared { group: GROUP, number: 1, node: NodeId(*id), failure: None });
    }
    node.lead_group(&[(voter(1), 1_000), (voter(2), 1_000), (voter(3), 1_000)]);
    customize(&mut node);
    match node.reconcile().as_slice() {
        [] => false,
        [ControlEffect::Request { request: Request::ProposeOrder(order), .. }] => {
            assert!(matches!(order, Order::Activate(_)), "older nodes support only this kind of activation");
            assert_eq!(node.reconcile(), [], "once");
            true
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn upgrade_activates_once_all_reachable_nodes_have_compiled_it() {
    assert!(activates(&[1, 2, 3], |_| {}));
    assert!(!activates(&[1, 2], |_| {}));
    let make_unreachable = |node: &mut Node| {
        node.reachable.remove(&NodeId(3));
        assert_eq!(node.reconcile(), [], "the node may return soon");
        node.now += ControlPolicy::default().unreachable_node_timeout;
    };
    assert!(activates(&[1, 2], make_unreachable));
    assert!(!activates(&[1], make_unreachable), "without a majority, nothing would be applied");
}

#[test]
fn witness_counts_toward_the_majority_for_an_upgrade() {
    let make_unreachable = |node: &mut Node| {
        let all = vec![
            (NodeId(1), MemberRole::Voter),
            (NodeId(2), MemberRole::Voter),
            (NodeId(4), MemberRole::Witness),
        ];
        let edit = MembersEdit::Full(all);
        node.change(Change::ChangeMembers { name: "acme/a".parse().expect("a name"), edit });
        node.complete_membership_changes();
        node.lead_group(&[(voter(1), 1_000), (voter(2), 1_000), (member(4, MemberRole::Witness), 1_000)]);
        node.reachable.remove(&NodeId(2));
        assert_eq!(node.reconcile(), [], "the node may return soon");
        node.now += ControlPolicy::default().unreachable_node_timeout;
    };
    assert!(activates(&[1], make_unreachable));
}

#[test]
fn range_activates_a_plugin_upgrade_again_if_quorum_loss_recovery_lost_it() {
    let mut node = Node::new(1);
    let (name, next) = (node.catalog.group(GROUP).unwrap().name.clone(), plugin(2));
    node.change(crate::finalization::raise_level(
        &node.catalog,
        Level::SUPPORTED_MAX,
        None,
        "test",
        PlacementMode::Advise,
    ));
    node.change(Change::Ranges(RangeChange::Shard { name: name.clone(), edit: Default::default() }));
    node.change(Change::UpgradeGroup { name, plugin: Some(next.reference) });
    let record = ActivationRecord {
        number: 1,
        plugin: next.digest,
        edit: None,
        index: 2_000,
        time_ms: 0,
        failure: None,
    };
    node.change(Change::RecordActivation { group: GROUP, record, settings: None });
    node.change(Change::RecordRecovery { group: GROUP, epoch: 1, survivors: vec![voter(1)] });
    node.lead_group(&[(voter(1), 1_000)]);
    let order = Order::ActivateWhole(quorate_consensus::Activation { number: 1, plugin: next.digest });
    let effects = node.decide(true);
    assert!(
        effects.contains(&ControlEffect::Request { group: GROUP, request: Request::ProposeOrder(order) }),
        "{effects:?}"
    );
}

#[test]
fn failed_repeat_of_a_lost_upgrade_is_reported_once_after_finalization() {
    for (level, reports, running) in [(Level::RELEASE_0_4, 0, 2), (Level::RELEASE_0_5, 1, 1)] {
        let mut node = Node::new(1);
        let (name, next) = (node.catalog.group(GROUP).unwrap().name.clone(), plugin(2));
        node.change(crate::finalization::raise_level(
            &node.catalog,
            level,
            None,
            "test",
            PlacementMode::Advise,
        ));
        node.change(Change::UpgradeGroup { name, plugin: Some(next.reference) });
        let record = ActivationRecord {
            number: 1,
            plugin: next.digest,
            edit: None,
            index: 2_000,
            time_ms: 0,
            failure: None,
        };
        let repeat = ActivationRecord { index: 900, failure: Some("a bad row".to_owned()), ..record.clone() };
        node.change(Change::RecordActivation { group: GROUP, record, settings: None });
        node.change(Change::RecordRecovery { group: GROUP, epoch: 1, survivors: vec![voter(1)] });
        node.lead_group(&[(voter(1), 1_000)]);
        Arc::make_mut(&mut node.leading[0].applied).activation = Some(Arc::new(repeat.clone()));
        let mut timeline = crate::history::ChangeTracker::default();
        timeline.catalog(&Arc::new(node.catalog.clone()));
        let mut reported = 0;
        for effect in node.decide(true) {
            if let ControlEffect::Change { id: ChangeId::Activation(_), change } = effect {
                node.change(change);
                reported += 1;
            }
        }
        let group = node.catalog.group(GROUP).unwrap();
        assert_eq!((reported, group.digest), (reports, plugin(running).digest), "{level}");
        assert!(!node.catalog.is_outcome_reversed(group, &repeat));
        let events = timeline.catalog(&Arc::new(node.catalog.clone()));
        assert_eq!(Vec::from_iter(events.iter().map(|event| &*event.detail)), vec!["a bad row"; reports]);
    }
}

fn opens(effects: &[ControlEffect]) -> bool {
    matches!(effects, [ControlEffect::Open { replica: ReplicaId(3), plugin: Some(_), .. }])
}

#[test]
fn starting_node_opens_replicas_after_catalog_refresh_or_timeout() {
    let mut node = Node::new(3);
    assert!(matches!(node.decide(false).as_slice(), [ControlEffect::Refresh { .. }]));
    assert!(opens(&node.decide(true)));
    assert_eq!(node.decide(false), [], "the replica is already being opened");

    let mut alone = Node::new(3);
    alone.decide(false);
    alone.controller.handle(alone.now, ControlInput::RefreshFailed);
    alone.now += ControlPolicy::default().catalog_timeout;
    assert!(opens(&alone.decide(false)));
}

#[test]
fn replica_with_unknown_id_is_removed_only_after_a_catalog_refresh() {
    let lost = HeldReplica { replica: None, damage: Some("its records are damaged".to_owned()) };
    let mut node = Node::with_replica(4, lost.clone(), "engine");
    node.decide(false);
    node.now += ControlPolicy::default().catalog_timeout;
    assert_eq!(node.decide(false), [], "the replica may have become a member");
    let removes = [ControlEffect::Remove { group: GROUP, replica: ReplicaId(0) }];
    assert_eq!(node.decide(true), removes);

    let mut member = Node::with_replica(3, lost, "engine");
    assert_eq!(
        member.apply_proposed_change(),
        Some(Change::RecordBrokenReplica {
            group: GROUP,
            node: NodeId(3),
            replica: ReplicaId(3),
            description: "its records are damaged".to_owned(),
            replace: true,
        })
    );
    assert!(member.controller.hosting().has_stopped(GROUP, ReplicaId(3)));
}

#[test]
fn replica_is_not_opened_on_a_mismatched_engine() {
    let held = HeldReplica { replica: Some(ReplicaId(3)), damage: None };
    let mut node = Node::with_replica(3, held, "another engine");
    let effects = node.decide(true);
    assert!(!effects.iter().any(|effect| matches!(effect, ControlEffect::Open { .. })), "{effects:?}");
    assert!(matches!(node.controller.hosting().state(GROUP), ReplicaState::Failed { .. }));
}

#[test]
fn replica_is_opened_with_the_plugin_that_its_state_requires() {
    let mut node = Node::new(3);
    assert!(opens(&node.decide(true)));
    let other = CodeId { plugin: plugin(2).digest, execution: ExecutionVersion::V1 };
    let result = Err(ReplicaOpenError::PluginMissing(other));
    node.controller.handle(node.now, ControlInput::Opened { group: GROUP, result });
    node.plugins.remove(&other.plugin);
    assert!(matches!(
        node.decide(true).as_slice(),
        [ControlEffect::Fetch { plugin, from }] if *plugin == other.plugin && !from.contains(&NodeId(3))
    ));
    node.plugins.insert(other.plugin);
    node.controller.handle(node.now, ControlInput::Fetched { plugin: other.plugin, is_stored: true });
    let again = node.decide(true);
    assert!(
        matches!(again.as_slice(), [ControlEffect::Open { plugin: Some(plugin), .. }] if *plugin == other)
    );
}

#[test]
fn backoff_doubles_up_to_a_maximum() {
    let (initial_backoff, mut now) = (Duration::from_secs(1), Duration::ZERO);
    let mut attempts = Attempts::default();
    let backoffs = [(); 8].map(|()| {
        attempts.begin(GROUP);
        // The duration of an attempt does not reset the backoff.
        now += Duration::from_secs(600);
        attempts.expire(now);
        let retry_at = attempts.fail_with_backoff(GROUP, now, initial_backoff);
        let backoff = retry_at - now;
        now = retry_at;
        assert!(!attempts.may_begin(GROUP));
        attempts.expire(now);
        assert!(attempts.may_begin(GROUP));
        backoff.as_secs()
    });
    assert_eq!(backoffs, [1, 2, 4, 8, 16, 32, 64, 64]);
    attempts.end(GROUP, None);
    assert_eq!(
        attempts.fail_with_backoff(GROUP, now, initial_backoff),
        now + initial_backoff,
        "a success resets the backoff"
    );
    now += 2 * initial_backoff;
    attempts.expire(now);
    assert_eq!(
        attempts.fail_with_backoff(GROUP, now, initial_backoff),
        now + initial_backoff,
        "an unused backoff expires"
    );
}

#[test]
fn opening_with_a_refused_plugin_is_retried_with_backoff() {
    let mut node = Node::new(3);
    let mut backoff = ControlPolicy::default().retry_delay;
    for _ in 0..4 {
        assert!(opens(&node.decide(true)));
        let result = Err(ReplicaOpenError::PluginRefused("it is too large".to_owned()));
        node.controller.handle(node.now, ControlInput::Opened { group: GROUP, result });
        node.now += backoff / 2;
        assert_eq!(node.decide(true), []);
        node.now += backoff / 2;
        backoff *= 2;
    }
}

#[test]
fn node_refuses_an_upgrade_to_a_plugin_that_needs_a_higher_level() {
    let refusal = "the plugin needs level 17, so run `quorate cluster finalize` first";
    for (level, expected) in [(Level::FIRST, None), (Level::RELEASE_0_4, Some(refusal.to_owned()))] {
        let mut node = Node::new(3);
        let name = "acme/a".parse().expect("a name");
        node.change(Change::UpgradeGroup { name, plugin: Some(plugin(2).reference) });
        let wanted = CodeId { plugin: plugin(2).digest, execution: ExecutionVersion::V1 };
        node.controller.handle(node.now, ControlInput::Compiled { plugin: wanted, result: Ok(level) });
        let reported = node.decide(true).into_iter().find_map(|effect| match effect {
            ControlEffect::Change { change: Change::RecordPrepared { failure, .. }, .. } => Some(failure),
            _ => None,
        });
        assert_eq!(reported, Some(expected));
    }
}

#[test]
fn refused_compilation_is_retried_with_backoff() {
    let mut node = Node::new(3);
    node.decide(true);
    node.controller.handle(node.now, ControlInput::Opened { group: GROUP, result: Ok(()) });
    let wanted = CodeId { plugin: plugin(2).digest, execution: ExecutionVersion::V1 };
    node.controller.handle(node.now, ControlInput::Blocked { group: GROUP, plugin: wanted });
    let mut backoff = ControlPolicy::default().compiled_plugin_ttl;
    for _ in 0..3 {
        assert_eq!(node.decide(true), [ControlEffect::Compile(wanted)]);
        let result = Err(CompileError::Refused("it is too large".to_owned()));
        node.controller.handle(node.now, ControlInput::Compiled { plugin: wanted, result });
        node.now += backoff / 2;
        assert_eq!(node.decide(true), []);
        node.now += backoff / 2;
        assert_eq!(node.decide(true), [ControlEffect::ReleasePlugin(wanted)]);
        backoff *= 2;
    }
    assert_eq!(node.decide(true), [ControlEffect::Compile(wanted)]);
    node.controller
        .handle(node.now, ControlInput::Compiled { plugin: wanted, result: Ok(Level::RELEASE_0_4) });
    assert_eq!(node.decide(true), [ControlEffect::ProvidePlugin { group: GROUP, plugin: wanted }]);
}

#[test]
fn unreferenced_plugins_are_removed_periodically_after_a_catalog_refresh() {
    let mut node = Node::new(3);
    node.decide(true);
    let newly_published = plugin(3);
    let unneeded = PluginDigest::of(b"never published");
    node.plugins.extend([newly_published.digest, unneeded]);
    assert_eq!(node.decide(true), [], "the plugin may be about to be published");
    node.now += ControlPolicy::default().removal_interval;
    assert_eq!(node.decide(false), [ControlEffect::Refresh { statuses: BTreeSet::new() }]);
    // The refresh reveals that one of the plugins has been published.
    node.change(Change::PublishPlugin(newly_published));
    assert_eq!(node.decide(true), [ControlEffect::RemovePlugins([unneeded].into())]);
    assert_eq!(node.decide(true), [], "the removal is in progress");
    node.plugins.remove(&unneeded);
    node.now += ControlPolicy::default().removal_interval;
    assert_eq!(node.decide(false), []);
}

impl Node {
    /// Makes this node the catalog's leader, with these nodes as voters.
    fn lead_catalog(&mut self, voters: &[u64]) {
        let configuration = Configuration::new(voters.iter().map(|node| voter(*node)).collect());
        let applied = Arc::new(AppliedPoint::initial(configuration));
        self.leading = vec![LeadingReplica { group: GroupId::CATALOG, applied }];
    }

    /// Runs one reconciliation pass with a stale view of the catalog and one with a refreshed view. Applies
    /// and returns the cluster-wide change that they propose, if any.
    fn apply_cluster_change(&mut self) -> Option<Change> {
        let effects: Vec<ControlEffect> = [self.decide(false), self.decide(true)].concat();
        let change = effects.into_iter().find_map(|effect| match effect {
            ControlEffect::Change {
                id: id @ (ChangeId::Level | ChangeId::CatalogVoters | ChangeId::Labels),
                change,
            } => Some((id, change)),
            _ => None,
        });
        let (id, change) = change?;
        self.change(change.clone());
        self.controller.handle(self.now, ControlInput::ChangeFinished { change: id, is_applied: true });
        Some(change)
    }
}

#[test]
fn protocol_version_is_raised_once_all_nodes_support_it_and_stored_with_cluster_id() {
    let mut node = Node::new(1);
    assert_eq!(node.apply_cluster_change(), None, "the node does not lead the catalog");
    node.lead_catalog(&[1, 2, 3, 4]);
    let third = node.supported_levels.insert(NodeId(3), Level::FIRST);
    assert_eq!(node.apply_cluster_change(), None, "node 3 runs an older release");
    node.supported_levels.remove(&NodeId(3));
    assert_eq!(node.apply_cluster_change(), None, "the unreachable node may run an older release");
    node.supported_levels.extend(third.map(|supported| (NodeId(3), supported)));
    let Some(Change::RaiseLevel { level, cluster, supported_by, is_new_cluster: false, .. }) =
        node.apply_cluster_change()
    else {
        panic!("the level must be raised once all nodes support it")
    };
    assert_eq!((level, supported_by.len()), (Level::AUTOMATIC_MAX, 4));
    assert!(node.decide(false).contains(&ControlEffect::StoreClusterId(cluster)));
    assert!(!node.decide(false).contains(&ControlEffect::StoreClusterId(cluster)), "the write is in flight");
    node.controller.handle(node.now, ControlInput::ClusterStored { is_stored: true });
    node.cluster = Some(cluster);
    assert!(!node.decide(false).contains(&ControlEffect::StoreClusterId(cluster)));
    assert_eq!(node.apply_cluster_change(), None, "higher levels wait for the operator");

    node.change(crate::finalization::raise_level(
        &node.catalog,
        Level::SUPPORTED_MAX,
        node.cluster,
        "test",
        PlacementMode::Act,
    ));
    assert!(node.decide(false).contains(&ControlEffect::StoreLevel(Level::SUPPORTED_MAX)));
    node.controller.handle(node.now, ControlInput::ClusterStored { is_stored: true });
    node.stored_level = Level::SUPPORTED_MAX;
    assert!(!node.decide(false).contains(&ControlEffect::StoreLevel(Level::SUPPORTED_MAX)));
}

#[test]
fn new_cluster_is_raised_to_the_newest_protocol_version_without_operator_action() {
    let mut node = Node::new(1);
    node.cluster = Some(ClusterId::derive("test", &BTreeMap::new()));
    node.lead_catalog(&[1, 2, 3, 4]);
    assert!(matches!(
        node.apply_cluster_change(),
        Some(Change::RaiseLevel { level: Level::SUPPORTED_MAX, .. })
    ));
}

#[test]
fn configured_nodes_become_catalog_voters_once_all_are_reachable() {
    let mut node = Node::new(1);
    node.supported_levels.clear();
    node.lead_catalog(&[1]);
    node.reachable.remove(&NodeId(4));
    assert_eq!(node.apply_cluster_change(), None, "two voters are worse than one");
    node.reachable.insert(NodeId(4));
    let voters = (1..=4).map(NodeId).collect();
    assert_eq!(node.apply_cluster_change(), Some(Change::ChangeCatalogVoters { voters, changes: 0 }));
    assert_eq!(node.apply_cluster_change(), None, "only an operator changes the voters from now on");
}

#[test]
fn running_replica_is_reconciled_only_after_relevant_changes_and_in_periodic_full_passes() {
    fn is_examined(node: &mut Node) -> bool {
        node.controller.work_set(node.now, &node.catalog).contains(&GROUP)
    }
    let mut node = Node::new(1);
    node.decide(true);
    node.controller.handle(node.now, ControlInput::Opened { group: GROUP, result: Ok(()) });
    node.decide(true);
    assert!(!is_examined(&mut node));

    node.controller.handle(node.now, ControlInput::LeaderAdvanced(GROUP));
    assert!(is_examined(&mut node));
    node.change(Change::PublishPlugin(plugin(3)));
    assert!(!is_examined(&mut node), "an unrelated change");
    let name = || "acme/a".parse().expect("a name");
    node.change(Change::Access(quorate_catalog::AccessChange::PauseGroup { name: name(), paused: true }));
    assert!(is_examined(&mut node), "the group's timers must be suspended");
    node.now += ControlPolicy::default().sweep_interval;
    assert!(is_examined(&mut node));

    node.change(Change::UpgradeGroup { name: name(), plugin: Some(plugin(2).reference) });
    node.decide(true);
    assert!(is_examined(&mut node), "the upgrade is unfinished");
}

#[test]
fn adding_configured_nodes_as_catalog_voters_does_not_mark_them_as_operator_chosen() {
    let mut node = Node::new(1);
    node.change(crate::finalization::raise_level(
        &node.catalog,
        Level::SUPPORTED_MAX,
        None,
        "test",
        PlacementMode::Advise,
    ));
    node.lead_catalog(&[1]);
    node.apply_cluster_change();
    let catalog_members = node.catalog.catalog_members();
    assert_eq!((catalog_members.voters.len(), catalog_members.is_pinned), (4, false));
}

#[test]
fn node_labels_are_registered_once_cluster_upgrade_is_finalized_and_whenever_they_change() {
    let mut node = Node::new(1);
    let zone: Labels = "zone=a".parse().expect("labels");
    node.controller.set_labels(zone.clone());
    assert_eq!(node.apply_cluster_change(), None);
    node.change(crate::finalization::raise_level(
        &node.catalog,
        Level::SUPPORTED_MAX,
        None,
        "test",
        PlacementMode::Advise,
    ));
    for labels in [zone, Labels::default()] {
        node.controller.set_labels(labels.clone());
        node.apply_cluster_change();
        assert_eq!(node.catalog.node(node.id).expect("registered").labels(), labels);
        assert_eq!(node.apply_cluster_change(), None);
    }
}
