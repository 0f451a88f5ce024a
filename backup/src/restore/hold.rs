//! Carries the hold of a replaced group's outbox over to the new group.

use super::{Restorer, group::GroupPlan};
use crate::{Result, replay::ImportableState};
use quorate_proto::reason;
use quorate_types::Level;
use std::{mem, time::Duration};
use tokio::time::{Instant, sleep};

/// How long a replaced group may take to report its hold, which covers an election.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What is known about the outbox of the group that an import replaces.
#[derive(Clone, Copy)]
pub(super) enum ReplacedOutbox {
    /// The outbox is released, or no group is replaced.
    NotHeld,
    Held,
    Unknown,
}

impl ReplacedOutbox {
    /// Holds the new outbox if the old one is known to be held. A recovery from an outage must not stop all messages.
    pub(super) fn apply(self, plan: &GroupPlan, state: &mut ImportableState, warnings: &mut Vec<String>) {
        let (messages, name) = (&mut state.summary.tables.messages, &plan.name);
        match self {
            _ if messages.outbox.is_held() => {}
            Self::NotHeld => {}
            Self::Held => {
                *messages = mem::take(messages).held();
                warnings.push(format!(
                    "the outbox is held, because that of the replaced group was; to let the group send, run \
                     `quorate group outbox {name} --release`"
                ));
            }
            Self::Unknown => warnings.push(format!(
                "the replaced group did not report whether its outbox was held; if it was, run \
                 `quorate group outbox {name} --hold`"
            )),
        }
    }
}

impl Restorer {
    /// Asks the replaced group about its hold. Call it after the import has begun, when a new cluster has reached its
    /// level.
    pub(super) async fn replaced_outbox(&self, plan: &GroupPlan) -> Result<ReplacedOutbox> {
        if !self.options.replace
            || *self.level.get_or_try_init(|| self.read_level(plan.name.tenant())).await? < Level::RELEASE_0_4
        {
            return Ok(ReplacedOutbox::NotHeld);
        }
        let started_at = Instant::now();
        while started_at.elapsed() < RESPONSE_TIMEOUT {
            match self.client.outbox(&plan.name.to_string()).await {
                Ok(outbox) if outbox.held_ranges > 0 => return Ok(ReplacedOutbox::Held),
                // A confirmed hold has reached every range.
                Ok(outbox) if outbox.ranges > 0 => return Ok(ReplacedOutbox::NotHeld),
                Ok(_) => sleep(POLL_INTERVAL).await,
                Err(error) if error.reason == reason::GROUP_NOT_FOUND => return Ok(ReplacedOutbox::NotHeld),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(ReplacedOutbox::Unknown)
    }
}
