//! The decisions of the Nacos gateway. Nothing here does I/O, reads a clock or draws randomness. A time is the
//! `Duration` since the gateway started, unless its name ends with `_ms`.
//!
//! | Question | Module |
//! | --- | --- |
//! | Is the group available? | [`availability`] |
//! | Which answer is fresh enough? | [`freshness`], [`last_known`], [`versions`] |
//! | What do clients see without a quorum? | [`services`], [`overlay`] |
//! | What is submitted when it returns? | [`reconciliation`], [`heartbeats`] |
//! | Which tokens are trusted? | [`trust`], [`verified`] |
//! | Who checks which instance? | [`peers`], [`checks`] |

pub mod availability;
pub mod checks;
pub mod freshness;
pub mod heartbeats;
pub mod last_known;
pub mod network;
pub mod overlay;
pub mod peers;
pub mod reconciliation;
pub mod services;
pub mod token_digest;
pub mod trust;
pub mod verified;
pub mod versions;
