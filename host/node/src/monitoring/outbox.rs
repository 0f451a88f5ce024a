//! Summarizes pending messages, decides when they are a problem, and provides the remedy for each obstacle.

use super::HealthIssue;
use quorate_replica::{CLIENT_FILL_PERCENT_MAX, Obstacle, tables::Outbox};
use quorate_types::{Destination, GroupName};
use std::collections::BTreeMap;

/// The age at which a pending message is a problem. Elections, restarts and splits delay messages for less.
const OVERDUE_AGE_MS: u64 = 60_000;

/// The pending messages to one destination, from one range or from several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BacklogStatus {
    pub messages: u64,
    pub bytes: u64,
    /// The age of the oldest message.
    pub age_ms: u64,
    pub obstacle: Option<Obstacle>,
}

impl BacklogStatus {
    /// Adds another range's backlog. If both have an obstacle, that of the older one stays.
    pub fn merge(&mut self, other: Self) {
        let (older, newer) = if other.age_ms > self.age_ms { (other, *self) } else { (*self, other) };
        *self = Self {
            messages: older.messages.saturating_add(newer.messages),
            bytes: older.bytes.saturating_add(newer.bytes),
            age_ms: older.age_ms,
            obstacle: older.obstacle.or(newer.obstacle),
        };
    }
}

/// Returns each destination with its backlog. `obstacles` are those that the range's courier last reported.
pub fn backlog_statuses<'a>(
    outbox: &'a Outbox,
    obstacles: &'a BTreeMap<String, Obstacle>,
    wall_ms: u64,
) -> impl Iterator<Item = (&'a str, BacklogStatus)> {
    outbox.backlogs().map(move |backlog| {
        // The courier may not have seen the latest hold or release yet.
        let reported =
            obstacles.get(backlog.destination).copied().filter(|obstacle| *obstacle != Obstacle::Held);
        let obstacle = if outbox.is_held() { Some(Obstacle::Held) } else { reported };
        let age_ms = wall_ms.saturating_sub(backlog.oldest_ms);
        (
            backlog.destination,
            BacklogStatus { messages: backlog.messages, bytes: backlog.bytes, age_ms, obstacle },
        )
    })
}

/// A leader's summary of its outbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutboxReport {
    /// The age of the oldest message.
    pub age_ms: u64,
    /// Whether clients' commands cannot send to at least one destination.
    pub refuses_clients: bool,
    pub holds_timers: bool,
    /// The obstacle of the largest backlog if clients are refused, and otherwise that of the oldest.
    pub obstacle: Option<Obstacle>,
}

impl OutboxReport {
    /// Returns `None` for an empty outbox.
    #[must_use]
    pub fn new(outbox: &Outbox, obstacles: &BTreeMap<String, Obstacle>, wall_ms: u64) -> Option<Self> {
        let backlogs = || backlog_statuses(outbox, obstacles, wall_ms);
        let (_, oldest) = backlogs().max_by_key(|(_, backlog)| backlog.age_ms)?;
        let (destination, largest) = backlogs().max_by_key(|(_, backlog)| backlog.bytes)?;
        let refuses_clients = outbox.fill_percent(Some(destination)) >= CLIENT_FILL_PERCENT_MAX;
        let obstacle = if refuses_clients { largest.obstacle } else { oldest.obstacle };
        Some(Self { age_ms: oldest.age_ms, refuses_clients, holds_timers: outbox.is_full(), obstacle })
    }

    /// Returns the most severe issue, if there is any.
    pub(super) fn issue(self) -> Option<HealthIssue> {
        let Self { age_ms, refuses_clients, holds_timers, obstacle } = self;
        if refuses_clients {
            return Some(HealthIssue::OutboxFull { holds_timers, obstacle });
        }
        (age_ms >= OVERDUE_AGE_MS).then_some(HealthIssue::OutboxBacklog(obstacle))
    }
}

