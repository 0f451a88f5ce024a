//! How much tenants may use: counted on the nodes that lead their groups, and added up and divided by the
//! node that leads the catalog.
//!
//! Of a rate each node decides by the part that it was last given, before anything is proposed. None of it is
//! in a log, so no replica can come to another state by it, and a part that is a second old is good enough.
//! That groups are full is said by their logs, from where on all replicas refuse the same commands.

mod allowance;
mod division;
mod eviction;
mod fullness;
mod giving_way;
mod management;
mod measuring;
mod meter;
mod parts;

pub use division::Division;
pub use eviction::Eviction;
pub use fullness::{Fullness, StoredStep, can_be_full};
pub use giving_way::{Load, decide_who_gives_way};
pub use management::{Admitted, ManagementQueue};
pub use measuring::Measuring;
pub use meter::{Meter, RateExceeded};
pub use parts::Parts;
