//! Builds this node's status report, and collects the reports of all nodes.

use super::{Call, paging::count};
use crate::{ApiError, api_request::Action, convert, validate};
use quorate_proto::v1::{self, monitor_server::Monitor};
use quorate_replica::{Obstacle, tables::ConsumerStatus};
use quorate_runtime::{
    NodeView,
    monitor::{
        FailedMessages, Findings, Limit, LimitUsage, Observations, OutboxReport, ReplicaReport,
        ReplicaRunState, ThrottleCause, TimerObstacles,
    },
};
use quorate_types::{GroupId, NodeId};
use std::collections::BTreeMap;

/// All nodes, and the reports of those that responded.
pub(super) struct Survey {
    pub(super) nodes: Vec<NodeView>,
    pub(super) reports: BTreeMap<NodeId, v1::NodeReportResponse>,
}

impl Survey {
    pub(super) async fn collect(call: &mut Call, tenant: &str, consumers: bool) -> Self {
        let nodes = call.api.node.nodes.list();
        let request = |_| v1::NodeReportRequest { tenant: tenant.to_owned(), consumers };
        let reports = call.fan_out(&nodes, request, |api, request| api.report(request)).await;
        Self { nodes, reports }
    }

    pub(super) fn observations(&self) -> Observations {
        let down =
            self.nodes.iter().filter(|node| !node.reachable || node.is_excluded || node.failure.is_some());
        let reports = self
            .reports
            .iter()
            .map(|(node, report)| (*node, report.replicas.iter().map(from_wire).collect()));
        Observations { reports: reports.collect(), down: down.map(|node| node.id).collect() }
    }
}

pub(super) async fn nodes(
    mut call: Call,
    _: v1::MonitorNodesRequest,
) -> Result<v1::MonitorNodesResponse, ApiError> {
    call.catalog().await?;
    let Survey { mut nodes, mut reports } = Survey::collect(&mut call, "", false).await;
    nodes.sort_by_key(|node| node.id);
    let nodes = nodes.into_iter().map(|node| {
        let v1::NodeReportResponse { status, replicas, .. } = reports.remove(&node.id).unwrap_or_default();
        let leaders = count(replicas.iter().filter(|replica| replica.leader_node == node.id.0).count());
        v1::NodeSummary { node: Some(call.auth.redact_node(convert::node(node))), status, leaders }
    });
    Ok(v1::MonitorNodesResponse { nodes: nodes.collect(), coverage: Some(call.coverage()) })
}

pub(super) async fn report(
    call: Call,
    request: v1::NodeReportRequest,
) -> Result<v1::NodeReportResponse, ApiError> {
    let (node, state) = (&call.api.node, call.local_catalog()?);
    let replicas = node.monitor.replicas(&state, validate::tenant(&request.tenant)?);
    let replicas = replicas.iter().map(|(group, report)| {
        let consumers = if request.consumers { node.monitor.consumers(*group) } else { Vec::new() };
        to_wire(*group, report, node.monitor.applied_time_ms(*group), consumers)
    });
    let mut response = v1::NodeReportResponse { replicas: replicas.collect(), ..Default::default() };
    if node.authorizer.is_allowed(&call.auth.caller(), Action::NodeStatus) {
        let status = response.status.insert(call.api.node_status(node.nodes.summary()));
        match call.auth.visible_tenant() {
            Some(_) => status.alarms.clear(),
            None => response.certificate_alarms = node.monitor.certificate_alarms(),
        }
    }
    Ok(response)
}

