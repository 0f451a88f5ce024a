//! Writes and sends snapshots, and prepares checkpoints, when the applier or Raft requests it.

use super::{ApplyInput, Waiter};
use crate::{
    cluster::Simulation,
    disk::{WrittenSnapshot, lock},
    events::Event,
    faults::FaultKind,
    network::delay,
    planted::Bug,
};
use quorate_consensus::{LogPoint, RaftMessage, SnapshotTransferId, with_snapshot_point};
use quorate_replica::{
    BackgroundCheckpoint, StoreSnapshot,
    ports::{SnapshotHeader, SnapshotInfo, Snapshots},
};
use quorate_types::{GroupId, MachineKind, NodeId};
use std::{
    io::{self, Write},
    mem,
    sync::{Arc, Mutex},
    time::Duration,
};

/// The number of bytes of a state that are read at a time.
const CHUNK_BYTES_MAX: usize = 1 << 16;
/// The share of snapshot transfers that are so slow that they may outlast several elections.
const SLOW_TRANSFERS_PER_MILLE: u64 = 200;
const SLOW_TRANSFER_MS_MAX: u64 = 6_000;

impl Simulation {
    /// Starts writing a snapshot of a store machine, which completes after a delay.
    pub(super) fn save_snapshot(&mut self, id: NodeId, group: GroupId, snapshot: StoreSnapshot) {
        let after = delay(&mut self.random.disk, self.faults.disk_delay_us_max * 4);
        let incarnation = self.node(id).incarnation;
        if let Some(local) = self.local_replica(id, group) {
            local.pending_snapshot = Some(snapshot);
            self.schedule(after, Event::SnapshotWritten { node: id, incarnation, group });
        }
    }

    pub(crate) fn on_snapshot_written(&mut self, id: NodeId, group: GroupId) {
        let Some(snapshot) = self.local_replica(id, group).and_then(|local| local.pending_snapshot.take())
        else {
            return;
        };
        self.coverage.store_snapshots += 1;
        let written = snapshot.write().map(Box::new).map_err(|fault| fault.to_string());
        self.enqueue_apply(id, group, ApplyInput::SnapshotWritten(written));
    }

    /// Starts preparing a background checkpoint, as another thread would.
    pub(super) fn prepare_checkpoint(&mut self, id: NodeId, group: GroupId, work: BackgroundCheckpoint) {
        let after = delay(&mut self.random.disk, self.faults.disk_delay_us_max * 8);
        let incarnation = self.node(id).incarnation;
        if let Some(local) = self.local_replica(id, group) {
            local.pending_checkpoint = Some(work);
            self.schedule(after, Event::CheckpointPrepared { node: id, incarnation, group });
        }
    }

    pub(crate) fn on_checkpoint_prepared(&mut self, id: NodeId, group: GroupId) {
        let Some(work) = self.local_replica(id, group).and_then(|local| local.pending_checkpoint.take())
        else {
            return;
        };
        self.coverage.checkpoints_prepared += 1;
        let (index, prepared) = (work.index(), work.run());
        self.enqueue_apply(id, group, ApplyInput::CheckpointPrepared { index, prepared });
    }

    /// Sends a snapshot to a lagging follower: the snapshot that the message names or, for a store machine,
    /// the state at the time when the applier handles the request.
    pub(super) fn send_snapshot(&mut self, from: NodeId, id: SnapshotTransferId, message: RaftMessage) {
        self.coverage.snapshots_sent += 1;
        let index = message.snapshot.as_ref().map_or(0, |point| point.index);
        let (group, transfer) = (id.group, self.begin_transfer(from, id));
        let Some(local) = self.local_replica(from, group) else {
            return self.end_transfer(transfer, false);
        };
        if local.kind == MachineKind::Store {
            let waiter = Waiter::Transfer { transfer, message: Box::new(message) };
            return self.enqueue_apply(from, group, ApplyInput::StateRequested(waiter));
        }
        match local.snapshots.get(index) {
            Some(snapshot) => self.transfer_snapshot(from, group, transfer, message, snapshot),
            None => self.end_transfer(transfer, false),
        }
    }

