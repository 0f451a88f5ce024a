//! Fills an outbox and an inbox to their real limits, and checks that both drain.
//!
//! The cluster compares its replicas' tables after every entry, which is too slow at these sizes. Two standalone banks
//! take its place. Their responses are lost, and their couriers restart.

use super::{model::Model, standalone::StandaloneBank};
use crate::{
    Bug, Coverage,
    checks::Invariant,
    cluster::Simulation,
    random::Random,
    ranges::{
        key, route,
        stages::{CheckResult, require},
    },
};
use bytes::Bytes;
use quorate_catalog::CatalogState;
use quorate_node::courier::{Courier, Response};
use quorate_replica::{
    Command, MessageAction, Obstacle, Receipt,
    ports::{MESSAGE_BYTES_MAX, Outcome},
    tables::{DESTINATION_BYTES_MAX, Messages, RetentionRefusal},
};
use std::collections::BTreeMap;

/// One seed in this many checks the limits, which depend little on the seed.
const SEED_PERIOD: u64 = 4;
const EAST: usize = 0;
const WEST: usize = 1;
const ACCOUNTS: u64 = 4;
/// The number of rounds within which each stage must end.
const ROUNDS_MAX: u64 = 200;
const TRANSFERS_PER_ROUND: u64 = 24;
const PADDING_BYTES: usize = MESSAGE_BYTES_MAX - 1_024;
const LOST_RESPONSES_PER_MILLE: u64 = 100;
const RESTARTS_PER_MILLE: u64 = 50;

struct Overload<'a> {
    catalog: CatalogState,
    banks: [StandaloneBank; 2],
    model: Model,
    /// The command of a message that its receiver does not admit.
    stuck: Option<Bytes>,
    /// Separate from the run's counters, so that it does not hide what the cluster fails to reach.
    coverage: Coverage,
    random: &'a mut Random,
    bug: Option<Bug>,
}

impl Simulation {
    pub(super) fn check_message_limits(&mut self) -> CheckResult {
        if self.settings.seed % SEED_PERIOD != 1 {
            return Ok(());
        }
        let mut catalog = CatalogState::clone(&self.ranges.catalog);
        let banks =
            ["east", "west"].map(|name| self.create_standalone_bank(&mut catalog, name, Messages::default()));
        let [Some(east), Some(west)] = banks else { return Ok(()) };
        let mut overload = Overload {
            catalog,
            banks: [east, west],
            model: Model::default(),
            stuck: None,
            coverage: Coverage::default(),
            random: &mut self.ranges.random,
            bug: self.settings.bug,
        };
        overload.fill_outbox()?;
        overload.drain()?;
        overload.fill_inbox()?;
        overload.drain()?;
        self.coverage.deliveries_refused += overload.coverage.deliveries_refused;
        self.coverage.inboxes_full += overload.coverage.inboxes_full;
        overload.check_balances()
    }
}

