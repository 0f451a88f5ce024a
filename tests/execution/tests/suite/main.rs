//! Runs the corpus under every execution version, and compares the results with `records/`.

#![allow(clippy::unwrap_used, reason = "tests")]

mod depth;
mod languages;
mod operators;
mod record;
mod semantics;
mod subject;
