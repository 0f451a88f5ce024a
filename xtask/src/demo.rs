//! `cargo xtask demo`: the main job, on real processes and real input.

use crate::{cargo, place, plugins, released, seaweedfs, setup};
use anyhow::Result;
use std::process::Command;

/// The plugins and the input are part of the binary.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    setup::ready_for_server()?;
    cargo::build_server()?;
    match arguments {
        [subject] if subject == "nacos" => clients_of_nacos(),
        [subject] if subject == "upgrade" => released::demo(),
        [subject] if subject == "restore" => restore(),
        [subject] if subject == "heal" => heal(),
        [subject] if subject == "ranges" => ranges(),
        _ => cargo::run(Command::new(place::binary()?).arg("demo").args(arguments)),
    }
}

/// Programs with the clients that people have of Nacos, from their registries, while a node of the cluster is dead.
fn clients_of_nacos() -> Result<()> {
    let package = ["--locked", "--package", "quorate-nacos-clients", "--test", "suite"];
    let test = [&package[..], &["programs_with", "--", "--nocapture"]].concat();
    cargo::run(cargo::cargo("test", &test)?.env("QUORATE_BINARY", place::binary()?))
}

/// Runs the end-to-end test of a disaster recovery, with its output.
fn restore() -> Result<()> {
    let mut test = end_to_end_test("backups::demo::")?;
    seaweedfs::provide_or_skip(&mut test);
    cargo::run(&mut test)
}

/// Runs the end-to-end test in which a cluster repairs and balances itself, with its output.
fn heal() -> Result<()> {
    cargo::run(&mut end_to_end_test("placement::demo::")?)
}

/// Runs the end-to-end test in which a sharded group grows and shrinks, with its output.
fn ranges() -> Result<()> {
    cargo::run(&mut end_to_end_test("typed_kv::demo::")?)
}

fn end_to_end_test(filter: &str) -> Result<Command> {
    setup::ready()?;
    plugins::build_only("counter")?;
    let components = plugins::build_only("kv")?;
    let mut test = cargo::cargo("test", &["--locked", "--package", "quorate-end-to-end", "--test", "suite"])?;
    test.args([filter, "--", "--nocapture"]);
    test.env("QUORATE_BINARY", place::binary()?).env("QUORATE_PLUGINS", components);
    Ok(test)
}
