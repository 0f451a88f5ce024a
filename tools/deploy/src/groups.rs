//! Operations on one group that deployments share with the commands of `quorate group`.

use quorate_client::{Client, DescribeGroupResponse, Group, ReconfigureGroupRequest};
use quorate_command::{failure::Failure, output::time};
use quorate_proto::{
    errors, reason,
    v1::{GroupPhase, Upgrade},
};
use quorate_types::GroupName;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The first interval for polling a change in progress. It is short because `quorate dev` waits on every save.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// Between those bounds, the interval is the time waited so far, divided by this number.
const POLL_INTERVAL_DIVISOR: u32 = 50;

/// Returns the names of a sharded group's ranges, or the group's own name if it is not sharded.
pub async fn range_names(client: &Client, name: &GroupName) -> Result<Vec<String>, Failure> {
    let name = name.to_string();
    // Ignore errors here. The caller's own request will report them, and that is the request that the audit
    // log should show.
    let group = client.describe_group(&name).await.ok().and_then(|described| described.group);
    if group.is_none_or(|group| group.sharding.is_none()) {
        return Ok(vec![name]);
    }
    Ok(client.list_ranges(&name, false).await?.ranges.into_iter().map(|range| range.name).collect())
}

/// Requests the change and waits for its outcome. Returns `None` if the group already has the settings.
/// With `no_wait`, it waits only until the change is listed.
pub async fn reconfigure(
    client: &Client,
    request: &ReconfigureGroupRequest,
    no_wait: bool,
) -> Result<Option<Upgrade>, Failure> {
    let name = &request.name;
    let number = client.reconfigure_group(request.clone()).await?.number;
    if number == 0 {
        return Ok(None);
    }
    // The reconfiguration is not listed until the responding node has applied the request.
    let is_done = |upgrade: &Upgrade| upgrade.number == number && (no_wait || upgrade.outcome.is_some());
    let described = describe_until(client, name, "the reconfiguration", |described| {
        described.upgrades.iter().any(is_done)
    })
    .await?;
    let found = described.upgrades.into_iter().find(is_done);
    let outcome = found.as_ref().and_then(|found| found.outcome.as_ref());
    if let Some(failed) = outcome.filter(|outcome| !outcome.failure.is_empty()) {
        let kind = errors::RECONFIGURATION_FAILED;
        let message = if described.group.is_some_and(|group| group.sharding.is_some()) {
            format!(
                "some ranges of {name} may have the new settings; to undo that, set the previous values: {}",
                failed.failure
            )
        } else {
            format!("{name} keeps its settings: {}", failed.failure)
        };
        let remedy = if request.limits.as_ref().is_some_and(|limits| limits.event_retention_ms == Some(0)) {
            format!(
                "remove each consumer that `quorate consumer list {name}` shows with `quorate consumer delete`"
            )
        } else {
            kind.remedy.to_owned()
        };
        return Err(Failure::new(kind.reason, message).remedy(remedy));
    }
    Ok(found)
}

/// Describes a group until `is_done` accepts the description. If the client's deadline passes first, the error says
/// that `change` is still in progress.
pub(crate) async fn describe_until(
    client: &Client,
    name: &str,
    change: &str,
    is_done: impl Fn(&DescribeGroupResponse) -> bool,
) -> Result<DescribeGroupResponse, Failure> {
    let started = Instant::now();
    loop {
        let described = client.describe_group(name).await?;
        if is_done(&described) {
            return Ok(described);
        }
        if started.elapsed() >= client.config().deadline {
            let kind = errors::UPGRADE_UNDER_WAY;
            let message =
                format!("{change} of {name} is still in progress, and continues without this command");
            return Err(Failure::new(kind.reason, message).remedy(kind.remedy.replace("GROUP", name)));
        }
        sleep((started.elapsed() / POLL_INTERVAL_DIVISOR).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)).await;
    }
}

/// Returns the newest retained group or unfinished import that has this name, unless a group in service has it.
pub fn newest_detached<'a>(listed: &'a [Group], name: &GroupName) -> Option<&'a Group> {
    let namesakes =
        listed.iter().filter(|group| group.name.parse::<GroupName>().is_ok_and(|own| own.base() == *name));
    let is_free = namesakes.clone().all(|group| group.phase() != GroupPhase::Unspecified);
    namesakes.max_by_key(|group| group.id).filter(|_| is_free)
}

pub fn recreation_refused(name: &GroupName, detached: &Group) -> Failure {
    let other = &detached.name;
    if detached.phase() == GroupPhase::Importing {
        return Failure::new(
            reason::CHANGE_IN_PROGRESS,
            format!("cannot create {name}: it is being restored or forked as {other}"),
        )
        .cause("an empty group would take its name, and receive its messages")
        .remedy(format!("wait for that to finish, or cancel it with `quorate group delete {other}`"));
    }
    let until = time(detached.expires_ms);
    Failure::new(
        reason::INVALID_ARGUMENT,
        format!("cannot create {name}: it was deleted, and is retained as {other} until {until}"),
    )
    .cause(recreation_warning(detached))
    .remedy(format!(
        "run `quorate group undelete {name}`, or add --recreate-deleted to start with an empty group"
    ))
}

pub(crate) fn recreation_warning(deleted: &Group) -> String {
    format!("an empty group receives the messages for {}, which then cannot be undeleted", deleted.name)
}
