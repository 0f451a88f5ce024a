//! Coalesces all heartbeats and heartbeat responses for one node into a single message, called a beat (`Beat`
//! on the wire).

use crate::{Effect, Now, RaftMessage, RaftMessageType};
use quorate_types::NodeId;
use std::collections::BTreeMap;

fn is_heartbeat(message: &RaftMessage) -> bool {
    matches!(message.r#type(), RaftMessageType::Heartbeat | RaftMessageType::HeartbeatResponse)
}

/// Replaces the heartbeats in `effects[first..]` with one `Beat` message per node, appended at the end. Nodes
/// in `due` receive a `Beat` even if there are no heartbeats for them.
pub(crate) fn coalesce(
    from: NodeId,
    incarnation: u64,
    now: Now,
    due: impl Iterator<Item = NodeId>,
    first: usize,
    effects: &mut Vec<Effect>,
) {
    let mut heartbeats: BTreeMap<NodeId, Vec<RaftMessage>> = due.map(|node| (node, Vec::new())).collect();
    let merged = effects
        .extract_if(first.., |effect| matches!(effect, Effect::Send(message) if is_heartbeat(message)));
    for effect in merged {
        if let Effect::Send(message) = effect {
            heartbeats.entry(NodeId(message.to_node)).or_default().push(message);
        }
    }
    effects.extend(heartbeats.into_iter().map(|(node, merged)| {
        let (from_node, to_node, wall_ms) = (from.0, node.0, now.wall_ms);
        let mut coalesced =
            RaftMessage { from_node, to_node, run: incarnation, merged, wall_ms, ..RaftMessage::default() };
        coalesced.set_type(RaftMessageType::Beat);
        Effect::Send(coalesced)
    }));
}

/// Returns the heartbeats and heartbeat responses in a `Beat` message.
pub(crate) fn split(coalesced: RaftMessage) -> impl Iterator<Item = RaftMessage> {
    coalesced.merged.into_iter().filter(is_heartbeat)
}
