//! Links the instrumented crates from the workspace's target directory.

use std::env;

fn main() {
    let directory = env::var("QUORATE_FUZZ_LIBRARIES").expect("run `cargo xtask fuzz`");
    println!("cargo::rerun-if-env-changed=QUORATE_FUZZ_LIBRARIES");
    // The server depends on all the other crates.
    println!("cargo::rerun-if-changed={directory}/libquorate_server.rlib");
    println!("cargo::rustc-link-search=crate={directory}");
    println!("cargo::rustc-link-search=dependency={directory}/deps");
}
