//! Checks that all replicas get the same results from applying the log, and that those match the model.

use super::{
    Checks, Invariant,
    model::{Model, text_fingerprint},
    retention::RetentionModel,
};
use crate::{disk::WrittenSnapshot, random::mix, trace::fingerprint};
use bytes::Bytes;
use quorate_consensus::{Command, EntryBody, LogPoint};
use quorate_replica::ports::{AppliedPoint, Call, GroupLimits, Outcome};
use quorate_types::{GroupId, MachineKind};
use std::collections::BTreeMap;

const FIRST_INDEX: u64 = 2;

/// The result of an entry on the first replica that applied it. All other replicas must get the same result.
#[derive(Debug)]
pub(super) struct ExpectedResult {
    pub(super) point: AppliedPoint,
    calls: Vec<Call>,
    pub(super) state_fingerprint: u64,
    pub(super) retention: RetentionModel,
}

#[derive(Debug, Default)]
pub(super) struct ReferenceHistory {
    /// The initial state of a group that was imported from existing data instead of starting empty.
    start: Option<ExpectedResult>,
    initial_model: Model,
    applied: Vec<ExpectedResult>,
    /// Entries that a recovery from quorum loss discarded. A backup archive may still have them.
    abandoned: Vec<ExpectedResult>,
    model: Model,
    snapshots: BTreeMap<u64, u64>,
    /// The index of the last entry that adds to the `PROBE` counter, which is the counter that injected
    /// corruption alters.
    pub(super) last_probe_index: Option<u64>,
}

impl ReferenceHistory {
    pub(super) fn begin_at(&mut self, model: Model, retention: RetentionModel, point: AppliedPoint) {
        self.start = Some(ExpectedResult {
            point,
            calls: Vec::new(),
            state_fingerprint: model.fingerprint(),
            retention,
        });
        (self.initial_model, self.model) = (model.clone(), model);
    }

    /// Returns the log position and metadata with which the group started, if it was imported.
    pub(super) fn start(&self) -> Option<&AppliedPoint> {
        self.start.as_ref().map(|start| &start.point)
    }

    /// Returns the index of the first entry.
    fn first_index(&self) -> u64 {
        self.start().map_or(FIRST_INDEX, |start| start.index + 1)
    }

    /// Returns the index of the first entry that no replica has applied.
    pub(super) fn next_index(&self) -> u64 {
        self.first_index() + self.applied.len() as u64
    }

    /// Returns the log position and metadata after every applied entry that a client may have seen, including
    /// entries that a recovery discarded.
    pub(super) fn points(&self) -> impl Iterator<Item = &AppliedPoint> {
        self.start.iter().chain(&self.applied).chain(&self.abandoned).map(|applied| &applied.point)
    }

    /// Finds an applied entry, even if a recovery has discarded it.
    pub(super) fn in_any_epoch(&self, LogPoint { index, term }: LogPoint) -> Option<&ExpectedResult> {
        let mut candidates = self.at(index).into_iter().chain(&self.abandoned);
        candidates.find(|applied| (applied.point.index, applied.point.term) == (index, term))
    }

    /// Returns whether an entry after `index` added to the `PROBE` counter.
    pub(super) fn is_probed_after(&self, index: u64) -> bool {
        self.last_probe_index.is_some_and(|probed| probed > index)
    }

    pub(super) fn at(&self, index: u64) -> Option<&ExpectedResult> {
        match index.checked_sub(self.first_index()) {
            Some(offset) => self.applied.get(usize::try_from(offset).ok()?),
            None => self.start.as_ref().filter(|start| start.point.index == index),
        }
    }

    /// Discards the entries from index `end` on, and rebuilds the model from the remaining entries.
    pub(super) fn truncate<'a>(
        &mut self,
        end: u64,
        bodies: impl Iterator<Item = &'a EntryBody>,
    ) -> Result<(), (Invariant, String)> {
        let retained = usize::try_from(end.saturating_sub(self.first_index())).unwrap_or(usize::MAX);
        if retained < self.applied.len() {
            self.abandoned.extend(self.applied.drain(retained..));
            self.snapshots.split_off(&end);
            self.model = self.initial_model.clone();
            for (body, applied) in bodies.zip(&self.applied) {
                self.model
                    .apply(body, &applied.calls, &applied.point)
                    .map_err(|description| (Invariant::AppliedOnce, description))?;
            }
        }
        Ok(())
    }
}

