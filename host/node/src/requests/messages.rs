//! Decides whether a receiving leader admits the deliveries in a courier's batch.

use quorate_catalog::CatalogState;
use quorate_replica::{Command, MessageAction, Obstacle};
use quorate_types::GroupId;
use std::collections::BTreeSet;

/// Returns the reason why the deliveries among `commands` must wait, if there is one. The courier has checked the
/// same, but its copy of the catalog may be older.
///
/// Other commands are always admitted. In particular, a floor still frees records after a grant is revoked.
#[must_use]
pub fn delivery_obstacle(catalog: &CatalogState, range: GroupId, commands: &[Command]) -> Option<Obstacle> {
    let qualified_senders: BTreeSet<&str> = commands
        .iter()
        .filter_map(|command| match command.message_action()? {
            MessageAction::Deliver(delivery) if delivery.sender.contains('/') => {
                Some(delivery.sender.as_str())
            }
            _ => None,
        })
        .collect();
    let Some(receiver) = catalog.group(range).map(|group| &group.name) else {
        return (!qualified_senders.is_empty()).then_some(Obstacle::Unavailable);
    };
    let is_allowed =
        |sender: &str| sender.parse().is_ok_and(|sender| catalog.access().allows_messages(&sender, receiver));
    if !qualified_senders.into_iter().all(is_allowed) {
        return Some(Obstacle::NotAllowed);
    }
    catalog.is_paused(receiver).then_some(Obstacle::Paused)
}
