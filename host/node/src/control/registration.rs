//! Registers the node in the catalog, and keeps its record up to date.

use super::{ChangeId, NodeIdentity, Pass, View};
use quorate_catalog::{CatalogState, Change, PlacementChange};
use quorate_types::Level;

impl NodeIdentity {
    pub(super) fn is_registered(&self, catalog: &CatalogState) -> bool {
        catalog.node(self.node).is_some_and(|record| {
            record.address == self.address && record.engine_fingerprint == self.engine_fingerprint
        })
    }

    /// Registers the node, retrying indefinitely, and then its labels. Registration does not wait for a fresh
    /// catalog, because a joining node cannot read the catalog until it is registered.
    pub(super) fn decide(&self, view: &View<'_>, pass: &mut Pass<'_>) {
        if !self.is_registered(view.catalog) {
            let Self { node, address, engine_fingerprint, directory, .. } = self.clone();
            let change = Change::RegisterNode { node, address, engine_fingerprint, directory };
            pass.propose_change(ChangeId::Registration, change);
        } else if self.has_new_labels(view.catalog) && pass.may_change(view, ChangeId::Labels) {
            let change = PlacementChange::ConfigureLabels { node: self.node, labels: self.labels.clone() };
            pass.propose_change(ChangeId::Labels, Change::Placement(change));
        }
    }

    fn has_new_labels(&self, catalog: &CatalogState) -> bool {
        catalog.level() >= Level::PLACEMENT
            && catalog.node(self.node).is_some_and(|record| record.configured_labels != self.labels)
    }
}
