//! Problems, alerts, dashboards and traces.

pub(crate) mod broken_states;
mod monitor;
mod observability;
mod trace_retries;
mod traces;
