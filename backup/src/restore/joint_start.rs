//! Keeps restored groups that may exchange messages paused until all of them exist.
//!
//! A paused group neither sends nor receives, and a deleted one does not send. No message therefore passes between a
//! restored group and one that is being replaced.

use super::{RestoreReport, Restorer, group::GroupPlan};
use crate::{
    BackupError, Result,
    archive::{logical_identity, tenant_prefix},
    capture::poll_node,
    nodes,
};
use futures::future::join_all;
use quorate_proto::v1::{FollowCursor, Group, follow_response::Part};
use quorate_types::Level;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The evidence that a live group uses messages, from weakest to strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MessageUse {
    /// No replica reported its state.
    Possible,
    Confirmed,
}

/// The groups of one tenant that start together.
pub(super) struct JointStart {
    members: BTreeSet<String>,
    /// The members that are paused only until all exist.
    waiting: Vec<String>,
}

/// A group that an earlier run restored.
pub(super) struct SkippedGroup {
    pub(super) plan: GroupPlan,
    pub(super) is_paused: bool,
}

impl JointStart {
    /// Pauses those of a tenant's `plans` that use messages. With `replaces_senders` it pauses all, because any group
    /// can receive a message.
    pub(super) fn plan(
        plans: &mut [GroupPlan],
        skipped: &[SkippedGroup],
        replaces_senders: bool,
        warnings: &mut Vec<String>,
    ) -> Self {
        let is_member = |plan: &GroupPlan| replaces_senders || plan.selection.uses_messages();
        let mut members: Vec<_> = plans.iter().filter(|plan| is_member(plan)).collect();
        let has_imports = !members.is_empty();
        for SkippedGroup { plan, is_paused } in skipped {
            let name = &plan.name;
            match (has_imports && is_member(plan), is_paused) {
                (true, true) => members.push(plan),
                (true, false) => warnings.push(format!(
                    "{name} has run since its restore, so its messages may not match those of the groups restored now"
                )),
                // Either an earlier run or an operator paused it, so it is not resumed.
                (false, true) if !plan.paused => warnings.push(format!(
                    "{name} is paused; run `quorate group resume {name}`, and resume its tenant if that is paused"
                )),
                (false, _) => {}
            }
        }
        let waiting = members.iter().filter(|plan| !plan.paused).map(|plan| plan.name.to_string()).collect();
        let members: BTreeSet<_> = members.iter().map(|plan| plan.name.to_string()).collect();
        let imported = plans.iter().map(|plan| plan.name.to_string());
        let restored_with: Arc<BTreeSet<_>> = Arc::new(imported.chain(members.iter().cloned()).collect());
        for plan in plans {
            plan.paused |= is_member(plan);
            plan.restored_with = restored_with.clone();
        }
        Self { members, waiting }
    }

    /// Adds the groups of `tenant` that failed in planning, so that the others do not start without them.
    pub(super) fn add_failed(&mut self, tenant: &str, failed: &[(String, BackupError)]) {
        let names = failed.iter().map(|(name, _)| name);
        self.members.extend(names.filter(|name| tenant_prefix(name) == tenant).cloned());
    }
}

impl Restorer {
    /// Returns the names of the live `groups` that may use messages, which their backups need not show.
    pub(super) async fn groups_using_messages<'a>(
        &self,
        groups: &'a [Group],
    ) -> BTreeMap<&'a str, MessageUse> {
        let mut senders = BTreeMap::new();
        let Some(first) = groups.first() else { return senders };
        if self.read_level(tenant_prefix(&first.name)).await.is_ok_and(|level| level < Level::RELEASE_0_4) {
            return senders;
        }
        let mut hosted = BTreeMap::<_, Vec<_>>::new();
        for group in groups {
            for member in &group.members {
                hosted
                    .entry(member.node)
                    .or_default()
                    .push(FollowCursor { group: group.id, ..Default::default() });
            }
        }
        let polls = self.nodes.iter().filter(|node| node.reachable).filter_map(|node| {
            Some(poll_node(
                &self.client,
                nodes::address(node, &self.nodes, self.client.addresses()),
                hosted.get(&node.id)?,
                "",
            ))
        });
        let mut using = BTreeMap::new();
        for response in join_all(polls).await.into_iter().flat_map(Result::unwrap_or_default) {
            if matches!(response.part, Some(Part::Applied(_))) {
                *using.entry(response.group).or_insert(false) |= response.uses_messages;
            }
        }
        for group in groups.iter().filter(|group| !group.members.is_empty()) {
            let Some((name, _)) = logical_identity(group) else { continue };
            match using.get(&group.id) {
                Some(true) => _ = senders.insert(name, MessageUse::Confirmed),
                Some(false) => {}
                None => _ = senders.entry(name).or_insert(MessageUse::Possible),
            }
        }
        senders
    }

    /// Resumes the groups, unless one of them failed. Not cancellable, because a later run would leave the rest paused.
    pub(super) async fn start_jointly(
        &self,
        JointStart { members, mut waiting }: JointStart,
        report: &mut RestoreReport,
    ) {
        for restored in &mut report.groups {
            restored.starts_jointly |= members.contains(&restored.group.name);
        }
        let failed: BTreeSet<_> = report.failed.iter().map(|(name, _)| name).collect();
        waiting.retain(|name| !failed.contains(name));
        if let Some(missing) = members.iter().find(|name| failed.contains(name))
            && !waiting.is_empty()
        {
            report.warnings.push(format!(
                "these groups stay paused, because they may exchange messages with {missing}: {}; restore that \
                 group, and then run `quorate group resume` for each that is still paused",
                waiting.join(", ")
            ));
            return;
        }
        for name in waiting {
            if let Err(error) = self.resume(&name, report).await {
                let error = error.context(format!("{name} is restored, but may still be paused"));
                report
                    .failed
                    .push((name.clone(), error.with_remedy(format!("run `quorate group resume {name}`"))));
            }
        }
    }

    async fn resume(&self, name: &str, report: &mut RestoreReport) -> Result<()> {
        self.client.pause_group(name, false).await?;
        if let Some(restored) = report.groups.iter_mut().find(|restored| restored.group.name == name) {
            // Its tenant may be paused too.
            restored.group.paused =
                self.client.describe_group(name).await?.group.is_some_and(|group| group.paused);
        }
        Ok(())
    }
}
