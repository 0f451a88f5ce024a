//! Manages a node's plugins: fetches them from other nodes, compiles them for pending upgrades and blocked
//! replicas, and removes unreferenced ones.

use super::{ChangeId, CompileError, ControlEffect, ControlPolicy, Pass, View, attempts::Attempts};
use crate::planted::planted;
use quorate_catalog::{Change, Group, plugin_sources, unused_plugins};
use quorate_types::{CodeId, GroupId, Level, NodeId, PluginDigest};
use std::{collections::BTreeMap, time::Duration};

/// Tracks the fetching and compilation of plugins that no local replica runs yet.
#[derive(Debug, Default)]
pub(super) struct Plugins {
    fetches: Attempts<PluginDigest>,
    compilations: Attempts<CodeId>,
    compiled: BTreeMap<CodeId, CachedCompilation>,
    /// The plugin that each blocked replica needs before it can apply more entries.
    blocked: BTreeMap<GroupId, CodeId>,
    /// The time of the next check for unreferenced plugins. `None` until the first pass.
    removal_at: Option<Duration>,
    /// The last plugin that was fetched only to keep a copy, without a replica needing it. `copy_at` is the
    /// time to check for the next such plugin.
    copied: Option<PluginDigest>,
    copy_at: Duration,
}

#[derive(Debug)]
struct CachedCompilation {
    /// The level that an upgrade to the plugin needs, or the engine's reason for refusing the plugin.
    result: Result<Level, String>,
    /// The time until which the result stays cached if it is not used again.
    expires_at: Duration,
}

impl Plugins {
    pub(super) fn on_fetched(&mut self, plugin: PluginDigest, retry_at: Option<Duration>) {
        self.fetches.end(plugin, retry_at);
    }

    /// Records the outcome of a compilation. A refused plugin is retried with backoff, because the engine may
    /// only have lacked memory.
    pub(super) fn compiled(
        &mut self,
        plugin: CodeId,
        compiled: Result<Level, CompileError>,
        now: Duration,
        policy: &ControlPolicy,
    ) {
        let compiled = match compiled {
            Ok(level) => {
                self.compilations.end(plugin, None);
                CachedCompilation { result: Ok(level), expires_at: now + policy.compiled_plugin_ttl }
            }
            Err(CompileError::Refused(reason)) => {
                let expires_at = self.compilations.fail_with_backoff(plugin, now, policy.compiled_plugin_ttl);
                CachedCompilation { result: Err(reason), expires_at }
            }
            Err(CompileError::Unreadable) if planted!(CompileWithoutBackoff) => {
                return self.compilations.end(plugin, None);
            }
            Err(CompileError::Unreadable) => {
                self.compilations.fail_with_backoff(plugin, now, policy.retry_delay);
                return;
            }
        };
        self.compiled.insert(plugin, compiled);
    }

    pub(super) fn block(&mut self, group: GroupId, plugin: CodeId) {
        self.blocked.insert(group, plugin);
    }

    pub(super) fn on_replica_removed(&mut self, group: GroupId) {
        self.blocked.remove(&group);
    }

    pub(super) fn fetch(&mut self, plugin: PluginDigest, from: Vec<NodeId>, pass: &mut Pass<'_>) {
        if self.fetches.may_begin(plugin) {
            self.fetches.begin(plugin);
            pass.push(ControlEffect::Fetch { plugin, from });
        }
    }

    /// Returns whether the node has the file of a plugin that a group needs, and starts a fetch if it does
    /// not.
    pub(super) fn ensure_fetched(
        &mut self,
        view: &View<'_>,
        group: &Group,
        plugin: PluginDigest,
        pass: &mut Pass<'_>,
    ) -> bool {
        let is_stored = view.plugins.contains(&plugin);
        if !is_stored {
            self.fetch(plugin, plugin_sources(view.catalog, view.node, Some(group), plugin), pass);
        }
        is_stored
    }

    /// Returns the result of compiling a plugin that a group needs. If there is none yet, starts the fetch or
    /// compilation, and returns `None`.
    fn ensure_compiled(
        &mut self,
        view: &View<'_>,
        group: GroupId,
        plugin: CodeId,
        pass: &mut Pass<'_>,
    ) -> Option<Result<Level, String>> {
        if let Some(compiled) = self.compiled.get_mut(&plugin) {
            if compiled.result.is_ok() {
                compiled.expires_at = pass.now + pass.policy.compiled_plugin_ttl;
            }
            return Some(compiled.result.clone());
        }
        let group = view.catalog.group(group)?;
        if self.ensure_fetched(view, group, plugin.plugin, pass) && self.compilations.may_begin(plugin) {
            self.compilations.begin(plugin);
            pass.push(ControlEffect::Compile(plugin));
        }
        None
    }