fn divergence(label: &str, expected: &AppliedPoint, found: &AppliedPoint) -> (Invariant, String) {
    (Invariant::ReplicasEqual, format!("{label} has {found:?}, but other replicas have {expected:?}"))
}

impl Checks {
    /// Checks an entry that a replica has applied. The result on the first replica to apply it becomes the
    /// expected result for the others.
    pub(crate) fn check_applied(
        &mut self,
        group: GroupId,
        label: &str,
        body: &EntryBody,
        calls: Vec<Call>,
        point: &AppliedPoint,
        limits: &GroupLimits,
    ) {
        let is_sharded = self.is_sharded;
        self.check(group, |checks| {
            let reference = &mut checks.reference;
            let index = point.index;
            if let Some(expected) = reference.at(index) {
                if expected.calls != calls {
                    let description = format!(
                        "{label}: entry {index} gave {calls:?}, but {:?} on other replicas",
                        expected.calls
                    );
                    return Err((Invariant::ReplicasEqual, description));
                }
                return if expected.point == *point {
                    Ok(())
                } else {
                    Err(divergence(label, &expected.point, point))
                };
            }
            let next = reference.next_index();
            if index != next {
                let description =
                    format!("{label}: entry {index} is applied, but no replica has applied entry {next}");
                return Err((Invariant::AppliedOnce, description));
            }
            if is_sharded {
                reference.applied.push(ExpectedResult {
                    point: point.clone(),
                    calls,
                    state_fingerprint: 0,
                    retention: RetentionModel::default(),
                });
                return Ok(());
            }
            if !group.is_catalog() {
                let applied = reference.model.apply(body, &calls, point);
                applied.map_err(|description| {
                    (Invariant::AppliedOnce, format!("{label}: entry {index}: {description}"))
                })?;
            }
            if let EntryBody::Commands { commands, .. } = body
                && commands.iter().zip(&calls).any(|(command, call)| is_probe(command, call))
            {
                reference.last_probe_index = Some(index);
            }
            let mut retention = reference.at(index - 1).map_or_default(|previous| previous.retention.clone());
            // A deliberately planted bug may have changed the entry's body on its way to the replica, so
            // prefer the committed body.
            let committed = checks.committed.body(index).unwrap_or(body);
            retention.apply(group, committed, &calls, point, limits).map_err(
                |(invariant, description)| (invariant, format!("{label}: entry {index}: {description}")),
            )?;
            let state_fingerprint = reference.model.fingerprint();
            reference.applied.push(ExpectedResult {
                point: point.clone(),
                calls,
                state_fingerprint,
                retention,
            });
            Ok(())
        });
    }

    /// Checks a replica that reached `point` by opening its state or loading a snapshot, rather than by
    /// applying entries. `state` is the fingerprint of its counters, if they can be read.
    pub(crate) fn check_loaded_state(
        &mut self,
        group: GroupId,
        label: &str,
        point: &AppliedPoint,
        state: Option<u64>,
    ) {
        let state = state.filter(|_| !self.is_sharded);
        self.check(group, |checks| {
            // A joining replica is at index 0 until it receives a snapshot.
            if checks.reference.start().is_some_and(|start| (1..start.index).contains(&point.index)) {
                return Err((
                    Invariant::ImportComplete,
                    format!("{label}: the replica starts without the imported state"),
                ));
            }
            if point.index < FIRST_INDEX {
                return Ok(());
            }
            let Some(expected) = checks.reference.at(point.index) else {
                let description =
                    format!("{label}: the state is at entry {}, which no replica has applied", point.index);
                return Err((Invariant::AppliedOnce, description));
            };
            if expected.point != *point {
                return Err(divergence(label, &expected.point, point));
            }
            if !group.is_catalog() && state.is_some_and(|state| state != expected.state_fingerprint) {
                let description = format!(
                    "{label}: the counters at entry {} differ from those of other replicas",
                    point.index
                );
                return Err((Invariant::ReplicasEqual, description));
            }
            Ok(())
        });
    }

