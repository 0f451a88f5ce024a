//! The live scenario, in which end users follow the counters of the ranges scenario with live queries.
//!
//! Each answer names its user, and users choose the same idempotency keys for the same commands. An operator deletes
//! and replaces their issuer. Whenever a replica has no rerun pending, its last answers must equal fresh queries, and
//! once the faults end, they must equal the model.

mod budgets;
mod freshness;
mod hosting;
mod subscribers;
mod users;

pub(crate) use freshness::{CatalogRead, NodeAccess};
pub(crate) use hosting::LiveHost;
pub(super) use users::attributed;

use super::{KEYS, clients::CLIENTS, key};
use crate::{Scenario, cluster::Simulation};
use bytes::Bytes;
use quorate_consensus::RequestId;
use quorate_node::quotas::UserRequest;
use quorate_types::Caller;
use std::{collections::BTreeMap, time::Duration};

const SUBSCRIBERS: usize = 6;
/// The number of keys that clients use at a time.
const ACTIVE_KEYS: u64 = 3;
/// Coprime to [`KEYS`], so that the active keys are spread over the ranges.
const KEY_STRIDE: u64 = 7;

/// The state of the scenario. Other scenarios leave it unused.
#[derive(Default)]
pub(super) struct Live {
    subscribers: [subscribers::Subscriber; SUBSCRIBERS],
    /// The number of commands that each client has sent to each key as an end user.
    commands: [BTreeMap<String, u64>; CLIENTS],
    /// The first user who sent each command, for [`crate::Bug::KeyWithoutUser`].
    first_senders: BTreeMap<Bytes, Caller>,
    /// A login for each issuer so far, and the virtual time at which that issuer was removed.
    issuers: Vec<(users::Login, Option<Duration>)>,
    /// The commands in flight that count against their users' budgets.
    requests: BTreeMap<RequestId, UserRequest>,
}

impl Simulation {
    pub(crate) fn has_live(&self) -> bool {
        self.settings.scenario == Scenario::Live
    }

    pub(super) fn tick_live(&mut self) {
        self.run_issuer_action();
        self.plan.node_ids().for_each(|node| self.refresh_permissions(node));
        let Some(sharded) = self.ranges.sharded() else { return };
        (0..SUBSCRIBERS).for_each(|index| self.run_subscriber(index, &sharded));
    }

    /// Returns a key that is active `ahead_secs` from now. One key takes over from another every second, so that a
    /// stream can see a key's first and last changes.
    pub(super) fn draw_active_key(&mut self, ahead_secs: u64) -> String {
        key((self.now.as_secs() + ahead_secs + self.ranges.random.below(ACTIVE_KEYS)) * KEY_STRIDE % KEYS)
    }
}
