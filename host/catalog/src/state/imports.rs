//! Imports groups and tokens from a backup.
//!
//! An imported group starts with one replica, whose log begins after a snapshot that a client uploads. An
//! ordinary membership change adds the others. Only then does the group get its name, so a name never refers
//! to an incomplete group.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity, check_text},
    lookup::check_not_range,
};
use crate::{
    CatalogError, CatalogReply, Group, Import, ImportOrigin, ImportSource, MembersEdit, NewGroup, NewImport,
    NewShardedImport, Phase, Token,
    limits::{
        ACTOR_BYTES_MAX, IMPORT_STALL_MS_MAX, SOURCE_AHEAD_MS_MAX, SOURCE_CLUSTER_BYTES_MAX,
        TENANT_IMPORTS_MAX, TOKEN_NAME_BYTES_MAX, TOKENS_MAX, UPGRADES_MAX,
    },
};
use quorate_types::{GroupId, GroupName, Level, MemberRole, Position};
use std::sync::Arc;

/// An upper bound on the entries that a group commits per millisecond, averaged over its life.
const INDEXES_PER_MS: u64 = 1_000;

/// Renewing one range of an import renews the other ranges only once their expiry lags by this much, to keep
/// a renewal cheap.
const RENEWAL_LAG_MS_MAX: u64 = 60_000;

/// The result of validating a new import: the groups that it displaces, and its start time.
struct Admission {
    replaces: Option<GroupId>,
    /// Unfinished imports with the same name, which this one aborts.
    aborted: Vec<GroupName>,
    /// The number of groups that the import replaces in the tenant's quota.
    replaced_count: usize,
    /// See [`CatalogState::start_ms`].
    start_ms: u64,
    time_ms: u64,
    /// Whether every replica reads [`ImportSource::previous_plugins`]. Release 0.3.0 ignores the field.
    keeps_previous_plugins: bool,
}

impl Admission {
    /// Refuses an import whose previous plugins are too many, or would let a rollback run another tenant's
    /// private plugin.
    fn check_previous_plugins(&self, new: &NewGroup, source: &ImportSource) -> Result<(), CatalogError> {
        let (previous, tenants) = (&source.previous_plugins, [new.name.tenant(), new.plugin.name.tenant()]);
        let is_valid = previous.len() <= UPGRADES_MAX
            && previous.iter().all(|plugin| tenants.contains(&plugin.name.tenant()));
        if is_valid || !self.keeps_previous_plugins {
            return Ok(());
        }
        let cause = format!(
            "an import takes up to {UPGRADES_MAX} previous plugins, of its own tenant or of its plugin's"
        );
        Err(CatalogError::Malformed { cause })
    }

    /// Turns the record of a new group into one that waits for its state.
    fn detach(&self, group: &mut Group, new: &NewGroup, source: &ImportSource) {
        group.name = group.name.detached(group.id);
        group.members.truncate(1);
        group.initial_members.truncate(1);
        // Terms need the same headroom as indexes, because a recovery from quorum loss skips 2^24 of them.
        let index = self.start_ms.saturating_mul(INDEXES_PER_MS);
        let mut source = source.clone();
        if !self.keeps_previous_plugins {
            source.previous_plugins.clear();
        }
        group.origin = Some(Arc::new(ImportOrigin {
            source,
            index,
            term: index,
            clock_lead_ms: self.start_ms - self.time_ms,
            replaces: self.replaces,
        }));
        group.phase = Phase::Importing(Arc::new(Import {
            expires_ms: self.time_ms.saturating_add(IMPORT_STALL_MS_MAX),
            has_state: false,
            nodes: new.nodes.clone(),
            witnesses: new.witnesses.clone(),
        }));
    }
}

impl CatalogState {
    fn admit_import(
        &self,
        name: &GroupName,
        sources: &[ImportSource],
        replace: bool,
        time_ms: u64,
    ) -> Result<Admission, CatalogError> {
        for source in sources {
            check_text("the source's cluster ID", &source.cluster, SOURCE_CLUSTER_BYTES_MAX)?;
        }
        let replaces = self.record_named(name).filter(|_| replace);
        if replaces.is_none() {
            self.check_name_is_free(name)?;
        }
        // Two imports could finish in the wrong order, and so make the name's indexes go backwards.
        let aborted: Vec<_> = self.detached_named(name).filter(is_import).collect();
        let imports = self.top_level_names(self.groups.detached_of(name.tenant()).filter(is_import)).len();
        check_capacity("unfinished imports of this tenant", imports - aborted.len(), TENANT_IMPORTS_MAX)?;
        Ok(Admission {
            replaces: replaces.map(|group| group.id),
            aborted: aborted.iter().map(|group| group.name.clone()).collect(),
            replaced_count: aborted.into_iter().chain(replaces).map(|group| self.quota_count(group)).sum(),
            start_ms: self.start_ms(name, sources, time_ms)?,
            time_ms,
            keeps_previous_plugins: self.level >= Level::RELEASE_0_4,
        })
    }

