//! Converts the runtime's types to `quorate.v1` messages.

use super::{ApiError, placement::messages};
use bytes::Bytes;
use quorate_catalog::{Alarm, ImportSource, NodeStatus, Phase, PublishedPlugin, wording};
use quorate_proto::v1;
use quorate_replica::{
    TrappedTimer,
    ports::{Outcome, TrapKind},
    shadow::{ShadowDifference, ShadowReport},
    tables::{OpenedSession, SessionAnswer},
};
use quorate_runtime::{
    AppliedCommand, ClusterVersion, GroupEvent, GroupView, MemberView, NodeView, QueryResult, ReplicaRole,
    ReplicaState, ReplicaView, RequestError, RetainedEventsView, Upgrade, WatchMessage,
};
use quorate_types::{
    CheckpointMode, ExecutionVersion, GroupId, GroupPlacement, MachineKind, Member, MemberRole, NodeId,
    Position, SessionId, SettingsEdit,
};
use std::time::UNIX_EPOCH;

/// The maximum number of bytes shown of a command and of each of its outcomes, when reporting that two plugin
/// versions gave different outcomes.
const SHOWN_BYTES_MAX: usize = 256;

/// Converts an optional node ID. On the wire, 0 means no node.
pub(super) fn node_or_zero(node: Option<NodeId>) -> u64 {
    node.map_or(0, |node| node.0)
}

fn position(position: Position) -> v1::Position {
    v1::Position { index: position.index, ordinal: position.ordinal, time_ms: position.time_ms }
}

fn kind(kind: MachineKind) -> v1::MachineKind {
    match kind {
        MachineKind::Memory => v1::MachineKind::Memory,
        MachineKind::Store => v1::MachineKind::Store,
    }
}

fn trap_kind(kind: TrapKind) -> v1::TrapKind {
    match kind {
        TrapKind::OutOfFuel => v1::TrapKind::OutOfFuel,
        TrapKind::OutOfMemory => v1::TrapKind::OutOfMemory,
        TrapKind::StackOverflow => v1::TrapKind::StackOverflow,
        TrapKind::LimitExceeded => v1::TrapKind::LimitExceeded,
        TrapKind::NotAllowed => v1::TrapKind::NotAllowed,
        TrapKind::Instruction => v1::TrapKind::Instruction,
        TrapKind::Watchdog => v1::TrapKind::Watchdog,
        TrapKind::EntryFull => v1::TrapKind::EntryFull,
    }
}

/// Converts the report of a shadow run, which compares a new plugin version with the current one.
pub(super) fn shadow_report(report: ShadowReport) -> v1::VerifyUpgradeResponse {
    v1::VerifyUpgradeResponse {
        from_index: report.from,
        through_index: report.through,
        entries: report.entries,
        commands: report.commands,
        differing: report.differing,
        differences: report.differences.into_iter().map(shadow_difference).collect(),
        activation_failure: report.activation_failure,
        stopped: report.stop_reason.map(str::to_owned),
        ..v1::VerifyUpgradeResponse::default()
    }
}

fn shadow_difference(difference: ShadowDifference) -> v1::UpgradeDifference {
    let truncate = |bytes: Bytes| bytes.slice(..bytes.len().min(SHOWN_BYTES_MAX));
    let shortened = |shortened: Outcome| {
        let shortened = match shortened {
            Outcome::Reply(reply) => Outcome::Reply(truncate(reply)),
            Outcome::Rejection(payload) => Outcome::Rejection(truncate(payload)),
            other => other,
        };
        outcome(shortened, 0)
    };
    v1::UpgradeDifference {
        index: difference.index,
        ordinal: difference.ordinal,
        command: difference.command.map(truncate),
        before: difference.before.map(shortened),
        after: difference.after.map(shortened),
        messages_differ: difference.messages_differ,
    }
}

fn outcome(outcome: Outcome, fuel: u64) -> v1::Outcome {
    use v1::outcome::Result;
    let result = match outcome {
        // For a client's command, these outcomes have already been converted to errors.
        Outcome::Frozen
        | Outcome::Full
        | Outcome::Session(_)
        | Outcome::Retention(_)
        | Outcome::Message(_)
        | Outcome::Range(_) => {
            return v1::Outcome { result: None, fuel };
        }
        Outcome::Reply(bytes) => Result::Reply(bytes),
        Outcome::Rejection(bytes) => Result::Rejection(bytes),
        Outcome::Trapped(trap) => {
            Result::Trapped(v1::Trapped { kind: trap_kind(trap.kind).into(), message: trap.message })
        }
    };
    v1::Outcome { result: Some(result), fuel }
}

