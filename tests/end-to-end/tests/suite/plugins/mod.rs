//! Plugins on a cluster: publishing, callbacks, timers, logs and upgrades.

mod failing_calls;
mod index_builds;
mod lifecycle;
mod plugin_copies;
mod plugin_logs;
mod refused_plugins;
mod shadow_runs;
mod timers;
mod upgrades;
