//! The command line and the demo.

mod basic_workflow;
mod command_line;
mod demo;
mod live_state;
mod row_checks;
mod table_import;
mod tables;
mod typed_commands;
