//! `cargo xtask bench`: builds and runs the benchmarks on a cluster of real processes.

use crate::{
    cargo::{self, cargo},
    clients::{Libraries, Server},
    console, paths, plugins, release, setup, unpacked,
};
use anyhow::Result;
use std::process::Command;

/// The subcommand that needs Prometheus.
pub(crate) const DASHBOARD: &str = "dashboard";

/// The Cargo arguments that build the server and the benchmark program.
const BUILD_ARGUMENTS: [&str; 8] = [
    "--locked",
    "--package",
    "quorate-server",
    "--package",
    "quorate-benchmarks",
    "--bins",
    "--example",
    "benchmarks",
];

/// Builds the benchmark program and runs it with `arguments`. See its `--help`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    setup::ensure_dependencies()?;
    let components = plugins::prebuilt().map_or_else(plugins::build, Ok)?;
    // Measurements use the release profile. For the dashboard image, the debug build that tests use is
    // enough.
    let is_measured = arguments.first().is_none_or(|first| first != DASHBOARD);
    let (profile, binary, program) = if is_measured {
        (
            [&["--release"], &release::WITH_LINE_TABLES[..]].concat(),
            paths::release_binary("quorate")?,
            paths::release_benchmarks()?,
        )
    } else {
        (Vec::new(), paths::binary()?, paths::benchmarks()?)
    };
    let needs_drivers = arguments.first().is_some_and(|first| first == "clients");
    let mut build = cargo("build", &BUILD_ARGUMENTS)?;
    if needs_drivers {
        build.args(["--package", "quorate-client-conformance", "--example", "quorate-rust-driver"]);
    }
    cargo::run(build.args(profile))?;
    if let Some((_, options)) = arguments.split_first().filter(|(first, _)| *first == "console") {
        return console::bench(&Server { binary, plugins: components }, options);
    }
    let mut program = Command::new(program);
    program.args(arguments).env("QUORATE_BINARY", binary).env("QUORATE_PLUGINS", components);
    if needs_drivers {
        let rust = serde_json::to_string(&[paths::release_binary("examples/quorate-rust-driver")?])?;
        program.env("QUORATE_DRIVER_RUST", rust).envs(Libraries::all().install()?);
    }
    if !is_measured {
        unpacked::PROMETHEUS.provide(&mut program)?;
    }
    cargo::run(&mut program)
}
