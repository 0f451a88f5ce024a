//! Defines the stable error codes, which are sent as the `reason` of a `google.rpc.ErrorInfo`. They are
//! documented in `docs/reference/errors.md`.

pub use crate::errors::reasons::*;

/// The `domain` of every `google.rpc.ErrorInfo` that Quorate returns.
pub const DOMAIN: &str = "quorate";

/// The metadata keys of a `google.rpc.ErrorInfo`.
pub mod metadata {
    /// The cause of the error.
    pub const CAUSE: &str = "cause";
    /// The suggested remedy for the error.
    pub const CURE: &str = "cure";
    /// With [`TENANT_IN_USE`](super::TENANT_IN_USE): a group that depends on the tenant, preferably a group
    /// of another tenant.
    pub const GROUP: &str = "group";
    /// With [`TOKEN_INVALID`](super::TOKEN_INVALID) and [`PERMISSION_DENIED`](super::PERMISSION_DENIED): the
    /// check that a JWT failed, such as `expired` or `audience`.
    pub const JWT: &str = "jwt";
    /// With [`NOT_LEADER`](super::NOT_LEADER): the address of the leader, when one is known.
    pub const LEADER_ADDRESS: &str = "leader_address";
    /// The name of the tenant quota that would be exceeded, such as `groups` or `commands_per_second`.
    pub const QUOTA: &str = "quota";
    /// With `QUOTA`: the limit that the quota sets.
    pub const QUOTA_MAX: &str = "quota_max";
    /// The time to wait before retrying, in milliseconds.
    pub const RETRY_AFTER_MS: &str = "retry_after_ms";
    /// With [`NOT_LEADER`](super::NOT_LEADER): the leader's node ID, if a leader is known.
    pub const LEADER_NODE: &str = "leader_node";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE) and [`RANGE_MOVING`](super::RANGE_MOVING): the name of the range that
    /// refused the request.
    pub const RANGE: &str = "range";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the lowest key position that the range owns, in hexadecimal.
    /// A gRPC status omits both bounds and `RANGE_GENERATION` if the bounds exceed 3 KiB.
    pub const RANGE_START: &str = "range_start";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the range's exclusive upper bound in hexadecimal, if it has one.
    pub const RANGE_END: &str = "range_end";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the generation (version number) of the bounds in
    /// `RANGE_START` and `RANGE_END`.
    pub const RANGE_GENERATION: &str = "range_generation";
    /// With [`WRONG_RANGE`](super::WRONG_RANGE): the name of the range to try next, if one is known.
    pub const NEIGHBOR: &str = "neighbor";
}
