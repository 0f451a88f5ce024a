//! Manages a node's plugins: fetches them from other nodes, compiles them for pending upgrades and blocked
//! replicas, and removes unreferenced ones.

use super::{ChangeId, ControlEffect, ControlPolicy, Look, NotCompiled, View, attempts::Attempts};
use crate::planted::planted;
use quorate_catalog::{Change, Group, holders, unneeded};
use quorate_types::{CodeId, GroupId, NodeId, PluginDigest};
use std::{collections::BTreeMap, time::Duration};

/// Tracks the fetching and compilation of plugins that no local replica runs yet.
#[derive(Debug, Default)]
pub(super) struct Plugins {
    fetches: Attempts<PluginDigest>,
    compilations: Attempts<CodeId>,
    compiled: BTreeMap<CodeId, Compiled>,
    /// The plugin that each blocked replica needs before it can apply more entries.
    blocked: BTreeMap<GroupId, CodeId>,
    /// The time of the next check for unreferenced plugins. `None` until the first pass.
    removal_at: Option<Duration>,
    /// The published plugin that was last fetched without a replica needing it. `copy_at` is the time to
    /// check for the next one.
    copied: Option<PluginDigest>,
    copy_at: Duration,
}

#[derive(Debug)]
struct Compiled {
    /// The engine's reason for refusing the plugin, if it did.
    refused: Option<String>,
    /// The time until which the result stays cached if it is not used again.
    kept_until: Duration,
}

impl Plugins {
    pub(super) fn fetched(&mut self, plugin: PluginDigest, retry_at: Option<Duration>) {
        self.fetches.end(plugin, retry_at);
    }

    /// Records the outcome of a compilation. A refused plugin is retried with backoff, because the engine may
    /// only have lacked memory.
    pub(super) fn compiled(
        &mut self,
        plugin: CodeId,
        compiled: Result<(), NotCompiled>,
        now: Duration,
        policy: &ControlPolicy,
    ) {
        let compiled = match compiled {
            Ok(()) => {
                self.compilations.end(plugin, None);
                Compiled { refused: None, kept_until: now + policy.compiled_kept }
            }
            Err(NotCompiled::Refused(why)) => {
                let kept_until = self.compilations.fail(plugin, now, policy.compiled_kept);
                Compiled { refused: Some(why), kept_until }
            }
            Err(NotCompiled::Later) if planted!(CompileAtOnce) => {
                return self.compilations.end(plugin, None);
            }
            Err(NotCompiled::Later) => {
                self.compilations.fail(plugin, now, policy.retry_pause);
                return;
            }
        };
        self.compiled.insert(plugin, compiled);
    }

    pub(super) fn block(&mut self, group: GroupId, plugin: CodeId) {
        self.blocked.insert(group, plugin);
    }

    pub(super) fn removed(&mut self, group: GroupId) {
        self.blocked.remove(&group);
    }

    pub(super) fn fetch(&mut self, plugin: PluginDigest, from: Vec<NodeId>, look: &mut Look<'_>) {
        if self.fetches.may_begin(plugin) {
            self.fetches.begin(plugin);
            look.push(ControlEffect::Fetch { plugin, from });
        }
    }

    /// Returns whether the node has the file of a plugin that a group needs, and starts a fetch if it does
    /// not.
    pub(super) fn is_here(
        &mut self,
        view: &View<'_>,
        group: &Group,
        plugin: PluginDigest,
        look: &mut Look<'_>,
    ) -> bool {
        let is_here = view.plugins.contains(&plugin);
        if !is_here {
            self.fetch(plugin, holders(view.catalog, view.node, Some(group), plugin), look);
        }
        is_here
    }

    /// Returns the result of compiling a plugin that a group needs. If there is none yet, starts the fetch or
    /// compilation, and returns `None`.
    fn is_compiled(
        &mut self,
        view: &View<'_>,
        group: GroupId,
        plugin: CodeId,
        look: &mut Look<'_>,
    ) -> Option<Result<(), String>> {
        if let Some(compiled) = self.compiled.get_mut(&plugin) {
            if let Some(why) = &compiled.refused {
                return Some(Err(why.clone()));
            }
            compiled.kept_until = look.now + look.policy.compiled_kept;
            return Some(Ok(()));
        }
        let group = view.catalog.group(group)?;
        if self.is_here(view, group, plugin.plugin, look) && self.compilations.may_begin(plugin) {
            self.compilations.begin(plugin);
            look.push(ControlEffect::Compile(plugin));
        }
        None
    }

