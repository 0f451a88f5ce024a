//! Generates the commands and queries of simulated clients.

use crate::{cluster::Simulation, faults::FaultKind};
use bytes::Bytes;
use quorate_consensus::{Command, GroupInput, Input, RequestId};
use quorate_types::{Caller, GroupId, Level, NodeId};

/// The number of operations after which clients switch to a new set of keys. This keeps each key's history
/// short enough for the linearizability check.
pub(super) const OPERATIONS_PER_KEY_SET: u64 = 60;
const KEYS_PER_SET: u64 = 3;
/// The number of caller identities that commands are sent with, one of which is anonymous.
const CALLERS: u64 = 3;
/// The longest delay of a timer that a client sets.
const TIMER_MS_MAX: u64 = 3_000;

impl Simulation {
    pub(super) fn draw_key(&mut self, group: GroupId) -> u64 {
        let drawn = self.random.clients.below(KEYS_PER_SET);
        let operations = self.operation_counts.entry(group).or_default();
        *operations += 1;
        *operations / OPERATIONS_PER_KEY_SET * KEYS_PER_SET + drawn
    }

    /// Picks the group's leader with a probability of `leader_per_mille`, and otherwise any node that has a
    /// replica.
    fn pick_target(&mut self, group: GroupId, leader_per_mille: u64) -> Option<NodeId> {
        let nodes: Vec<NodeId> = self.replica_nodes(group).into_iter().collect();
        let other = self.random.clients.pick(&nodes);
        let leader = self.leader_of(group).filter(|_| self.random.clients.chance(leader_per_mille));
        leader.or(other)
    }

    pub(super) fn submit_random_batch(&mut self, group: GroupId) {
        let Some(node) = self.pick_target(group, 850) else { return };
        if group.is_catalog() {
            return;
        }
        let mut batch = Vec::new();
        for _ in 0..=self.random.clients.below(4) {
            batch.push(match self.random.clients.below(1_000) {
                0..750 => self.new_add_command(node, group),
                750..820 => self.new_timer_command(node),
                _ => self.new_edge_case_command(node),
            });
        }
        // No other request ID was allocated in between, so the IDs of the batch are consecutive.
        let Some(&(first, _)) = batch.first() else { return };
        // The plugin's fuel use depends on the caller's identity, so a replica that fails to pass the
        // identity to the plugin diverges.
        let has_callers = self.catalog().level() >= Level::CALLERS;
        let caller = |request: RequestId| {
            let caller_id = request.0 % CALLERS;
            (has_callers && caller_id > 0).then(|| Caller::new(Some("test"), &caller_id.to_string(), "write"))
        };
        let commands =
            batch.into_iter().map(|(request, command)| command.with_caller(caller(request))).collect();
        self.notify_raft(node, [Input::group(group, GroupInput::Commands { first, commands })]);
    }

    pub(super) fn read_at_random_node(&mut self, group: GroupId) {
        if let Some(node) = self.pick_target(group, 500)
            && !group.is_catalog()
        {
            self.start_read(node, group);
        }
    }

    /// Submits an `add` command to `node`.
    pub(crate) fn submit_add(&mut self, node: NodeId, group: GroupId) {
        let (request, command) = self.new_add_command(node, group);
        self.notify_raft(node, [Input::command(group, request, command)]);
    }

    /// Creates an `add` command and its request ID, and records the operation in the history.
    fn new_add_command(&mut self, node: NodeId, group: GroupId) -> (RequestId, Command) {
        let (key, request) = (self.draw_key(group), self.register_request(node));
        // Using the request ID as the amount makes every command unique.
        let command = Bytes::from(format!("add k{key} {}", request.0));
        let (now, floor_index) = (self.now, self.checks.observed_index(group));
        self.reads.record_observed(group, now, floor_index);
        let amount = i64::try_from(request.0).unwrap_or(i64::MAX);
        self.history.invoke(request, (group, key), node, Some(amount), command.clone(), floor_index);
        (request, Command::new(command))
    }

    /// Creates a command that sets a timer, and its request ID. The last digit of the timer ID selects what
    /// the timer does when it fires.
    fn new_timer_command(&mut self, node: NodeId) -> (RequestId, Command) {
        let (timer_slot, after_ms) = (self.random.clients.below(5), self.random.clients.below(TIMER_MS_MAX));
        let behavior = self.random.clients.pick(&[0, 0, 1, 4]).unwrap_or(0);
        (
            self.register_request(node),
            Command::new(format!("timer {} {after_ms}", 10 * timer_slot + behavior)),
        )
    }

    /// Creates a command that exercises an edge case of the state machine, and its request ID.
    fn new_edge_case_command(&mut self, node: NodeId) -> (RequestId, Command) {
        let random = &mut self.random.clients;
        let (roll, amount) = (random.below(100), random.below(200));
        let may_trap = self.faults.is_enabled(FaultKind::Trap);
        let command = match roll {
            // This burns nearly the whole fuel limit, so whether it traps depends on the last 100 units of
            // fuel, whose use varies with the instance's earlier calls.
            0..30 if may_trap => format!("burn {}", 9_750 + amount),
            30..40 if may_trap => format!("take {}", amount * 100),
            40..50 if may_trap => "trap".to_owned(),
            50..60 => "reject".to_owned(),
            60..75 => "time".to_owned(),
            75..77 => format!("reply {amount}"),
            // The last digit of the timer ID selects what the timer does when it fires.
            77..80 => {
                let behavior = if may_trap { [0, 1, 2, 4] } else { [0, 1, 0, 4] };
                let behavior = behavior[usize::try_from(amount % 4).unwrap_or(0)];
                format!("timer {} {}", 10 * (amount % 5) + behavior, amount * 20)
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
        (self.register_request(node), Command::new(command))
    }
}
