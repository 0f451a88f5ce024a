//! Selects the messages that a new group inherits.

use super::{Restorer, group::GroupPlan, joint_start::MessageUse, report::list_names};
use crate::{
    Result,
    archive::{RestorePoint, logical_identity},
    plan::HistoryPart,
};
use quorate_proto::v1::ExportCatalogRequest;
use quorate_replica::tables::Messages;
use quorate_types::{Destination, GroupName, Level};
use std::collections::BTreeSet;

/// A part of every component that can send messages.
const OUTBOX_IMPORT: &[u8] = b"quorate:machine/outbox@";

/// Whether a plugin appears to import the outbox. Only a warning depends on this, so a false match is harmless.
pub(super) fn can_send(component: &[u8]) -> bool {
    component.windows(OUTBOX_IMPORT.len()).any(|window| window == OUTBOX_IMPORT)
}

/// Returns the tables that the new group gets in place of `source`.
fn inherited(plan: &GroupPlan, point: &RestorePoint, source: &Messages) -> Messages {
    if plan.name == point.history.id.name.logical() {
        source.clone()
    } else if keeps_messages(plan, point) {
        source.for_other_tenant()
    } else {
        source.for_fork()
    }
}

/// Messages that name groups without their tenant stay valid in a restore that changes only the tenant.
fn keeps_messages(plan: &GroupPlan, point: &RestorePoint) -> bool {
    !plan.is_forked_copy && plan.name.name() == point.history.id.name.logical().name()
}

/// Describes what the restore means for the messages of one group or range.
pub(super) fn warnings(
    plan: &GroupPlan,
    point: &RestorePoint,
    source: &Messages,
    can_send: bool,
    owns_keys: bool,
) -> Vec<String> {
    let (name, mut warnings) = (&plan.name, Vec::new());
    if source.is_used() && !point.history.uses_messages {
        warnings.push(format!(
            "the archive has lost {}, so the group's messages were not checked for a consistent cut",
            point.history.id.object(HistoryPart::MessagesFlag)
        ));
    }
    if keeps_messages(plan, point) {
        let is_same_tenant = name.tenant() == point.history.id.name.tenant();
        // Endpoints and other tenants' groups are never part of a cut.
        let own_group = |destination| match Destination::parse(destination) {
            Ok(Destination::Group { tenant, name: group }) => {
                tenant.is_none_or(|tenant| is_same_tenant && tenant == name.tenant()).then_some(group)
            }
            _ => None,
        };
        if source.outbox.backlogs().any(|backlog| own_group(backlog.destination).is_none()) {
            let warning = if is_same_tenant {
                "pending HTTP calls and messages to other tenants are outside the consistent cut, and are sent again, \
                 even if they were dropped after the backup"
            } else {
                "the copy does not deliver pending messages whose destination has a tenant or is an endpoint; they \
                 get the outcome `unknown`"
            };
            warnings.push(warning.to_owned());
        }
        let destinations = source.outbox.backlogs().filter_map(|backlog| own_group(backlog.destination));
        let partners: BTreeSet<_> =
            source.causes().map(|cause| &*cause.partner).chain(destinations).collect();
        for partner in partners.into_iter().filter(|partner| *partner != name.name()) {
            let partner = format!("{}/{partner}", name.tenant());
            if !plan.restored_with.contains(&partner) {
                warnings.push(format!(
                    "it exchanges messages with {partner}, which is not restored with it; a message can have its \
                     effect in only one of them"
                ));
            }
        }
    } else if !source.outbox.is_empty() {
        warnings.push(
            "the copy does not deliver the source's pending messages; they get the outcome `unknown`"
                .to_owned(),
        );
    }
    if inherited(plan, point, source).received_count() < source.received_count() {
        warnings.push(
            "the copy drops the outcomes of received messages; if it later takes the source's name, a message that \
             is still pending at its sender can run twice"
                .to_owned(),
        );
    }
    warnings.extend(can_send.then(|| repeated_calls_warning(plan, point)));
    // A release does not reach a range that a merge has emptied, so its hold means nothing.
    if owns_keys && (can_send || !source.outbox.is_empty()) && inherited(plan, point, source).outbox.is_held()
    {
        warnings.push(format!(
            "the outbox is held; to let the group send, run `quorate group outbox {name} --release`"
        ));
    }
    warnings
}

