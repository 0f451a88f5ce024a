//! Tests of the client against scripted fake nodes, over real loopback connections.

mod addresses;
mod batches;
mod event_streams;
mod first_attempts;
mod group_commands;
mod groups;
mod leaders;
mod live_queries;
mod locks;
mod lost_responses;
mod pipeline;
mod pipeline_failures;
mod queries;
mod ranges;
mod refused_streams;
mod sessions;
mod submits;
mod support;
mod unresponsive_nodes;
mod uploads;
mod watches;
