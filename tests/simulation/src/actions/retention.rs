//! Clients that emit events, use idempotency keys and manage consumers, and operators who change the retention.

use crate::{
    cluster::Simulation,
    faults::FaultKind,
    plan::{DISK_KEY_BYTES_MAX, Plan},
};
use quorate_catalog::{Change, Phase};
use quorate_node::applying::{Answer, AppliedCommand};
use quorate_replica::{
    Command, ConsumerChange, ConsumerCommand,
    ports::{GroupLimits, Outcome},
    tables::{RetentionAnswer, RetentionRefusal},
};
use quorate_types::{Caller, ConsumerName, GroupId, GroupName, Level, NodeId, SettingsEdit};

const CONSUMERS: [&str; 2] = ["billing", "search"];
const EVENT_RETENTIONS_MS: [u64; 5] = [0, 300, 2_000, 600_000, 600_000];
const EVENT_RETENTIONS_BYTES: [u64; 3] = [1 << 10, 4 << 10, 1 << 20];
/// The number of idempotency keys. It is small, so that clients repeat keys both before and after they
/// expire.
const KEYS: u64 = 8;
const USERS: u64 = 3;

impl Simulation {
    fn uses_retention(&self) -> bool {
        (self.plan.uses_retention || self.plan.uses_disk_tables) && self.catalog().level() >= Level::RETENTION
    }

    /// Draws an `idempotency_bytes_max`. In a run with tables on disk, half of the values move a group's events and
    /// keys there. The others must not move them back.
    pub(crate) fn draw_key_bytes_max(&mut self) -> u64 {
        let may_use_disk = self.plan.uses_disk_tables && self.catalog().level() >= Level::RELEASE_0_4;
        if may_use_disk && self.random.disk_tables.chance(500) {
            DISK_KEY_BYTES_MAX
        } else {
            Plan::limits().idempotency_bytes_max
        }
    }

    pub(super) fn new_group_limits(&mut self) -> GroupLimits {
        if !self.uses_retention() {
            return Plan::limits();
        }
        let idempotency_bytes_max = self.draw_key_bytes_max();
        let random = &mut self.random.retention;
        GroupLimits {
            event_retention_ms: random.pick(&EVENT_RETENTIONS_MS).unwrap_or_default(),
            event_retention_bytes_max: random.pick(&EVENT_RETENTIONS_BYTES).unwrap_or_default(),
            idempotency_retention_ms: random.between(1_000, 5_000),
            idempotency_keys_max: random.between(KEYS / 2, KEYS),
            idempotency_bytes_max,
            ..Plan::limits()
        }
    }

    /// A watcher takes a step, and a client or an operator may send a request.
    pub(super) fn use_retention(&mut self, group: GroupId) {
        if !self.uses_retention() {
            return;
        }
        let catalog = self.catalog();
        let Some(record) = catalog.group(group).filter(|record| record.phase == Phase::Active) else {
            return;
        };
        let random = &mut self.random.retention;
        let consumer: ConsumerName =
            random.pick(&CONSUMERS).unwrap_or_default().parse().expect("a valid name");
        let (action, size, from_oldest) = (random.below(100), random.below(100), random.chance(600));
        let cursor = self.step_retained_watcher(group, &record.name, &consumer);
        let change = |change| Command::Consumer(ConsumerCommand { name: consumer, change });
        let command = match (action, cursor) {
            (0..15, _) => Command::new(format!("emit orders {size}")),
            (15..35, _) => self.keyed_command(),
            (35..39, _) => change(ConsumerChange::Create { from_oldest }),
            (39..42, _) => change(ConsumerChange::Delete),
            (42..52, Some(cursor)) => change(ConsumerChange::Acknowledge(cursor)),
            (52..54, _) if self.faults.is_enabled(FaultKind::Versions) => {
                return self.change_retention(record.name.clone());
            }
            (54..62, _) if catalog.level() >= Level::RELEASE_0_4 => {
                let user = Caller::user("test", "login", &(size % USERS).to_string(), "{}");
                let mut command = self.keyed_command().with_caller(Some(user));
                command.enforce_user_share(catalog.level());
                command
            }
            _ => return,
        };
        if let Some(leader) = self.leader_of(group) {
            self.submit_command(leader, group, command);
        }
    }

    fn keyed_command(&mut self) -> Command {
        let key = self.random.retention.below(KEYS);
        let command = match key {
            _ if self.random.retention.chance(50) => "time",
            0 => "reject",
            1 if self.faults.is_enabled(FaultKind::Trap) => "trap",
            2..4 => "emit orders 8",
            _ => "add keyed 1",
        };
        Command::keyed(command, format!("key-{key}").parse().expect("a valid key"))
    }

    fn change_retention(&mut self, name: GroupName) {
        let limits = self.new_group_limits();
        let changes = [
            ("event_retention_ms", limits.event_retention_ms),
            ("event_retention_bytes_max", limits.event_retention_bytes_max),
            ("idempotency_retention_ms", limits.idempotency_retention_ms),
        ];
        let key_bytes =
            self.plan.uses_disk_tables.then_some(("idempotency_bytes_max", limits.idempotency_bytes_max));
        let edit = SettingsEdit::new(None, changes.into_iter().chain(key_bytes)).expect("the limits exist");
        self.change_catalog(Change::ReconfigureGroup { name, edit });
    }

    /// Acknowledges all events for the consumers that fill the stream, after which overdue timers must fire.
    pub(crate) fn unblock_stream(&mut self, leader: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(leader, group) else { return };
        let Some(events) = local.applied().tables.events.clone() else { return };
        let (max, change) = (
            local.replica().limits().event_retention_bytes_max,
            ConsumerChange::Acknowledge(events.newest()),
        );
        for consumer in events.consumers().filter(|consumer| consumer.pending_bytes >= max) {
            self.submit_command(
                leader,
                group,
                Command::Consumer(ConsumerCommand { name: consumer.name, change }),
            );
        }
    }

    /// Updates the coverage counters with the answer to a request that has no session.
    pub(crate) fn count_retention_answer(&mut self, answer: &Answer) {
        let coverage = &mut self.coverage;
        match answer {
            Answer::Applied(AppliedCommand { is_duplicate: true, .. }) => coverage.keys_repeated += 1,
            Answer::Applied(AppliedCommand {
                outcome: Outcome::Retention(RetentionAnswer::Changed), ..
            }) => coverage.consumers_changed += 1,
            Answer::RetentionRefused(RetentionRefusal::StreamFull { .. }) => coverage.streams_full += 1,
            Answer::RetentionRefused(RetentionRefusal::KeyReused) => coverage.keys_reused += 1,
            Answer::RetentionRefused(
                RetentionRefusal::KeysFull { .. } | RetentionRefusal::UserShareFull { .. },
            ) => coverage.keys_full += 1,
            _ => {}
        }
    }
}
