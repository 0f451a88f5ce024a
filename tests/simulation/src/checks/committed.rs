//! Checks Raft's log invariants: logs match, and committed or acknowledged entries are never lost.

use super::{Checks, Invariant};
use crate::trace::fingerprint;
use bytes::Bytes;
use quorate_consensus::{Command, CommittedEntry, EntryBody, LogEntry, LogPoint, RequestId};
use quorate_replica::ports::AppliedPoint;
use quorate_types::GroupId;
use std::collections::BTreeMap;

/// The index of the first entry of a group that was not imported.
pub(super) const FIRST_INDEX: u64 = 2;

#[derive(Debug, Default)]
pub(super) struct CommittedLog {
    /// The index after which the log of an imported group begins.
    imported_at: Option<u64>,
    /// For every entry that was ever on a disk: the fingerprint of its content, and the term of the preceding
    /// entry.
    persisted: BTreeMap<LogPoint, (u64, u64)>,
    /// The term, fingerprint and body of each committed entry, starting with the first.
    entries: Vec<(u64, u64, EntryBody)>,
    /// For each term, the highest commit index that a replica in that term has seen.
    commit_by_term: BTreeMap<u64, u64>,
    time_ms: u64,
    /// Commands that were acknowledged before any replica saw their entry committed, by index and ordinal.
    early_acks: BTreeMap<(u64, usize), Bytes>,
}

impl CommittedLog {
    pub(super) fn begin_after(&mut self, point: &AppliedPoint) {
        (self.imported_at, self.time_ms) = (Some(point.index), point.time_ms);
    }

    fn first_index(&self) -> u64 {
        self.imported_at.map_or(FIRST_INDEX, |index| index + 1)
    }

    fn offset(&self, index: u64) -> Option<usize> {
        usize::try_from(index.checked_sub(self.first_index())?).ok()
    }

    pub(super) fn contains(&self, point: LogPoint) -> bool {
        self.offset(point.index)
            .and_then(|offset| self.entries.get(offset))
            .is_some_and(|(term, ..)| *term == point.term)
    }

    /// Returns the index and term of the last entry that a replica saw committed in a term before `term`.
    pub(super) fn last_committed_before(&self, term: u64) -> Option<(u64, u64)> {
        let index = self.commit_by_term.range(..term).map(|(_, index)| *index).max()?;
        self.entries.get(self.offset(index)?).map(|(term, ..)| (index, *term))
    }

    /// Returns the index of the first committed entry that is missing from the log that `term_at` describes.
    pub(super) fn first_missing(&self, term_at: impl Fn(u64) -> Option<u64>, compacted_index: u64) -> u64 {
        let known = (self.first_index()..).zip(&self.entries);
        let mut missing =
            known.filter(|(index, (term, ..))| *index >= compacted_index && term_at(*index) != Some(*term));
        missing.next().map_or_else(|| self.end_index(), |(index, _)| index)
    }

    /// Returns the index after the last committed entry.
    fn end_index(&self) -> u64 {
        self.first_index() + u64::try_from(self.entries.len()).unwrap_or(u64::MAX)
    }

    /// Discards the entries from index `end` on, and returns how many were discarded.
    pub(super) fn truncate(&mut self, end: u64) -> u64 {
        let lost = self.end_index().saturating_sub(end);
        self.entries.truncate(self.offset(end).unwrap_or(0));
        for index in self.commit_by_term.values_mut() {
            *index = (*index).min(end - 1);
        }
        self.early_acks.split_off(&(end, 0));
        self.time_ms = self.entries.iter().filter_map(|(_, _, body)| body.time_ms()).max().unwrap_or(0);
        lost
    }

    pub(super) fn body(&self, index: u64) -> Option<&EntryBody> {
        self.entries.get(self.offset(index)?).map(|(_, _, body)| body)
    }

    pub(super) fn bodies(&self) -> impl Iterator<Item = &EntryBody> {
        self.entries.iter().map(|(_, _, body)| body)
    }

    fn commit(&mut self, entry: &CommittedEntry) -> Result<(), (Invariant, String)> {
        let CommittedEntry { index, term, body } = entry;
        let content = fingerprint(&body.encode());
        let offset = self.offset(*index).filter(|offset| *offset <= self.entries.len());
        let Some(offset) = offset else {
            let description =
                format!("entry {index} is passed to the applier, but earlier entries never were");
            return Err((Invariant::AppliedOnce, description));
        };
        if let Some((known_term, known, known_body)) = self.entries.get(offset) {
            if (known_term, *known) == (term, content) {
                return Ok(());
            }
            let description = format!(
                "entry {index} is committed as {body:?} in term {term}, but was committed as \
                     {known_body:?} in term {known_term}"
            );
            return Err((Invariant::Committed, description));
        }
        self.entries.push((*term, content, body.clone()));
        if let Some(time_ms) = body.time_ms() {
            if time_ms < self.time_ms {
                let description = format!(
                    "entry {index} has the timestamp {time_ms}, but an earlier entry has {}",
                    self.time_ms
                );
                return Err((Invariant::TimestampsMonotonic, description));
            }
            self.time_ms = time_ms;
        }
        for ordinal in 0..=commands(body).len() {
            if let Some(acknowledged) = self.early_acks.remove(&(*index, ordinal)) {
                check_command_at(*index, body, ordinal, &acknowledged)?;
            }
        }
        Ok(())
    }
}