/// Warns about the live `senders` of a tenant that its restore leaves as they are, such as those created after the backup.
pub(super) fn outsiders_warning<'a>(
    senders: impl Iterator<Item = &'a str>,
    selected: &[GroupPlan],
) -> Option<String> {
    let mut outsiders: BTreeSet<_> = senders.map(str::to_owned).collect();
    for plan in selected {
        outsiders.remove(&plan.name.to_string());
    }
    (!outsiders.is_empty()).then(|| {
        format!(
            "these groups were not restored, and may keep the effects of messages that the restored groups have \
             forgotten: {}; check them before you let clients use the tenant",
            list_names(outsiders)
        )
    })
}

/// The state does not show which calls were made after it, so every plugin that can send gets the warning.
fn repeated_calls_warning(plan: &GroupPlan, point: &RestorePoint) -> String {
    let (name, source) = (&plan.name, point.history.id.name.logical());
    let risk = if *name == source {
        format!(
            "those made after the restored point can be made again, with new idempotency keys unless the plugin sets \
             its own; to prevent that, keep the gateways stopped while the groups run, and drop the calls that \
             `quorate group outbox {name}` lists until no repeated message or timer is left; a hold only postpones them"
        )
    } else if name.tenant() == source.tenant() {
        "once released, the copy can repeat those of its source, with new idempotency keys unless the plugin sets its own".to_owned()
    } else {
        "once released, the copy can repeat those of its source, with new idempotency keys in this tenant"
            .to_owned()
    };
    format!("the plugin may make HTTP calls; {risk}")
}

impl Restorer {
    /// Warns before the first such group is imported, because the report comes only when the groups already run.
    pub(super) fn announce_repeated_calls(&self, plan: &GroupPlan) {
        if !self.options.paused {
            self.calls_warning.call_once(|| {
                self.progress.warn(format!(
                    "{} can repeat HTTP calls as soon as it runs; to review them first, interrupt this command, stop \
                     the gateways of its endpoints, and repeat it",
                    plan.name
                ));
            });
        }
    }

    /// Warns about a group that is replaced alone, because its backup does not show the partners that it gained later.
    pub(super) async fn later_messages_warning(&self, name: &GroupName) -> Option<String> {
        if !self.options.replace {
            return None;
        }
        let (tenant, text) = (name.tenant(), name.to_string());
        let mut ranges = self.client.list_groups_and_ranges(Some(tenant), false).await.ok()?;
        ranges.retain(|range| logical_identity(range).is_some_and(|(owner, _)| owner == text));
        let has = match self.groups_using_messages(&ranges).await.get(&*text)? {
            MessageUse::Confirmed => "has",
            MessageUse::Possible => "may have",
        };
        Some(format!(
            "the replaced group {has} used messages or HTTP calls; if it exchanged messages with other groups after the \
             restored point, they keep their effects there, unless you restore with --tenant {tenant} --replace"
        ))
    }

    /// Returns the tables to upload. Call it after the import has begun, when a new cluster has reached its level.
    pub(super) async fn inherit_messages(
        &self,
        plan: &GroupPlan,
        point: &RestorePoint,
        source: &Messages,
    ) -> Result<Messages> {
        let messages = inherited(plan, point, source);
        if messages.is_used() || messages == Messages::default() {
            return Ok(messages);
        }
        // Only a hold remains. A cluster that is not finalized cannot store it, but its groups cannot send either.
        let level = self.level.get_or_try_init(|| self.read_level(plan.name.tenant())).await?;
        Ok(if *level >= Level::RELEASE_0_4 { messages } else { Messages::default() })
    }

    /// Reads the target cluster's current level, through a `tenant` that the caller may access.
    pub(super) async fn read_level(&self, tenant: &str) -> Result<Level> {
        let request = ExportCatalogRequest { tenant: tenant.to_owned(), ..Default::default() };
        Ok(Level(self.client.export_catalog(request).await?.level))
    }
}
