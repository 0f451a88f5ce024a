//! Checks that a healed cluster delivers all messages, comes to rest, and has lost no money.

use super::{BANKS, ENDPOINT, MISSING_BANK, account_key};
use crate::{
    checks::Invariant,
    cluster::Simulation,
    ranges::{KEYS, stages::CheckResult},
};
use quorate_replica::{MessageAction, ports::Outcome};
use std::{collections::BTreeMap, time::Duration};

/// The time within which each stage must end. It exceeds the time for which a courier retries its last floor.
const STAGE_TIMEOUT: Duration = Duration::from_secs(60);

impl Simulation {
    pub(crate) fn finish_messages(&mut self) {
        let stages =
            [Self::drain_outboxes, Self::check_joint_restores, Self::check_forks, Self::check_message_limits];
        if let Err((invariant, detail)) = stages.into_iter().try_for_each(|stage| stage(self)) {
            self.checks.violate(invariant, detail);
        }
    }

    fn drain_outboxes(&mut self) -> CheckResult {
        // A short run can end before all banks are created.
        let (existing, missing): (Vec<_>, Vec<_>) =
            BANKS.into_iter().chain([MISSING_BANK]).partition(|bank| self.owner_of(bank, "").is_some());
        self.run_while(|this| {
            existing.iter().chain(&[ENDPOINT]).find_map(|bank| this.describe_backlog(bank))
        })?;
        // The couriers that wait for a missing bank must not keep their groups awake.
        self.await_hibernation()?;
        self.run_while(|this| {
            let (bank, backlog) =
                missing.iter().find_map(|&bank| Some((bank, this.describe_backlog(bank)?)))?;
            for sender in BANKS {
                this.change_outbox(sender, MessageAction::Drop(bank.to_owned()));
            }
            Some(backlog)
        })?;
        self.run_while(|this| {
            Some(format!("a courier still runs: {:?}", this.ranges.messages.couriers.first_key_value()?))
        })?;
        self.await_hibernation()?;
        let mut balances = BTreeMap::new();
        for (bank, key) in
            BANKS.into_iter().flat_map(|bank| (0..KEYS).map(move |number| (bank, account_key(number))))
        {
            self.run_while(|this| {
                let group = this.owner_of(bank, &key)?;
                let found = this.read_counter_at_leader(group, &key);
                let Some(Outcome::Reply(balance)) = found else {
                    return Some(format!("the query of {bank}/{key} gives {found:?}"));
                };
                balances.insert((bank, key.clone().into()), balance);
                None
            })?;
        }
        self.ranges.messages.model.check_end(&balances, &mut self.coverage)
    }

    /// Runs the cluster for as long as `pending` describes remaining work.
    fn run_while(&mut self, pending: impl FnMut(&mut Self) -> Option<String>) -> CheckResult {
        self.run_stage(Invariant::OutboxesDrain, STAGE_TIMEOUT, pending)
    }

    fn describe_backlog(&self, destination: &str) -> Option<String> {
        self.bank_groups().into_iter().find_map(|group| {
            let oldest = self.newest_point(group)?.tables.messages.outbox.pending(destination).next()?;
            let courier = self.ranges.messages.couriers.iter().find(|(leader, _)| leader.group == group);
            Some(format!("group {group} still has {oldest:?}, and its courier is {courier:?}"))
        })
    }

    fn await_hibernation(&mut self) -> CheckResult {
        let groups = if self.plan.hibernates() { self.bank_groups() } else { Vec::new() };
        for group in groups {
            self.run_while(|this| {
                let status = this.leader_of(group).and_then(|leader| this.status(leader, group));
                let is_awake = status.is_none_or(|status| !status.is_hibernating);
                is_awake.then(|| format!("group {group} does not hibernate:\n{}", this.describe_group(group)))
            })?;
            let has_courier = self.ranges.messages.couriers.keys().any(|leader| leader.group == group);
            self.coverage.senders_hibernated += u64::from(has_courier);
        }
        Ok(())
    }
}