fn commands(body: &EntryBody) -> Vec<Option<&Bytes>> {
    match body {
        EntryBody::Commands { commands, .. } => commands.iter().map(Command::bytes).collect(),
        _ => Vec::new(),
    }
}

fn check_command_at(
    index: u64,
    body: &EntryBody,
    ordinal: usize,
    command: &Bytes,
) -> Result<(), (Invariant, String)> {
    if commands(body).get(ordinal) == Some(&Some(command)) {
        return Ok(());
    }
    let description =
        format!("{command:?} was acknowledged as command {ordinal} of entry {index}, which is {body:?}");
    Err((Invariant::Acknowledged, description))
}

impl Checks {
    /// Checks the log matching property for entries that were written to a disk after the entry `before`.
    pub(crate) fn check_appended(&mut self, group: GroupId, before: LogPoint, entries: &[LogEntry]) {
        self.check(group, |checks| {
            let mut before = before.term;
            for entry in entries {
                if EntryBody::is_withheld(&entry.data) {
                    // A witness's entry has no content, so only the preceding term can be compared.
                    if let Some((_, known)) = checks.committed.persisted.get(&entry.point())
                        && *known != before
                    {
                        let description =
                            format!("a witness has the wrong term before {:?}: {before}", entry.point());
                        return Err((Invariant::LogMatching, description));
                    }
                    before = entry.term;
                    continue;
                }
                let found = (fingerprint(&entry.data), before);
                let known = *checks.committed.persisted.entry(entry.point()).or_insert(found);
                if known != found {
                    let description = format!("{:?} differs between two logs", entry.point());
                    return Err((Invariant::LogMatching, description));
                }
                before = entry.term;
            }
            Ok(())
        });
    }

    /// Records and checks the committed entries that a replica in `term` hands over to be applied.
    pub(crate) fn check_committed(
        &mut self,
        group: GroupId,
        term: u64,
        entries: &[(CommittedEntry, Vec<RequestId>)],
    ) {
        self.check(group, |checks| {
            for (entry, _) in entries {
                checks.committed.commit(entry)?;
            }
            if let Some((last, _)) = entries.last() {
                let known = checks.committed.commit_by_term.entry(term).or_default();
                *known = last.index.max(*known);
            }
            Ok(())
        });
    }

    /// Checks that a command that was acknowledged to a client is committed at this position, now or later.
    pub(crate) fn check_acknowledged(
        &mut self,
        group: GroupId,
        (index, ordinal): (u64, u32),
        command: &Bytes,
    ) {
        let ordinal = usize::try_from(ordinal).unwrap_or(usize::MAX);
        self.check(group, |checks| {
            let committed = &mut checks.committed;
            match committed.offset(index).and_then(|offset| committed.entries.get(offset)) {
                Some((_, _, body)) => check_command_at(index, body, ordinal, command),
                None => {
                    committed.early_acks.insert((index, ordinal), command.clone());
                    Ok(())
                }
            }
        });
    }

    /// Checks, at the end of a run, that every acknowledged command has been committed.
    pub(crate) fn check_early_acks(&mut self) {
        let groups: Vec<GroupId> = self.groups.keys().copied().collect();
        for group in groups {
            self.check(group, |checks| match checks.committed.early_acks.first_key_value() {
                None => Ok(()),
                Some(((index, _), command)) => {
                    let description = format!("{command:?} was acknowledged at entry {index}, but is lost");
                    Err((Invariant::Acknowledged, description))
                }
            });
        }
    }

    /// Returns the highest commit index that any replica of the group has seen.
    pub(crate) fn commit_index(&self, group: GroupId) -> u64 {
        self.groups.get(&group).map_or(FIRST_INDEX, |checks| checks.committed.end_index()) - 1
    }

    /// Returns the group's newest committed configuration.
    pub(crate) fn configuration(&self, group: GroupId) -> Option<&quorate_consensus::Configuration> {
        let bodies = self.groups.get(&group)?.committed.entries.iter().rev().map(|(_, _, body)| body);
        let mut configurations = bodies.filter_map(|body| match body {
            EntryBody::Configuration(configuration) => Some(configuration),
            _ => None,
        });
        configurations.next()
    }
}
