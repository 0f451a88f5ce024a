//! Begins the import of a sharded group. Each range is then uploaded like any other group.

use super::{ImportGroup, Imports};
use crate::{Deadline, RequestError, view::GroupView};
use quorate_catalog::{Change, NewRange, NewSharded, NewShardedImport, RangeChange, RangePolicy};
use quorate_types::{Bounds, Level, Partitioning};

/// One range of an import.
#[derive(Clone, Debug)]
pub struct ImportRange {
    /// The range's import request. Its name, `replace` and `paused` apply to the whole sharded group.
    pub import: ImportGroup,
    /// `None` for a range that is restored only for its retained events.
    pub bounds: Option<Bounds>,
    /// Whether an operator chose the range's start.
    pub is_manual: bool,
}

impl Imports {
    /// Creates a detached sharded group, and returns it with its ranges, in the given order. `state_bytes` is
    /// the total size of all ranges, for the quota check. Each upload is checked too, but against a usage
    /// that may not include the earlier ranges yet.
    ///
    /// # Errors
    /// Like [`Imports::begin`], and if the bounds do not cover every key exactly once.
    pub async fn begin_sharded(
        &self,
        partitioning: Partitioning,
        policy: RangePolicy,
        ranges: Vec<ImportRange>,
        state_bytes: u64,
        deadline: Deadline,
    ) -> Result<(GroupView, Vec<GroupView>), RequestError> {
        let sharded = NewSharded { partitioning, policy, ranges: Vec::new() };
        let mut new = NewShardedImport { sharded, sources: Vec::new(), replace: false, paused: false };
        let mut reservations = Vec::new();
        for ImportRange { import, bounds, is_manual } in ranges {
            let (group, reservation) = self.place(import.create, import.execution, deadline).await?;
            reservations.push(reservation);
            let generation = u64::from(bounds.is_some());
            new.sharded.ranges.push(NewRange { group, bounds, generation, is_manual });
            new.sources.push(import.source);
            (new.replace, new.paused) = (import.replace, import.paused);
        }
        self.catalog.require_finalized(Level::RANGES, "restoring a sharded group", deadline).await?;
        if let Some(first) = new.sharded.ranges.first() {
            self.check_storage(&first.group.name, state_bytes, deadline).await?;
        }
        let sharded_group = self
            .catalog
            .change_group(Change::Ranges(RangeChange::BeginImport(Box::new(new))), deadline)
            .await?;
        tracing::info!(group = %sharded_group.name, "import started");
        let ranges = self.catalog.find(deadline, |state| {
            Some(
                self.catalog
                    .group_views(state.sharded(sharded_group.id)?.groups().filter_map(|id| state.group(id))),
            )
        });
        let ranges = ranges
            .await?
            .ok_or_else(|| RequestError::GroupNotFound { name: sharded_group.name.to_string() })?;
        Ok((sharded_group, ranges))
    }
}
