//! A bank with one real replica and its real courier, but without Raft or a node.

use super::{group_name, model::Bank};
use crate::{cluster::Simulation, machine::digest};
use quorate_catalog::{CatalogCommand, CatalogState, Change};
use quorate_consensus::Role;
use quorate_node::{
    LeadingReplica, RoleChange,
    courier::{Batch, Courier, Facts},
};
use quorate_replica::{
    Command, EntryBody,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{AppliedPoint, Call, GroupLimits},
    tables::{Messages, Outbox},
};
use quorate_replica_testing::CounterPlugin;
use quorate_types::{GroupId, MachineKind, Position};
use std::{sync::Arc, time::Duration};

/// The virtual time between two polls of a courier.
const ROUND: Duration = Duration::from_secs(1);

pub(super) struct StandaloneBank {
    pub(super) name: Bank,
    pub(super) id: GroupId,
    pub(super) replica: InMemoryReplica,
    pub(super) courier: Courier,
    /// The time of the courier's last poll.
    pub(super) now: Duration,
}

impl Simulation {
    /// Adds a bank with these tables to a copy of the run's catalog. Returns `None` if the catalog refuses, as it does
    /// when the run ends before its plugins are published.
    pub(super) fn create_standalone_bank(
        &mut self,
        catalog: &mut CatalogState,
        name: Bank,
        messages: Messages,
    ) -> Option<StandaloneBank> {
        let change = Change::CreateGroup(self.random_new_group(group_name(name))?);
        catalog
            .apply(Position::default(), &CatalogCommand { actor: "operator".into(), change, requester: None })
            .ok()?;
        let (group, disk, kind) =
            (catalog.group_named(&group_name(name))?, MemoryDisk::default(), MachineKind::Store);
        let mut start =
            disk.start(Arc::new(CounterPlugin::new(kind)), digest(kind, 1), GroupLimits::default());
        (start.group, start.initial.tables.messages) = (group.info(), messages);
        let replica = InMemoryReplica::open_on(start, disk).expect("the disk has no faults");
        Some(StandaloneBank { name, id: group.id, replica, courier: Courier::default(), now: Duration::ZERO })
    }
}

impl StandaloneBank {
    pub(super) fn point(&self) -> &AppliedPoint {
        self.replica.replica.applied()
    }

    pub(super) fn outbox(&self) -> &Outbox {
        &self.point().tables.messages.outbox
    }

    /// Applies a command in an entry of its own.
    pub(super) fn apply(&mut self, command: Command) -> Call {
        let body = EntryBody::Commands { time_ms: self.point().time_ms + 1, commands: vec![command] };
        self.replica.append(body).expect("the disk has no faults").commands.remove(0)
    }

    /// Advances the time by one round, and returns the courier's batches.
    pub(super) fn poll(&mut self, catalog: &CatalogState) -> Vec<Batch> {
        self.now += ROUND;
        let role = RoleChange { role: Role::Leader, term: self.point().term, leader: None };
        let leader =
            LeadingReplica::new(self.id, role, self.replica.replica.applied_point()).expect("it leads");
        self.courier.poll(self.now, &Facts::new(catalog, &leader))
    }
}
