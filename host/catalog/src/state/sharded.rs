//! Looks up and creates sharded groups.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity},
    resharding::resharding_refused,
};
use crate::{
    CatalogError, CatalogReply, Group, NewSharded, Range, RangeChange, RangeOrigin, RangePolicy,
    RangePolicyEdit, RetiredRange, ShardedGroup,
    limits::{RANGES_MAX, RESHARDING_DELAY_MS_MAX, SPLIT_BYTES_MIN},
};
use quorate_types::{Bounds, GroupId, GroupName, Level, POSITION_BYTES_MAX, Partitioning};
use rpds::RedBlackTreeMapSync;
use std::sync::Arc;

/// The catalog's sharded groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ShardedTable {
    by_id: RedBlackTreeMapSync<GroupId, Arc<ShardedGroup>>,
    pub(super) by_name: RedBlackTreeMapSync<GroupName, Arc<ShardedGroup>>,
    pub(super) last_resharding: u64,
}

impl ShardedTable {
    /// Adds a sharded group, or replaces the one with its ID.
    pub(super) fn insert(&mut self, sharded: ShardedGroup) {
        self.remove(sharded.record.id);
        let sharded = Arc::new(sharded);
        self.by_name.insert_mut(sharded.record.name.clone(), sharded.clone());
        self.by_id.insert_mut(sharded.record.id, sharded);
    }

    pub(super) fn remove(&mut self, id: GroupId) {
        if let Some(sharded) = self.by_id.get(&id) {
            self.by_name.remove_mut(&sharded.record.name);
            self.by_id.remove_mut(&id);
        }
    }
}

impl CatalogState {
    /// The sharded groups, by ID.
    pub fn sharded_groups(&self) -> impl Iterator<Item = &Arc<ShardedGroup>> {
        self.sharded.by_id.values()
    }

    /// The sharded group whose record has this ID.
    #[must_use]
    pub fn sharded(&self, id: GroupId) -> Option<&Arc<ShardedGroup>> {
        self.sharded.by_id.get(&id)
    }

    /// The sharded group of this name. [`group_named`](Self::group_named) finds only its ranges.
    #[must_use]
    pub fn sharded_named(&self, name: &GroupName) -> Option<&Arc<ShardedGroup>> {
        self.sharded.by_name.get(name)
    }

    /// The sharded group that a range belongs to.
    #[must_use]
    pub fn sharded_of(&self, range: &Group) -> Option<&Arc<ShardedGroup>> {
        self.sharded(range.range.as_ref()?.sharded)
    }

    /// The group or range of this name, or else the record of the sharded group.
    #[must_use]
    pub fn record_named(&self, name: &GroupName) -> Option<&Group> {
        self.group_named(name).or_else(|| self.sharded_named(name).map(|sharded| &sharded.record))
    }

    /// The highest sequence number assigned to a resharding so far.
    #[must_use]
    pub fn last_resharding(&self) -> u64 {
        self.sharded.last_resharding
    }

    /// Returns the sharded group's record if `group` is a range, and otherwise `group` itself.
    #[must_use]
    pub fn top_level_record<'a>(&'a self, group: &'a Group) -> &'a Group {
        self.sharded_of(group).map_or(group, |sharded| &sharded.record)
    }

    /// Returns copies of a sharded group's ranges, or an empty list for any other record.
    pub(super) fn ranges_of(&self, record: &Group) -> Vec<Group> {
        let sharded = self.sharded(record.id).filter(|_| record.is_sharded());
        sharded
            .into_iter()
            .flat_map(|sharded| sharded.groups())
            .filter_map(|id| self.group(id))
            .cloned()
            .collect()
    }

    /// The number of groups that a record counts as in its tenant's quota.
    pub(super) fn quota_count(&self, record: &Group) -> usize {
        self.sharded(record.id).filter(|_| record.is_sharded()).map_or(1, |sharded| sharded.groups().count())
    }

    /// Edits a record, and all its ranges if it has any. Returns the record, and whether anything changed.
    pub(super) fn edit_with_ranges(
        &mut self,
        name: &GroupName,
        edit: impl Fn(&Group) -> Result<Group, CatalogError>,
    ) -> Result<(Group, bool), CatalogError> {
        let record = self.require_record(name)?;
        let mut changed = Vec::new();
        for before in self.ranges_of(record).iter().chain([record]) {
            changed.extend(Some(edit(before)?).filter(|after| after != before));
        }
        changed.iter().for_each(|group| self.put_group(group));
        Ok((self.require_record(name)?.clone(), !changed.is_empty()))
    }