impl Overload<'_> {
    /// Fills a backlog with messages that each need space in that same backlog.
    fn fill_outbox(&mut self) -> CheckResult {
        self.apply(EAST, Command::message(MessageAction::Hold(true), None))?;
        let padding = "x".repeat(PADDING_BYTES);
        self.run_until(Invariant::MessagesBounded, "the outbox does not fill", |this| {
            let was_full = this.banks[EAST].outbox().fill_percent(Some("east")) >= 100;
            for _ in 0..TRANSFERS_PER_ROUND {
                let path =
                    ["east"; 3].map(|bank| format!("{bank}/{}", key(this.random.below(ACCOUNTS)))).join(" ");
                // A long command would not fit into a tag, which an amount of 0 omits.
                let rest =
                    if this.random.chance(500) { format!("0 {path} {padding}") } else { format!("3 {path}") };
                this.transfer(WEST, &rest)?;
            }
            Ok(was_full)
        })?;
        let (outcome, bytes) = (self.transfer(EAST, "1 east/k00")?, self.banks[EAST].outbox().bytes());
        let is_bounded = bytes < DESTINATION_BYTES_MAX + MESSAGE_BYTES_MAX as u64;
        require(
            is_bounded && outcome == RetentionRefusal::OutboxFull.into(),
            Invariant::MessagesBounded,
            || format!("a backlog has {bytes} bytes, and a client gets {outcome:?}"),
        )?;
        self.apply(EAST, Command::message(MessageAction::Hold(false), None)).map(drop)
    }

    /// Holds the floor down with one message, until the replies to the later ones have filled the inbox.
    fn fill_inbox(&mut self) -> CheckResult {
        self.transfer(WEST, &format!("5 east/{}", key(ACCOUNTS)))?;
        self.stuck = self.banks[WEST].outbox().messages().next().map(|message| message.sent.command.clone());
        self.run_until(Invariant::MessagesBounded, "the inbox admits every message", |this| {
            for _ in 0..TRANSFERS_PER_ROUND {
                let payee = key(this.random.below(ACCOUNTS));
                this.transfer(WEST, &format!("1 east/{payee} long"))?;
            }
            // A courier that has met the stuck message would keep its batches small.
            this.banks[WEST].courier = Courier::default();
            this.run_round()?;
            Ok(this.coverage.inboxes_full > 0)
        })?;
        self.stuck = None;
        Ok(())
    }

    fn drain(&mut self) -> CheckResult {
        self.run_until(Invariant::OutboxesDrain, "messages stay pending after an overload", |this| {
            Ok(this.banks.iter().all(|bank| bank.outbox().is_empty()))
        })
    }

    /// Alternates between `act` and a round of the couriers, until `act` returns `true`.
    fn run_until(
        &mut self,
        invariant: Invariant,
        failure: &str,
        mut act: impl FnMut(&mut Self) -> CheckResult<bool>,
    ) -> CheckResult {
        for _ in 0..ROUNDS_MAX {
            let is_done = act(self)?;
            self.run_round()?;
            if is_done {
                return Ok(());
            }
        }
        let backlogs: Vec<_> = self.banks.iter().flat_map(|bank| bank.outbox().backlogs()).collect();
        Err((invariant, format!("{failure}: {backlogs:?}")))
    }

    fn run_round(&mut self) -> CheckResult {
        for sender in [EAST, WEST] {
            if self.random.chance(RESTARTS_PER_MILLE) {
                self.banks[sender].courier = Courier::default();
            }
            for batch in self.banks[sender].poll(&self.catalog) {
                let receiver = if batch.range == self.banks[EAST].id { EAST } else { WEST };
                let mut response = Response::default();
                for command in &batch.commands {
                    response.receipts.push(self.receive(receiver, command.clone())?);
                }
                if self.random.chance(LOST_RESPONSES_PER_MILLE) {
                    response = Response::default();
                }
                let bank = &mut self.banks[sender];
                bank.courier.complete(bank.now, batch, response);
            }
        }
        Ok(())
    }

    fn receive(&mut self, receiver: usize, mut command: Command) -> CheckResult<Receipt> {
        if let Command::Message(message) = &mut command {
            let waits = self.bug == Some(Bug::WaitForOutboxSpace)
                && self.banks[receiver].outbox().fill_percent(Some("east")) >= 100;
            match &mut message.action {
                MessageAction::Deliver(delivery)
                    if waits || self.stuck.as_ref() == Some(&delivery.command) =>
                {
                    return Ok(Receipt::Blocked(Obstacle::Throttled));
                }
                // The inbox recognizes the oldest message by the floor.
                MessageAction::Floor(floor) if self.bug == Some(Bug::BudgetBlocksOldest) => floor.number -= 1,
                _ => {}
            }
        }
        Ok(self.apply(receiver, command)?.receipt())
    }

    /// Submits a transfer from a random account. `rest` begins with the amount.
    fn transfer(&mut self, bank: usize, rest: &str) -> CheckResult<Outcome> {
        let payer = route(&key(self.random.below(ACCOUNTS)));
        self.apply(bank, Command::new(format!("transfer {bank} {rest}")).with_route(Some(payer)))
    }

    fn apply(&mut self, bank: usize, command: Command) -> CheckResult<Outcome> {
        let bank = &mut self.banks[bank];
        let call = bank.apply(command.clone());
        self.model.apply(
            bank.name,
            bank.id,
            &[command],
            std::slice::from_ref(&call),
            bank.point(),
            &mut self.coverage,
        )?;
        Ok(call.outcome)
    }

    fn check_balances(&mut self) -> CheckResult {
        let mut balances = BTreeMap::new();
        for bank in &mut self.banks {
            for key in (0..=ACCOUNTS).map(key) {
                let call = bank.replica.query(&format!("@{key}").into()).expect("the disk has no faults");
                let Outcome::Reply(balance) = call.outcome else {
                    panic!("the query of {key} gives {call:?}")
                };
                balances.insert((bank.name, key.into()), balance);
            }
        }
        self.model.check_end(&balances, &mut self.coverage)
    }
}
