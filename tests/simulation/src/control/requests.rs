//! Tracks a controller's requests to the catalog and to Raft, and delivers their results after a delay or a
//! timeout.

use crate::{cluster::Simulation, events::Event, network::delay};
use quorate_catalog::{CatalogCommand, Change};
use quorate_consensus::{Command, Input, ReadMode, Request, RequestId};
use quorate_node::control::{ChangeId, ControlInput};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// The time after which an unanswered request counts as refused.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A pending linearizable read of the catalog. A node makes one before it acts on its local copy, which may
/// be stale.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatalogRefresh {
    request: RequestId,
    started: Duration,
}

/// The kind of a controller's request.
#[derive(Clone, Copy, Debug)]
pub(super) enum ControlRequestKind {
    Change(ChangeId),
    Members { group: GroupId, change_number: u64 },
}

/// A controller's request whose result has not been delivered yet.
#[derive(Debug)]
pub(crate) struct ControlRequest {
    node: NodeId,
    incarnation: u64,
    kind: ControlRequestKind,
    has_succeeded: bool,
}

impl Simulation {
    /// Proposes a change to the catalog's leader, if there is one.
    pub(crate) fn change_catalog(&mut self, change: Change) {
        self.propose_to_catalog(change);
    }

    /// Like `change_catalog`, but returns the request ID, or `None` if the catalog has no leader.
    pub(crate) fn propose_to_catalog(&mut self, change: Change) -> Option<RequestId> {
        let leader = self.leader_of(GroupId::CATALOG)?;
        let command = CatalogCommand { actor: "simulation".into(), change, requester: None }.encode();
        let request = self.register_request(leader);
        self.notify_raft(leader, [Input::command(GroupId::CATALOG, request, Command::new(command))]);
        Some(request)
    }

    /// Starts a linearizable read of the catalog, unless one is already in flight.
    pub(crate) fn refresh_catalog(&mut self, id: NodeId) {
        let started = self.now;
        if self.running(id).is_none_or(|running| running.refresh.is_some()) {
            return;
        }
        let request = self.register_request(id);
        if let Some(running) = self.running(id) {
            running.refresh = Some(CatalogRefresh { request, started });
        }
        let (group, mode) = (GroupId::CATALOG, ReadMode::Linearizable);
        self.notify_raft(id, [Input::request(group, request, Request::Read(mode))]);
    }

    /// Returns whether `request` is the node's pending read of the catalog.
    pub(crate) fn is_refresh(&mut self, id: NodeId, request: RequestId) -> bool {
        let refresh = self.running(id).and_then(|running| running.refresh);
        refresh.is_some_and(|refresh| refresh.request == request)
    }

    /// Runs the controller after the node's catalog has caught up with the read index.
    pub(crate) fn on_catalog_refreshed(&mut self, id: NodeId) {
        if let Some(running) = self.running(id) {
            running.refresh = None;
        }
        self.run_controller(id, true);
    }

    /// Fails the node's read of the catalog if it has timed out.
    pub(crate) fn expire_catalog_refresh(&mut self, id: NodeId) {
        let now = self.now;
        let refresh = self.running(id).and_then(|running| running.refresh);
        if refresh.is_some_and(|refresh| now >= refresh.started + REQUEST_TIMEOUT) {
            self.fail_catalog_refresh(id);
        }
    }

    fn fail_catalog_refresh(&mut self, id: NodeId) {
        if let Some(running) = self.running(id) {
            running.refresh = None;
        }
        self.notify_controller(id, ControlInput::RefreshFailed);
    }

    /// Registers a controller's request, and arms its timeout. `request` is `None` if it could not be sent.
    pub(super) fn track_control_request(
        &mut self,
        id: NodeId,
        request: Option<RequestId>,
        kind: ControlRequestKind,
    ) {
        let request = request.unwrap_or_else(|| self.register_request(id));
        let incarnation = self.node(id).incarnation;
        self.control_requests
            .insert(request, ControlRequest { node: id, incarnation, kind, has_succeeded: false });
        self.schedule(REQUEST_TIMEOUT, Event::ControlResult { node: id, request });
    }

    /// Records whether a request succeeded. If a controller sent it, schedules the delivery of the result.
    pub(crate) fn finish_control_request(&mut self, request: RequestId, has_succeeded: bool) {
        if let Some(pending) = self.control_requests.get_mut(&request) {
            pending.has_succeeded = has_succeeded;
            let node = pending.node;
            let after = delay(&mut self.random.network, self.faults.message_delay_us_max);
            self.schedule(after, Event::ControlResult { node, request });
        }
    }

    /// Fails the node's read of the catalog, if that is the request that Raft has refused.
    pub(crate) fn on_refresh_refused(&mut self, id: NodeId, request: RequestId) {
        if self.is_refresh(id, request) {
            self.fail_catalog_refresh(id);
        }
    }

    /// Delivers the result of a request to its controller, unless it has already been delivered.
    pub(crate) fn deliver_control_result(&mut self, request: RequestId) {
        let Some(ControlRequest { node, incarnation, kind, has_succeeded }) =
            self.control_requests.remove(&request)
        else {
            return;
        };
        if self.node(node).incarnation != incarnation {
            return;
        }
        let answer = match kind {
            ControlRequestKind::Change(change) => {
                ControlInput::ChangeFinished { change, is_applied: has_succeeded }
            }
            ControlRequestKind::Members { group, change_number } => {
                let refusal = (!has_succeeded).then(|| "Raft did not accept the change".to_owned());
                ControlInput::MembersAnswered { group, change_number, refusal }
            }
        };
        self.notify_controller(node, answer);
    }
}
