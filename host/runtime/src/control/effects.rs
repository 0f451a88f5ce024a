//! Executes the controller's effects in tasks, which report the results back to it.

use super::{
    notices,
    task::{ANSWER_TIMEOUT, ControlTask},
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
    pub(super) fn carry_out(&self, effect: ControlEffect) {
        let (task, tasks) = (self.clone(), &self.tasks);
        let (hosting, plugins) = (self.hosting.clone(), self.plugins.clone());
        match effect {
            ControlEffect::Change { id, change } => {
                tasks.spawn(async move { task.change_catalog(id, change).await });
            }
            ControlEffect::Request { group, request } => self.request(group, request),
            ControlEffect::ProposeMembers { group, number, members, replacing } => {
                tasks.spawn(async move { task.propose_members(group, number, members, replacing).await });
            }
            ControlEffect::KeepCluster(id) => {
                tasks.spawn(async move { task.keep_cluster(id).await });
            }
            ControlEffect::KeepLevel(level) => {
                tasks.spawn(async move { task.keep_level(level).await });
            }
            ControlEffect::Open { group, replica, plugin } => {
                tasks.spawn(async move { hosting.open(group, replica, plugin).await });
            }
            ControlEffect::Remove { group, replica } => {
                tasks.spawn(async move { hosting.remove(group, replica).await });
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
                let decided = Instant::now();
                let removing = async move { plugins.remove(unneeded, decided).await };
                tasks.spawn(self.stopping.clone().run_until_cancelled_owned(removing));
            }
            ControlEffect::Release(plugin) => plugins.release(plugin),
            ControlEffect::Provide { group, plugin } => plugins.provide(group, plugin),
            ControlEffect::KeepEvidence { group, replica, why } => {
                tasks.spawn(async move { hosting.keep_evidence(group, replica, why).await });
            }
            // `ControlTask::reconcile` handles these effects itself.
            ControlEffect::Refresh { .. } | ControlEffect::Create { .. } | ControlEffect::Notice(_) => {}
        }
    }

    /// Sends a request to Raft without waiting for its result.
    fn request(&self, group: GroupId, request: Request) {
        self.inbox.feedback([Input::request(group, self.waiters.number(), request)]);
    }

    async fn change_catalog(&self, id: ChangeId, change: Change) {
        let changed = self.catalog.change(change, Deadline::after(ANSWER_TIMEOUT)).await;
        notices::log_change(&self.cluster.catalog_state(), id, changed.as_ref().err());
        self.control.tell(ControlInput::Changed { change: id, is_made: changed.is_ok() });
    }

    async fn keep_cluster(&self, id: ClusterId) {
        let kept = self.joining.keep_cluster(ClusterIdentity { id, founders: BTreeMap::new() }).await;
        match &kept {
            Ok(()) => tracing::info!(%id, "cluster ID stored"),
            Err(why) => tracing::warn!(%id, why, "failed to store the cluster ID"),
        }
        self.control.tell(ControlInput::ClusterKept { is_kept: kept.is_ok() });
    }

    async fn keep_level(&self, level: Level) {
        let folder = self.joining.opener.folder.clone();
        let kept = run_blocking(move || folder.finalize(level)).await;
        match &kept {
            Ok(()) => {
                tracing::info!(%level, "data directory finalized; earlier releases can no longer open it");
            }
            Err(why) => {
                tracing::warn!(%level, why, "failed to record the finalization in the data directory");
            }
        }
        self.control.tell(ControlInput::ClusterKept { is_kept: kept.is_ok() });
    }

    /// Proposes one step of a membership change. If Raft refuses it, the reason is recorded for status
    /// requests.
    async fn propose_members(
        &self,
        group: GroupId,
        number: u64,
        members: Vec<Member>,
        replacing: Option<NodeId>,
    ) {
        let (reply, answer) = oneshot::channel();
        let waiting = self.waiters.wait(Waiter::Answer(reply));
        let request = Request::ChangeMembers { members, promote_when_caught_up: false, replacing };
        self.inbox.feedback([Input::request(group, waiting.request(), request)]);
        let refused = match timeout(ANSWER_TIMEOUT, answer).await {
            Ok(Ok(Err(Unanswered::Refused(refusal)))) => Some(refusal.to_string()),
            Ok(Ok(Err(Unanswered::Unknown { why }))) => Some(why.to_owned()),
            _ => None,
        };
        // No need to wake the controller: its next pass sees the step's outcome in the group's membership.
        let answered = ControlInput::MembersAnswered { group, number, refused };
        self.control.lock().take(clock::now().monotonic, answered);
    }
}
