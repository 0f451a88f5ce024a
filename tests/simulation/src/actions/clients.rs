//! What clients ask for.

use crate::{cluster::Simulation, faults::FaultKind};
use bytes::Bytes;
use quorate_consensus::{Command, GroupInput, Input, RequestId};
use quorate_types::{Caller, GroupId, Level, NodeId};

/// So many operations go to the same few keys, then others are used: so that a key's history stays short.
pub(super) const OPERATIONS_PER_KEYS: u64 = 60;
const KEYS: u64 = 3;
/// The number of callers, one of which is anonymous.
const CALLERS: u64 = 3;
/// Timers are due after at most so many milliseconds.
const TIMER_MS_MAX: u64 = 3_000;

impl Simulation {
    pub(super) fn key(&mut self, group: GroupId) -> u64 {
        let drawn = self.random.clients.below(KEYS);
        let operations = self.operations.entry(group).or_default();
        *operations += 1;
        *operations / OPERATIONS_PER_KEYS * KEYS + drawn
    }

    /// The leader most of the time, or any node that has a replica.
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
        // Nobody else has asked meanwhile, so that the numbers follow each other.
        let Some(&(first, _)) = batch.first() else { return };
        // The plugin's fuel depends on the caller, so a replica that loses one diverges.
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

    /// A client adds something.
    pub(crate) fn submit(&mut self, node: NodeId, group: GroupId) {
        let (request, command) = self.addition(node, group);
        self.tell(node, [Input::command(group, request, command)]);
    }

    /// A command that adds something, and its request.
    fn addition(&mut self, node: NodeId, group: GroupId) -> (RequestId, Command) {
        let (key, request) = (self.key(group), self.request(node));
        // The amount tells the command from all others.
        let command = Bytes::from(format!("add k{key} {}", request.0));
        let (now, floor) = (self.now, self.checks.finished(group));
        self.reads.note_finished(group, now, floor);
        let amount = i64::try_from(request.0).unwrap_or(i64::MAX);
        self.history.ask(request, (group, key), node, Some(amount), command.clone(), floor);
        (request, Command::new(command))
    }

    /// A command that sets a timer, and its request. What a timer does is said by the last digit of its number.
    fn timer(&mut self, node: NodeId) -> (RequestId, Command) {
        let (which, after_ms) = (self.random.clients.below(5), self.random.clients.below(TIMER_MS_MAX));
        let does = self.random.clients.pick(&[0, 0, 1, 4]).unwrap_or(0);
        (self.request(node), Command::new(format!("timer {} {after_ms}", 10 * which + does)))
    }

    /// A command that is awkward for the machine, and its request.
    fn other_command(&mut self, node: NodeId) -> (RequestId, Command) {
        let random = &mut self.random.clients;
        let (what, amount) = (random.below(100), random.below(200));
        let may_trap = self.faults.has(FaultKind::Trap);
        let command = match what {
            // Whether it burns too much hangs on a hundred units that the instance's history decides.
            0..30 if may_trap => format!("burn {}", 9_750 + amount),
            30..40 if may_trap => format!("take {}", amount * 100),
            40..50 if may_trap => "trap".to_owned(),
            50..60 => "reject".to_owned(),
            60..75 => "time".to_owned(),
            75..77 => format!("reply {amount}"),
            // What a timer does is said by the last digit of its number.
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
