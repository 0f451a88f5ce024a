//! Checks joint restores of all banks, as if each log of a run had been archived with a different lag.
//!
//! Every log is archived from its start. The rules that compare times, for missing logs and recoveries, do not apply.

use super::{
    account_key,
    model::{Bank, EntryId},
};
use crate::{
    Bug,
    checks::Invariant,
    cluster::Simulation,
    ranges::{
        KEYS,
        restore::LAG_ENTRIES_MAX,
        stages::{CheckResult, require},
    },
};
use quorate_backup_plan::cut::{
    Cut,
    joint::{self, ArchivedGroup, ArchivedLog, Dependencies, Dependency},
};
use quorate_replica::{
    Command, EntryBody, MessageAction, MessageCommand, ports::AppliedPoint, tables::LoggedCause,
};
use quorate_types::GroupId;
use std::collections::BTreeMap;

const RESTORES: u64 = 30;
/// The share of restores in which no log lags.
const SIMULTANEOUS_PER_MILLE: u64 = 200;

impl Simulation {
    pub(super) fn check_joint_restores(&mut self) -> CheckResult {
        let entries = self.ranges.messages.entries.clone();
        // A recovery starts a new history in the archive.
        if self.coverage.majorities_lost > 0 || entries.is_empty() {
            return Ok(());
        }
        let banks: BTreeMap<_, _> = entries.iter().map(|&(bank, (group, _))| (group, bank)).collect();
        for _ in 0..RESTORES {
            let moment = self.ranges.random.below(entries.len() as u64);
            let lag_max = if self.ranges.random.chance(SIMULTANEOUS_PER_MILLE) { 0 } else { LAG_ENTRIES_MAX };
            let mut archive = BTreeMap::new();
            for (&group, &bank) in &banks {
                let end = moment.saturating_sub(self.ranges.random.between(0, lag_max));
                let archived = &entries[..usize::try_from(end).expect("an offset")];
                let last = archived.iter().rfind(|(_, (id, _))| *id == group);
                let log =
                    self.archived_log(group, last.map_or(AppliedPoint::FIRST, |(_, (_, index))| *index));
                let empty = ArchivedGroup { logs: BTreeMap::new(), until_ms: u64::MAX };
                archive.entry(bank.to_owned()).or_insert(empty).logs.extend(log.map(|log| (group, log)));
            }
            let cuts = joint::latest(&archive)
                .map_err(|conflict| (Invariant::CutConsistent, format!("there is no cut: {conflict:?}")))?;
            let is_truncated = cuts.values().any(|cut| cut.omitted_from_ms.is_some());
            self.coverage.joint_restores_truncated += u64::from(is_truncated);
            require(lag_max > 0 || !is_truncated, Invariant::CutConsistent, || {
                format!("logs that end at the same instant are truncated to {cuts:?}")
            })?;
            self.check_cuts(&banks, &cuts)
                .map_err(|(invariant, detail)| (invariant, format!("{detail}, in {cuts:?}")))?;
        }
        Ok(())
    }

    /// Iterates over the message commands of a log up to an index, each with the point after its entry.
    fn logged_messages(
        &self,
        (group, last): EntryId,
    ) -> impl Iterator<Item = (&AppliedPoint, &MessageCommand)> {
        let entries = self.checks.points(group).zip(self.checks.bodies(group));
        entries.take_while(move |(point, _)| point.index <= last).flat_map(|(point, body)| {
            let commands = if let EntryBody::Commands { commands, .. } = body { &commands[..] } else { &[] };
            commands.iter().filter_map(move |command| match command {
                Command::Message(message) => Some((point, &**message)),
                _ => None,
            })
        })
    }

    fn archived_log(&self, group: GroupId, last: u64) -> Option<ArchivedLog> {
        let mut dependencies = Dependencies::default();
        for (point, command) in self.logged_messages((group, last)) {
            let is_ignored = matches!(
                (self.settings.bug, &command.action),
                (Some(Bug::CutIgnoresAnswers), MessageAction::Answer(_))
                    | (Some(Bug::CutIgnoresFloors), MessageAction::Floor(_))
            );
            if let Some(LoggedCause { partner, group, index, time_ms }) =
                LoggedCause::from_command(command, point.time_ms).filter(|_| !is_ignored)
            {
                dependencies.add(
                    Some(point.index),
                    &partner,
                    Dependency { group: GroupId(group), index, time_ms },
                );
            }
        }
        Some(ArchivedLog { timeline: self.timeline_up_to(group, last)?, dependencies, recovered_ms: None })
    }

    fn check_cuts(&mut self, banks: &BTreeMap<GroupId, Bank>, cuts: &BTreeMap<String, Cut>) -> CheckResult {
        let partitioning = self.ranges.sharded().map_or_default(|sharded| sharded.partitioning);
        for key in (0..KEYS).map(account_key) {
            let position = partitioning.position(key.as_bytes());
            let owners =
                |cut: &Cut| cut.ranges.iter().filter(|range| range.bounds.contains(&position)).count();
            require(cuts.values().all(|cut| owners(cut) == 1), Invariant::CutConsistent, || {
                format!("{key:?} is not in exactly one range")
            })?;
        }
        let ends: BTreeMap<_, _> =
            cuts.values().flat_map(|cut| &cut.ranges).map(|range| (range.group, range.index)).collect();
        self.ranges.messages.model.check_cut(|(group, index)| index <= ends[&group])?;
        for (&group, &index) in &ends {
            let pending = self.check_restored_outbox(banks[&group], (group, index), cuts);
            self.coverage.messages_restored +=
                pending.map_err(|detail| (Invariant::CutConsistent, detail))?;
        }
        Ok(())
    }

    /// Checks that no receiver has forgotten the outcome of a message that is pending again. Returns the number of
    /// messages checked.
    fn check_restored_outbox(
        &self,
        bank: Bank,
        (group, index): EntryId,
        cuts: &BTreeMap<String, Cut>,
    ) -> Result<u64, String> {
        let Some(point) = self.checks.point_at(group, index) else { return Ok(0) };
        let (outbox, own) = (&point.tables.messages.outbox, point.range.clone().unwrap_or_default());
        let mut count = 0;
        for backlog in outbox.backlogs() {
            let Some(receiver) = cuts.get(backlog.destination) else { continue };
            count += backlog.messages;
            let logs = receiver.ranges.iter().map(|range| (range.group, range.index));
            let floors = logs.flat_map(|end| self.logged_messages(end)).filter_map(|(_, command)| {
                match &command.action {
                    MessageAction::Floor(floor) if floor.sender == bank => Some(floor),
                    _ => None,
                }
            });
            for floor in floors {
                for message in
                    outbox.pending(backlog.destination).take_while(|next| next.number < floor.number)
                {
                    let origin = own.partitioning.position(&message.sent.origin);
                    if floor.start <= origin && floor.end.as_ref().is_none_or(|end| origin < *end) {
                        return Err(format!("{message:?} is pending below {floor:?}"));
                    }
                }
            }
        }
        Ok(count)
    }
}
