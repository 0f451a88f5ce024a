//! Forks the message tables of random states of a run, and checks what the couriers of the forks submit.

use super::{SHARDED_BANK, standalone::StandaloneBank};
use crate::{
    Bug,
    checks::Invariant,
    cluster::Simulation,
    ranges::stages::{CheckResult, require},
};
use quorate_catalog::CatalogState;
use quorate_node::courier::Response;
use quorate_replica::{Command, MessageAction, OutcomeKind, Receipt};

const FORKS: u64 = 8;
/// The last round in which the owner releases a fork's outbox. In round 0, all inherited messages are still there.
const RELEASE_ROUND_MAX: u64 = 2;
const ROUNDS: u64 = 10;

impl Simulation {
    pub(super) fn check_forks(&mut self) -> CheckResult {
        for _ in 0..FORKS {
            let entry = self.ranges.random.pick(&self.ranges.messages.entries);
            let Some(point) = entry.and_then(|(_, (group, index))| self.checks.point_at(group, index)) else {
                continue;
            };
            let source = &point.tables.messages;
            let inherited = if self.settings.bug == Some(Bug::ForkDelivers) {
                source.clone().held()
            } else {
                source.for_fork()
            };
            let mut catalog = CatalogState::clone(&self.ranges.catalog);
            let Some(fork) = self.create_standalone_bank(&mut catalog, "fork", inherited) else { continue };
            self.coverage.outboxes_forked += u64::from(!fork.outbox().is_empty());
            run_fork(fork, &catalog, self.ranges.random.between(0, RELEASE_ROUND_MAX))?;
        }
        Ok(())
    }
}

/// Lets a fork send one message of its own. It must deliver only that, and only after the release.
fn run_fork(mut fork: StandaloneBank, catalog: &CatalogState, release_round: u64) -> CheckResult {
    let own = fork.apply(Command::new(format!("transfer fork 1 {SHARDED_BANK}/"))).messages.remove(0);
    let mut is_own_answered = false;
    for round in 0..ROUNDS {
        if round == release_round {
            fork.apply(Command::message(MessageAction::Hold(false), None));
        }
        for batch in fork.poll(catalog) {
            let mut response = Response::default();
            for command in &batch.commands {
                let (is_allowed, receipt) = match command.message_action() {
                    Some(MessageAction::Answer(answer)) => {
                        let is_own = answer.tag == own.tag;
                        is_own_answered |= is_own;
                        (
                            batch.range == fork.id && is_own != (answer.kind() == OutcomeKind::Unknown),
                            fork.apply(command.clone()).outcome.receipt(),
                        )
                    }
                    Some(MessageAction::Deliver(delivery)) => {
                        (round >= release_round && delivery.command == own.command, OutcomeKind::Reply.into())
                    }
                    Some(MessageAction::Floor(floor)) => {
                        (round >= release_round && floor.sender == fork.name, Receipt::Done)
                    }
                    _ => (false, Receipt::Done),
                };
                require(is_allowed, Invariant::ForksIsolated, || {
                    format!(
                        "a fork that is released in round {release_round} submits {command:?} in round {round}"
                    )
                })?;
                response.receipts.push(receipt);
            }
            fork.courier.complete(fork.now, batch, response);
        }
    }
    // No gateway runs here, so an inherited call that one would make stays in the outbox.
    let invariant = if is_own_answered { Invariant::ForksIsolated } else { Invariant::OutboxesDrain };
    require(fork.outbox().is_empty(), invariant, || format!("a fork still has {:?}", fork.outbox()))
}
