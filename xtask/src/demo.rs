//! `cargo xtask demo`: runs the demo scenarios on real processes with real input.

use crate::{cargo, paths, plugins, released, seaweedfs, setup};
use anyhow::Result;
use std::process::Command;

const END_TO_END: &str = "quorate-end-to-end";

/// Runs the selected demo. The default one needs only the server binary, which embeds its plugins and its
/// input.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    setup::ensure_server_dependencies()?;
    cargo::build_server()?;
    match arguments {
        [subject] if subject == "nacos" => nacos(),
        [subject] if subject == "upgrade" => upgrade(),
        [subject] if subject == "restore" => restore(),
        [subject] if subject == "heal" => heal(),
        [subject] if subject == "ranges" => ranges(),
        [subject] if subject == "bank" => bank(),
        _ => cargo::run(Command::new(paths::binary()?).arg("demo").args(arguments)),
    }
}

/// Runs the tests in which published Nacos client libraries use the gateway, including during node failures,
/// and shows the tests' output.
fn nacos() -> Result<()> {
    let package = ["--locked", "--package", "quorate-nacos-clients", "--test", "suite"];
    let test = [&package[..], &["programs_with", "--", "--nocapture"]].concat();
    cargo::run(cargo::cargo("test", &test)?.env("QUORATE_BINARY", paths::binary()?))
}

/// Runs the test of a rolling upgrade from the previous release, and shows its output.
fn upgrade() -> Result<()> {
    let mut test = test_command("quorate-compatibility", "rolling_upgrade::demo::")?;
    released::provide(released::PREVIOUS, &mut test)?;
    cargo::run(&mut test)
}

/// Runs the end-to-end test of a disaster recovery, and shows its output.
fn restore() -> Result<()> {
    let mut test = test_command(END_TO_END, "backups::demo::")?;
    seaweedfs::provide_or_skip(&mut test);
    cargo::run(&mut test)
}

/// Runs the end-to-end test in which a cluster repairs and balances itself, and shows its output.
fn heal() -> Result<()> {
    cargo::run(&mut test_command(END_TO_END, "placement::demo::")?)
}

/// Runs the end-to-end test in which a sharded group grows and shrinks, and shows its output.
fn ranges() -> Result<()> {
    cargo::run(&mut test_command(END_TO_END, "typed_kv::demo::")?)
}

/// Runs the end-to-end test in which transfers survive splits, crashes and a restore, and shows its output.
fn bank() -> Result<()> {
    let mut test = test_command(END_TO_END, "messages::demo::")?;
    plugins::build_only("bank")?;
    cargo::run(&mut test)
}

fn test_command(package: &str, filter: &str) -> Result<Command> {
    setup::ensure_dependencies()?;
    plugins::build_only("counter")?;
    let components = plugins::build_only("kv")?;
    let mut test = cargo::cargo("test", &["--locked", "--package", package, "--test", "suite"])?;
    test.args([filter, "--", "--nocapture"]);
    test.env("QUORATE_BINARY", paths::binary()?).env("QUORATE_PLUGINS", components);
    Ok(test)
}
