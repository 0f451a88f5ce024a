//! Unit tests of the catalog.

mod access;
mod broken;
mod changes;
mod fixtures;
mod indexes;
mod issuers;
mod level;
mod lifecycle;
mod limits_on_disk;
mod machine;
mod members;
mod message_grants;
mod placement;
mod ranges;
mod reconcile;
mod reconfiguration;
mod removed_nodes;
mod replacement;
mod upgrades;
mod wire;
mod witnesses;
mod wording;
