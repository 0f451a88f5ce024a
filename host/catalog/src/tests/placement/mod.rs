//! Tests of the catalog's placement support, and their shared fixtures.

mod decisions;
mod inputs;
mod upgrade;
mod visibility;

use super::fixtures::{cluster, create, furnished, ids, must, register};
use crate::{CatalogCommand, CatalogError, CatalogReply, CatalogState, Change, Group, PlacementChange};
use quorate_replica::ports::Outcome;
use quorate_types::{
    GroupId, GroupPlacementEdit, Level, NodeId, PlacementAction, PlacementDecision, PlacementMode,
    PlacementRule, PlacementSettingsEdit, Position,
};

/// A test catalog with six nodes, and the groups `acme/1` to `acme/4` on nodes 1 to 3.
struct Catalog {
    state: CatalogState,
    position: Position,
}

impl Catalog {
    fn unfinalized() -> Self {
        let mut state = furnished();
        must(&mut state, [register(5), register(6)]);
        must(&mut state, (1..=4).map(|id| create(&format!("acme/{id}"), "acme/kv@1", &[1, 2, 3])));
        Self { state, position: Position { index: 10, ordinal: 0, time_ms: 10_000 } }
    }

    fn acting() -> Self {
        let mut catalog = Self::unfinalized();
        catalog.must(raise(Level::PLACEMENT, true, PlacementMode::Act));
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
    fn must(&mut self, change: Change) {
        self.apply(change).expect("a valid change");
    }

    fn group(&self, id: u64) -> &Group {
        self.state.group(GroupId(id)).expect("the group exists")
    }

    fn wanted(&self, id: u64) -> Vec<u64> {
        self.group(id).desired_members().iter().map(|member| member.node.0).collect()
    }

    /// Builds a decision that is based on the current state.
    fn plan(&self, id: u64, rule: PlacementRule, action: PlacementAction) -> PlacementDecision {
        let changes = if id == 0 { self.state.own_members().changes } else { self.group(id).membership_changes };
        PlacementDecision { group: GroupId(id), changes, action, rule, reason: "figures".into() }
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

fn raise(level: Level, is_new: bool, placement_mode: PlacementMode) -> Change {
    Change::RaiseLevel {
        level,
        cluster: cluster(7),
        supported_by: ids(&[1, 2, 3, 4, 5, 6]),
        is_new_cluster: is_new,
        placement_mode,
    }
}

fn settings(edit: PlacementSettingsEdit) -> Change {
    Change::Placement(PlacementChange::EditSettings(edit))
}

fn pause(duration_ms: u64) -> Change {
    Change::Placement(PlacementChange::Pause { duration_ms })
}

fn request_drain(node: u64, at_once: u32) -> Change {
    Change::Placement(PlacementChange::Drain { node: NodeId(node), concurrent_moves_max: at_once })
}

fn prefer(name: &str, edit: GroupPlacementEdit) -> Change {
    Change::Placement(PlacementChange::EditGroup { name: name.parse().expect("a name"), edit })
}

fn pin(name: &str, is_pinned: bool) -> Change {
    prefer(name, GroupPlacementEdit { is_pinned: Some(is_pinned), ..Default::default() })
}

fn spread(name: &str, keys: &[&str]) -> Change {
    let spread = Some(keys.iter().map(|key| key.parse().expect("a key")).collect());
    prefer(name, GroupPlacementEdit { spread, ..Default::default() })
}

fn label(set: &str, remove: &[&str]) -> Change {
    let remove = remove.iter().map(|key| key.parse().expect("a key")).collect();
    Change::Placement(PlacementChange::EditLabels {
        node: NodeId(1),
        set: set.parse().expect("labels"),
        remove,
    })
}

fn moving(from: u64, to: u64) -> PlacementAction {
    PlacementAction::Move { from: NodeId(from), to: NodeId(to) }
}

fn transfer(from: u64, to: u64) -> PlacementAction {
    PlacementAction::TransferLeader { from: NodeId(from), to: NodeId(to) }
}
