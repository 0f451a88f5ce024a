//! The pure decisions of the Nacos gateway.

pub mod availability;
pub mod heartbeats;
pub mod last_known;
pub mod overlay;
pub mod services;
pub mod token_digest;
pub mod verified;
pub mod versions;
