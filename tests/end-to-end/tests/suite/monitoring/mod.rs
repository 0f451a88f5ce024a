//! Problems, alerts, dashboards and traces.

pub(crate) mod broken_states;
pub(crate) mod history;
mod monitor;
mod observability;
pub(crate) mod support_bundle;
mod trace_retries;
mod traces;
mod user_keys;