    /// Compiles the plugin of an upgrade, and reports the result to the catalog.
    pub(super) fn prepare(
        &mut self,
        view: &View<'_>,
        (group, number): (GroupId, u64),
        plugin: CodeId,
        pass: &mut Pass<'_>,
    ) {
        let capacity_error =
            view.catalog.group(group).and_then(|group| exceeded_capacity(group, pass.policy));
        if let Some(compiled) =
            capacity_error.map(Err).or_else(|| self.ensure_compiled(view, group, plugin, pass))
        {
            let failure = compiled.map_or_else(Some, |level| missing_level(view, group, level));
            let change = Change::RecordPrepared { group, number, node: view.node, failure };
            pass.propose_change(ChangeId::Prepared(group), change);
        }
    }

    /// Passes compiled plugins to blocked replicas, and evicts compiled plugins that have not been used
    /// recently.
    pub(super) fn decide(&mut self, view: &View<'_>, pass: &mut Pass<'_>) {
        self.fetches.expire(pass.now);
        self.compilations.expire(pass.now);
        for (group, plugin) in self.blocked.clone() {
            if matches!(self.ensure_compiled(view, group, plugin, pass), Some(Ok(_))) {
                self.blocked.remove(&group);
                pass.push(ControlEffect::ProvidePlugin { group, plugin });
            }
        }
        self.compiled.retain(|plugin, compiled| {
            if compiled.result.is_ok() && is_upgrade_target(view, *plugin) {
                compiled.expires_at = pass.now + pass.policy.compiled_plugin_ttl;
            }
            let is_retained = compiled.expires_at > pass.now;
            if !is_retained {
                pass.push(ControlEffect::ReleasePlugin(*plugin));
            }
            is_retained
        });
        pass.next_pass_by(self.compiled.values().map(|compiled| compiled.expires_at).min());
        pass.next_pass_by(self.fetches.next_retry());
        pass.next_pass_by(self.compilations.next_retry());
        self.copy_published(view, pass);
        self.remove_unneeded(view, pass);
    }

    /// Fetches the published plugins that this node lacks, one at a time. A version that no replica runs would
    /// otherwise disappear as the nodes that received its upload are replaced.
    fn copy_published(&mut self, view: &View<'_>, pass: &mut Pass<'_>) {
        let was_stored = self.copied.is_some_and(|plugin| view.plugins.contains(&plugin));
        let is_busy = self.copied.is_some_and(|plugin| self.fetches.is_in_flight(plugin));
        if is_busy || (!was_stored && pass.now < self.copy_at) {
            return;
        }
        let missing = view
            .catalog
            .plugins()
            .map(|plugin| plugin.digest)
            .filter(|plugin| !view.plugins.contains(plugin));
        // Round-robin order keeps a plugin that no node has from blocking the others.
        self.copied = missing.min_by_key(|plugin| (Some(*plugin) <= self.copied, *plugin));
        self.copy_at = pass.now + pass.policy.sweep_interval;
        if let Some(plugin) = self.copied {
            self.fetch(plugin, plugin_sources(view.catalog, view.node, None, plugin), pass);
        }
    }

    /// Periodically removes unreferenced plugins. This needs a fresh catalog, because a stale one may miss
    /// newly published plugins.
    fn remove_unneeded(&mut self, view: &View<'_>, pass: &mut Pass<'_>) {
        let next = pass.now + pass.policy.removal_interval;
        if pass.now < *self.removal_at.get_or_insert(next) {
            return;
        }
        let unneeded = unused_plugins(view.catalog, view.plugins);
        if unneeded.is_empty() {
            self.removal_at = Some(next);
        } else if pass.ensure_fresh(view) {
            self.removal_at = Some(next);
            pass.push(ControlEffect::RemovePlugins(unneeded));
        }
    }
}

/// Returns the reason, if any, why this node cannot support the limits that a group's pending reconfiguration
/// sets. The node's replica would stop when it applied that reconfiguration.
fn exceeded_capacity(group: &Group, policy: &ControlPolicy) -> Option<String> {
    let wanted =
        group.pending_upgrade()?.edit.as_ref()?.applied_to(&group.settings()).limits.memory_bytes_max;
    let max = policy.group_memory_bytes_max;
    (wanted > max)
        .then(|| format!("its address space limits memory_bytes_max to {max}, but {wanted} is required"))
}

/// Returns the reason, if any, why a group cannot be upgraded yet to a plugin that needs `level`. A node of an
/// older release may have published the plugin, and its replicas would apply the upgrade differently.
fn missing_level(view: &View<'_>, group: GroupId, level: Level) -> Option<String> {
    let is_plugin_upgrade = view.catalog.group(group)?.pending_upgrade()?.edit.is_none();
    (is_plugin_upgrade && view.catalog.level() < level)
        .then(|| format!("the plugin needs level {}, so run `quorate cluster finalize` first", level.0))
}

/// Returns whether a group with a replica on this node is about to upgrade to this plugin.
fn is_upgrade_target(view: &View<'_>, plugin: CodeId) -> bool {
    // A group stays in the work set during its upgrade, so `view.groups` contains it.
    let groups = view.groups.iter().filter_map(|id| view.catalog.group(*id));
    let mut upgrades = groups.filter(|group| group.replica_on(view.node).is_some());
    upgrades.any(|group| group.pending_upgrade().is_some() && group.desired_code() == plugin)
}
