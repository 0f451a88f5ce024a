//! Executes the actions (effects) that the controller requests, in tasks that report the results back to it.

use super::{
    notices,
    task::{ControlTask, REQUEST_TIMEOUT},
};
use crate::{Deadline, blocking::run_blocking, clock, waiters::Waiter};
use quorate_catalog::Change;
use quorate_consensus::{Input, Request};
use quorate_node::{
    control::{ChangeId, ControlEffect, ControlInput},
    requests::Unanswered,
};
use quorate_types::{ClusterId, ClusterIdentity, GroupId, Level, Member, NodeId};
use std::{collections::BTreeMap, time::Instant};
use tokio::{sync::oneshot, time::timeout};

impl ControlTask {
    pub(super) fn execute(&self, effect: ControlEffect) {
        let (task, tasks) = (self.clone(), &self.tasks);
        let (replica_manager, plugins) = (self.replica_manager.clone(), self.plugins.clone());
        match effect {
            ControlEffect::Change { id, change } => {
                tasks.spawn(async move { task.change_catalog(id, change).await });
            }
            ControlEffect::Request { group, request } => self.send_raft_request(group, request),
            ControlEffect::ProposeMembers { group, change_number, members, replacing } => {
                tasks.spawn(
                    async move { task.propose_members(group, change_number, members, replacing).await },
                );
            }
            ControlEffect::StoreClusterId(id) => {
                tasks.spawn(async move { task.persist_cluster_id(id).await });
            }
            ControlEffect::StoreLevel(level) => {
                tasks.spawn(async move { task.persist_level(level).await });
            }
            ControlEffect::Open { group, replica, plugin } => {
                tasks.spawn(async move { replica_manager.open(group, replica, plugin).await });
            }
            ControlEffect::Remove { group, replica } => {
                tasks.spawn(async move { replica_manager.remove(group, replica).await });
            }
            // These tasks may take a long time, so they are canceled when the node stops.
            ControlEffect::Fetch { plugin, from } => {
                let fetching = async move { plugins.fetch(plugin, from).await };
                tasks.spawn(self.stopping.clone().run_until_cancelled_owned(fetching));
            }
            ControlEffect::Compile(plugin) => {
                let compiling = async move { plugins.compile(plugin).await };
                tasks.spawn(self.stopping.clone().run_until_cancelled_owned(compiling));
            }
            ControlEffect::RemovePlugins(unneeded) => {
                let decided_at = Instant::now();
                let removing = async move { plugins.remove(unneeded, decided_at).await };
                tasks.spawn(self.stopping.clone().run_until_cancelled_owned(removing));
            }
            ControlEffect::ReleasePlugin(plugin) => plugins.release(plugin),
            ControlEffect::ProvidePlugin { group, plugin } => plugins.provide(group, plugin),
            ControlEffect::PreserveEvidence { group, replica, reason } => {
                tasks.spawn(async move { replica_manager.preserve_evidence(group, replica, reason).await });
            }
            // `ControlTask::reconcile` handles these effects itself.
            ControlEffect::Refresh { .. } | ControlEffect::Create { .. } | ControlEffect::Notice(_) => {}
        }
    }

    /// Sends a request to Raft without waiting for its result.
    fn send_raft_request(&self, group: GroupId, request: Request) {
        self.inbox.push_feedback([Input::request(group, self.waiters.next_request_id(), request)]);
    }

    async fn change_catalog(&self, id: ChangeId, change: Change) {
        let result = self.catalog.change(change, Deadline::after(REQUEST_TIMEOUT)).await;
        notices::log_change(&self.cluster.catalog_state(), id, result.as_ref().err());
        self.control.send(ControlInput::ChangeFinished { change: id, is_applied: result.is_ok() });
    }

    async fn persist_cluster_id(&self, id: ClusterId) {
        let result = self
            .joining
            .persist_cluster_identity(ClusterIdentity { id, initial_nodes: BTreeMap::new() })
            .await;
        match &result {
            Ok(()) => tracing::info!(%id, "cluster ID stored"),
            Err(error) => tracing::warn!(%id, why = error, "failed to store the cluster ID"),
        }
        self.control.send(ControlInput::ClusterStored { is_stored: result.is_ok() });
    }

    async fn persist_level(&self, level: Level) {
        let directory = self.joining.opener.directory.clone();
        let result = run_blocking(move || directory.finalize(level)).await;
        match &result {
            Ok(()) => {
                tracing::info!(%level, "data directory finalized; earlier releases can no longer open it");
            }
            Err(error) => {
                tracing::warn!(%level, why = error, "failed to record the finalization in the data directory");
            }
        }
        self.control.send(ControlInput::ClusterStored { is_stored: result.is_ok() });
    }

    /// Proposes one step of a membership change. If Raft refuses it, the reason is recorded for status
    /// requests.
    async fn propose_members(
        &self,
        group: GroupId,
        change_number: u64,
        members: Vec<Member>,
        replacing: Option<NodeId>,
    ) {
        let (reply, answer) = oneshot::channel();
        let registration = self.waiters.register(Waiter::Answer(reply));
        let request = Request::ChangeMembers { members, promote_when_caught_up: false, replacing };
        self.inbox.push_feedback([Input::request(group, registration.request(), request)]);
        let refused = match timeout(REQUEST_TIMEOUT, answer).await {
            Ok(Ok(Err(Unanswered::Refused(refusal)))) => Some(refusal.to_string()),
            Ok(Ok(Err(Unanswered::Unknown { cause }))) => Some(cause.to_owned()),
            _ => None,
        };
        // No need to wake the controller: its next pass sees the step's outcome in the group's membership.
        let answered = ControlInput::MembersAnswered { group, change_number, refusal: refused };
        self.control.lock().handle(clock::now().monotonic, answered);
    }
}
