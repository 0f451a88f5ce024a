//! Links the instrumented crates from the workspace's target directory.

use std::env;

fn main() {
    let directory = env::var("QUORATE_FUZZ_LIBRARIES").expect("run `cargo xtask fuzz`");
    println!("cargo::rerun-if-env-changed=QUORATE_FUZZ_LIBRARIES");
    // These two depend on all the other crates.
    println!("cargo::rerun-if-changed={directory}/libquorate_server.rlib");
    println!("cargo::rerun-if-changed={directory}/libquorate_nacos.rlib");
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!(
        "cargo::rustc-link-search=native={}",
        env::var("ROCKSDB_LIB_DIR").expect("xtask provides RocksDB")
    );
    println!("cargo::rustc-link-search=crate={directory}");
    println!("cargo::rustc-link-search=dependency={directory}/deps");
}
