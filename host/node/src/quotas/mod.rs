//! Tenant quotas. Each node meters the groups that it leads. The catalog's leader sums up the usage and
//! divides each rate limit among the nodes.
//!
//! A node enforces rate limits before it proposes a command, using the share that it last received. They are
//! not part of any log, so they cannot make replicas diverge, and a share that is a second old is good
//! enough. In contrast, a group is marked as full through its log, so that all replicas refuse the same
//! commands from that entry on.

mod allocator;
mod enforcer;
mod eviction;
mod fullness;
mod limiter;
mod local_shares;
mod management;
mod measuring;
mod meter;
mod throttling;
mod token_bucket;
pub(crate) mod user_budgets;
mod users;

pub use allocator::QuotaAllocator;
pub use enforcer::{LocalTenant, LocalTenants, QuotaEffect, QuotaEnforcer, ReplicaUsage};
pub use fullness::{can_be_full, low_watermark};
pub use limiter::{Limiter, WritesInFlight};
pub use management::{Admitted, ManagementQueue};
pub(crate) use measuring::{MeasurementSchedule, scan_interval};
pub use meter::{Meter, RateExceeded};
pub use throttling::{Load, update_throttling};
pub use token_bucket::Traffic;
pub use user_budgets::{Lane, RequestKind, UserRequest};
pub use users::{UserLimits, streams_for_users};
