//! Transfers plugins between nodes. A plugin is addressed by its digest, which the receiver verifies.

mod buffer;
mod call;
mod refusal;
mod serve;

pub(crate) use serve::{fetch, push};
