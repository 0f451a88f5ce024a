//! Tests that everything that was released keeps working. Each kind of interface or data has a module.

mod backup_archive;
mod client;
mod command_line;
mod configuration;
mod contract;
mod data;
mod environment;
mod errors;
mod generated_client;
mod guest_sdks;
mod http;
mod json_output;
mod levels;
mod libraries;
mod messages;
mod metrics;
mod placement_upgrade;
mod plugin_files;
mod plugin_states;
mod released_nodes;
mod restored_plugins;
mod retained;
mod rolling_upgrade;
mod synced_states;
