use super::{Attempts, ChangeId, ControlEffect, ControlPolicy, Notice, View};
use quorate_catalog::Change;
use quorate_consensus::ReplicaStatus;
use quorate_types::GroupId;
use std::{collections::BTreeSet, time::Duration};

/// What one look at everything carries out.
pub(super) struct Look<'a> {
    pub(super) now: Duration,
    pub(super) policy: &'a ControlPolicy,
    changes: &'a mut Attempts<ChangeId>,
    effects: &'a mut Vec<ControlEffect>,
    /// Whether something is under way, and is to be looked at again soon.
    pub(super) is_busy: bool,
    /// Whether something is due as far as is known here, which may be old; and if so, the groups whose Raft
    /// status is needed.
    pub(super) refresh: Option<BTreeSet<GroupId>>,
    /// The groups that the next pass must examine again.
    pub(super) unsettled: BTreeSet<GroupId>,
    /// When to look again at the latest.
    pub(super) look_at: Option<Duration>,
}

impl<'a> Look<'a> {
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
            look_at: None,
        }
    }

    /// Something may be due at this time.
    pub(super) fn look_at(&mut self, at: Option<Duration>) {
        self.look_at = self.look_at.into_iter().chain(at).min();
    }

    /// Whether the catalog is known as it is now. If not it is asked.
    pub(super) fn ensure_fresh(&mut self, view: &View<'_>) -> bool {
        self.is_busy = true;
        self.refresh.get_or_insert_default();
        view.is_fresh
    }

    /// How raft drives the replica of a group now, if the catalog is known as it is now. If not both are
    /// asked.
    pub(super) fn status<'v>(&mut self, view: &View<'v>, group: GroupId) -> Option<&'v ReplicaStatus> {
        self.is_busy = true;
        self.refresh.get_or_insert_default().insert(group);
        view.statuses.get(&group).filter(|_| view.is_fresh)
    }

    /// Whether this change can be asked for now: it is not under way, did not fail just now, and the catalog
    /// is known as it is now.
    pub(super) fn may_change(&mut self, view: &View<'_>, id: ChangeId) -> bool {
        self.changes.may_begin(id) && self.ensure_fresh(view)
    }

    /// Has the catalog changed, unless that is under way or failed just now.
    pub(super) fn change(&mut self, id: ChangeId, change: Change) {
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
