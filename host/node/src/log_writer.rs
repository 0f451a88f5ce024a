//! Decides what a node's single log writer writes and acknowledges. The pending work of all groups goes into
//! one synced write.

use crate::planted::planted;
use quorate_consensus::{Configuration, GroupInput, Input, LogPoint, Persist};
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

/// A work item for the log writer. Order is preserved within a group. `W` identifies a caller that waits for
/// a removal.
#[derive(Clone, Debug)]
pub enum LogWork<W> {
    /// Persist Raft entries or hard state.
    Persist(Persist),
    /// Compact a group's log up to a point that a snapshot covers.
    Compact {
        group: GroupId,
        /// The last entry that the snapshot covers.
        truncated: LogPoint,
        /// The group's members as of that entry.
        configuration: Configuration,
    },
    /// Permanently remove a replica's log, after all its earlier writes.
    Remove {
        group: GroupId,
        replica: ReplicaId,
        /// The caller that waits until the replica's log is gone.
        waiter: W,
    },
}

/// The reason why one group's part of a write was skipped. The parts of the other groups were written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RefusedWrite {
    /// The group's replica has been removed from the log.
    ReplicaGone,
    /// The write is inconsistent with the replica's log, for example because it would leave a gap.
    Inconsistent { reason: String },
}

/// The consequences of a completed write.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WriteOutcome {
    /// The inputs for the Raft workers.
    pub inputs: Vec<Input>,
    /// The groups whose local replicas must stop, each with the reason. Other groups are unaffected.
    pub stopped: Vec<(GroupId, String)>,
}

/// The I/O-free logic of the log writer. Each write starts with [`begin`](Self::begin), and ends with
/// [`on_written`](Self::on_written) or [`on_failed`](Self::on_failed).
#[derive(Debug, Default)]
pub struct LogWriter {
    /// The sequence number of each group's last `Persist` in the current write.
    writing: BTreeMap<GroupId, u64>,
    /// The groups whose replicas the current write removes.
    removing: BTreeSet<GroupId>,
    /// The groups with a refused write. Their later writes are dropped, because acknowledging one would also
    /// acknowledge the refused write.
    refused: BTreeSet<GroupId>,
    has_stopped: bool,
}

impl LogWriter {
    /// Starts a write, and returns the items of `work` that must be written, in order.
    pub fn begin<W>(&mut self, mut work: Vec<LogWork<W>>) -> Vec<LogWork<W>> {
        self.writing.clear();
        self.removing.clear();
        if self.has_stopped {
            work.clear();
        }
        work.retain(|work| match work {
            LogWork::Remove { group, .. } => {
                self.writing.remove(group);
                self.removing.insert(*group);
                // The group's next replica starts with a new log.
                self.refused.remove(group);
                true
            }
            LogWork::Persist(persist) if !self.refused.contains(&persist.group) => {
                self.writing.insert(persist.group, persist.sequence);
                true
            }
            LogWork::Compact { group, .. } => !self.refused.contains(group),
            LogWork::Persist(_) => false,
        });
        work
    }

    /// Ends a write that is durable, except for the parts of the `refused` groups.
    pub fn on_written(&mut self, refused: impl IntoIterator<Item = (GroupId, RefusedWrite)>) -> WriteOutcome {
        let mut outcome = WriteOutcome::default();
        for (group, refusal) in refused {
            if planted!(RefusedWriteAcknowledged) || self.removing.contains(&group) {
                continue;
            }
            self.writing.remove(&group);
            if let RefusedWrite::Inconsistent { reason } = refusal {
                self.refused.insert(group);
                outcome.inputs.push(Input::Close { group });
                outcome.stopped.push((group, reason));
            }
        }
        let persisted = mem::take(&mut self.writing).into_iter();
        outcome.inputs.extend(
            persisted.map(|(group, sequence)| Input::group(group, GroupInput::Persisted { sequence })),
        );
        outcome
    }

