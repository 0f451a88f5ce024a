//! `cargo xtask demo`: the main job, on real processes and real input.

use crate::{cargo, place, released, setup};
use anyhow::Result;
use std::process::Command;

/// The plugins and the input are part of the binary.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    setup::ready_for_server()?;
    cargo::build_server()?;
    match arguments {
        [subject] if subject == "nacos" => clients_of_nacos(),
        [subject] if subject == "upgrade" => released::demo(),
        _ => cargo::run(Command::new(place::binary()?).arg("demo").args(arguments)),
    }
}

/// Programs with the clients that people have of Nacos, from their registries, while a node of the cluster is dead.
fn clients_of_nacos() -> Result<()> {
    let package = ["--locked", "--package", "quorate-nacos-clients", "--test", "suite"];
    let test = [&package[..], &["programs_with", "--", "--nocapture"]].concat();
    cargo::run(cargo::cargo("test", &test)?.env("QUORATE_BINARY", place::binary()?))
}
