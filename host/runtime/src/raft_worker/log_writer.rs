//! Runs the thread that writes the Raft logs of all groups to disk.

use crate::{
    counters::Metrics,
    health::{StorageFailure, StorageHealth},
    inbox::RaftInbox,
    replicas::Registry,
    thread_priority::use_short_slices,
};
use quorate_node::{LogScheduler, LogWriter, RefusedWrite, WriteOutcome, applying::ApplyInput};
use quorate_storage::{RaftBatch, RaftStore, StorageError};
use quorate_types::GroupId;
use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, mpsc},
    thread::{self, JoinHandle},
};
use tokio::sync::oneshot;

/// The thread stops batching work for a write once it has this many items.
const BATCH_ITEMS_MAX: usize = 1024;

/// A work item for the log writer, with the channel type that reports the removal of a replica.
pub(crate) type LogWork = quorate_node::LogWork<oneshot::Sender<Result<(), StorageError>>>;

/// Starts the thread. It ends when all senders are dropped and everything is written.
pub(crate) fn start(
    store: Arc<RaftStore>,
    inbox: Arc<RaftInbox>,
    health: Arc<StorageHealth>,
    metrics: Arc<Metrics>,
    registry: Arc<Registry>,
) -> io::Result<(mpsc::Sender<Vec<LogWork>>, JoinHandle<()>)> {
    // The queue needs no bound, because Raft limits the unpersisted entries of each group.
    let (sender, receiver) = mpsc::channel();
    let mut writer =
        LogWriterThread { writer: LogWriter::default(), store, inbox, health, metrics, registry };
    let run = move || {
        use_short_slices();
        if catch_unwind(AssertUnwindSafe(|| writer.run(&receiver))).is_err() {
            writer.fail(StorageFailure::Failed("the log writer thread panicked".to_owned()));
        }
    };
    let thread = thread::Builder::new().name("log-writer".to_owned()).spawn(run)?;
    Ok((sender, thread))
}

struct LogWriterThread {
    writer: LogWriter,
    store: Arc<RaftStore>,
    inbox: Arc<RaftInbox>,
    health: Arc<StorageHealth>,
    metrics: Arc<Metrics>,
    registry: Arc<Registry>,
}

impl LogWriterThread {
    fn run(&mut self, receiver: &mpsc::Receiver<Vec<LogWork>>) {
        let mut fair_queue = LogScheduler::default();
        loop {
            let mut received = Vec::new();
            if fair_queue.is_empty() {
                let Ok(first) = receiver.recv() else { return };
                received = first;
            }
            while received.len() < BATCH_ITEMS_MAX
                && let Ok(more) = receiver.try_recv()
            {
                received.extend(more);
            }
            let work = fair_queue.next_batch(received, |group| self.tenant_and_weight(group));
            if !self.health.is_intact() {
                // Persist nothing more once the storage is unusable: another data directory may hold this
                // node's votes and acknowledgments.
                self.writer.stop();
            }
            self.write(work);
        }
    }

    fn write(&mut self, work: Vec<LogWork>) {
        let mut batch = RaftBatch::new();
        let mut removed = Vec::new();
        for work in self.writer.begin(work) {
            match work {
                LogWork::Persist(persist) => batch.persist(persist),
                LogWork::Compact { group, truncated, configuration } => {
                    batch.compact(group, truncated, configuration);
                }
                LogWork::Remove { group, replica, waiter: reply } => {
                    batch.remove(group, replica);
                    removed.push(reply);
                }
            }
        }
        let started = self.metrics.start_timer();
        let written = self.store.write_by_group(batch);
        self.metrics.log_write_latency.record_since(started);
        match written {
            Ok(refused) => {
                let refused =
                    refused.into_iter().map(|(group, error)| (group, to_refused_write(group, &error)));
                let WriteOutcome { inputs, stopped } = self.writer.on_written(refused);
                self.inbox.push_write_results(inputs);
                stopped.into_iter().for_each(|(group, reason)| self.stop_replica(group, reason));
                for reply in removed {
                    let _ = reply.send(Ok(()));
                }
            }
            Err(error) => self.fail(StorageFailure::from(&error)),
        }
    }

