//! Holds the context that the controller's components share during one reconciliation pass.

use super::{Attempts, ChangeId, ControlEffect, ControlPolicy, Notice, View};
use quorate_catalog::Change;
use quorate_consensus::ReplicaStatus;
use quorate_types::GroupId;
use std::{collections::BTreeSet, time::Duration};

/// Collects the effects and follow-up needs of one reconciliation pass.
pub(super) struct Pass<'a> {
    pub(super) now: Duration,
    pub(super) policy: &'a ControlPolicy,
    changes: &'a mut Attempts<ChangeId>,
    effects: &'a mut Vec<ControlEffect>,
    /// Whether work is in progress, so that the next pass should run soon.
    pub(super) is_busy: bool,
    /// `Some` if the possibly stale catalog shows work that needs a fresh view. Contains the groups whose
    /// Raft status is also needed.
    pub(super) refresh: Option<BTreeSet<GroupId>>,
    /// The groups that the next pass must examine again.
    pub(super) unsettled: BTreeSet<GroupId>,
    /// The latest time for the next pass.
    pub(super) next_pass_by: Option<Duration>,
}

impl<'a> Pass<'a> {
    pub(super) fn new(
        now: Duration,
        policy: &'a ControlPolicy,
        changes: &'a mut Attempts<ChangeId>,
        effects: &'a mut Vec<ControlEffect>,
    ) -> Self {
        Self {
            now,
            policy,
            changes,
            effects,
            is_busy: false,
            refresh: None,
            unsettled: BTreeSet::new(),
            next_pass_by: None,
        }
    }

    /// Ensures that the next pass runs no later than `at`.
    pub(super) fn next_pass_by(&mut self, at: Option<Duration>) {
        self.next_pass_by = self.next_pass_by.into_iter().chain(at).min();
    }

    /// Returns whether the view's catalog is fresh, and requests a refresh if it is not.
    pub(super) fn ensure_fresh(&mut self, view: &View<'_>) -> bool {
        self.is_busy = true;
        self.refresh.get_or_insert_default();
        view.is_fresh
    }

    /// Returns the Raft status of the group's local replica if the view is fresh. Otherwise, requests a
    /// refresh that includes this status.
    pub(super) fn status<'v>(&mut self, view: &View<'v>, group: GroupId) -> Option<&'v ReplicaStatus> {
        self.is_busy = true;
        self.refresh.get_or_insert_default().insert(group);
        view.statuses.get(&group).filter(|_| view.is_fresh)
    }

    /// Returns whether this change can be proposed now: it is neither in flight nor waiting for a retry, and
    /// the catalog is fresh. Requests a refresh if only that is missing.
    pub(super) fn may_change(&mut self, view: &View<'_>, id: ChangeId) -> bool {
        self.changes.may_begin(id) && self.ensure_fresh(view)
    }

    /// Proposes a catalog change, unless it is already in flight or waiting for a retry.
    pub(super) fn propose_change(&mut self, id: ChangeId, change: Change) {
        if self.changes.may_begin(id) {
            self.changes.begin(id);
            self.effects.push(ControlEffect::Change { id, change });
        }
    }

    pub(super) fn push(&mut self, effect: ControlEffect) {
        self.effects.push(effect);
    }

    pub(super) fn notice(&mut self, notice: Notice) {
        self.effects.push(ControlEffect::Notice(notice));
    }
}
