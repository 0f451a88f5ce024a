//! Applies one committed entry to a replica.

use super::{EntryResult, Machine, Replica, UsedInstance, store};
use crate::{
    CommittedEntry, ReplicaFault,
    digest::EntryDigest,
    execution::EntryTables,
    ports::{AppliedPoint, Attested, StateDigest, StoreChanges},
};
use quorate_proto::entry::EntryBody;
use std::sync::Arc;

impl Replica {
    /// Applies the next entry. The caller must pass every entry, including those without commands.
    ///
    /// A fault stops the replica, unless the node has [no capacity for another
    /// instance](ReplicaFault::is_out_of_capacity). In that case nothing has changed, and the caller must
    /// retry the same entry later.
    pub fn apply(&mut self, entry: &CommittedEntry) -> Result<EntryResult, ReplicaFault> {
        self.apply_keeping_instance(entry).map(|(result, _)| result)
    }

    /// Like [`apply`](Self::apply), but also returns a store machine's instance, so that the caller can answer the
    /// entry's requests before it pays for dropping it. Drop it before anything else starts an instance.
    pub fn apply_keeping_instance(
        &mut self,
        entry: &CommittedEntry,
    ) -> Result<(EntryResult, Option<UsedInstance>), ReplicaFault> {
        self.check_running()?;
        let undo_state = self.undo_state();
        // These entries can change the plugin, its limits, a range's bounds or its fence.
        if matches!(entry.body, EntryBody::Order { .. } | EntryBody::Configuration(_)) {
            self.track_all_changed();
        }
        let mut used = None;
        let result = match self.apply_next(entry, &mut used) {
            Err(fault) if fault.is_out_of_capacity() => match self.undo(undo_state, entry) {
                Ok(()) => return Err(fault),
                Err(fault) => Err(fault),
            },
            result => result,
        };
        let result = self.stop_on_fault(result)?;
        self.count_memory_entry(entry, &result);
        Ok((result, used))
    }

    fn apply_next(
        &mut self,
        entry: &CommittedEntry,
        used: &mut Option<UsedInstance>,
    ) -> Result<EntryResult, ReplicaFault> {
        let expected = self.applied.index + 1;
        if entry.index != expected {
            return Err(ReplicaFault::Gap { index: entry.index, expected });
        }
        assert!(entry.term >= self.applied.term, "the term of entry {expected} is that of an earlier leader");
        assert_eq!(
            self.start.code_at(&self.applied),
            self.code(),
            "the running code differs from the code that the log specifies"
        );
        let point = self.next_point(entry)?;
        self.growth.add(entry);
        let mut digest = EntryDigest::new(self.applied.digest, entry.index);
        match &entry.body {
            EntryBody::Order { order, .. } => {
                let result = self.apply_order(entry, order, point, digest)?;
                if let Machine::Memory(machine) = &mut self.machine {
                    machine.on_entry_applied(&self.start, entry)?;
                }
                Ok(result)
            }
            EntryBody::Configuration(changed) => {
                digest.add_configuration(&entry.body.encode());
                let result = self.execute(entry, point, digest, used)?;
                Ok(EntryResult { configuration: Some(changed.clone()), ..result })
            }
            _ => self.execute(entry, point, digest, used),
        }
    }

    /// Returns the applied point of the next entry, before the entry is executed and its digest is computed.
    fn next_point(&self, entry: &CommittedEntry) -> Result<AppliedPoint, ReplicaFault> {
        let mut point = AppliedPoint {
            index: entry.index,
            term: entry.term,
            time_ms: entry.body.time_ms().unwrap_or(0).max(self.applied.time_ms),
            ..AppliedPoint::clone(&self.applied)
        };
        match &entry.body {
            EntryBody::ComputeDigest { .. } => {
                point.attested = Some(Attested { index: entry.index, digest: self.applied.digest });
            }
            EntryBody::VerifyDigest { index, digest, agreed, .. } => {
                self.verify_digest(*index, StateDigest(*digest), *agreed)?;
            }
            EntryBody::Configuration(changed) => point.configuration = changed.clone(),
            _ => {}
        }
        Ok(point)
    }

    /// Compares the digest that this replica recorded at `index` with the majority's `digest`, and fails if
    /// they differ.
    fn verify_digest(&self, index: u64, digest: StateDigest, agreed: u64) -> Result<(), ReplicaFault> {
        match self.applied.attested {
            Some(attested) if attested.index == index && attested.digest != digest => {
                Err(ReplicaFault::Outvoted { agreed, index })
            }
            _ => Ok(()),
        }
    }

    /// Executes an entry on the machine, and commits its changes together with its applied point.
    fn execute(
        &mut self,
        entry: &CommittedEntry,
        mut point: AppliedPoint,
        mut digest: EntryDigest,
        used: &mut Option<UsedInstance>,
    ) -> Result<EntryResult, ReplicaFault> {
        let start = &self.start;
        let mut tables = EntryTables::begin(start, &mut point)?;
        point.tables.messages.inbox.expire(self.applied.time_ms, point.time_ms, &mut tables.writer().rows);
        let (commands, mut changes) = match &mut self.machine {
            Machine::Store(empty_ranges) => {
                store::execute(start, entry, &mut point, &mut tables, empty_ranges, used)?
            }
            Machine::Memory(machine) => {
                let growth = &mut self.growth;
                let commands = machine.execute(start, entry, &mut point, &mut tables, growth)?;
                (commands, StoreChanges::default())
            }
        };
        if let Some(changed) = &mut self.changed {
            changed.add_entry(start.plugin.kind(), &commands, &changes);
        }
        let execution = start.plugin.execution();
        for (ordinal, command) in (0..).zip(&commands) {
            digest.add_call(ordinal, command, execution);
        }
        digest.add_changes(&changes);
        tables.finish(&mut point.tables, &start.limits)?.add_to(&mut changes);
        digest.add_tables(&point.tables, &changes.rows, execution);
        if let Some(full) = point.full.as_mut().filter(|_| point.tables.is_on_disk()) {
            full.add_retained(self.applied.tables.retained_bytes(), point.tables.retained_bytes());
        } else if let Some(full) = point
            .full
            .as_mut()
            .filter(|full| full.covers_messages && matches!(self.machine, Machine::Store(_)))
        {
            full.add_retained(self.applied.tables.messages.bytes(), point.tables.messages.bytes());
        }
        let checkpoint = match &mut self.machine {
            Machine::Store(_) => {
                point.digest = digest.finish();
                None
            }
            Machine::Memory(machine) => {
                let checkpoint =
                    machine.finish_entry(start, &entry.body, digest, &mut point, &mut self.growth)?;
                machine.on_entry_applied(start, entry)?;
                checkpoint
            }
        };
        self.commit(changes, &point)?;
        self.timer_traps.record(&entry.body, &self.applied.timers, &commands);
        self.update_counters(&entry.body, commands.len());
        self.applied = Arc::new(point);
        Ok(EntryResult { index: entry.index, commands, checkpoint, ..EntryResult::default() })
    }

    /// Updates the counters that determine when the next digest comparison and the next checkpoint are due.
    fn update_counters(&mut self, body: &EntryBody, calls: usize) {
        match body {
            EntryBody::ComputeDigest { .. } => self.unattested_entries = 0,
            EntryBody::Commands { .. } => self.unattested_entries += 1,
            EntryBody::Timers { .. } => {
                self.unattested_entries += 1;
                self.growth.commands += u64::try_from(calls).unwrap_or(u64::MAX);
            }
            _ => {}
        }
    }
}
