//! Generated from the contract by `tests/bindings.rs`.

pub mod caller;
pub mod event_key;
pub mod imports;
pub mod lifecycle;
pub mod machine;
pub mod range;
pub mod resharding;
pub mod snapshot;
pub mod timers;
pub mod upgrade;
