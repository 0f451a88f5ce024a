//! WIT bindings, which `tests/bindings.rs` generates from the plugin interface.

pub mod answers;
pub mod caller;
pub mod event_key;
pub mod imports;
pub mod lifecycle;
pub mod machine;
pub mod outbox;
pub mod range;
pub mod resharding;
pub mod snapshot;
pub mod timers;
pub mod upgrade;
pub mod user;
