//! Checks each applied entry for formats that a node cannot read, and for unsafe node removals.

use crate::{checks::Invariant, cluster::Simulation};
use quorate_catalog::{CatalogCommand, Change};
use quorate_consensus::{Command, EntryBody, Order};
use quorate_types::{GroupId, Level, NodeId};

/// Returns the catalog changes in an entry of the catalog's log.
fn changes(body: &EntryBody) -> Vec<Change> {
    let EntryBody::Commands { commands, .. } = body else { return Vec::new() };
    let decode = |bytes| CatalogCommand::decode(bytes).ok();
    commands.iter().filter_map(|command| decode(command.bytes()?)).map(|command| command.change).collect()
}

impl Simulation {
    /// Checks an entry that a node has applied.
    pub(super) fn check_changes(&mut self, id: NodeId, group: GroupId, body: &EntryBody) {
        let changes = if group.is_catalog() { changes(body) } else { Vec::new() };
        let needed = match body {
            EntryBody::Order { order: Order::ActivateWhole(_), .. } => Level::CLUSTER_ID,
            EntryBody::Order { order: Order::Reconfigure { edit, .. }, .. } => edit.level(),
            EntryBody::Commands { commands, .. }
                if commands.iter().any(|command| command.message_action().is_some()) =>
            {
                Level::RELEASE_0_4
            }
            EntryBody::Commands { commands, .. }
                if commands.iter().any(|command| command.caller().is_some()) =>
            {
                Level::CALLERS
            }
            EntryBody::Commands { commands, .. }
                if commands.iter().any(|command| command.level() == Level::RETENTION) =>
            {
                Level::RETENTION
            }
            EntryBody::Commands { commands, .. }
                if commands
                    .iter()
                    .any(|command| matches!(command, Command::OpenSession { scope: 1.., .. })) =>
            {
                Level::SAFEGUARDS
            }
            _ => changes.iter().map(Change::level).max().unwrap_or_default(),
        };
        // A node of an older release would misinterpret an entry that it cannot read, and diverge
        // permanently.
        let supported_level = self.nodes[&id].supported_level;
        if needed > supported_level {
            let description = format!(
                "node {id}, group {group}: the node supports level {supported_level}, but {body:?} needs \
                 level {needed}"
            );
            self.checks.violate(Invariant::Readable, description);
        }
        if needed > Level::AUTOMATIC_MAX && self.may_roll_back {
            let description = format!(
                "node {id}, group {group}: {body:?} needs level {needed}, but the upgrade is not finalized"
            );
            self.checks.violate(Invariant::RollbackPossible, description);
        }
        for change in changes {
            if let Change::RemoveNode { node } = change {
                self.check_removal(id, node);
            }
        }
    }

    /// Checks that a removed node holds no replica and has no vote in the catalog.
    fn check_removal(&mut self, id: NodeId, node: NodeId) {
        let catalog = self.node_catalog(id);
        if !catalog.was_removed(node) {
            return;
        }
        self.coverage.nodes_removed += 1;
        if let Some(group) = catalog.any_group_on(node) {
            let description =
                format!("node {node} is removed, but still holds a member of group {}", group.id);
            self.checks.violate(Invariant::RemovedNodesExcluded, description);
        }
        let current = self.checks.configuration(GroupId::CATALOG);
        let mut members =
            current.into_iter().flat_map(|current| current.members.iter().chain(&current.outgoing));
        if members.any(|member| member.node == node && member.role.is_voting()) {
            self.checks.violate(
                Invariant::RemovedNodesExcluded,
                format!("node {node} is removed, but still votes in the catalog"),
            );
        }
    }
}