    /// Returns a group's tenant and the tenant's scheduling weight. Witnesses (voters that store no data)
    /// write little, so they all count under the empty tenant name.
    fn tenant_and_weight(&self, group: GroupId) -> (String, u32) {
        let replica = self.registry.get(group);
        let tenant = replica.map_or_default(|replica| replica.shared.info.name.tenant().to_owned());
        let weight = self.inbox.weight(&tenant);
        (tenant, weight)
    }

    fn stop_replica(&self, group: GroupId, reason: String) {
        if let Some(replica) = self.registry.get(group) {
            replica.apply(ApplyInput::Failed(reason));
        } else if let Some(witness) = self.registry.witness(group) {
            witness.fail(reason);
        }
    }

    fn fail(&mut self, failure: StorageFailure) {
        tracing::error!(?failure, "failed to write the Raft log; this node is unavailable");
        self.health.fail(failure);
        self.inbox.push_feedback(self.writer.on_failed(self.registry.groups()));
    }
}

fn to_refused_write(group: GroupId, error: &StorageError) -> RefusedWrite {
    if matches!(error, StorageError::NoReplica { .. }) {
        tracing::debug!(%group, "dropped pending writes of a removed replica");
        return RefusedWrite::ReplicaGone;
    }
    tracing::error!(%group, %error, "write is inconsistent with the replica's log");
    RefusedWrite::Inconsistent { reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_consensus::{
        Configuration, GroupInput, HardState, Input, LogEntry, LogPoint, Partition, Persist,
    };
    use quorate_storage::{DataDirectory, NewReplica, NodeIdentity};
    use quorate_types::{NodeId, ReplicaId};

    const HOSTED: GroupId = GroupId(7);
    const REMOVED: GroupId = GroupId(5);

    fn persist(group: GroupId, first: u64) -> LogWork {
        let entry = LogEntry { index: first, term: 1, data: bytes::Bytes::from_static(&[1, 1, 1]) };
        let hard_state = Some(HardState { term: 1, vote: None, commit: 1 });
        LogWork::Persist(Persist { group, sequence: 4, restored: None, entries: vec![entry], hard_state })
    }

    /// Writes `work` as one batch. Returns the inputs sent to the Raft worker, and whether the disk is still
    /// considered healthy.
    fn write_and_collect(work: Vec<LogWork>) -> (Vec<Input>, bool) {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        let store = DataDirectory::open(disk.path().join("data"), identity).expect("opened").raft();
        let mut batch = RaftBatch::new();
        for group in [HOSTED, GroupId(8)] {
            batch.create(NewReplica::bootstrap(group, ReplicaId(1), Vec::new()));
        }
        store.write(batch).expect("written");
        let inbox = Arc::new(RaftInbox::new(Partition::new(1), 1, true));
        let (health, metrics) = (Arc::<StorageHealth>::default(), Arc::new(Metrics::new(true)));
        let (writer, registry) = (LogWriter::default(), Arc::default());
        LogWriterThread { writer, store, inbox: inbox.clone(), health: health.clone(), metrics, registry }
            .write(work);
        let mut inputs = Vec::new();
        inbox.queue(0).drain_into(&mut inputs, &mut Vec::new());
        (inputs, health.is_intact())
    }

    #[test]
    fn pending_writes_of_removed_replica_are_dropped() {
        let compact = LogWork::Compact {
            group: REMOVED,
            truncated: LogPoint { index: 9, term: 1 },
            configuration: Configuration::default(),
        };
        let result = write_and_collect(vec![persist(REMOVED, 2), persist(HOSTED, 2), compact]);
        assert_eq!(result, (vec![Input::group(HOSTED, GroupInput::Persisted { sequence: 4 })], true));
    }

    #[test]
    fn inconsistent_write_stops_only_its_group() {
        let result = write_and_collect(vec![persist(HOSTED, 99), persist(GroupId(8), 2)]);
        let close = Input::Close { group: HOSTED };
        assert_eq!(
            result,
            (vec![close, Input::group(GroupId(8), GroupInput::Persisted { sequence: 4 })], true)
        );
    }

    #[test]
    fn replica_is_removed_despite_inconsistent_last_write() {
        let (done, removed) = oneshot::channel();
        let (_, is_healthy) = write_and_collect(vec![
            persist(HOSTED, 99),
            LogWork::Remove { group: HOSTED, replica: ReplicaId(1), waiter: done },
        ]);
        assert!(is_healthy && matches!(removed.blocking_recv(), Ok(Ok(()))));
    }
}
