//! The process of a node: its configuration, its log, its start and its shutdown.
//!
//! `quorate serve` and `quorate dev` load a [`config::Config`], and pass it to [`start::run`].

pub mod config;
mod diagnostic_log;
pub mod error;
mod log_format;
mod log_queue;
pub mod logging;
pub mod masking;
pub mod quotes;
pub mod restart;
pub mod start;
pub mod stop;
pub mod systemd;