    /// Compiles the plugin of an upgrade, and reports the result to the catalog.
    pub(super) fn prepare(
        &mut self,
        view: &View<'_>,
        (group, number): (GroupId, u64),
        plugin: CodeId,
        look: &mut Look<'_>,
    ) {
        let unfit = view.catalog.group(group).and_then(|group| exceeded_capacity(group, look.policy));
        if let Some(compiled) = unfit.map(Err).or_else(|| self.is_compiled(view, group, plugin, look)) {
            let change = Change::NotePrepared { group, number, node: view.node, failure: compiled.err() };
            look.change(ChangeId::Prepared(group), change);
        }
    }

    /// Passes compiled plugins to blocked replicas, and evicts compiled plugins that have not been used
    /// recently.
    pub(super) fn decide(&mut self, view: &View<'_>, look: &mut Look<'_>) {
        self.fetches.forget_until(look.now);
        self.compilations.forget_until(look.now);
        for (group, plugin) in self.blocked.clone() {
            if self.is_compiled(view, group, plugin, look) == Some(Ok(())) {
                self.blocked.remove(&group);
                look.push(ControlEffect::Provide { group, plugin });
            }
        }
        self.compiled.retain(|plugin, compiled| {
            if compiled.refused.is_none() && is_upgrade(view, *plugin) {
                compiled.kept_until = look.now + look.policy.compiled_kept;
            }
            let is_kept = compiled.kept_until > look.now;
            if !is_kept {
                look.push(ControlEffect::Release(*plugin));
            }
            is_kept
        });
        look.look_at(self.compiled.values().map(|compiled| compiled.kept_until).min());
        look.look_at(self.fetches.next_retry());
        look.look_at(self.compilations.next_retry());
        self.copy_published(view, look);
        self.remove_unneeded(view, look);
    }

    /// Fetches the published plugins that this node lacks, one at a time. A version that no replica runs would
    /// otherwise disappear as the nodes that received its upload are replaced.
    fn copy_published(&mut self, view: &View<'_>, look: &mut Look<'_>) {
        let was_stored = self.copied.is_some_and(|plugin| view.plugins.contains(&plugin));
        let is_busy = self.copied.is_some_and(|plugin| self.fetches.is_in_flight(plugin));
        if is_busy || (!was_stored && look.now < self.copy_at) {
            return;
        }
        let lacking = view
            .catalog
            .plugins()
            .map(|plugin| plugin.digest)
            .filter(|plugin| !view.plugins.contains(plugin));
        // Round-robin order keeps a plugin that no node has from blocking the others.
        self.copied = lacking.min_by_key(|plugin| (Some(*plugin) <= self.copied, *plugin));
        self.copy_at = look.now + look.policy.look_interval;
        if let Some(plugin) = self.copied {
            self.fetch(plugin, holders(view.catalog, view.node, None, plugin), look);
        }
    }

    /// Periodically removes unreferenced plugins. This needs a fresh catalog, because a stale one may miss
    /// newly published plugins.
    fn remove_unneeded(&mut self, view: &View<'_>, look: &mut Look<'_>) {
        let next = look.now + look.policy.removal_interval;
        if look.now < *self.removal_at.get_or_insert(next) {
            return;
        }
        let unneeded = unneeded(view.catalog, view.plugins);
        if unneeded.is_empty() {
            self.removal_at = Some(next);
        } else if look.ensure_fresh(view) {
            self.removal_at = Some(next);
            look.push(ControlEffect::RemovePlugins(unneeded));
        }
    }
}

/// Returns why this node cannot provide the limits of a group's pending reconfiguration, if it cannot. Its
/// replica would stop at that entry.
fn exceeded_capacity(group: &Group, policy: &ControlPolicy) -> Option<String> {
    let wanted = group.upgrade()?.edit.as_ref()?.applied_to(&group.settings()).limits.memory_bytes_max;
    let max = policy.group_memory_bytes_max;
    (wanted > max)
        .then(|| format!("its address space limits memory_bytes_max to {max}, but {wanted} is required"))
}

/// Returns whether a group with a replica on this node is about to upgrade to this plugin.
fn is_upgrade(view: &View<'_>, plugin: CodeId) -> bool {
    // A group stays on the agenda during its upgrade.
    let groups = view.groups.iter().filter_map(|id| view.catalog.group(*id));
    let mut upgrades = groups.filter(|group| group.replica_on(view.node).is_some());
    upgrades.any(|group| group.upgrade().is_some() && group.wanted_code() == plugin)
}
