//! Copies a live or deleted group.

use super::{RestoredGroup, Restorer, group::GroupPlan, refused};
use crate::{
    BackupError,
    archive::{Archive, ArchiveOptions},
    capture::{ExportOptions, export_group},
    plan::{Selector, Target},
    replay::Scratch,
};
use quorate_types::GroupName;

impl Restorer {
    /// Creates the group `name` from the current state of `source`, which keeps running.
    ///
    /// The state passes through a temporary archive in the scratch directory, because a memory machine's log
    /// must be replayed under its original identity. With `local`, the source needs no quorum, and the copy
    /// may be stale.
    ///
    /// A copy has no consumers, because no client would acknowledge its events. Consumers are kept only if a
    /// deleted group is recreated under its former name, which undoes a restore. The same holds for pending
    /// messages. A copy's outbox is held, so that a trial does not affect other groups.
    ///
    /// # Errors
    /// Fails if the source cannot be exported, and like [`Restorer::restore_group`].
    pub async fn fork(
        self,
        source: &GroupName,
        name: GroupName,
        local: bool,
    ) -> Result<RestoredGroup, BackupError> {
        if *source == name {
            return Err(refused(
                format!("{name} cannot be forked onto itself"),
                "choose another name for the new group",
            )
            .with_cause("commands that commit during the copy would be lost"));
        }
        self.cancellable(self.check_target(&name)).await?;
        let scratch = Scratch::new(&self.options.replay)?;
        let location = scratch.path().to_str().map(str::to_owned).ok_or_else(|| {
            refused(
                "the path of the scratch directory is not valid UTF-8",
                "choose another one with --scratch",
            )
        })?;
        let archive = Archive::open(ArchiveOptions { location, credentials: None, key: None, create: true })?;
        let export = async {
            export_group(
                &self.client,
                &archive,
                source,
                &ExportOptions { local, ..ExportOptions::default() },
                &self.progress,
            )
            .await?;
            self.plan_group(&archive, &Selector::new(source.clone(), Target::Latest), name.clone()).await
        };
        let plan = GroupPlan { is_forked_copy: source.base() != name, ..self.cancellable(export).await? };
        self.import_single_group(&archive, plan).await
    }
}