    pub(super) fn begin_sharded_import(&mut self, new: &NewShardedImport, time_ms: u64) -> ChangeResult {
        let (name, ranges) = (new.sharded.validate()?, &new.sharded.ranges);
        if new.sources.len() != ranges.len() {
            return Err(CatalogError::Malformed { cause: "each imported range needs a source".into() });
        }
        let admission = self.admit_import(name, &new.sources, new.replace, time_ms)?;
        for (range, source) in ranges.iter().zip(&new.sources) {
            admission.check_previous_plugins(&range.group, source)?;
        }
        let record = self.add_sharded(&new.sharded, admission.replaced_count, time_ms, |index, group| {
            admission.detach(group, &ranges[index].group, &new.sources[index]);
        })?;
        let purged = self.purge_all(&admission.aborted, time_ms);
        if new.paused {
            let ranges = self.ranges_of(&record);
            Arc::make_mut(&mut self.access).paused_groups.extend(ranges.iter().map(|range| range.id));
        }
        let (name, source) = (&record.name, new.sources[0].name.logical());
        let audit_text =
            format!("import of group {name} started from {} ranges of {source}{purged}", ranges.len());
        Ok((CatalogReply::Group(record), Some(audit_text)))
    }

    pub(super) fn begin_import(&mut self, new: &NewImport, time_ms: u64) -> ChangeResult {
        let source = &new.source;
        let admission =
            self.admit_import(&new.group.name, std::slice::from_ref(source), new.replace, time_ms)?;
        admission.check_previous_plugins(&new.group, source)?;
        let mut group = self.build_group(&new.group, Some(admission.replaced_count), time_ms)?;
        admission.detach(&mut group, &new.group, source);
        let purged = self.purge_all(&admission.aborted, time_ms);
        self.add_group(&group);
        if new.paused {
            Arc::make_mut(&mut self.access).paused_groups.insert(group.id);
        }
        let audit_text = format!(
            "import of group {} started from {} at index {}{purged}",
            group.name, source.name, source.index
        );
        Ok((CatalogReply::Group(group), Some(audit_text)))
    }

    /// Returns the time from which an imported group's first index and term are derived.
    ///
    /// Clients may have seen entries that no backup contains, so the source's index is not high enough. An
    /// index derived from the clock exceeds that of any history, including a lost one. The catalog's clock is
    /// used, unless the source or an earlier import of the name is ahead of it.
    fn start_ms(
        &self,
        name: &GroupName,
        sources: &[ImportSource],
        time_ms: u64,
    ) -> Result<u64, CatalogError> {
        let clock =
            |source: &ImportSource| source.time_ms.max(source.index.max(source.term) / INDEXES_PER_MS);
        let source_ms = sources.iter().map(clock).fold(0, u64::max);
        if source_ms > time_ms.saturating_add(SOURCE_AHEAD_MS_MAX) {
            let cause = "the source is more than a day ahead of this cluster; check the nodes' clocks".into();
            return Err(CatalogError::Malformed { cause });
        }
        let existing = self.detached_named(name).chain(self.record_named(name)).map(Group::clock_lead_ms);
        let purged =
            self.tombstones().filter(|purged| purged.name == *name).map(|purged| purged.clock_lead_ms);
        let clock_lead_ms = existing.chain(purged).max().unwrap_or(0);
        Ok(time_ms.saturating_add(clock_lead_ms).max(source_ms).saturating_add(1))
    }

    pub(super) fn renew_import(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        let (group, import) = self.require_import(name)?;
        Ok((CatalogReply::Group(self.put_import(group, import, time_ms)), None))
    }

    pub(super) fn record_state_uploaded(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        let (_, import) = self.require_import(name)?;
        if !import.has_state {
            let voters = import.nodes.iter().map(|node| (*node, MemberRole::Voter));
            let witnesses = import.witnesses.iter().map(|node| (*node, MemberRole::Witness));
            let edit = MembersEdit::Full(voters.chain(witnesses).collect());
            // A node that began draining during the upload still gets its replica, and the drain moves it
            // afterwards.
            let planned: Vec<_> =
                import.planned_nodes().filter(|_| self.level >= Level::RELEASE_0_4).collect();
            self.change_members(name, &edit, &planned, time_ms)?;
        }
        let (group, _) = self.require_import(name)?;
        Ok((CatalogReply::Group(self.put_import(group, Import { has_state: true, ..import }, time_ms)), None))
    }

