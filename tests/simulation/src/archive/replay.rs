//! Reconstructs states from the archive with the product's replayer, and compares them with the model.

use super::{Archive, Object};
use crate::{
    checks::{Checks, Counters, compare_exported_pairs, exported_counters},
    machine::PluginVersions,
};
use bytes::Bytes;
use quorate_backup_plan::{BaseName, History, HistoryPart};
use quorate_consensus::CommittedEntry;
use quorate_replica::{
    in_memory::MemoryDisk,
    portable::decode_header,
    ports::{Outcome, SnapshotHeader},
    replayer::{ReplayFault, ReplayPorts, Replayer, StateSummary},
};
use std::{error::Error, io::Read, sync::Arc};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// A state in the format of an import.
#[derive(Debug)]
pub(crate) struct State {
    pub(crate) summary: StateSummary,
    pub(crate) bytes: Bytes,
    /// The counters in `bytes`, which equal those of the model.
    pub(crate) counters: Counters,
    /// Whether the new group inherits the consumers.
    pub(crate) with_consumers: bool,
}

impl Archive {
    /// The header and the state of a base.
    pub(crate) fn read_base(&self, history: &History, base: BaseName) -> Result<(SnapshotHeader, Bytes)> {
        let manifest = self.manifest(&history.id, base).ok_or("the manifest is missing")?;
        let mut bytes = Vec::new();
        for chunk in manifest.chunks() {
            bytes.extend_from_slice(self.chunk(&history.id, chunk).ok_or("a chunk is missing")?);
        }
        Ok((decode_header(manifest.header.clone())?, bytes.into()))
    }

    /// Replays from `base` to `index`, and fails if any point on the way differs from the model. Returns `None` if a
    /// command has made the plugin unable to save that state.
    pub(crate) fn replay(
        &self,
        history: &History,
        base: BaseName,
        index: u64,
        checks: &Checks,
    ) -> Result<Option<State>> {
        let (group, disk) = (history.id.group, MemoryDisk::default());
        let mut replayer = self.open(history, base, &disk)?;
        checks.compare_replayed(group, replayer.applied(), None)?;
        for log in
            history.logs_for(base.index + 1, index).map_err(|index| format!("entry {index} is missing"))?
        {
            let Some(Object::Log(entries)) = self.get(&history.id, HistoryPart::Log(log)) else {
                return Err("a log object is missing".into());
            };
            let wanted = replayer.applied().index + 1..=index;
            for entry in entries.iter().filter(|entry| wanted.contains(&entry.index)) {
                let entry = CommittedEntry::try_from(entry)?;
                disk.history.insert(entry.clone());
                replayer.apply(entry)?;
                checks.compare_replayed(group, replayer.applied(), None)?;
            }
        }
        let point = replayer.applied().clone();
        if point.index != index {
            return Err(format!("the replay ends at index {}", point.index).into());
        }
        let is_broken = is_set(&mut replayer, "break-save")? || is_set(&mut replayer, "break-load")?;
        let (summary, mut reader) = match replayer.into_state() {
            Err(ReplayFault::Save { .. }) if is_broken => return Ok(None),
            state => state?,
        };
        let mut bytes = Vec::new();
        while let Some(chunk) = reader.next_chunk()? {
            bytes.extend_from_slice(&chunk);
        }
        let counters = exported_counters(summary.kind, &bytes).ok_or("the state is malformed")?;
        checks.compare_replayed(group, &point, Some(&counters))?;
        compare_exported_pairs(&summary.tables, &bytes)?;
        Ok(Some(State { summary, bytes: bytes.into(), counters, with_consumers: true }))
    }

    fn open(&self, history: &History, base: BaseName, disk: &MemoryDisk) -> Result<Replayer> {
        let manifest = self.manifest(&history.id, base).ok_or("the manifest is missing")?;
        let (header, bytes) = self.read_base(history, base)?;
        let mut bytes = &bytes[..];
        let state = manifest.chunks.is_some().then_some(&mut bytes as &mut dyn Read);
        let ports = ReplayPorts {
            plugins: Arc::new(PluginVersions::all(header.kind)),
            ..ReplayPorts::in_memory(disk)
        };
        Ok(Replayer::open(&manifest.identity, &header, state, ports)?)
    }
}

fn is_set(replayer: &mut Replayer, name: &str) -> Result<bool> {
    Ok(replayer.query(&format!("get {name}").into())?.outcome == Outcome::Reply("1".into()))
}
