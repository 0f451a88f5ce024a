//! Defines the kinds of lanes (the connections that carry Raft messages), and assigns groups to append lanes.

use quorate_proto::peer::v1::LaneKind;
use quorate_types::GroupId;
use std::fmt;

/// The kind of a connection that carries Raft messages between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Carries small messages (votes, heartbeats and reads), so that they never queue behind an append.
    Control,
    /// Carries appends and all other large messages.
    Append,
}

impl Lane {
    pub(crate) fn to_wire(self) -> LaneKind {
        match self {
            Self::Control => LaneKind::Control,
            Self::Append => LaneKind::Append,
        }
    }

    pub(crate) fn from_wire(kind: LaneKind) -> Option<Self> {
        match kind {
            LaneKind::Unspecified => None,
            LaneKind::Control => Some(Self::Control),
            LaneKind::Append => Some(Self::Append),
        }
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Control => "control",
            Self::Append => "append",
        })
    }
}

/// Returns the index of a group's append lane, out of `lanes`. A group always uses the same lane, which keeps
/// its messages in order.
pub(crate) fn append_lane(group: GroupId, lanes: usize) -> usize {
    // Group IDs are sequential, and those of one tenant often have a constant stride. Fibonacci hashing
    // spreads any such stride. Groups are assigned to Raft workers in the same way, so a worker's messages
    // tend to share a lane.
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = group.0.wrapping_mul(GOLDEN_RATIO) >> 32;
    let lanes = u64::try_from(lanes.max(1)).unwrap_or(1);
    usize::try_from((mixed * lanes) >> 32).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn sequential_and_strided_group_ids_spread_over_all_append_connections() {
        for lanes in 1..=8 {
            for stride in [1, 2, 3, 4, 8, 1000] {
                let used: HashSet<_> =
                    (0..256).map(|number| append_lane(GroupId(number * stride), lanes)).collect();
                assert_eq!(used.len(), lanes, "stride {stride}");
            }
        }
    }

    #[test]
    fn raft_connection_kinds_round_trip() {
        for lane in [Lane::Control, Lane::Append] {
            assert_eq!(Lane::from_wire(lane.to_wire()), Some(lane));
        }
        assert_eq!(Lane::from_wire(LaneKind::Unspecified), None);
    }
}
