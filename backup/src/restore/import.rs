//! Drives one import: upload the state, wait for the replicas, and abort after a failure.

use super::quotas::explain_refusal;
use crate::{BackupError, Progress, Unit, nodes, replay::ImportableState};
use bytes::Bytes;
use quorate_client::{Client, Group};
use quorate_proto::{
    errors, reason,
    v1::{FinishImportResponse, ImportedTimer, UploadStateHeader},
};
use std::{convert::Infallible, time::Duration};
use tokio::time::{Instant, sleep};

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);
/// How often the user is notified of the reason why an import is still waiting.
const NOTICE_INTERVAL: Duration = Duration::from_secs(30);
/// How often an import is renewed while its state is prepared. The cluster deletes it after an hour without progress.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(300);

/// An import that has begun. It must end with a successful [`Import::finish`] or with [`Import::abort`].
pub(super) struct Import<'a> {
    client: &'a Client,
    progress: &'a Progress,
    /// The group's final name.
    name: String,
    /// The group, under its temporary name.
    pub(super) group: Group,
    /// The ID of the node that receives the state.
    node: u64,
    /// The receiving node's address, once the state is durable there. From then on, the import may have
    /// finished.
    pub(super) uploaded_to: Option<String>,
    pub(super) state_bytes: u64,
}

impl<'a> Import<'a> {
    /// Tracks the import of a group that the cluster has created under a temporary name.
    pub(super) fn new(client: &'a Client, progress: &'a Progress, group: Group) -> Self {
        let name = group.name.split('~').next().unwrap_or_default().to_owned();
        let node = group.members.first().map_or(0, |member| member.node);
        Self { client, progress, name, group, node, uploaded_to: None, state_bytes: 0 }
    }

    async fn address(&self) -> Result<String, BackupError> {
        let removed =
            || BackupError::new(errors::UNREACHABLE, format!("node {} left the cluster", self.node));
        nodes::addresses(self.client).await?.remove(&self.node).ok_or_else(removed)
    }

    /// Prevents an import that has no state yet from expiring. Trying to finish such an import only renews
    /// it.
    pub(super) async fn keep_alive(&self) -> Infallible {
        loop {
            sleep(RENEWAL_INTERVAL).await;
            // Errors are ignored here, because the upload reports any failure that persists.
            if let Ok(address) = self.address().await {
                let _ = self.client.finish_import_at(&address, &self.group.name).await;
            }
        }
    }

    /// Streams the tables and the state to the receiving node, and returns that node's address.
    pub(super) async fn upload(
        &mut self,
        tables: Bytes,
        mut state: ImportableState,
    ) -> Result<String, BackupError> {
        let tables_bytes = tables.len() as u64;
        match self.send(tables, &mut state).await {
            Err(error) if error.reason == reason::QUOTA_EXCEEDED => {
                // The estimate is the size of the base, which the replayed log may have multiplied.
                while let Ok(Some(chunk)) = state.next_chunk().await {
                    self.state_bytes += chunk.len() as u64;
                }
                Err(explain_refusal(self.client, &self.name, tables_bytes + self.state_bytes, error).await)
            }
            sent => sent,
        }
    }

    async fn send(&mut self, tables: Bytes, state: &mut ImportableState) -> Result<String, BackupError> {
        let address = self.address().await?;
        let tables_bytes = tables.len() as u64;
        let header = UploadStateHeader {
            name: self.group.name.clone(),
            state_version: state.summary.state_version,
            timers: state.summary.timers.iter().map(|(id, at_ms)| ImportedTimer { id, at_ms }).collect(),
            tables_bytes,
        };
        let task = self.progress.task(
            format!("importing {}", self.name),
            Unit::Bytes,
            Some(state.bytes_estimate.saturating_add(tables_bytes)),
        );
        let mut upload = self.client.upload_state_at(&address, header).await?;
        upload.send_tables(tables).await?;
        task.advance(tables_bytes);
        while let Some(chunk) = state.next_chunk().await? {
            let bytes = chunk.len() as u64;
            self.state_bytes += bytes;
            upload.send(chunk).await?;
            task.advance(bytes);
        }
        upload.finish().await?;
        self.uploaded_to = Some(address.clone());
        Ok(address)
    }

    /// Waits until the group has its final name. Polling renews the import, so a stalled import waits until
    /// it is interrupted.
    pub(super) async fn finish(&self, address: &str) -> Result<FinishImportResponse, BackupError> {
        let _task = self.progress.task(format!("replicating {}", self.name), Unit::Groups, Some(1));
        let (mut interval, mut last_notice) = (POLL_INTERVAL_MIN, Instant::now());
        loop {
            let response = self.client.finish_import_at(address, &self.group.name).await?;
            if response.is_finished {
                return Ok(response);
            }
            if last_notice.elapsed() >= NOTICE_INTERVAL {
                self.progress.warn(format!("{} is still waiting: {}", self.name, response.waits_for));
                last_notice = Instant::now();
            }
            sleep(interval).await;
            interval = POLL_INTERVAL_MAX.min(interval * 2);
        }
    }

    /// Deletes the unfinished group and returns `error`. Succeeds instead if a `Finish` in flight took effect first.
    pub(super) async fn abort(&self, error: BackupError) -> Result<FinishImportResponse, BackupError> {
        let Err(mut refusal) = self.client.delete_group(&self.group.name).await else { return Err(error) };
        let is_gone = error.reason == reason::GROUP_NOT_FOUND && refusal.reason == reason::GROUP_NOT_FOUND;
        let error = if is_gone { self.deleted_error() } else { error };
        if refusal.reason == reason::GROUP_NOT_FOUND && self.uploaded_to.is_some() {
            match self.client.describe_group(&self.name).await {
                Ok(described) => {
                    let group = described.group.filter(|group| group.id == self.group.id).ok_or(error)?;
                    return Ok(self.recover_finish_response(group).await);
                }
                Err(describe_error) => refusal = describe_error,
            }
        }
        let Self { name, group: Group { name: temporary, id, .. }, .. } = self;
        if refusal.reason == reason::GROUP_NOT_FOUND {
            Err(error)
        } else if self.uploaded_to.is_some() {
            Err(BackupError::new(errors::OUTCOME_UNKNOWN, format!("{name} may have been restored: {error}"))
                .with_cause(format!("the import could not be aborted: {refusal}"))
                .with_remedy(format!(
                    "repeat the command unless `quorate group describe {name}` shows the ID {id}"
                )))
        } else {
            self.progress.warn(format!(
                "cannot delete the unfinished {temporary}, which expires in an hour: {refusal}"
            ));
            Err(error)
        }
    }

    fn deleted_error(&self) -> BackupError {
        let name = &self.name;
        BackupError::new(errors::GROUP_NOT_FOUND, format!("the unfinished import of {name} was deleted"))
            .with_cause("another restore or fork to this name began, an operator deleted it, or it expired")
            .with_remedy(format!(
                "check the source of the group with `quorate group describe {name}` before you try again"
            ))
    }

    /// Recovers the lost response of `Finish`, which names the replaced group, if the receiving node is still
    /// up.
    async fn recover_finish_response(&self, group: Group) -> FinishImportResponse {
        if let Some(address) = &self.uploaded_to
            && let Ok(response) = self.client.finish_import_at(address, &self.group.name).await
            && response.is_finished
        {
            return response;
        }
        FinishImportResponse { is_finished: true, group: Some(group), ..FinishImportResponse::default() }
    }
}

pub(super) fn require_group(group: Option<Group>) -> Result<Group, BackupError> {
    group.ok_or_else(|| BackupError::new(errors::INTERNAL, "the node's response has no group"))
}