    pub(super) fn finish_import(&mut self, name: &GroupName, time_ms: u64) -> ChangeResult {
        check_not_range(name)?;
        let (group, _) = self.require_import(name)?;
        let ranges = self.ranges_of(&group);
        if !ranges.iter().chain([&group]).all(|part| part.is_sharded() || is_complete(part)) {
            return Err(CatalogError::ImportIncomplete { name: name.clone() });
        }
        let (base, replaces) = (name.base(), group.origin.as_ref().and_then(|origin| origin.replaces));
        let is_replacing =
            replaces.is_some() && self.record_named(&base).map(|current| current.id) == replaces;
        if !is_replacing {
            self.check_name_is_free(&base)?;
        }
        // Evicting first spares the replaced group, so that a tenant at its quota can still undo the replacement.
        let evicted = self.evict_for_group_quota(name.tenant(), time_ms);
        let mut audit_text = format!("group {base} imported as number {}{evicted}", group.id);
        if is_replacing && let (_, Some(deleted)) = self.soft_delete(&base, time_ms)? {
            audit_text = format!("{audit_text}; {deleted}");
        }
        // Set the creation time to now, so that a restore to an earlier time selects the group that had the
        // name until now.
        for range in ranges {
            self.put_group(&Group { created_ms: time_ms, ..range });
        }
        let group = Group { created_ms: time_ms, ..group };
        Ok((CatalogReply::Group(self.enter_phase(group, Phase::Active)), Some(audit_text)))
    }

    /// Refuses a membership change while an import still waits for its state: no leader could carry it out,
    /// and the upload would overwrite it.
    pub(super) fn check_has_state(&self, name: &GroupName) -> Result<(), CatalogError> {
        if self.require_group_named(name)?.phase.awaits_state() {
            return Err(CatalogError::ImportIncomplete { name: name.clone() });
        }
        Ok(())
    }

    fn require_import(&self, name: &GroupName) -> Result<(Group, Import), CatalogError> {
        let group = self.require_record(name)?;
        match &group.phase {
            Phase::Importing(import) => Ok((group.clone(), Import::clone(import))),
            _ => Err(CatalogError::GroupUnknown { name: name.clone() }),
        }
    }

    fn put_import(&mut self, mut group: Group, import: Import, time_ms: u64) -> Group {
        let expires_ms = time_ms.saturating_add(IMPORT_STALL_MS_MAX);
        let record = self.top_level_record(&group);
        let lags = record
            .phase
            .expires_ms()
            .is_some_and(|current_ms| current_ms.saturating_add(RENEWAL_LAG_MS_MAX) < expires_ms);
        if group.is_sharded() || (record.is_sharded() && lags) {
            for mut part in self.ranges_of(record).into_iter().chain([record.clone()]) {
                if let Phase::Importing(import) = &mut part.phase {
                    Arc::make_mut(import).expires_ms = expires_ms;
                }
                self.put_group(&part);
            }
        }
        group.phase = Phase::Importing(Arc::new(Import { expires_ms, ..import }));
        self.put_group(&group);
        group
    }

    pub(super) fn import_tokens(&mut self, tokens: &[Token], position: Position) -> ChangeResult {
        let mut access = self.access().clone();
        for token in tokens {
            if access.token(token.id).is_some_and(|existing| existing.secret == token.secret) {
                continue;
            }
            // The lower bound keeps a revoked token revoked, and the upper bound leaves IDs for new tokens.
            if token.id.0 <= access.last_token_id || u32::try_from(token.id.0).is_err() {
                return Err(CatalogError::TokenConflict { token: token.id });
            }
            check_text("a token's name", &token.name, TOKEN_NAME_BYTES_MAX)?;
            check_text("a token's creator", &token.created_by, ACTOR_BYTES_MAX)?;
            token.grant.tenant().map(|tenant| self.require_tenant(tenant)).transpose()?;
            check_capacity("tokens", access.tokens.len(), TOKENS_MAX)?;
            access.last_token_id = token.id.0;
            access.tokens.insert(token.id, Token { index: position.index, ..token.clone() });
        }
        let added = access.tokens.len() - self.access.tokens.len();
        self.access = Arc::new(access);
        Ok((CatalogReply::Acknowledged, (added > 0).then(|| format!("tokens imported: {added}"))))
    }
}

/// Whether an import has its state and all its voters.
fn is_complete(group: &Group) -> bool {
    let Phase::Importing(import) = &group.phase else { return false };
    let voters = group.members.iter().filter(|member| member.role.is_voting()).count();
    import.has_state
        && group.pending_change.is_none()
        && voters >= import.nodes.len() + import.witnesses.len()
}

fn is_import(group: &&Group) -> bool {
    matches!(group.phase, Phase::Importing(_))
}
