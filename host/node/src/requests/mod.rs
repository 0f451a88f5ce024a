//! Requests that wait: what whoever made one may take for certain, when a read is asked again, and how old
//! the state may be that answers it.

mod batches;
mod freshness;
mod pending;
mod reads;
mod routes;
mod sessions;
mod unanswered;

pub use batches::PendingBatches;
pub use freshness::{Consistency, Freshness};
pub use pending::{Came, PendingRequests};
pub use reads::{ReadAttempts, ReadCame, ReadStep, Unread};
pub use routes::select_range;
pub use sessions::open_session;
pub use unanswered::Unanswered;
