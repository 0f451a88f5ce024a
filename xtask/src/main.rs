//! The repository's development tasks. `cargo xtask --help` lists them.
//!
//! Each task installs its own prerequisites, so that a fresh clone works with one command.

mod availability;
mod bench;
mod build_copy;
mod cargo;
mod check;
mod clients;
mod components;
mod conda;
mod console;
mod demo;
mod docs;
mod estimates;
mod fix;
mod fuzz;
mod go;
mod helm;
mod keycloak;
mod languages;
mod package;
mod parallel;
mod paths;
mod peers;
mod plugins;
mod profile;
mod release;
mod released;
mod rocksdb;
mod seaweedfs;
mod setup;
mod sim;
mod stamp;
mod test;
mod tools;
mod unpacked;
mod versions;
mod workspaces;

use clap::{Parser, Subcommand};
use profile::Profile;

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    about = "Development tasks for this repository",
    disable_help_subcommand = true
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Install the build dependencies: system packages and the plugin toolchain
    Setup {
        /// Also install Go from PyPI into the cache; without Go, the Go client and Go plugins are not tested
        #[arg(long)]
        go: bool,
    },
    /// Build `quorate` and `quorate-nacos` for development
    Build,
    /// Build the server and run the demo on three nodes
    Demo {
        /// `upgrade` shows a rolling upgrade from the previous release, `restore` a disaster recovery from S3, `heal`
        /// automatic repair and balancing, `ranges` automatic splits and merges, `bank` exactly-once transfers, and
        /// `nacos` Nacos clients; anything else is passed to `quorate demo`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the first tier of tests, all tests, or those that a change can affect
    Test(test::Arguments),
    /// Check, test or regenerate the Python, TypeScript, Go and Java client libraries
    Clients(clients::Arguments),
    /// Build, check or test the web console
    Console {
        /// The task to run
        #[arg(default_value = "build")]
        task: console::Task,
    },
    /// Run simulated clusters: many seeds, one seed, or deliberately injected bugs
    Sim {
        /// Arguments for the simulator: --seeds N, --first SEED, --steps N, --seed S, --planted, --help
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Fuzz the parsers with cargo-fuzz
    Fuzz(fuzz::Arguments),
    /// Benchmark a cluster of real processes, or compare it with other systems
    Bench {
        /// Measure the release profile, as published figures do, instead of one that builds in minutes
        #[arg(long)]
        release: bool,
        /// The benchmark and its arguments: load, growth, neighbour, shares, failover, density, placement, snapshot, metrics,
        /// backup, clients, console, protection, nacos, ranges, indexes, import, retention, machine, messages, users or
        /// peers; add --help for its options
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Generate a flame graph of a node under load
    Profile {
        /// Arguments for the profiler: --load put:callers:64, --seconds N, --output FILE, --help
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Run the endurance tests, which are too long for `test`
    Endurance {
        /// The endurance test to run, with its arguments: tests [NAME], power --cuts N, life --rounds N; by
        /// default all
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Render the dashboard for the manual, using Prometheus and three nodes, one of which crashes and restarts
    Dashboard,
    /// Build the manual as a searchable website with mdBook
    Docs,
    /// Build an optimized `quorate`, with its debug line tables in a separate file
    Release,
    /// Build a release: the server's packages, the libraries, the Helm chart, an SBOM and checksums
    Package(package::Arguments),
    /// Rebuild the built-in plugins whose sources have changed
    Components {
        /// Rebuild nothing, and fail if a built-in plugin is out of date, as `check` does
        #[arg(long)]
        check: bool,
    },
    /// Check formatting, lints, documentation and dependencies without changing source files
    Check,
    /// Format the source files and apply clippy's automatic fixes
    Fix,
}

fn main() -> anyhow::Result<()> {
    match Arguments::parse().command {
        Command::Setup { go } => setup::run(go),
        Command::Build => build_copy::within(cargo::build_server),
        Command::Demo { arguments } => demo::run(&arguments),
        Command::Test(arguments) => build_copy::within(|| test::run(&arguments)),
        Command::Clients(arguments) => clients::run(&arguments),
        Command::Console { task } => console::run(task),
        Command::Sim { arguments } => sim::run(&arguments),
        Command::Fuzz(arguments) => fuzz::run(arguments),
        Command::Bench { release, arguments } => {
            // These write figures to the manual.
            let publishes = arguments.iter().any(|word| word == "--publish" || word == "growth");
            let profile = if release || publishes { Profile::Release } else { Profile::Optimized };
            match arguments.split_first() {
                Some((first, others)) if first == "peers" => peers::run(profile, "compare", others),
                Some((first, others)) if first == "messages" || first == "users" => {
                    peers::run(profile, first, others)
                }
                // Run the comparison with RheaKV even if the benchmark misses a performance goal.
                Some((first, [])) if first == "ranges" => bench::run(profile, &arguments).and(peers::run(
                    profile,
                    "compare",
                    &["--scenario=ranges".to_owned()],
                )),
                _ => bench::run(profile, &arguments),
            }
        }
        Command::Profile { arguments } => peers::run(Profile::Release, "profile", &arguments),
        Command::Endurance { arguments } => {
            let run_tests = |names| build_copy::within(|| test::endurance(names));
            let run_on_cluster =
                || bench::run(Profile::Optimized, &[&["endurance".to_owned()], &arguments[..]].concat());
            match arguments.split_first() {
                Some((first, names)) if first == "tests" => run_tests(names),
                Some(_) => run_on_cluster(),
                None => run_tests(&[]).and(run_on_cluster()),
            }
        }
        Command::Dashboard => bench::run(Profile::Optimized, &[bench::DASHBOARD.to_owned()]),
        Command::Docs => docs::run(),
        Command::Release => release::run(),
        Command::Package(arguments) => package::run(arguments),
        Command::Components { check: true } => components::check(),
        Command::Components { check: false } => components::rebuild(),
        Command::Check => build_copy::within(check::run),
        Command::Fix => build_copy::editing(fix::run),
    }
}