pub(super) fn submitted(submitted: AppliedCommand) -> v1::SubmitResponse {
    v1::SubmitResponse {
        position: Some(position(submitted.position)),
        outcome: Some(outcome(submitted.outcome, submitted.fuel)),
        repeated: submitted.is_duplicate,
    }
}

pub(super) fn session(id: SessionId) -> v1::SessionId {
    v1::SessionId { term: id.term, number: id.number }
}

pub(super) fn opened_session(outcome: Outcome) -> Result<v1::OpenSessionResponse, ApiError> {
    match outcome {
        Outcome::Session(SessionAnswer::Opened(opened)) => {
            let OpenedSession { session: id, timeout_ms, commands_max } = opened;
            Ok(v1::OpenSessionResponse { session: Some(session(id)), timeout_ms, commands_max })
        }
        other => Err(RequestError::Internal {
            detail: format!("unexpected outcome of a session request: {other:?}"),
        }
        .into()),
    }
}

pub(super) fn queried(queried: QueryResult, range: Option<GroupId>) -> v1::QueryResponse {
    v1::QueryResponse {
        applied: queried.applied,
        outcome: Some(outcome(queried.outcome, queried.fuel)),
        range: range.map(|range| range.0),
    }
}

pub(super) fn watch_message(message: WatchMessage) -> v1::WatchResponse {
    use v1::watch_response::Message;
    let message = match message {
        WatchMessage::Started { cursor, retained } => Message::Started(v1::WatchStarted { cursor, retained }),
        WatchMessage::Event { event, cursor, range } => {
            let (id, range) = (event.public_id(range), range.map(|range| range.0));
            let GroupEvent { position: event_position, key, topic, payload, .. } = event;
            Message::Event(v1::Event {
                position: Some(position(event_position)),
                topic,
                payload,
                cursor,
                range,
                id,
                key,
            })
        }
        WatchMessage::Missed { count } => Message::Missed(v1::EventsMissed { count }),
        WatchMessage::Progress { cursor } => Message::Progress(v1::WatchProgress { cursor }),
    };
    v1::WatchResponse { message: Some(message) }
}

fn retained_events(view: RetainedEventsView) -> v1::RetainedEvents {
    let RetainedEventsView { events, bytes, oldest_ms, consumers, pending_bytes } = view;
    v1::RetainedEvents { events, bytes, oldest_ms, consumers, pending_bytes }
}

pub(super) fn plugin(plugin: &PublishedPlugin) -> v1::Plugin {
    v1::Plugin {
        reference: plugin.reference.to_string(),
        digest: Bytes::copy_from_slice(plugin.digest.as_bytes()),
        kind: kind(plugin.kind).into(),
        size_bytes: plugin.bytes,
        has_lifecycle: plugin.has_lifecycle,
        has_timers: plugin.has_timers,
    }
}

pub(super) fn member_role(role: MemberRole) -> v1::MemberRole {
    match role {
        MemberRole::Voter => v1::MemberRole::Voter,
        MemberRole::Learner => v1::MemberRole::Learner,
        MemberRole::Witness => v1::MemberRole::Witness,
        MemberRole::WitnessLearner => v1::MemberRole::WitnessLearner,
    }
}

pub(super) fn member(member: &Member) -> v1::Member {
    v1::Member { replica: member.replica.0, node: member.node.0, role: member_role(member.role).into() }
}

fn member_status(view: &MemberView) -> v1::MemberStatus {
    v1::MemberStatus {
        member: Some(member(&view.member)),
        alive: view.alive,
        matched: view.matched,
        lag: view.lag,
        awaits_snapshot: view.awaits_snapshot,
        priority: view.priority,
    }
}

fn settings_change(edit: &SettingsEdit) -> v1::SettingsChange {
    macro_rules! edited_limits {
        ($($name:ident),*) => {
            v1::GroupLimits { $($name: edit.limits().get(stringify!($name)).copied()),* }
        };
    }
    let execution = edit.execution().map_or(0, ExecutionVersion::number);
    v1::SettingsChange { execution, limits: Some(quorate_types::with_group_limits!(edited_limits)) }
}

