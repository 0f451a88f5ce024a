//! Refuses an upgrade or a rollback to a version that cannot run the group's pending calls.

use crate::cli::{
    failure::Failure,
    output::{count, note},
    typed::{compatibility, pending::PendingCalls},
};
use quorate_client::{Client, Group, MachineKind};
use quorate_proto::{errors, reason, v1::ExportCatalogRequest};
use quorate_schema::{MethodKind, broken_scheduled_methods};
use quorate_types::{GroupName, PluginReference};
use std::collections::BTreeMap;

/// Checks an upgrade to `target`, or without one, a rollback. If the check itself fails, it only warns, because the
/// change may be what repairs the group. For the same reason, it skips a single range.
pub(super) async fn check(
    client: &Client,
    name: &GroupName,
    target: Option<&PluginReference>,
) -> Result<(), Failure> {
    let group = client.describe_group(&name.to_string()).await.ok().and_then(|described| described.group);
    let Some(group) = group.filter(|group| group.kind() == MachineKind::Store && name.range_id().is_none())
    else {
        return Ok(());
    };
    match stranded(client, name, &group, target).await {
        Ok(lines) if !lines.is_empty() => {
            let version = target.map_or_else(|| "the previous version".to_owned(), ToString::to_string);
            let message = format!("{version} has breaking changes for the pending calls of {name}");
            let failure = Failure::new(reason::CALLS_PENDING, message).cause(lines.join("\n"));
            return Err(failure.remedy(errors::CALLS_PENDING.remedy));
        }
        // The change itself reports these two errors.
        Err(failure)
            if ![reason::PLUGIN_NOT_FOUND, reason::PERMISSION_DENIED].contains(&&*failure.reason) =>
        {
            note(&format!("warning: the pending calls were not checked: {}", failure.message));
        }
        _ => {}
    }
    Ok(())
}

/// Describes each breaking change that affects pending work.
async fn stranded(
    client: &Client,
    name: &GroupName,
    group: &Group,
    target: Option<&PluginReference>,
) -> Result<Vec<String>, Failure> {
    let Some(old) = compatibility::running(client, name).await?.filter(|old| !old.scheduled.is_empty())
    else {
        return Ok(Vec::new());
    };
    // A message becomes a call when its outcome arrives, so this order misses none.
    let messages: u64 =
        client.outbox(&group.name).await?.backlogs.iter().map(|backlog| backlog.messages).sum();
    let mut scan = PendingCalls::new(client, name, None);
    let mut page = scan.next_page().await?;
    // Describing the other version compiles it, which is slow.
    if messages == 0 && page.is_none() {
        return Ok(Vec::new());
    }
    let target = match target {
        Some(target) => Some(target.clone()),
        None => rollback_target(client, name, group.id).await?,
    };
    let Some(target) = target else { return Ok(Vec::new()) };
    let new = compatibility::candidate(client, name, &target).await?;
    let broken = broken_scheduled_methods(&old, new.as_ref());
    let mut calls = BTreeMap::<String, u64>::new();
    while let Some(found) = page.filter(|_| !broken.is_empty()) {
        for call in found {
            *calls.entry(call.method).or_default() += 1;
        }
        page = scan.next_page().await?;
    }
    let lines = broken.into_iter().filter_map(|(method, change)| match calls.get(&method.name) {
        Some(calls) => Some(format!("{change} ({})", count(*calls, "call", "calls"))),
        None => (method.kind == MethodKind::Callback && messages > 0).then(|| {
            format!("{change} ({} may name it)", count(messages, "pending message", "pending messages"))
        }),
    });
    Ok(lines.collect())
}

/// Reads the catalog, because a group's history lacks the versions that it inherited in a restore.
async fn rollback_target(
    client: &Client,
    name: &GroupName,
    id: u64,
) -> Result<Option<PluginReference>, Failure> {
    let request = ExportCatalogRequest { tenant: name.tenant().to_owned(), ..Default::default() };
    let versions =
        client.export_catalog(request).await?.versions.into_iter().find(|versions| versions.group == id);
    // The last version is the running one.
    Ok(versions.and_then(|versions| versions.plugins.iter().nth_back(1)?.reference.parse().ok()))
}
