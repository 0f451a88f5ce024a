//! Generates the commands and queries of simulated clients.

use crate::{cluster::Simulation, faults::FaultKind};
use bytes::Bytes;
use quorate_consensus::{Command, GroupInput, Input, RequestId};
use quorate_types::{Caller, GroupId, Level, NodeId};

/// The number of operations after which clients switch to a new set of keys. This keeps each key's history
/// short enough for the linearizability check.
pub(super) const OPERATIONS_PER_KEYS: u64 = 60;
const KEYS: u64 = 3;
/// The number of callers, one of which is anonymous.
const CALLERS: u64 = 3;
/// The longest delay of a timer that a client sets.
const TIMER_MS_MAX: u64 = 3_000;

impl Simulation {
    pub(super) fn key(&mut self, group: GroupId) -> u64 {
        let drawn = self.random.clients.below(KEYS);
        let operations = self.operations.entry(group).or_default();
        *operations += 1;
        *operations / OPERATIONS_PER_KEYS * KEYS + drawn
    }

    /// Picks the group's leader with a probability of `leader_per_mille`, and otherwise any node that has a
    /// replica.
    fn target(&mut self, group: GroupId, leader_per_mille: u64) -> Option<NodeId> {
        let holders: Vec<NodeId> = self.holders(group).into_iter().collect();
        let other = self.random.clients.pick(&holders);
        let leader = self.leader_of(group).filter(|_| self.random.clients.chance(leader_per_mille));
        leader.or(other)
    }

    pub(super) fn submit_somewhere(&mut self, group: GroupId) {
        let Some(node) = self.target(group, 850) else { return };
        if group.is_catalog() {
            return;
        }
        let mut batch = Vec::new();
        for _ in 0..=self.random.clients.below(4) {
            batch.push(match self.random.clients.below(1_000) {
                0..750 => self.addition(node, group),
                750..820 => self.timer(node),
                _ => self.other_command(node),
            });
        }
        // No other request ID was allocated in between, so the IDs of the batch are consecutive.
        let Some(&(first, _)) = batch.first() else { return };
        // The plugin's fuel use depends on the caller, so a replica that drops the caller diverges.
        let has_callers = self.catalog().level() >= Level::CALLERS;
        let caller = |request: RequestId| {
            let number = request.0 % CALLERS;
            (has_callers && number > 0).then(|| Caller::new(Some("test"), &number.to_string(), "write"))
        };
        let commands =
            batch.into_iter().map(|(request, command)| command.with_caller(caller(request))).collect();
        self.tell(node, [Input::group(group, GroupInput::Commands { first, commands })]);
    }

    pub(super) fn ask_somewhere(&mut self, group: GroupId) {
        if let Some(node) = self.target(group, 500)
            && !group.is_catalog()
        {
            self.ask(node, group);
        }
    }

    /// Submits an `add` command to `node`.
    pub(crate) fn submit(&mut self, node: NodeId, group: GroupId) {
        let (request, command) = self.addition(node, group);
        self.tell(node, [Input::command(group, request, command)]);
    }

    /// Creates an `add` command and its request ID, and records the operation in the history.
    fn addition(&mut self, node: NodeId, group: GroupId) -> (RequestId, Command) {
        let (key, request) = (self.key(group), self.request(node));
        // Using the request ID as the amount makes every command unique.
        let command = Bytes::from(format!("add k{key} {}", request.0));
        let (now, floor) = (self.now, self.checks.finished(group));
        self.reads.note_finished(group, now, floor);
        let amount = i64::try_from(request.0).unwrap_or(i64::MAX);
        self.history.ask(request, (group, key), node, Some(amount), command.clone(), floor);
        (request, Command::new(command))
    }

    /// Creates a command that sets a timer, and its request ID. The last digit of the timer ID selects what
    /// the timer does when it fires.
    fn timer(&mut self, node: NodeId) -> (RequestId, Command) {
        let (which, after_ms) = (self.random.clients.below(5), self.random.clients.below(TIMER_MS_MAX));
        let does = self.random.clients.pick(&[0, 0, 1, 4]).unwrap_or(0);
        (self.request(node), Command::new(format!("timer {} {after_ms}", 10 * which + does)))
    }

    /// Creates a command that exercises an edge case of the state machine, and its request ID.
    fn other_command(&mut self, node: NodeId) -> (RequestId, Command) {
        let random = &mut self.random.clients;
        let (what, amount) = (random.below(100), random.below(200));
        let may_trap = self.faults.has(FaultKind::Trap);
        let command = match what {
            // This is so close to the fuel limit that a trap depends on the last 100 units, which vary with
            // the instance's call history.
            0..30 if may_trap => format!("burn {}", 9_750 + amount),
            30..40 if may_trap => format!("take {}", amount * 100),
            40..50 if may_trap => "trap".to_owned(),
            50..60 => "reject".to_owned(),
            60..75 => "time".to_owned(),
            75..77 => format!("reply {amount}"),
            // The last digit of the timer ID selects what the timer does when it fires.
            77..80 => {
                let does = if may_trap { [0, 1, 2, 4] } else { [0, 1, 0, 4] };
                let does = does[usize::try_from(amount % 4).unwrap_or(0)];
                format!("timer {} {}", 10 * (amount % 5) + does, amount * 20)
            }
            80..85 => format!("emit news {amount}"),
            85..87 if may_trap => "break-save".to_owned(),
            87..89 if may_trap => "break-load".to_owned(),
            89..92 => "add probe 1".to_owned(),
            92..95 => "mend".to_owned(),
            95..97 => "version".to_owned(),
            97 if may_trap => "break-migrate".to_owned(),
            98 if may_trap => "refuse-migrate".to_owned(),
            97..99 => "remove break-migrate".to_owned(),
            99 => "remove refuse-migrate".to_owned(),
            _ => "nothing".to_owned(),
        };
        (self.request(node), Command::new(command))
    }
}