fn to_wire(
    group: GroupId,
    report: &ReplicaReport,
    applied_time_ms: u64,
    consumers: Vec<ConsumerStatus>,
) -> v1::ReplicaReport {
    let state = match report.run_state {
        ReplicaRunState::Starting => v1::ReplicaState::Starting,
        ReplicaRunState::Running => v1::ReplicaState::Running,
        ReplicaRunState::Failed => v1::ReplicaState::Failed,
    };
    let lag =
        |ConsumerStatus { name, pending_events, pending_bytes, oldest_pending_ms, .. }| v1::ConsumerLag {
            group: String::new(),
            name: name.to_string(),
            pending_events,
            pending_bytes,
            oldest_pending_ms,
        };
    v1::ReplicaReport {
        group: group.0,
        state: state.into(),
        term: report.term,
        leader_node: convert::node_or_zero(report.leader),
        applied: report.applied,
        frozen: report.is_frozen,
        timer_trapped: report.has_trapped_timer,
        snapshot_failed: report.has_failed_snapshot,
        state_bytes: report.state_bytes,
        pending_bytes: report.pending_bytes,
        consumers: consumers.into_iter().map(lag).collect(),
        traps_in_a_row: report.traps_in_a_row,
        near_limits: (report.near_limits.iter())
            .map(|&LimitUsage { limit, used, max }| v1::LimitUsage {
                name: limit.name().to_owned(),
                used,
                max,
            })
            .collect(),
        slice_stuck: report.has_stuck_slice,
        oversized: report.is_oversized,
        applied_time_ms,
        failing_calls: report.findings.failing_calls,
        failing_age_ms: report.findings.failing_age_ms,
        index_violations: report.findings.violations,
        throttled_by: report.throttled_by.map_or("", ThrottleCause::name).to_owned(),
        timers_held: report.timers.are_held,
        lacks_timers: report.timers.are_too_few,
        failed_messages: (report.failed_messages.iter())
            .map(|failed| v1::FailedMessages {
                destination: failed.destination.clone(),
                outcome: failed.outcome.name().to_owned(),
                count: failed.count,
            })
            .collect(),
        outbox: report.outbox.map(|outbox| v1::OutboxReport {
            age_ms: outbox.age_ms,
            refuses_clients: outbox.refuses_clients,
            holds_timers: outbox.holds_timers,
            obstacle: outbox.obstacle.map_or_default(Obstacle::name),
        }),
    }
}

fn from_wire(report: &v1::ReplicaReport) -> (GroupId, ReplicaReport) {
    let usage = |v1::LimitUsage { name, used, max }: &v1::LimitUsage| {
        Some(LimitUsage {
            limit: Limit::ALL.into_iter().find(|limit| limit.name() == name)?,
            used: *used,
            max: *max,
        })
    };
    let failed = |v1::FailedMessages { destination, outcome, count }: &v1::FailedMessages| {
        let outcome = FailedMessages::OUTCOMES.into_iter().find(|kind| kind.name() == outcome)?;
        Some(FailedMessages { destination: destination.clone(), outcome, count: *count })
    };
    let converted = ReplicaReport {
        run_state: match report.state() {
            v1::ReplicaState::Unspecified | v1::ReplicaState::Starting => ReplicaRunState::Starting,
            v1::ReplicaState::Running => ReplicaRunState::Running,
            v1::ReplicaState::Failed => ReplicaRunState::Failed,
        },
        term: report.term,
        leader: (report.leader_node != 0).then_some(NodeId(report.leader_node)),
        applied: report.applied,
        is_frozen: report.frozen,
        has_trapped_timer: report.timer_trapped,
        has_failed_snapshot: report.snapshot_failed,
        state_bytes: report.state_bytes,
        pending_bytes: report.pending_bytes,
        traps_in_a_row: report.traps_in_a_row,
        near_limits: report.near_limits.iter().filter_map(usage).collect(),
        has_stuck_slice: report.slice_stuck,
        is_oversized: report.oversized,
        throttled_by: ThrottleCause::from_name(&report.throttled_by),
        timers: TimerObstacles { are_held: report.timers_held, are_too_few: report.lacks_timers },
        failed_messages: report.failed_messages.iter().filter_map(failed).collect(),
        findings: Findings {
            failing_calls: report.failing_calls,
            failing_age_ms: report.failing_age_ms,
            violations: report.index_violations,
            ..Findings::default()
        },
        outbox: report.outbox.as_ref().map(|outbox| OutboxReport {
            age_ms: outbox.age_ms,
            refuses_clients: outbox.refuses_clients,
            holds_timers: outbox.holds_timers,
            obstacle: Obstacle::from_name(&outbox.obstacle),
        }),
    };
    (GroupId(report.group), converted)
}
