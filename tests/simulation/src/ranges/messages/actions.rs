//! Creates the unsharded banks, submits transfers, and obstructs delivery as an operator can.

use super::{BANKS, ENDPOINT, MISSING_BANK, SHARDED_BANK, account_key, group_name};
use crate::{
    cluster::Simulation,
    faults::FaultKind,
    machine::{VERSIONS, reference},
    ranges::{KEYS, route},
};
use quorate_catalog::{AccessChange, Change, NewGroup};
use quorate_consensus::Input;
use quorate_replica::{Command, MessageAction};
use quorate_types::{GroupId, Level, MachineKind};

/// The share of ticks at which a client submits transfers.
const TRANSFERS_PER_MILLE: u64 = 350;
/// The number of transfers between the same accounts that a client submits at once.
const BURST_TRANSFERS_MAX: u64 = 3;
/// The number of accounts through which a transfer passes after the first.
const HOPS_MAX: u64 = 3;
/// The share of transfers that end at the endpoint.
const PAYMENTS_PER_MILLE: u64 = 300;
/// The size of an outbox at which clients wait, in bytes. It keeps runs fast.
const BACKLOG_BYTES_MAX: u64 = 12 << 10;
/// The share of ticks at which the operator removes the obstacles of a group.
const UNBLOCKS_PER_MILLE: u64 = 60;
/// The share of ticks at which the operator considers sharding a bank. Until then, it exchanges messages unsharded.
const SHARDINGS_PER_MILLE: u64 = 50;

impl Simulation {
    pub(in crate::ranges) fn tick_messages(&mut self) {
        self.start_resharders();
        self.churn_gateways();
        for bank in BANKS {
            self.step_outbox_change(bank);
        }
        for group in self.bank_groups() {
            if self.ranges.random.chance(UNBLOCKS_PER_MILLE) {
                self.unblock_bank(group);
            }
        }
        if self.is_healing || self.ranges.catalog.level() < Level::RELEASE_0_4 {
            return;
        }
        if self.owner_of(SHARDED_BANK, "").is_none() {
            return self.run_range_action();
        }
        if self.ranges.sharded().is_some() || self.ranges.random.chance(SHARDINGS_PER_MILLE) {
            self.run_range_action();
        }
        if self.ranges.random.chance(TRANSFERS_PER_MILLE) {
            self.create_unsharded_bank();
            self.submit_transfers();
        }
        self.disturb_bank();
    }

    /// Creates one of the unsharded banks, unless it exists. Messages may already be waiting for it.
    fn create_unsharded_bank(&mut self) -> Option<()> {
        let kind = self.ranges.random.pick(&[MachineKind::Memory, MachineKind::Store])?;
        let name = group_name(&kind.to_string());
        if self.ranges.catalog.group_named(&name).is_none() {
            let freeze_after_traps = self.ranges.random.pick(&[0, 1])?;
            let group =
                NewGroup { plugin: reference(kind, 1), freeze_after_traps, ..self.random_new_group(name)? };
            self.change_catalog(Change::CreateGroup(group));
        }
        Some(())
    }

    /// Returns a bank and a key. Most accounts are in the sharded bank, where both ends of a message can move.
    fn random_account(&mut self) -> Option<(&'static str, String)> {
        let random = &mut self.ranges.random;
        let bank = if random.chance(400) { SHARDED_BANK } else { random.pick(&BANKS)? };
        Some((bank, account_key(random.below(KEYS))))
    }

    fn submit_transfers(&mut self) -> Option<()> {
        let (bank, key) = self.random_account()?;
        let group = self.owner_of(bank, &key)?;
        self.newest_point(group).filter(|point| point.tables.messages.outbox.bytes() < BACKLOG_BYTES_MAX)?;
        let mut path = String::new();
        let is_payment = self.ranges.random.chance(PAYMENTS_PER_MILLE);
        for _ in u64::from(is_payment)..self.ranges.random.between(1, HOPS_MAX) {
            path += match self.ranges.random.below(100) {
                0..8 => " reject",
                8..12 if self.faults.is_enabled(FaultKind::Trap) => " trap",
                _ => "",
            };
            let (bank, key) = match self.ranges.random.below(100) {
                0 => (MISSING_BANK, key.clone()),
                1..15 => (bank, key.clone()),
                _ => self.random_account()?,
            };
            path += &format!(" {bank}/{key}");
        }
        if is_payment {
            path += &format!(" {ENDPOINT}/");
        }
        for _ in 0..self.ranges.random.between(1, BURST_TRANSFERS_MAX) {
            let command =
                format!("transfer {} {}{path}", self.next_request_id().0, self.ranges.random.below(10));
            self.propose_to_bank(group, Command::new(command).with_route(Some(route(&key))));
        }
        Some(())
    }

    fn disturb_bank(&mut self) -> Option<()> {
        let groups = self.bank_groups();
        let group = self.ranges.random.pick(&groups)?;
        let bank = self.bank_of(group)?;
        let (name, may_pause) = (group_name(bank), self.faults.is_enabled(FaultKind::Pause));
        match self.ranges.random.below(1_000) {
            0..10 if may_pause => self.change_outbox(bank, MessageAction::Hold(true)),
            10..18 if may_pause => {
                self.change_catalog(Change::Access(AccessChange::PauseGroup { name, paused: true }));
            }
            18..28 => {
                let destination = if self.ranges.random.chance(PAYMENTS_PER_MILLE) {
                    ENDPOINT
                } else {
                    self.random_account()?.0
                };
                self.change_outbox(bank, MessageAction::Drop(destination.to_owned()));
            }
            28..38 => self.set_group_full(group, true),
            38..58 if self.faults.is_enabled(FaultKind::Transfer) => self.move_leader(group, None),
            58..64 if self.faults.is_enabled(FaultKind::Versions) && name.name() != SHARDED_BANK => {
                let version = self.ranges.random.pick(&[1, 2, VERSIONS])?;
                let plugin = Some(reference(self.ranges.catalog.group(group)?.kind, version));
                self.change_catalog(Change::UpgradeGroup { name, plugin });
            }
            64..66 if self.faults.is_enabled(FaultKind::Crash) && !self.in_final_isolation => {
                self.replica_nodes(group).into_iter().for_each(|node| self.crash_and_restart(node));
            }

            _ => {}
        }
        Some(())
    }

    /// Ends a group's pause, hold, freeze and full quota. Proposes nothing if it has none of them.
    fn unblock_bank(&mut self, group: GroupId) {
        if let Some(name) = self.bank_of(group).map(group_name)
            && self.ranges.catalog.is_paused(&name)
        {
            self.change_catalog(Change::Access(AccessChange::PauseGroup { name, paused: false }));
        }
        if self.newest_point(group).is_some_and(|point| point.tables.messages.outbox.is_held())
            && let Some(bank) = self.bank_of(group)
            && self.owners(bank).is_some_and(|owners| owners.ranges.contains(&group))
        {
            self.change_outbox(bank, MessageAction::Hold(false));
        }
        self.unfreeze(group);
        self.set_group_full(group, false);
    }

    /// Proposes a command without waiting for its outcome, which the model takes from the log.
    pub(super) fn propose_to_bank(&mut self, group: GroupId, command: Command) {
        if let Some(leader) = self.leader_of(group) {
            let request = self.register_request(leader);
            self.notify_raft(leader, [Input::command(group, request, command)]);
        }
    }
}