    /// Ends a write that failed with an unknown result on disk, and stops the writer. Closes the replicas of
    /// the `held` groups, which continue without this node until it restarts.
    pub fn on_failed(&mut self, held: impl IntoIterator<Item = GroupId>) -> Vec<Input> {
        self.stop();
        held.into_iter().map(|group| Input::Close { group }).collect()
    }

    /// Stops the writer: nothing more is written or acknowledged.
    pub fn stop(&mut self) {
        self.has_stopped = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::HardState;

    const ONE: GroupId = GroupId(7);
    const OTHER: GroupId = GroupId(8);

    fn persist(group: GroupId, number: u64) -> LogWork<()> {
        let hard_state = Some(HardState { term: 1, vote: None, commit: number });
        LogWork::Persist(Persist { group, sequence: number, restored: None, entries: Vec::new(), hard_state })
    }

    fn remove(group: GroupId) -> LogWork<()> {
        LogWork::Remove { group, replica: ReplicaId(1), waiter: () }
    }

    fn persisted(group: GroupId, sequence: u64) -> Input {
        Input::group(group, GroupInput::Persisted { sequence })
    }

    fn inconsistent(group: GroupId) -> (GroupId, RefusedWrite) {
        (group, RefusedWrite::Inconsistent { reason: "a gap".to_owned() })
    }

    #[test]
    fn only_the_last_write_of_each_group_in_a_batch_is_acknowledged() {
        let mut writer = LogWriter::default();
        assert_eq!(writer.begin(vec![persist(ONE, 3), persist(OTHER, 1), persist(ONE, 4)]).len(), 3);
        let outcome = writer.on_written([]);
        assert_eq!(outcome.inputs, [persisted(ONE, 4), persisted(OTHER, 1)]);
        assert_eq!(outcome.stopped, []);
    }

    #[test]
    fn refused_write_blocks_acknowledgments_until_replica_removal() {
        let mut writer = LogWriter::default();
        writer.begin(vec![persist(ONE, 3), persist(OTHER, 1)]);
        let outcome = writer.on_written([inconsistent(ONE)]);
        assert_eq!(outcome.inputs, [Input::Close { group: ONE }, persisted(OTHER, 1)]);
        assert_eq!(outcome.stopped, [(ONE, "a gap".to_owned())]);

        assert_eq!(
            writer.begin(vec![persist(ONE, 4)]).len(),
            0,
            "the Raft worker sent this before it learned of the refusal"
        );
        assert_eq!(writer.on_written([]), WriteOutcome::default());

        assert_eq!(writer.begin(vec![persist(ONE, 5), remove(ONE)]).len(), 1);
        assert_eq!(writer.on_written([]), WriteOutcome::default());
        writer.begin(vec![persist(ONE, 1)]);
        assert_eq!(writer.on_written([]).inputs, [persisted(ONE, 1)], "a new replica can write again");
    }

    #[test]
    fn refused_write_of_removed_replica_does_not_affect_the_groups_next_replica() {
        let mut writer = LogWriter::default();
        writer.begin(vec![persist(ONE, 3), remove(ONE)]);
        assert_eq!(writer.on_written([inconsistent(ONE)]), WriteOutcome::default());
        writer.begin(vec![persist(ONE, 1)]);
        assert_eq!(writer.on_written([]).inputs, [persisted(ONE, 1)]);
    }

    #[test]
    fn write_for_a_removed_replica_stops_no_other_replica() {
        let mut writer = LogWriter::default();
        writer.begin(vec![persist(ONE, 3)]);
        assert_eq!(writer.on_written([(ONE, RefusedWrite::ReplicaGone)]), WriteOutcome::default());
    }

    #[test]
    fn failed_write_stops_all_writes_and_acknowledgments() {
        let mut writer = LogWriter::default();
        writer.begin(vec![persist(ONE, 3)]);
        let closed = [ONE, OTHER].map(|group| Input::Close { group });
        assert_eq!(writer.on_failed([ONE, OTHER]), closed);
        assert_eq!(writer.begin(vec![persist(ONE, 4), remove(OTHER)]).len(), 0);
        assert_eq!(writer.on_written([]), WriteOutcome::default());
    }
}
