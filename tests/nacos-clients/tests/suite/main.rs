//! Tests of Nacos clients against real gateway and node processes. Run them with `cargo xtask test`.

mod checks;
mod clients;
mod frameworks;
mod gateways;
mod gray;
mod http_server;
mod importer;
mod lifecycle;
mod limits;
mod namespaces;
mod doc_examples;
mod parameters;
mod programs;
mod roles;
mod users;
mod versions;