    pub(super) fn send_state(
        &mut self,
        from: NodeId,
        group: GroupId,
        transfer: u64,
        message: RaftMessage,
        state: StoreSnapshot,
    ) {
        let Some(snapshots) = self.local_replica(from, group).map(|local| local.snapshots.clone()) else {
            return;
        };
        let mut stream = state.into_stream();
        let mut content = Vec::new();
        while let Ok(chunk) = stream.read_at(content.len() as u64, CHUNK_BYTES_MAX) {
            if chunk.is_empty() {
                break;
            }
            content.extend_from_slice(&chunk);
        }
        let header = snapshots.stored_header(stream.header());
        let point = &header.point;
        let log_point = LogPoint { index: point.index, term: point.term };
        let message = with_snapshot_point(message, log_point, &stream.header().point.configuration);
        let bytes = u64::try_from(content.len()).unwrap_or(u64::MAX);
        let snapshot =
            WrittenSnapshot { info: SnapshotInfo { header, bytes, table_bytes: 0 }, content: content.into() };
        self.transfer_snapshot(from, group, transfer, message, snapshot);
    }

    /// Schedules the arrival of a snapshot, or loses it.
    fn transfer_snapshot(
        &mut self,
        from: NodeId,
        group: GroupId,
        transfer: u64,
        message: RaftMessage,
        snapshot: WrittenSnapshot,
    ) {
        let is_lost = self.random.network.chance(self.faults.lost_snapshots_per_mille);
        let mut after = delay(&mut self.random.network, self.faults.message_delay_us_max * 10);
        if self.faults.is_enabled(FaultKind::SlowSnapshot)
            && self.random.transfers.chance(SLOW_TRANSFERS_PER_MILLE)
        {
            after += Duration::from_millis(self.random.transfers.below(SLOW_TRANSFER_MS_MAX));
            // Transfer the leadership away and back in the meantime, so that snapshot transfers of several
            // terms overlap.
            if self.faults.is_enabled(FaultKind::Transfer) && self.random.transfers.chance(500) {
                self.schedule(after / 8, Event::MoveLeader { group, to: None });
                self.schedule(after / 4, Event::MoveLeader { group, to: Some(message.from_replica.into()) });
            }
        }
        let is_corrupted = self.is_corrupted(from, group);
        if is_corrupted {
            self.contain_corruption(from, group);
        }
        if is_lost || is_corrupted {
            self.coverage.snapshots_lost += 1;
            return self.end_transfer(transfer, false);
        }
        if self.settings.bug == Some(Bug::MessageBeforeSnapshot) {
            self.schedule(after / 2, Event::Deliver { from, message: Box::new(message.clone()) });
        }
        let (snapshot, message) = (Box::new(snapshot), Box::new(message));
        self.schedule(after, Event::SnapshotArrives { transfer, snapshot, message });
    }

    /// Checks that a replica's new snapshot equals the state at its index.
    pub(super) fn check_snapshot(&mut self, id: NodeId, group: GroupId, index: u64) {
        let Some(local) = self.local_replica(id, group) else { return };
        let (kind, snapshot) = (local.kind, local.snapshots.get(index));
        if let Some(snapshot) = snapshot
            && !self.is_exempt_from_checks(id, group)
        {
            self.checks.check_snapshot(group, &format!("node {id}"), kind, &snapshot);
        }
    }

    /// For `Bug::SnapshotOutsideCheckpoint`: saves a memory machine at an entry that is not a checkpoint.
    pub(crate) fn save_outside_checkpoint(&mut self, id: NodeId, group: GroupId) {
        if self.settings.bug != Some(Bug::SnapshotOutsideCheckpoint) || !self.random.work.chance(100) {
            return;
        }
        let Some(local) = self.local_replica(id, group) else { return };
        let Some(instance) = local.plugin.as_ref().and_then(super::SimulatedPlugin::apply_instance) else {
            return;
        };
        let point = local.applied().clone();
        let position = point.position();
        let header = SnapshotHeader {
            point,
            kind: local.kind,
            plugin: local.replica().plugin_digest(),
            state_version: local.replica().plugin().state_version(),
            tail: None,
        };
        let mut content = SharedBuffer::default();
        let saved = lock(&instance).save(position, Box::new(content.clone()));
        if matches!(saved, Ok(Ok(())))
            && let Ok(mut writer) = local.snapshots.begin(&header)
            && writer.write_all(&content.take()).is_ok()
        {
            let _ = writer.finish();
        }
    }
}

/// An in-memory writer whose bytes can be retrieved afterward.
#[derive(Clone, Default)]
struct SharedBuffer(Arc<Mutex<Vec<u8>>>);

impl SharedBuffer {
    fn take(&mut self) -> Vec<u8> {
        mem::take(&mut lock(&self.0))
    }
}

impl Write for SharedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        lock(&self.0).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
