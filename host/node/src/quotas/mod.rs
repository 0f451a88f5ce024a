//! Tenant quotas. Each node meters the groups that it leads. The catalog's leader sums up the usage and
//! divides each rate limit among the nodes.
//!
//! A node enforces rate limits before it proposes a command, using the share that it last received. They are
//! not part of any log, so they cannot make replicas diverge, and a share that is a second old is good
//! enough. In contrast, a group is marked as full through its log, so that all replicas refuse the same
//! commands from that entry on.

mod allocator;
mod eviction;
mod fullness;
mod local_shares;
mod management;
mod measuring;
mod meter;
mod throttling;
mod token_bucket;
mod users;

pub use allocator::QuotaAllocator;
pub use eviction::Eviction;
pub use fullness::{FullnessDecision, FullnessTracker, can_be_full};
pub use local_shares::LocalShares;
pub use management::{Admitted, ManagementQueue};
pub use measuring::MeasurementSchedule;
pub use meter::{Meter, RateExceeded};
pub use throttling::{Load, update_throttling};
pub use users::{USER_STREAMS_MAX, UserLimits};
