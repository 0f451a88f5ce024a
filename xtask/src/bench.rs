//! `cargo xtask bench`: builds and runs the benchmarks on a cluster of real processes.

use crate::{
    build_copy, cargo,
    clients::{Libraries, Server},
    console, plugins,
    profile::Profile,
    setup, unpacked,
};
use anyhow::Result;
use std::process::Command;

/// The subcommand that needs Prometheus.
pub(crate) const DASHBOARD: &str = "dashboard";

/// Builds the benchmark program and runs it with `arguments`. See its `--help`.
pub(crate) fn run(profile: Profile, arguments: &[String]) -> Result<()> {
    setup::ensure_dependencies()?;
    let components = plugins::prebuilt().map_or_else(|| build_copy::within(plugins::build_all), Ok)?;
    let (binary, program) = (profile.binary("quorate")?, profile.binary("examples/benchmarks")?);
    let needs_drivers = arguments.first().is_some_and(|first| first == "clients");
    let mut build = profile.build()?;
    build.args(["--package", "quorate-benchmarks", "--example", "benchmarks"]);
    if needs_drivers {
        build.args(["--package", "quorate-client-conformance", "--example", "quorate-rust-driver"]);
    }
    cargo::run(&mut build)?;
    if let Some((_, options)) = arguments.split_first().filter(|(first, _)| *first == "console") {
        return console::bench(&Server { binary, plugins: components }, options);
    }
    let mut program = Command::new(program);
    program.args(arguments).env("QUORATE_BINARY", binary).env("QUORATE_PLUGINS", components);
    if needs_drivers {
        let rust = serde_json::to_string(&[profile.binary("examples/quorate-rust-driver")?])?;
        program.env("QUORATE_DRIVER_RUST", rust).envs(build_copy::within(|| Libraries::all().install())?);
    }
    if arguments.first().is_some_and(|first| first == DASHBOARD) {
        unpacked::PROMETHEUS.provide(&mut program)?;
    }
    cargo::run(&mut program)
}
