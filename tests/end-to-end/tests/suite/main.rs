//! End-to-end tests of user workflows and failure scenarios, on real processes.
//!
//! They form one test binary, so that the harness is linked only once. Run them with `cargo xtask test`.

mod api;
mod authoring;
mod backups;
mod cli;
mod deployment;
mod faults;
mod groups;
mod load;
mod messages;
mod monitoring;
mod nodes;
mod pages;
mod placement;
mod plugins;
mod python;
mod quotas;
mod ranges;
mod security;
mod storage;
mod typed_kv;
mod webhooks;
