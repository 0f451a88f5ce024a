//! `cargo xtask test`: every test of the repository.

use crate::{
    cargo::{self, cargo, say},
    clients::{Libraries, Server},
    console, failed_tests, place, plugins, released, seaweedfs, setup, sim, unpacked,
    workspaces::{self, cargo_on},
};
use anyhow::Result;
use std::{env, thread::available_parallelism};

/// How many tests run at a time, where nobody has said it.
const THREADS_VARIABLE: &str = "RUST_TEST_THREADS";
/// So many for each core: most of the time they wait for elections, disks and processes.
const TESTS_PER_CORE: usize = 2;

pub(crate) fn run() -> Result<()> {
    setup::ready()?;
    setup::languages();
    let components = plugins::build()?;
    // The logic of the plugins, natively.
    for manifest in workspaces::OF_PLUGINS {
        cargo::run(&mut cargo_on(manifest, "test", &["--locked", "--workspace"])?)?;
    }
    build()?;
    // The end-to-end tests start real processes of this binary and upload these components.
    let mut tests = cargo("test", &["--locked", "--workspace", "--no-fail-fast"])?;
    let server = Server { binary: place::binary()?, plugins: components };
    let mut libraries = Libraries::all();
    server.provide(&mut tests).envs(libraries.install()?);
    // Hundreds of nodes run the same few plugins.
    tests.env("QUORATE_COMPILED", place::cache()?.join("compiled"));
    if env::var_os(THREADS_VARIABLE).is_none() {
        let cores = available_parallelism().map_or(1, usize::from);
        tests.env(THREADS_VARIABLE, (cores * TESTS_PER_CORE).to_string());
    }
    if let Err(why) = unpacked::PROMETHEUS.provide(&mut tests) {
        say(&format!("SKIPPED: the promtool checks of metrics and alerts: {why:#}"));
    }
    if let Err(why) = unpacked::NGINX.provide(&mut tests) {
        say(&format!("SKIPPED: the rolling restart behind nginx: {why:#}"));
    }
    seaweedfs::provide_or_skip(&mut tests);
    released::give_if_built(&mut tests)?;
    failed_tests::run(tests)?;
    libraries.test(&server)?;
    console::test(&server)?;
    sim::test()?;
    libraries.report_skipped();
    plugins::say_what_was_skipped();
    Ok(())
}

/// Builds the server together with the tests: while all of the server waits for the compiler of plugins to be compiled,
/// there are tests that need none of it.
fn build() -> Result<()> {
    let mut command = cargo("build", &["--locked", "--workspace", "--bins", "--tests"])?;
    say("building the server and the tests: the first build takes 8 to 20 minutes on 2 cores, later builds \
         take seconds");
    cargo::run(&mut command)
}
