//! Exports one group into the archive, failing over between its replicas.

use super::{
    Capture, ExportOptions, TransferError, from_wire,
    view::{ClusterClock, SourceGroup, malformed},
};
use crate::{
    BackupError, Unit,
    archive::history_of,
    plan::{HistoryId, HistoryPart, Mark, follow::Position},
};
use quorate_client::ExportPart;
use quorate_proto::{errors, v1::ExportRequest};
use quorate_types::NodeId;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How long an export waits for nodes that are busy with the exports of other clients.
const OVERLOAD_TIMEOUT: Duration = Duration::from_secs(600);
const OVERLOAD_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A base that is durable in the archive, together with the plugins that it needs.
#[derive(Clone, Debug)]
pub struct ExportedBase {
    /// The history that the base belongs to.
    pub history: HistoryId,
    /// The last entry that the base includes.
    pub end: Position,
    /// The cluster's time just before the export, in milliseconds since the Unix epoch.
    pub taken_ms: u64,
    /// The node that served the export.
    pub node: NodeId,
    pub state_bytes: u64,
    /// The bytes written to the archive, without plugins.
    pub uploaded_bytes: u64,
}

pub(super) struct BaseRequest<'a> {
    pub(super) group: &'a SourceGroup,
    /// The nodes to try first, in order. The group's other replicas follow.
    pub(super) sources: &'a [NodeId],
    pub(super) options: ExportOptions,
    /// The name of the log hold that makes the node retain the entries after the export; empty for no hold.
    pub(super) holder: &'a str,
    pub(super) clock: ClusterClock,
    /// Receives the position of the state at the start of each attempt.
    pub(super) on_start: &'a (dyn Fn(Position) + Sync),
}

impl Capture {
    pub(super) async fn store_base(&self, request: &BaseRequest<'_>) -> Result<ExportedBase, BackupError> {
        let _permit = self.exports.acquire().await;
        let (group, started) = (request.group, Instant::now());
        let mut replicas: Vec<_> = group.replicas.iter().collect();
        replicas.sort_by_key(|(node, _)| {
            let rank = request.sources.iter().position(|source| source == *node);
            (self.unresponsive.borrow().contains(node), rank.unwrap_or(usize::MAX))
        });
        loop {
            let mut failures = Vec::new();
            for &(&node, address) in &replicas {
                match self.export_from(node, address, request).await {
                    Err(TransferError::Node(error)) => {
                        tracing::info!(group = %group.name, %node, "the export failed: {}", error.message);
                        failures.push(error);
                    }
                    result => return Ok(result?),
                }
            }
            if started.elapsed() > OVERLOAD_TIMEOUT
                || !failures.iter().any(|error| error.is(errors::OVERLOADED))
            {
                // Prefer the error of a node that responded, because it is more informative.
                let error = failures.into_iter().min_by_key(|error| error.is(errors::UNREACHABLE));
                return Err(error.unwrap_or_else(|| group.unreachable_error()));
            }
            sleep(OVERLOAD_RETRY_DELAY).await;
        }
    }

    async fn export_from(
        &self,
        node: NodeId,
        address: &str,
        request: &BaseRequest<'_>,
    ) -> Result<ExportedBase, TransferError> {
        let &BaseRequest { group, options, holder, clock, on_start, .. } = request;
        let taken_ms = clock.now_ms();
        let call =
            ExportRequest { name: group.name.to_string(), local: options.local, holder: holder.to_owned() };
        let mut export = self.client.export_group_at(address, call).await.map_err(TransferError::node)?;
        let description = export.description().clone();
        let history = history_of(&description).map_err(TransferError::Node)?;
        if history != group.history {
            let message = format!("group {} was replaced or recovered during the backup", group.name);
            return Err(TransferError::Node(BackupError::new(errors::BACKUP_INCOMPLETE, message)));
        }
        let state = description
            .state
            .as_ref()
            .ok_or_else(|| TransferError::Node(malformed("the export has no position")))?;
        on_start(from_wire(state));

        let tenant = history.tenant();
        let task = self.progress.task(&group.name, Unit::Bytes, Some(description.state_bytes_estimate));
        self.store_plugins(address, &tenant, &description.plugins).await?;
        if description.uses_messages {
            self.flag_messages(&history).await?;
        }
        let mut writer = self
            .archive
            .begin_base(description, taken_ms, !options.full)
            .await
            .map_err(TransferError::Archive)?;
        let end = loop {
            let written = match export.next().await.map_err(TransferError::node)? {
                ExportPart::Header(bytes) => writer.write_header(&bytes).await,
                ExportPart::State(bytes) => {
                    task.advance(bytes.len() as u64);
                    writer.write_state(&bytes).await
                }
                ExportPart::Entries(entries) => {
                    self.store_plugins(address, &tenant, &entries.plugins).await?;
                    writer.write_entries(entries).await
                }
                ExportPart::End(end) => break end,
            };
            written.map_err(TransferError::Archive)?;
        };
        let summary = writer.finish(end.clone()).await.map_err(TransferError::Archive)?;
        // A local export may be stale, and a deleted group's name may belong to another group by now.
        let time_ms = if options.local || group.is_deleted { end.time_ms.min(taken_ms) } else { taken_ms };
        let mark = HistoryPart::Mark(Mark { index: end.index, time_ms });
        self.archive
            .write_mark_with_ranges(&history, mark, &group.ranges)
            .await
            .map_err(TransferError::Archive)?;
        let (state_bytes, uploaded_bytes) = (summary.state_bytes, summary.uploaded_bytes);
        Ok(ExportedBase { history, end: from_wire(&end), taken_ms, node, state_bytes, uploaded_bytes })
    }
}
