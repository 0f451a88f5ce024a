//! The stable codes of errors: the `reason` of a `google.rpc.ErrorInfo`. `docs/reference/errors.md` explains
//! each.

pub use crate::errors::reasons::*;

/// The domain that stands beside every reason.
pub const DOMAIN: &str = "quorate";

/// Keys of the metadata that stand beside a reason.
pub mod metadata {
    /// Why it happened.
    pub const CAUSE: &str = "cause";
    /// What to do: the remedy.
    pub const CURE: &str = "cure";
    /// With [`TENANT_IN_USE`](super::TENANT_IN_USE): a group that needs the tenant, one of another tenant if there is.
    pub const GROUP: &str = "group";
    /// With [`NOT_LEADER`](super::NOT_LEADER): the address of the leader, when one is known.
    pub const LEADER_ADDRESS: &str = "leader_address";
    /// Where a tenant would have more than it may: the quota, such as `groups` or `commands_per_second`.
    pub const QUOTA: &str = "quota";
    /// Beside a quota: what it allows.
    pub const QUOTA_MAX: &str = "quota_max";
    /// When to try again, in milliseconds.
    pub const RETRY_AFTER_MS: &str = "retry_after_ms";
    /// With [`NOT_LEADER`](super::NOT_LEADER): the number of the leader's node, when one is known.
    pub const LEADER_NODE: &str = "leader_node";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE) and [`RANGE_MOVING`](super::RANGE_MOVING): the name of the range that
    /// refused the request.
    pub const RANGE: &str = "range";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the range's lowest position, in hexadecimal. A gRPC status
    /// omits the bounds and their generation if they exceed 3 KiB.
    pub const RANGE_START: &str = "range_start";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the range's exclusive upper bound in hexadecimal, if it has one.
    pub const RANGE_END: &str = "range_end";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the generation of those bounds.
    pub const RANGE_GENERATION: &str = "range_generation";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the name of the range to try next, if one is known.
    pub const NEIGHBOR: &str = "neighbor";
}