pub(super) fn cluster_version(version: &ClusterVersion) -> v1::ClusterVersionResponse {
    let blockers = version.blockers.iter();
    let groups = version.groups.iter();
    v1::ClusterVersionResponse {
        level: version.level.0,
        finalized: version.is_finalized(),
        blockers: blockers
            .map(|blocker| v1::FinalizationBlocker { node: blocker.node.0, why: blocker.to_string() })
            .collect(),
        groups: groups
            .map(|(execution, groups)| v1::ExecutionCount { execution: execution.number(), groups: *groups })
            .collect(),
    }
}

pub(super) fn group(group: &GroupView) -> v1::Group {
    v1::Group {
        range: None,
        execution: group.execution.number(),
        sharding: group.sharded.as_deref().map(crate::ranges::messages::sharding),
        engine: group.required_engine.clone().unwrap_or_default(),
        name: group.name.to_string(),
        id: group.id.0,
        plugin: group.plugin.to_string(),
        plugin_digest: Bytes::copy_from_slice(group.digest.as_bytes()),
        kind: kind(group.kind).into(),
        members: group.members.iter().map(member).collect(),
        changes: group.member_changes_requested,
        change: group.pending_member_change.as_ref().map(|change| v1::MembersChange {
            wanted: change.target.iter().map(member).collect(),
            began_ms: change.started_ms,
        }),
        limits: Some((&group.limits).into()),
        upgrades_asked: group.upgrades_requested,
        alarms: alarms(group),
        node_alarms: group
            .node_alarms
            .iter()
            .map(|(node, description)| v1::NodeAlarm { node: node.0, what: description.clone() })
            .collect(),
        checkpoints: match group.checkpoints {
            CheckpointMode::Inline => v1::CheckpointMode::Inline,
            CheckpointMode::Background => v1::CheckpointMode::Background,
        }
        .into(),
        leader_node: node_or_zero(group.leader),
        paused: group.is_paused,
        source: group.origin.as_ref().map(|origin| source(&origin.source)),
        start_index: group.origin.as_ref().map_or(0, |origin| origin.index),
        phase: match group.phase {
            Phase::Active => v1::GroupPhase::Unspecified,
            Phase::Importing(_) => v1::GroupPhase::Importing,
            Phase::Deleted { .. } => v1::GroupPhase::Deleted,
        }
        .into(),
        expires_ms: group.phase.expires_ms().unwrap_or_default(),
        epoch: group.epoch,
        created_ms: group.created_ms,
        placement: (group.placement != GroupPlacement::default())
            .then(|| messages::preferences(&group.placement)),
    }
}

fn source(source: &ImportSource) -> v1::GroupSource {
    v1::GroupSource {
        cluster: source.cluster.clone(),
        group: source.group.0,
        name: source.name.to_string(),
        index: source.index,
        term: source.term,
        time_ms: source.time_ms,
        digest: Bytes::copy_from_slice(&source.digest.0),
    }
}

/// Converts the record of a group's plugin upgrade, rollback or reconfiguration.
pub(super) fn upgrade(upgrade: &Upgrade) -> v1::Upgrade {
    v1::Upgrade {
        number: upgrade.number,
        from: upgrade.from.to_string(),
        to: upgrade.to.to_string(),
        digest: Bytes::copy_from_slice(upgrade.digest.as_bytes()),
        rollback: upgrade.is_rollback,
        settings: upgrade.edit.as_ref().map(settings_change),
        // The actor's name is not reworded for display by the `wording` module, because the compatibility
        // tests require the actors in the upgrade histories of earlier releases to stay unchanged.
        actor: upgrade.actor.clone(),
        asked_ms: upgrade.requested_ms,
        prepared_nodes: upgrade.prepared.iter().map(|node| node.0).collect(),
        outcome: upgrade.outcome.as_ref().map(|outcome| v1::UpgradeOutcome {
            index: outcome.index.unwrap_or_default(),
            time_ms: outcome.time_ms,
            failure: outcome.failure.as_deref().map_or_default(wording::upgrade_failure),
        }),
    }
}

fn alarms(group: &GroupView) -> Vec<v1::Alarm> {
    let no_snapshot = group.snapshot_failure.iter().map(|failure| v1::Alarm {
        node: failure.node.0,
        replica: failure.replica.0,
        what: failure.reason.clone(),
        raised_ms: failure.since_ms,
        ended_ms: 0,
        kind: v1::AlarmKind::NoSnapshot.into(),
    });
    group.alarms.iter().map(alarm).chain(no_snapshot).collect()
}

