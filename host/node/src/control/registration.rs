//! Makes the node known to the catalog, and keeps what the catalog says of it true.

use super::{ChangeId, Look, NodeIdentity, View};
use quorate_catalog::{CatalogState, Change, PlacementChange};
use quorate_types::Level;

impl NodeIdentity {
    pub(super) fn is_registered(&self, catalog: &CatalogState) -> bool {
        catalog.node(self.node).is_some_and(|known| {
            known.address == self.address && known.engine_fingerprint == self.engine_fingerprint
        })
    }

    /// Registers the node, however long it takes. One that is to join cannot ask how the catalog is before it
    /// is known.
    pub(super) fn decide(&self, view: &View<'_>, look: &mut Look<'_>) {
        if !self.is_registered(view.catalog) {
            let Self { node, address, engine_fingerprint, folder, .. } = self.clone();
            let change = Change::RegisterNode { node, address, engine_fingerprint, folder };
            look.change(ChangeId::Registration, change);
        } else if self.has_new_labels(view.catalog) && look.may_change(view, ChangeId::Labels) {
            let change = PlacementChange::ConfigureLabels { node: self.node, labels: self.labels.clone() };
            look.change(ChangeId::Labels, Change::Placement(change));
        }
    }

    fn has_new_labels(&self, catalog: &CatalogState) -> bool {
        catalog.level() >= Level::PLACEMENT
            && catalog.node(self.node).is_some_and(|known| known.configured_labels != self.labels)
    }
}
