//! Exports a consistent copy of a group while it keeps applying commands.

use super::{
    Backups, CHUNK_BYTES_MAX, EntryBatch, Gap, LogPosition, Parts, PluginIdentity, chunks, log::LogReader,
    not_ready,
};
use crate::{
    Deadline, RequestError,
    replicas::{Caller, LocalReplica, ReplicaProgress, ReplicaShared},
    view::GroupView,
};
use bytes::Bytes;
use quorate_catalog::{Allowed, Group, ShardedGroup, Upgrade};
use quorate_consensus::Configuration;
use quorate_node::applying::ApplyInput;
use quorate_replica::{
    portable::{PairReader, encode_header},
    ports::{AppliedPoint, HostFault, Poison, SnapshotHeader, Snapshots},
};
use quorate_types::{ClusterId, GroupId, GroupName, GroupSettings, Level, MachineKind, PluginDigest};
use std::{collections::BTreeSet, io::Read, iter, sync::Arc};
use tokio::{sync::oneshot, time::timeout};

/// The identity and settings that are needed to replay an exported group.
#[derive(Clone, Debug)]
pub struct ExportDescription {
    pub cluster: ClusterId,
    /// The cluster's format level.
    pub level: Level,
    /// This node's engine fingerprint.
    pub engine: String,
    /// The group's catalog record.
    pub group: GroupView,
    /// The sharded group that the exported group belongs to, if it is a range.
    pub sharded: Option<Arc<ShardedGroup>>,
    /// The plugin that the group was created with.
    pub initial_plugin: PluginDigest,
    /// The settings that the group was created with.
    pub initial_settings: Arc<GroupSettings>,
    /// The log position of the exported state, with the epoch that the group has at the end of the export.
    pub state: LogPosition,
    /// Whether the export includes a state. False for a memory machine without a snapshot.
    pub has_state: bool,
    /// The approximate size of the state, in bytes.
    pub state_bytes_estimate: u64,
    /// The plugins that the state and the entries need.
    pub plugins: Vec<PluginIdentity>,
    /// Whether the group has sent or received messages.
    pub uses_messages: bool,
}

/// One part of an export. The parts come in the order of the variants.
#[derive(Clone, Debug)]
pub enum ExportPart {
    /// The export's metadata, sent once.
    Description(Box<ExportDescription>),
    /// The next bytes of the encoded snapshot header.
    Header(Bytes),
    /// The next bytes of the state.
    State(Bytes),
    /// The next entries after the state.
    Entries(EntryBatch),
    /// The position after the state and all entries.
    End(LogPosition),
}

/// Returns the next bytes of a state, or `None` at its end. Blocks.
type ReadState = Box<dyn FnMut() -> Result<Option<Bytes>, HostFault> + Send>;

/// A point-in-time state, and the log position up to which the export adds entries after it.
struct ExportBase {
    header: SnapshotHeader,
    state: Option<ReadState>,
    bytes_estimate: u64,
    end: LogPosition,
}

impl Backups {
    /// Exports this node's replica of a group. Unless `is_local` is set, the export includes every command
    /// that was acknowledged before the call. The log entries after the export are retained for `follower`,
    /// the backup client that archives the log.
    ///
    /// # Errors
    /// If the group does not exist, this node has no running replica with data, or no quorum responds in
    /// time.
    pub async fn export(
        &self,
        name: &Allowed<GroupName>,
        is_local: bool,
        follower: Option<Arc<str>>,
        deadline: Deadline,
    ) -> Result<Parts<ExportPart>, RequestError> {
        let (cluster, catalog) = self.catalog(is_local, deadline).await?;
        let name = name.get();
        let record = catalog
            .group_named(name)
            .ok_or_else(|| RequestError::GroupNotFound { name: name.to_string() })?;
        let group = record.id;
        if !is_local {
            self.requests.barrier(group, deadline).await?;
        }
        let replica = self.router.replica(group)?;
        let shared = replica.shared.clone();
        if shared.applied.latest() == 0 {
            return Err(not_ready(group, "its replica has not received a snapshot yet"));
        }
        let log = LogReader {
            router: self.router.clone(),
            store: self.store.clone(),
            group,
            replica: shared.replica,
        };
        let hold =
            (record.kind == MachineKind::Memory || follower.is_some()).then(|| self.holds.for_export(group));
        let base = match record.kind {
            MachineKind::Store => store_base(&replica, deadline).await?,
            MachineKind::Memory => {
                let record = record.clone();
                self.transfers.run(move || memory_base(&shared, &record)).await?
            }
        };
        let (mut state, end) = (LogPosition::from(&base.header.point), base.end);
        // A snapshot from before a recovery also belongs to the history after it.
        state.cursor.epoch = end.cursor.epoch;
        if let Some(hold) = &hold {
            hold.advance(state.cursor.index);
        }
        let description = ExportPart::Description(Box::new(ExportDescription {
            cluster,
            level: catalog.level(),
            engine: self.engine_fingerprint.clone(),
            group: self.catalog.group_view(record),
            sharded: catalog.sharded_of(record).cloned(),
            initial_plugin: record.initial_plugin,
            initial_settings: record.initial_settings(),
            state,
            has_state: base.state.is_some(),
            state_bytes_estimate: base.bytes_estimate,
            plugins: base.plugins(record),
            uses_messages: base.header.point.tables.messages.is_used()
                || replica.shared.applied_point().tables.messages.is_used(),
        }));
        let finish = move || {
            if let (Some(hold), Some(follower)) = (hold, follower) {
                hold.pass_to(follower, end.cursor.index);
            }
            Ok(ExportPart::End(end))
        };
        Ok(Box::new(iter::once(Ok(description)).chain(base.into_parts(log)).chain(iter::once_with(finish))))
    }
}

