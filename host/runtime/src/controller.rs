//! The shared handle of the node's controller. The `control` module runs it and executes its effects.

use crate::{clock, view::ReplicaState};
use quorate_catalog::CatalogState;
use quorate_node::control::{ControlInput, Controller};
use quorate_types::GroupId;
use std::{
    collections::BTreeSet,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::Notify;

/// A thread-safe handle for sending inputs to the node's controller and querying it.
pub(crate) struct ControllerHandle {
    controller: Mutex<Controller>,
    /// The groups whose local leader has made progress that the controller must examine. Has its own lock, so
    /// that apply workers never wait for a pass of the controller.
    advanced_groups: Mutex<BTreeSet<GroupId>>,
    wakeup: Notify,
}

crate::thread_safety::impl_send_sync!(ControllerHandle { controller, advanced_groups, wakeup });

impl ControllerHandle {
    pub(crate) fn new(controller: Controller) -> Self {
        Self { controller: Mutex::new(controller), advanced_groups: Mutex::default(), wakeup: Notify::new() }
    }

    /// Waits until [`wake`](Self::wake) is called.
    pub(crate) async fn notified(&self) {
        self.wakeup.notified().await;
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Controller> {
        self.controller.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes an input to the controller, and schedules a pass.
    pub(crate) fn send(&self, input: ControlInput) {
        self.lock().handle(clock::now().monotonic, input);
        self.wake();
    }

    /// Queues [`ControlInput::LeaderAdvanced`], and wakes the controller.
    pub(crate) fn leader_advanced(&self, group: GroupId) {
        self.advanced_groups.lock().unwrap_or_else(PoisonError::into_inner).insert(group);
        self.wake();
    }

    /// Returns the groups that the next pass must examine.
    pub(crate) fn groups_to_reconcile(&self, now: Duration, catalog: &CatalogState) -> BTreeSet<GroupId> {
        let advanced = mem::take(&mut *self.advanced_groups.lock().unwrap_or_else(PoisonError::into_inner));
        let mut controller = self.lock();
        advanced.into_iter().for_each(|group| controller.handle(now, ControlInput::LeaderAdvanced(group)));
        controller.work_set(now, catalog)
    }

    /// Schedules a reconciliation pass.
    pub(crate) fn wake(&self) {
        self.wakeup.notify_one();
    }

    /// Returns the state of a local replica that is not running.
    pub(crate) fn replica_state(&self, group: GroupId) -> ReplicaState {
        self.lock().hosting().state(group)
    }

    /// Returns why a local replica is not running, for an error message.
    pub(crate) fn not_running_reason(&self, group: GroupId) -> String {
        match self.replica_state(group) {
            ReplicaState::Starting { reason } | ReplicaState::Failed { reason } => reason,
            ReplicaState::Running => "the replica has just started".to_owned(),
        }
    }
}
