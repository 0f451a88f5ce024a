//! Tests of the catalog's placement support, and their shared fixtures.

mod decisions;
mod inputs;
mod upgrade;
mod visibility;

use super::fixtures::{apply_all, cluster_id, create_group, node_ids, register, sample_catalog};
use crate::{CatalogCommand, CatalogError, CatalogReply, CatalogState, Change, Group, PlacementChange};
use quorate_replica::ports::Outcome;
use quorate_types::{
    GroupId, GroupPlacementEdit, Level, NodeId, PlacementAction, PlacementDecision, PlacementMode,
    PlacementRule, PlacementSettingsEdit, Position,
};

/// A test catalog with six nodes, and the groups `acme/1` to `acme/4` on nodes 1 to 3.
struct TestCatalog {
    state: CatalogState,
    position: Position,
}

impl TestCatalog {
    fn unfinalized() -> Self {
        let mut state = sample_catalog();
        apply_all(&mut state, [register(5), register(6)]);
        apply_all(&mut state, (1..=4).map(|id| create_group(&format!("acme/{id}"), "acme/kv@1", &[1, 2, 3])));
        Self { state, position: Position { index: 10, ordinal: 0, time_ms: 10_000 } }
    }

    fn in_act_mode() -> Self {
        let mut catalog = Self::unfinalized();
        catalog.apply_ok(raise_level(Level::PLACEMENT, true, PlacementMode::Act));
        catalog
    }

    /// Applies a change. Also checks that everything survives encoding, and that a refusal changes nothing.
    fn apply(&mut self, change: Change) -> Result<CatalogReply, CatalogError> {
        let (before, command) = (self.state.clone(), command(change));
        assert_eq!(CatalogCommand::decode(&command.encode()).as_ref(), Ok(&command));
        self.position.index += 1;
        let result = self.state.apply(self.position, &command);
        let outcome = match &result {
            Ok(reply) => Outcome::Reply(reply.encode()),
            Err(error) => Outcome::Rejection(error.encode()),
        };
        assert_eq!(CatalogReply::from_outcome(&outcome), result);
        assert_eq!(CatalogState::decode(&self.state.encode()).as_ref(), Ok(&self.state));
        assert!(result.is_ok() || self.state == before);
        result
    }

    #[track_caller]
    fn apply_ok(&mut self, change: Change) {
        self.apply(change).expect("a valid change");
    }

    fn group(&self, id: u64) -> &Group {
        self.state.group(GroupId(id)).expect("the group exists")
    }

    fn desired_nodes(&self, id: u64) -> Vec<u64> {
        self.group(id).desired_members().iter().map(|member| member.node.0).collect()
    }

    /// Builds a decision that is based on the current state.
    fn plan(&self, id: u64, rule: PlacementRule, action: PlacementAction) -> PlacementDecision {
        let membership_changes =
            if id == 0 { self.state.catalog_members().changes } else { self.group(id).membership_changes };
        PlacementDecision { group: GroupId(id), membership_changes, action, rule, reason: "figures".into() }
    }

    fn decide(&mut self, decisions: Vec<PlacementDecision>) -> Vec<bool> {
        let before = self.state.clone();
        let reply = self.apply(Change::Placement(PlacementChange::Decide(decisions)));
        let Ok(CatalogReply::Decided { accepted }) = reply else { panic!("{reply:?}") };
        assert_eq!(self.state != before, accepted.contains(&true));
        accepted
    }

    fn accepts(&mut self, id: u64, rule: PlacementRule, action: PlacementAction) -> bool {
        self.decide(vec![self.plan(id, rule, action)]) == [true]
    }
}

fn command(change: Change) -> CatalogCommand {
    CatalogCommand { actor: "node 1".into(), change, requester: None }
}

fn raise_level(level: Level, is_new_cluster: bool, placement_mode: PlacementMode) -> Change {
    Change::RaiseLevel {
        level,
        cluster: cluster_id(7),
        supported_by: node_ids(&[1, 2, 3, 4, 5, 6]),
        is_new_cluster,
        placement_mode,
    }
}

fn settings(edit: PlacementSettingsEdit) -> Change {
    Change::Placement(PlacementChange::EditSettings(edit))
}

fn pause(duration_ms: u64) -> Change {
    Change::Placement(PlacementChange::Pause { duration_ms })
}

fn request_drain(node: u64, concurrent_moves_max: u32) -> Change {
    Change::Placement(PlacementChange::Drain { node: NodeId(node), concurrent_moves_max })
}

fn edit_placement(name: &str, edit: GroupPlacementEdit) -> Change {
    Change::Placement(PlacementChange::EditGroup { name: name.parse().expect("a name"), edit })
}

fn pin(name: &str, is_pinned: bool) -> Change {
    edit_placement(name, GroupPlacementEdit { is_pinned: Some(is_pinned), ..Default::default() })
}

fn spread(name: &str, keys: &[&str]) -> Change {
    let spread = Some(keys.iter().map(|key| key.parse().expect("a key")).collect());
    edit_placement(name, GroupPlacementEdit { spread, ..Default::default() })
}

fn label(set: &str, remove: &[&str]) -> Change {
    let remove = remove.iter().map(|key| key.parse().expect("a key")).collect();
    Change::Placement(PlacementChange::EditLabels {
        node: NodeId(1),
        set: set.parse().expect("labels"),
        remove,
    })
}

fn move_replica(from: u64, to: u64) -> PlacementAction {
    PlacementAction::Move { from: NodeId(from), to: NodeId(to) }
}

fn transfer(from: u64, to: u64) -> PlacementAction {
    PlacementAction::TransferLeader { from: NodeId(from), to: NodeId(to) }
}