/// Returns a point-in-time view of a store machine's applied state.
async fn store_base(replica: &LocalReplica, deadline: Deadline) -> Result<ExportBase, RequestError> {
    let (reply, state) = oneshot::channel();
    replica.apply(ApplyInput::StateRequested(Caller::State(reply)));
    let Ok(Ok(state)) = timeout(deadline.remaining(), state).await else {
        return Err(not_ready(replica.shared.group, "its replica is busy or has stopped"));
    };
    let header = state.header().clone();
    let mut pairs = PairReader::new(state.into_stream());
    let progress = replica.shared.progress();
    Ok(ExportBase {
        end: (&header.point).into(),
        header,
        state: Some(Box::new(move || pairs.next_chunk())),
        bytes_estimate: progress.size.total_bytes(),
    })
}

/// Returns a memory machine's newest snapshot, or the start of its log if it has none. Blocks.
fn memory_base(shared: &ReplicaShared, record: &Group) -> Result<ExportBase, RequestError> {
    let ReplicaProgress { applied, snapshot, state_version, .. } = shared.progress().clone();
    let end = LogPosition::from(&*applied);
    match snapshot {
        Some(snapshot) if snapshot.header.point.index <= applied.index => {
            let opened = Snapshots::open(&*shared.snapshots, snapshot.header.point.index);
            let (header, mut reader) = opened.map_err(|fault| unreadable_error(record.id, &fault))?;
            let state: ReadState = Box::new(move || {
                let mut chunk = Vec::with_capacity(CHUNK_BYTES_MAX);
                reader.by_ref().take(CHUNK_BYTES_MAX as u64).read_to_end(&mut chunk)?;
                Ok((!chunk.is_empty()).then(|| chunk.into()))
            });
            Ok(ExportBase { header, state: Some(state), bytes_estimate: snapshot.bytes, end })
        }
        // An upgrade always saves a snapshot, so the state version is that of the initial plugin.
        None if applied.active_plugin.is_none() => {
            let point = AppliedPoint {
                range: record.initial_range(),
                poison: Poison::freezing_after(record.freeze_after_traps),
                ..AppliedPoint::initial(Configuration::new(record.initial_members.clone()))
            };
            let header = SnapshotHeader {
                point,
                kind: record.kind,
                plugin: record.initial_plugin,
                state_version,
                tail: None,
            };
            Ok(ExportBase { header, state: None, bytes_estimate: 0, end })
        }
        _ => Err(not_ready(record.id, "its replica is switching to a new snapshot")),
    }
}

impl ExportBase {
    /// Returns the plugin of the state, and the plugins of any upgrades that the exported entries may
    /// contain.
    fn plugins(&self, record: &Group) -> Vec<PluginIdentity> {
        let indexes = self.header.point.index + 1..=self.end.cursor.index;
        let may_be_included = |upgrade: &&Upgrade| match &upgrade.outcome {
            Some(outcome) => outcome.index.is_some_and(|index| indexes.contains(&index)),
            None => !indexes.is_empty(),
        };
        let upgrades = record.upgrades.iter().filter(may_be_included).map(|upgrade| upgrade.digest);
        let digests: BTreeSet<PluginDigest> = upgrades.chain([self.header.plugin]).collect();
        digests.into_iter().map(|digest| PluginIdentity::in_group(record, digest)).collect()
    }

    fn into_parts(self, log: LogReader) -> impl Iterator<Item = Result<ExportPart, RequestError>> + Send {
        let Self { header, mut state, end, .. } = self;
        let mut indexes = header.point.index + 1..=end.cursor.index;
        let header = iter::once_with(move || encode_header(&header)).flatten().flat_map(chunks);
        let (group, mut pending_chunks) = (log.group, chunks(Bytes::new()));
        let mut next = move || loop {
            if let Some(chunk) = pending_chunks.next() {
                return Ok(Some(ExportPart::State(chunk)));
            }
            let Some(read) = &mut state else {
                let batch = log.next_batch(&mut indexes).map_err(|gap| interrupted_error(group, gap))?;
                return Ok(batch.map(ExportPart::Entries));
            };
            match read().map_err(|fault| unreadable_error(group, &fault))? {
                Some(bytes) => pending_chunks = chunks(bytes),
                None => state = None,
            }
            log.check_replica().map_err(|gap| interrupted_error(group, gap))?;
        };
        header.map(|chunk| Ok(ExportPart::Header(chunk))).chain(iter::from_fn(move || next().transpose()))
    }
}

fn unreadable_error(group: GroupId, fault: &HostFault) -> RequestError {
    not_ready(group, format!("its state could not be read for the export: {fault}"))
}

fn interrupted_error(group: GroupId, gap: Gap) -> RequestError {
    let detail = match gap {
        Gap::Compacted => {
            "its log was compacted during the export; if this recurs, raise `log_hold_bytes_max`"
        }
        Gap::NoReplica | Gap::HistoryChanged => "its replica failed or was removed during the export",
    };
    not_ready(group, detail)
}
