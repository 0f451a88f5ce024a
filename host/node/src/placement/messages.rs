//! The driver's inputs and effects.

use quorate_catalog::CatalogState;
use quorate_placement::NodeHealth;
use quorate_types::{Member, NodeId, NodeReport, PlacementDecision, Survey};

/// The state that the driver's node knows locally, without a survey.
#[derive(Clone, Copy, Debug)]
pub struct DriverView<'a> {
    pub catalog: &'a CatalogState,
    /// The applied members of the catalog's own group.
    pub catalog_members: &'a [Member],
    /// The wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
}

/// The result of a [`DriverEffect`]. It must go to the driver that emitted the effect, not to a later one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverInput {
    /// `report` is `None` if the survey failed or timed out.
    Reported { node: NodeId, report: Option<NodeReport> },
    /// `accepted` has one verdict per decision. It is `None` if the proposal failed or its outcome is unknown.
    Decided { accepted: Option<Vec<bool>> },
}

/// An action that the driver's node must execute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverEffect {
    /// Survey a node, possibly this one. Always answer with [`DriverInput::Reported`], within about two rounds.
    Survey { node: NodeId, survey: Survey },
    /// Propose the decisions at the local catalog replica. Forwarding them would let a deposed driver act.
    /// Always answer with [`DriverInput::Decided`], once the local catalog state shows the outcome.
    Decide(Vec<PlacementDecision>),
    /// Log that a node's health has changed.
    HealthChanged { node: NodeId, health: NodeHealth },
}
