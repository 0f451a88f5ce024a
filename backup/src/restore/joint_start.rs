//! Keeps restored groups that may exchange messages paused until all of them exist.
//!
//! A paused group neither sends nor receives, and a deleted one does not send. No message therefore passes between a
//! restored group and one that is being replaced.

use super::{RestoreReport, Restorer, group::GroupPlan};
use crate::{BackupError, Result, nodes};
use futures::future::join_all;
use quorate_proto::v1::{FollowCursor, FollowRequest, Group};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::timeout;

/// The maximum number of groups that one request asks about.
const POLLED_GROUPS_MAX: usize = 1_000;
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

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
        for SkippedGroup { plan, is_paused } in skipped.iter().filter(|skipped| is_member(&skipped.plan)) {
            let name = &plan.name;
            match (has_imports, is_paused) {
                (true, true) => members.push(plan),
                (true, false) => warnings.push(format!("{name} has run since its restore, so its messages may not match those of the groups restored now")),
                // An operator may have paused it since.
                (false, true) if !plan.paused => warnings.push(format!("{name} is paused; to start it, run `quorate group resume {name}`")),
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
}

impl Restorer {
    /// Returns the tenants in which one of the live `groups` uses messages, which its backup need not show.
    pub(super) async fn tenants_using_messages<'a>(&self, groups: &'a [Group]) -> BTreeSet<&'a str> {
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
            Some(self.poll_messages(
                nodes::address(node, &self.nodes, self.client.addresses()),
                hosted.get(&node.id)?,
            ))
        });
        let mut using = BTreeMap::new();
        for (group, uses_messages) in join_all(polls).await.into_iter().flatten() {
            *using.entry(group).or_insert(false) |= uses_messages;
        }
        // A group of which no node responded may use messages too.
        let groups =
            groups.iter().filter(|group| !group.members.is_empty() && using.get(&group.id) != Some(&false));
        groups.filter_map(|group| group.name.split('/').next()).collect()
    }

    /// Returns whether each group uses messages, as far as the node responds.
    async fn poll_messages(&self, address: &str, cursors: &[FollowCursor]) -> Vec<(u64, bool)> {
        let mut using = Vec::new();
        for cursors in cursors.chunks(POLLED_GROUPS_MAX) {
            let poll = async {
                let request = FollowRequest { holder: String::new(), cursors: cursors.to_vec() };
                let mut responses = self.client.follow_logs_at(address, request).await?;
                while let Some(response) = responses.next().await? {
                    using.push((response.group, response.uses_messages));
                }
                Ok::<_, BackupError>(())
            };
            if !matches!(timeout(POLL_TIMEOUT, poll).await, Ok(Ok(()))) {
                break;
            }
        }
        using
    }

    /// Resumes the groups, unless one of them failed. Not cancellable, because a later run would leave the rest paused.
    pub(super) async fn start_jointly(
        &self,
        JointStart { members, mut waiting }: JointStart,
        report: &mut RestoreReport,
    ) {
        let failed: BTreeSet<_> = report.failed.iter().map(|(name, _)| name).collect();
        waiting.retain(|name| !failed.contains(name));
        if let Some(missing) = members.iter().find(|name| failed.contains(name))
            && !waiting.is_empty()
        {
            report.warnings.push(format!(
                "these groups stay paused, because they may exchange messages with {missing}: {}; repeat the restore, \
                 or start them with `quorate group resume`",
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
