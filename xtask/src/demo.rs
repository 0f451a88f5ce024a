//! `cargo xtask demo`: runs the demo scenarios on real processes with real input.

use crate::{build_copy, cargo, paths, plugins, released, seaweedfs, setup};
use anyhow::Result;
use std::process::Command;

const END_TO_END: &str = "quorate-end-to-end";

/// Runs the selected demo. The default one needs only the server binary, which embeds its plugins and its
/// input.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let demo = match arguments {
        [subject] if subject == "nacos" => nacos,
        [subject] if subject == "upgrade" => upgrade,
        [subject] if subject == "restore" => restore,
        [subject] if subject == "heal" => heal,
        [subject] if subject == "ranges" => ranges,
        [subject] if subject == "bank" => bank,
        _ => {
            build_copy::within(cargo::build_server_without_nacos)?;
            // This demo can keep its cluster running, so it must not hold the build lock.
            return cargo::run(Command::new(paths::binary()?).arg("demo").args(arguments));
        }
    };
    build_copy::within(demo)
}

/// Runs the tests in which published Nacos client libraries use the gateway, including during node failures,
/// and shows the tests' output.
fn nacos() -> Result<()> {
    cargo::build_server()?;
    let package = ["--locked", cargo::SERVER, "--package", "quorate-nacos-clients", "--test", "suite"];
    let test = [&package[..], &["programs_with", "--", "--nocapture"]].concat();
    cargo::run(cargo::cargo("test", &test)?.env("QUORATE_BINARY", paths::binary()?))
}

/// Runs the test of a rolling upgrade from the previous release, and shows its output.
fn upgrade() -> Result<()> {
    let mut test = test_command("quorate-compatibility", "rolling_upgrade::demo::")?;
    plugins::build_only("bank")?;
    plugins::build_only("probe-rust")?;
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
    cargo::build_server_without_nacos()?;
    plugins::build_only("counter")?;
    let components = plugins::build_only("kv")?;
    let mut test =
        cargo::cargo("test", &["--locked", cargo::SERVER, "--package", package, "--test", "suite"])?;
    test.args([filter, "--", "--nocapture"]);
    test.env("QUORATE_BINARY", paths::binary()?).env("QUORATE_PLUGINS", components);
    Ok(test)
}