    /// Checks a replica's new snapshot against those of other replicas, and against the model.
    pub(crate) fn check_snapshot(
        &mut self,
        group: GroupId,
        label: &str,
        kind: MachineKind,
        snapshot: &WrittenSnapshot,
    ) {
        let point = &snapshot.info.header.point;
        let index = point.index;
        self.check_loaded_state(group, label, point, None);
        let has_model = !group.is_catalog() && !self.is_sharded;
        self.check(group, |checks| {
            let content = fingerprint(&snapshot.content);
            let expected = *checks.reference.snapshots.entry(index).or_insert(content);
            if expected != content {
                let description =
                    format!("{label}: the snapshot at entry {index} differs from those of other replicas");
                return Err((Invariant::SnapshotsEqual, description));
            }
            // The plugin's saved state may be older than the snapshot's index. The snapshot then also holds
            // the log entries since that state (its `tail`).
            let tail = snapshot.info.header.tail.as_ref();
            let saved_at = tail.map_or(index, |tail| tail.saved.index);
            let saved_bytes = tail.map_or(u64::MAX, |tail| tail.saved_bytes);
            let saved = snapshot.content.len().min(usize::try_from(saved_bytes).unwrap_or(usize::MAX));
            let Some(applied) = checks.reference.at(saved_at) else { return Ok(()) };
            if kind == MachineKind::Memory
                && has_model
                && text_fingerprint(&snapshot.content.slice(..saved)) != Some(applied.state_fingerprint)
            {
                let description =
                    format!("{label}: the snapshot at entry {index} differs from the state at that entry");
                return Err((Invariant::SnapshotsEqual, description));
            }
            Ok(())
        });
    }

    /// Returns the index and ordinal of the first command after `after` that emitted an event.
    pub(crate) fn next_event(&self, group: GroupId, after: (u64, u32)) -> Option<(u64, u32)> {
        let reference = &self.groups.get(&group)?.reference;
        let entries = (after.0.max(reference.first_index())..).map_while(|index| reference.at(index));
        let mut calls =
            entries.flat_map(|entry| (0..).map(|ordinal| (entry.point.index, ordinal)).zip(&entry.calls));
        calls
            .find(|(position, call)| *position > after && !call.events.is_empty())
            .map(|(position, _)| position)
    }

    /// Returns the log position and metadata after each applied entry of a group, in order, without the
    /// entries that a recovery discarded.
    pub(crate) fn points(&self, group: GroupId) -> impl Iterator<Item = &AppliedPoint> {
        self.groups
            .get(&group)
            .into_iter()
            .flat_map(|checks| &checks.reference.applied)
            .map(|applied| &applied.point)
    }

    /// Returns the log position and metadata after the group's entry `index`, if any replica has applied it.
    pub(crate) fn point_at(&self, group: GroupId, index: u64) -> Option<&AppliedPoint> {
        Some(&self.groups.get(&group)?.reference.at(index)?.point)
    }

    /// Returns a hash of the group's last applied index and digest, for the trace.
    pub(crate) fn digest(&self, group: GroupId) -> u64 {
        let last = self.groups.get(&group).and_then(|checks| checks.reference.applied.last());
        last.map_or(0, |last| mix(&[last.point.index, fingerprint(&last.point.digest.0)]))
    }

    /// Returns the number of calls that trapped in all groups, for the coverage report.
    pub(crate) fn trap_count(&self) -> u64 {
        let references = self.groups.values().flat_map(|checks| &checks.reference.applied);
        let calls = references.flat_map(|applied| &applied.calls);
        let trapped = calls.filter(|call| matches!(call.outcome, Outcome::Trapped(_))).count();
        u64::try_from(trapped).unwrap_or(u64::MAX)
    }
}

/// Parses a reply as an integer.
pub(crate) fn parse_number(reply: &Bytes) -> Option<i64> {
    std::str::from_utf8(reply).ok()?.parse().ok()
}

/// Returns whether the command added to the `PROBE` counter. A refused command, as in a frozen group, does
/// not count.
fn is_probe(command: &Command, call: &Call) -> bool {
    let adds_to_probe = command.bytes().is_some_and(|bytes| bytes.starts_with(b"add probe "));
    adds_to_probe && matches!(call.outcome, Outcome::Reply(_))
}