fn alarm(alarm: &Alarm) -> v1::Alarm {
    v1::Alarm {
        kind: v1::AlarmKind::Unspecified.into(),
        node: alarm.node.0,
        replica: alarm.replica.0,
        what: alarm.description.clone(),
        raised_ms: alarm.raised_ms,
        ended_ms: alarm.ended_ms,
    }
}

fn trapped_timer(TrappedTimer { id, traps, retry_ms, message }: TrappedTimer) -> v1::TrappedTimer {
    v1::TrappedTimer { id, traps, retry_ms, message }
}

/// Converts the error that explains why a node is unavailable.
pub(super) fn failure(error: Option<RequestError>) -> Option<v1::Failure> {
    error.map(|error| ApiError::from(error).to_failure())
}

pub(super) fn node(node: NodeView) -> v1::Node {
    let last_contact = node.last_contact.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    v1::Node {
        id: node.id.0,
        address: node.address,
        engine: node.engine_fingerprint,
        replicas: u64::try_from(node.replicas).unwrap_or(u64::MAX),
        reachable: node.reachable,
        last_contact_ms: last_contact.map_or(0, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
        failure: failure(node.failure),
        alarms: node.alarms,
        clock_wrong: node.is_clock_wrong,
        labels: messages::labels(&node.labels),
        drain_requested: node.is_drain_requested,
        r#use: match node.status {
            NodeStatus::Active => v1::NodeUse::Active,
            NodeStatus::Draining => v1::NodeUse::Draining,
        }
        .into(),
    }
}

/// Converts the status of a replica. `group_name` is empty for the catalog.
pub(super) fn replica(replica: ReplicaView, group_name: String) -> v1::ReplicaStatus {
    let role = match replica.role {
        ReplicaRole::Leader => v1::ReplicaRole::Leader,
        ReplicaRole::Follower => v1::ReplicaRole::Follower,
        ReplicaRole::Candidate => v1::ReplicaRole::Candidate,
        ReplicaRole::Learner => v1::ReplicaRole::Learner,
        ReplicaRole::Witness => v1::ReplicaRole::Witness,
    };
    let (state, state_reason) = match replica.state {
        ReplicaState::Starting { reason } => (v1::ReplicaState::Starting, reason),
        ReplicaState::Running => (v1::ReplicaState::Running, String::new()),
        ReplicaState::Failed { reason } => (v1::ReplicaState::Failed, reason),
    };
    v1::ReplicaStatus {
        group: replica.group.0,
        group_name,
        replica: replica.replica.0,
        node: replica.node.0,
        state: state.into(),
        state_reason,
        role: role.into(),
        term: replica.term,
        leader_node: node_or_zero(replica.leader.map(|leader| leader.node)),
        committed: replica.commit,
        applied: replica.applied,
        log_first: replica.log_first,
        log_last: replica.log_last,
        log_bytes: replica.log_bytes,
        log_lines_dropped: replica.log_lines_dropped,
        evidence: replica.evidence_paths.iter().map(|path| path.display().to_string()).collect(),
        snapshot_index: replica.snapshot_index,
        snapshot_bytes: replica.snapshot_bytes,
        digest: replica.digest,
        leaders_seen: replica
            .leaders_seen
            .iter()
            .map(|seen| v1::LeaderSeen { term: seen.term, node: seen.node.0 })
            .collect(),
        members: replica.members.iter().map(member_status).collect(),
        change_waits_for: replica.member_change_blocker,
        asleep: replica.is_hibernating,
        sessions: replica.sessions,
        sessions_reply_bytes: replica.sessions_reply_bytes,
        retained_events: replica.retained_events.map(retained_events),
        idempotency_keys: replica.idempotency_keys,
        idempotency_bytes: replica.idempotency_bytes,
        timers_pending: replica.timers_pending,
        timer_next_ms: replica.timer_next_ms,
        trapped_timers: replica.trapped_timers.into_iter().map(trapped_timer).collect(),
        plugin_digest: replica.plugin.map_or_default(|code| Bytes::copy_from_slice(code.plugin.as_bytes())),
        execution: replica.plugin.map_or(0, |code| code.execution.number()),
        state_version: replica.state_version,
        upgrade_waits_for: replica.upgrade_blocker,
        freeze_after_traps: replica.poison.freeze_after,
        traps_in_a_row: replica.poison.traps_in_a_row,
        frozen_at: replica.poison.frozen_at.unwrap_or_default(),
    }
}