    /// Runs a multi-step change, and restores the previous state if it fails.
    pub(super) fn atomically(&mut self, change: impl FnOnce(&mut Self) -> ChangeResult) -> ChangeResult {
        let before = self.clone();
        change(self).inspect_err(|_| *self = before)
    }

    pub(super) fn change_ranges(&mut self, change: &RangeChange, time_ms: u64) -> ChangeResult {
        if self.level < Level::RANGES {
            return Err(malformed("sharded groups require a finalized cluster"));
        }
        self.atomically(|state| match change {
            RangeChange::Create(new) => state.create_sharded(new, time_ms),
            RangeChange::BeginImport(new) => state.begin_sharded_import(new, time_ms),
            RangeChange::Shard { name, edit } => state.shard_group(name, *edit),
            RangeChange::Begin { range, generation, goal, nodes } => {
                let source = state.require_group_named(range)?.clone();
                state.begin_resharding(&source, *generation, goal, nodes, true, time_ms)
            }
            RangeChange::Stop(name) => state.stop_reshardings(name),
            RangeChange::Finish(end) => state.finish_resharding(end, time_ms),
            RangeChange::RestoreBorder { source, target, border, generation } => {
                state.restore_border((*source, *target), border, *generation, time_ms)
            }
            RangeChange::Remove(range) => state.remove_range(*range, time_ms),
            RangeChange::Replace { range, nodes } => state.replace_range(range, nodes, time_ms),
        })
    }

    fn create_sharded(&mut self, new: &NewSharded, time_ms: u64) -> ChangeResult {
        let name = new.validate()?;
        self.check_name_is_free(name)?;
        let record = self.add_sharded(new, 0, time_ms, |_, _| {})?;
        let evicted = self.evict_for_group_quota(name.tenant(), time_ms);
        let audit_text = format!(
            "group {name} created as number {} with {} {} ranges, running {}{evicted}",
            record.id,
            new.ranges.len(),
            new.partitioning,
            record.plugin
        );
        Ok((CatalogReply::Group(record), Some(audit_text)))
    }

    /// Adds a validated sharded group that replaces `replaced` groups in the tenant's quota, and returns its
    /// record. `adapt` is called with each range's index and record.
    pub(super) fn add_sharded(
        &mut self,
        new: &NewSharded,
        replaced: usize,
        time_ms: u64,
        adapt: impl Fn(usize, &mut Group),
    ) -> Result<Group, CatalogError> {
        let (id, partitioning) = (GroupId(self.last_group_id.saturating_add(1)), new.partitioning);
        let (mut ranges, mut retired) = (Vec::new(), Vec::new());
        for (index, range) in new.ranges.iter().enumerate() {
            let initial = Some(range.bounds.clone().unwrap_or(Bounds::empty()));
            let group = self.build_group(&range.group, Some(replaced), time_ms)?;
            let mut group = into_range(group, RangeOrigin { sharded: id, partitioning, initial });
            adapt(index, &mut group);
            self.add_group(&group);
            let (group, generation, is_manual) = (group.id, range.generation, range.is_manual);
            match range.bounds.clone() {
                Some(bounds) => ranges.push(Range { group, bounds, generation, is_manual }),
                None => retired.push(RetiredRange { group, since_ms: time_ms }),
            }
        }
        let mut sharded = ShardedGroup {
            partitioning,
            policy: new.policy,
            ranges,
            retired,
            ..single_range_group(self.require_group(id)?)
        };
        // An imported group may have been backed up in the middle of a rollout, which begins with the first
        // range. A range that differs from the first had not been upgraded yet, so the record takes that
        // range's version and settings.
        let record = &mut sharded.record;
        let mut ranges = sharded.ranges.iter().filter_map(|range| self.group(range.group));
        let not_upgraded =
            ranges.find(|range| (&range.plugin, range.settings()) != (&record.plugin, record.settings()));
        if let Some(not_upgraded) = not_upgraded.filter(|_| self.level >= Level::RELEASE_0_4) {
            (record.plugin, record.digest) = (not_upgraded.plugin.clone(), not_upgraded.digest);
            (record.execution, record.limits) = (not_upgraded.execution, not_upgraded.limits.clone());
        }
        let record = sharded.record.clone();
        self.sharded.insert(sharded);
        self.bind_name(&record);
        Ok(record)
    }

