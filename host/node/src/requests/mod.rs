//! Pending requests: what a caller may conclude about an outcome, when a read is retried, and how stale the
//! state that answers a read may be.

mod batches;
mod freshness;
mod messages;
mod pending;
mod reads;
mod routes;
mod sessions;
mod unanswered;

pub use batches::PendingBatches;
pub use freshness::{Consistency, Freshness};
pub use messages::delivery_obstacle;
pub use pending::{PendingRequests, RequestOutcome};
pub use reads::{FinalReadError, ReadAttemptFailure, ReadRetryPolicy, ReadStep};
pub use routes::{select_range, select_range_at};
pub use sessions::open_session;
pub use unanswered::Unanswered;
