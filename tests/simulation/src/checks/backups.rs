//! Compares archived entries, replayed states and imported groups with the history that the cluster committed.

use super::{
    Checks, Counters, Invariant, is_host_key,
    model::{Model, counters_fingerprint},
};
use crate::{archive::State, machine::find_by_digest};
use quorate_backup_plan::HistoryId;
use quorate_catalog::{Group, ImportSource};
use quorate_consensus::{LogEntry, LogPoint};
use quorate_replica::ports::AppliedPoint;
use quorate_types::{GroupId, MachineKind};

/// Parses the counters of a state in the format of an export, without the product's code.
pub(crate) fn exported_counters(kind: MachineKind, mut bytes: &[u8]) -> Option<Counters> {
    let mut fields: Vec<&[u8]> = Vec::new();
    match kind {
        MachineKind::Memory => {
            fields.extend(str::from_utf8(bytes).ok()?.split_whitespace().map(str::as_bytes));
        }
        MachineKind::Store => {
            while !bytes.is_empty() {
                let (length, rest) = bytes.split_first_chunk()?;
                let (field, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
                fields.push(field);
                bytes = rest;
            }
        }
    }
    let counters = fields.chunks(2).filter(|pair| !is_host_key(pair[0])).map(|pair| {
        let (name, number) = (str::from_utf8(pair[0]).ok()?, str::from_utf8(pair.get(1)?).ok()?);
        Some((name.to_owned(), number.parse().ok()?))
    });
    counters.collect()
}

impl Checks {
    /// Checks that these entries are committed, and belong to this history.
    pub(crate) fn check_archived(&mut self, history: &HistoryId, entries: &[LogEntry]) {
        self.check(history.group, |checks| {
            for entry in entries {
                let term = *checks.archived_terms.entry((history.epoch, entry.index)).or_insert(entry.term);
                let problem = match checks.reference.in_any_epoch(entry.point()) {
                    None if checks.committed.contains(entry.point()) && term == entry.term => continue,
                    None => "is not committed",
                    Some(applied) if applied.point.configuration.epoch > history.epoch => {
                        "belongs to a later epoch"
                    }
                    Some(_) if term != entry.term => "conflicts with another archived entry",
                    Some(_) => continue,
                };
                let description =
                    format!("{:?} is archived in epoch {}, but {problem}", entry.point(), history.epoch);
                return Err((Invariant::OneHistory, description));
            }
            Ok(())
        });
    }

    /// Compares a replayed point, and optionally the state there, with the model.
    pub(crate) fn compare_replayed(
        &self,
        group: GroupId,
        point: &AppliedPoint,
        counters: Option<&Counters>,
    ) -> Result<(), String> {
        let (index, term) = (point.index, point.term);
        let known = self
            .groups
            .get(&group)
            .and_then(|checks| checks.reference.in_any_epoch(LogPoint { index, term }));
        let expected = match known {
            Some(known) if known.point == *point => known.state_fingerprint,
            Some(known) => {
                return Err(format!("the replay reaches {point:?}, but the cluster had {:?}", known.point));
            }
            None if index == AppliedPoint::FIRST => Model::default().fingerprint(),
            None => return Err(format!("no replica applied entry {index} of term {term}")),
        };
        match counters {
            Some(counters)
                if counters_fingerprint(counters.iter().map(|(name, number)| (name.as_str(), *number)))
                    != expected =>
            {
                Err(format!("the state at index {index} differs from the model: {counters:?}"))
            }
            _ => Ok(()),
        }
    }

    /// Starts the model of an imported group, so that all other checks apply to it.
    pub(crate) fn record_import(&mut self, group: &Group, point: AppliedPoint, state: &State, voters: usize) {
        let source = group.origin.as_ref().and_then(|origin| {
            let ImportSource { group, index, term, .. } = origin.source;
            self.groups.get(&group)?.reference.in_any_epoch(LogPoint { index, term })
        });
        let retention = source
            .map_or_default(|source| source.retention.clone())
            .imported(point.index, state.with_consumers);
        let version = find_by_digest(group.initial_plugin).map_or(0, |(_, version)| version);
        let checks = self.groups.entry(group.id).or_default();
        checks.requested_voters = voters;
        checks.committed.begin_after(&point);
        checks.reference.begin_at(Model::imported(&state.counters, version, point.time_ms), retention, point);
    }
}