    fn shard_group(&mut self, name: &GroupName, edit: RangePolicyEdit) -> ChangeResult {
        let group = self.require_top_level(name)?.clone();
        let before = self.sharded_named(name).cloned();
        let mut sharded = before.as_deref().cloned().unwrap_or_else(|| single_range_group(&group));
        sharded.policy = edit.applied_to(sharded.policy);
        check_policy(&sharded.policy)?;
        let policy = sharded.effective_policy();
        let audit_text = match before {
            Some(before) if before.policy == sharded.policy => None,
            Some(_) => Some(format!("sharding policy of group {name} changed: {policy}")),
            None if !group.phase.is_active() => {
                return Err(resharding_refused(name, "it is deleted or being imported"));
            }
            None if group.pending_upgrade().is_some() => {
                return Err(CatalogError::ChangeInProgress { name: name.clone() });
            }
            None => {
                let origin =
                    RangeOrigin { sharded: group.id, partitioning: sharded.partitioning, initial: None };
                let range = into_range(group, origin);
                self.names.remove_mut(name);
                self.put_group(&range);
                self.bind_name(&range);
                Some(format!("group {name} sharded: {policy}"))
            }
        };
        let record = sharded.record.clone();
        self.sharded.insert(sharded);
        Ok((CatalogReply::Group(record), audit_text))
    }
}

impl NewSharded {
    /// Checks that the ranges cover every position exactly once, and returns their common name.
    pub(super) fn validate(&self) -> Result<&GroupName, CatalogError> {
        check_policy(&self.policy)?;
        let (first, others) =
            self.ranges.split_first().ok_or_else(|| malformed("a sharded group needs a range"))?;
        check_capacity("ranges of this group", others.len(), RANGES_MAX)?;
        if others.iter().any(|range| range.group.name != first.group.name) {
            return Err(malformed("all ranges must have the name of their group"));
        }
        let mut next = Some(&[][..]);
        let is_gapless = self.ranges.iter().all(|range| {
            let Some(bounds) = &range.bounds else { return next.is_none() };
            let follows = std::mem::replace(&mut next, bounds.end.as_deref()) == Some(&bounds.start[..]);
            follows && !bounds.is_empty() && bounds.start.len() <= POSITION_BYTES_MAX
        });
        if !is_gapless || next.is_some() {
            return Err(malformed("the ranges must cover every key exactly once, in order"));
        }
        Ok(&first.group.name)
    }
}

pub(super) fn into_range(group: Group, origin: RangeOrigin) -> Group {
    Group { name: group.name.range(group.id), range: Some(Arc::new(origin)), ..group }
}

/// Builds an ordered sharded group whose only range is `first`.
fn single_range_group(first: &Group) -> ShardedGroup {
    let name = first.name.logical();
    ShardedGroup {
        record: Group {
            name: if first.phase.is_active() { name } else { name.detached(first.id) },
            initial_members: Vec::new(),
            members: Vec::new(),
            pending_change: None,
            alarms: Vec::new(),
            range: None,
            ..first.clone()
        },
        partitioning: Partitioning::Ordered,
        policy: RangePolicy::default(),
        version: 1,
        ranges: vec![Range { group: first.id, bounds: Bounds::all(), generation: 1, is_manual: false }],
        reshardings: Vec::new(),
        retired: Vec::new(),
        removed_count: 0,
        finished: Vec::new(),
    }
}

fn check_policy(policy: &RangePolicy) -> Result<(), CatalogError> {
    for (name, value, min, max) in [
        ("split_bytes", policy.split_bytes, SPLIT_BYTES_MIN, u64::MAX),
        ("split_after_ms", policy.split_after_ms, 1, RESHARDING_DELAY_MS_MAX),
        ("merge_after_ms", policy.merge_after_ms, 1, RESHARDING_DELAY_MS_MAX),
    ] {
        if value != 0 && !(min..=max).contains(&value) {
            return Err(CatalogError::LimitOutOfRange { name: name.to_owned(), value, min, max });
        }
    }
    Ok(())
}

fn malformed(cause: &str) -> CatalogError {
    CatalogError::Malformed { cause: cause.to_owned() }
}
