//! The drivers and quickstarts that are installed.

use futures::future::join_all;
use quorate_client_conformance::Driver;
use quorate_end_to_end::report_skipped;
use std::{env, sync::Arc};
use tokio::process::Command;

const DRIVERS: [&str; 6] = ["rust", "python", "python_asyncio", "typescript", "go", "java"];

/// The optimizing compiler and a concurrent collector would compete with a short-lived JVM's own threads.
const JVM_OPTIONS: &str = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC";

/// Defines one test per driver, which has the driver's name and calls an `async fn(&Arc<Driver>)`.
macro_rules! test_each_driver {
    ($test:ident) => {
        $crate::languages::test_each_driver!($test: rust, python, python_asyncio, typescript, go, java);
    };
    ($test:ident: $($name:ident),+) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            if let Some(driver) = $crate::languages::driver(stringify!($name)).await {
                $test(&driver).await;
            }
        }
    )+};
}
pub(crate) use test_each_driver;

/// The path of an example of this crate, which Cargo puts in the directory of the profile.
fn rust_example(kind: &str) -> String {
    let test = env::current_exe().expect("the test binary has a path");
    let mut candidates =
        test.ancestors().map(|directory| directory.join(format!("examples/quorate-rust-{kind}")));
    let example = candidates.find(|example| example.exists());
    example.expect("run `cargo build -p quorate-client-conformance --examples` first").display().to_string()
}

/// The command in `QUORATE_KIND_NAME`. Reports the program as skipped if there is none.
fn command(kind: &str, name: &str) -> Option<Command> {
    let variable = format!("QUORATE_{kind}_{name}").to_uppercase();
    let words: Vec<String> = match env::var(&variable) {
        Ok(json) => serde_json::from_str(&json)
            .unwrap_or_else(|error| panic!("{variable} must be a JSON array of strings: {error}")),
        Err(_) if name == "rust" => vec![rust_example(kind)],
        Err(_) => Vec::new(),
    };
    let Some((program, arguments)) = words.split_first() else {
        report_skipped(&format!("the {name} client's {kind}"), &format!("{variable} names no program"));
        return None;
    };
    let mut command = Command::new(program);
    command.args(arguments).env("JDK_JAVA_OPTIONS", JVM_OPTIONS).kill_on_drop(true);
    // A developer's own cluster settings must not reach the library.
    command.env_remove("QUORATE_SERVER").env_remove("QUORATE_TOKEN").env_remove("QUORATE_AUTHORITIES");
    Some(command)
}

pub(crate) fn quickstart(name: &str) -> Option<Command> {
    command("quickstart", name)
}

pub(crate) async fn driver(name: &'static str) -> Option<Arc<Driver>> {
    Some(Driver::start(name, command("driver", name)?).await)
}

pub(crate) async fn drivers() -> Vec<Arc<Driver>> {
    join_all(DRIVERS.map(driver)).await.into_iter().flatten().collect()
}