/// Completes the description of an outbox's problem, and returns it with its remedy. Neither names the destination,
/// because problems never quote a plugin.
pub(super) fn describe(name: &GroupName, state: &str, obstacle: Option<Obstacle>) -> (String, String) {
    let sender = name.logical();
    let Some(obstacle) = obstacle else {
        let remedy = format!(
            "Find the receiver with `quorate group outbox {sender}`. Send it fewer messages, or give it more ranges."
        );
        return (state.to_owned(), remedy);
    };
    let remedy = sender_remedy(obstacle, &sender)
        .unwrap_or_else(|| format!("Find the receiver and its remedy with `quorate group outbox {sender}`."));
    let cause = match obstacle {
        Obstacle::NoSuchGroup => "the receiver does not exist".to_owned(),
        _ => obstacle.to_string(),
    };
    (format!("{state}: {cause}"), remedy)
}

/// Returns the remedy, if it is the same for all destinations.
fn sender_remedy(obstacle: Obstacle, sender: &GroupName) -> Option<String> {
    Some(match obstacle {
        Obstacle::Held => {
            format!("Run `quorate group outbox {sender} --release` when the messages may be delivered.")
        }
        Obstacle::SenderPaused => {
            format!("Run `quorate group resume {sender}`. If its tenant is paused, resume that too.")
        }
        Obstacle::SenderBlocked => {
            format!(
                "Resolve the other problems of {sender} and its tenant, which `quorate cluster problems` lists."
            )
        }
        Obstacle::AnswerFailed => {
            format!(
                "Find the cause with `quorate group logs {sender}`. Raise the limit that it names, or upgrade to a corrected plugin."
            )
        }
        _ => return None,
    })
}

/// Returns the remedy for messages that wait. `sender` names a whole group.
#[must_use]
pub fn obstacle_remedy(obstacle: Obstacle, sender: &GroupName, destination: &str) -> String {
    let parsed = Destination::parse(destination);
    let (tenant, name) = match parsed {
        Ok(Destination::Group { tenant, name }) => (tenant.unwrap_or(sender.tenant()), name),
        Ok(Destination::Endpoint(name)) => (sender.tenant(), name),
        Err(_) => (sender.tenant(), destination),
    };
    let receiver = format!("{tenant}/{name}");
    let or_drop = format!(
        "If the name is wrong, run `quorate group outbox {sender} --drop {destination} --accept-loss`."
    );
    sender_remedy(obstacle, sender).unwrap_or_else(|| match obstacle {
        Obstacle::NoSuchGroup => format!("Create, undelete or restore {receiver}. {or_drop}"),
        Obstacle::NotAllowed => {
            format!("Ask an admin of {tenant} to run `quorate tenant allow --from {sender} --to {receiver}`. {or_drop}")
        }
        Obstacle::NoGateway => format!(
            "Start a gateway whose file has the endpoint {receiver}. If one runs, check in its log that every node \
             accepts it. {or_drop}"
        ),
        Obstacle::EndpointFailing => format!("Find the cause in the log of the gateway that serves {receiver}."),
        Obstacle::QuotaFull => {
            format!("Find the quota with `quorate tenant describe {tenant}`. Reduce the usage, or raise the quota.")
        }
        Obstacle::Throttled if matches!(parsed, Ok(Destination::Endpoint(_))) => {
            format!("Check the rate quotas with `quorate tenant describe {tenant}`. Raise them, or make fewer calls.")
        }
        Obstacle::Paused => format!("Run `quorate group resume {receiver}`. If its tenant is paused, resume that too."),
        Obstacle::Frozen => format!(
            "Find the cause with `quorate group logs {receiver}`, and then run `quorate group unfreeze {receiver}`."
        ),
        Obstacle::StreamFull => {
            format!("Find the slowest consumer with `quorate consumer list {receiver}`, and restart or delete it.")
        }
        Obstacle::Moving => format!("Wait. If this lasts, find the cause with `quorate group ranges {receiver}`."),
        Obstacle::Throttled => format!(
            "Check the rate quotas with `quorate tenant describe {tenant}`. Raise them, send fewer messages, or give \
             {receiver} more ranges."
        ),
        Obstacle::InboxFull => format!(
            "Wait. If this lasts, resolve the problems of {receiver} and of the groups that send to it, which \
             `quorate cluster problems` lists."
        ),
        _ => format!("Wait. If this lasts, resolve the problems of {receiver}, which `quorate cluster problems` lists."),
    })
}
