//! The conformance tests. `README.md` describes how to run them.

mod failover;
mod generated;
mod languages;
mod live_counter;
mod quickstarts;
mod resharding;
mod runner;
mod scenarios;
mod secured;
mod time_scales;
mod users;
