//! Builds the repository's plugins, and runs them on the real engine and replica, to check that the guest
//! SDK, the toolchain and the host work together.

#![allow(clippy::unwrap_used, reason = "tests and their helpers")]

mod bundling;
mod determinism;
mod exports;
mod failures;
mod faulty;
mod machines;
mod replica;
mod standard_libraries;
mod timers;
mod values;
mod workspaces;

use quorate_machine::{CheckedPlugin, CodeCacheConfig, CompiledPlugin, Engine, EngineConfig};
use quorate_toolchain::{BuiltPlugin, build_plugin};
use quorate_types::MachineKind;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{env, fs};
use tempfile::TempDir;

/// A plugin that is built and compiled once, and shared by all tests in the process.
#[derive(Clone)]
struct TestPlugin {
    bytes: Vec<u8>,
    checked: CheckedPlugin,
    compiled: Arc<CompiledPlugin>,
    built: BuiltPlugin,
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn engine() -> &'static Engine {
    static ENGINE: OnceLock<Engine> = OnceLock::new();
    ENGINE.get_or_init(|| {
        // Cache native code, because compiling the Go and JavaScript runtimes takes longer than building
        // their plugins.
        let code_cache = env::var_os("QUORATE_COMPILED").map(CodeCacheConfig::shared);
        Engine::new(&EngineConfig { instances_max: 64, code_cache, ..EngineConfig::default() }).unwrap()
    })
}

/// Builds and compiles the plugin in this directory of the repository, or returns the cached result.
fn plugin(directory: &str) -> TestPlugin {
    static BUILT: Mutex<BTreeMap<String, TestPlugin>> = Mutex::new(BTreeMap::new());
    static OUT: OnceLock<TempDir> = OnceLock::new();
    let mut plugins = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(plugin) = plugins.get(directory) {
        return plugin.clone();
    }
    let out = OUT.get_or_init(|| tempfile::tempdir().unwrap()).path().join(directory.replace('/', "-"));
    let built = build_plugin(&repository().join(directory), &out, &mut |_| {})
        .unwrap_or_else(|error| panic!("{error}"));
    let bytes = fs::read(&out).unwrap();
    let checked = engine().check(&bytes).unwrap_or_else(|refusal| panic!("{refusal}"));
    let compiled = engine().compile(&bytes).unwrap_or_else(|refusal| panic!("{refusal}"));
    let plugin = TestPlugin { bytes, checked, compiled, built };
    plugins.insert(directory.to_owned(), plugin.clone());
    plugin
}

#[test]
fn machine_kind_and_interfaces_of_built_plugin_match_its_export_macro() {
    for (directory, kind, has_lifecycle, has_timers) in [
        ("plugins/counter", MachineKind::Memory, true, false),
        ("tests/support/plugins/faulty", MachineKind::Memory, true, true),
        ("plugins/kv", MachineKind::Store, true, true),
        ("plugins/lock", MachineKind::Store, false, true),
        ("plugins/queue", MachineKind::Store, false, true),
        ("examples/plugins/greeter", MachineKind::Store, false, false),
    ] {
        let plugin = plugin(directory);
        let checked = &plugin.checked;
        let actual = (checked.kind, checked.has_lifecycle, checked.has_timers);
        assert_eq!(actual, (kind, has_lifecycle, has_timers), "{directory}");
        assert_eq!(plugin.checked.digest.to_string(), plugin.built.digest, "{directory}");
        assert_eq!(plugin.built.package, directory.rsplit('/').next().unwrap());
    }
}

#[test]
fn plugins_are_small_and_contain_no_local_paths() {
    let home = env::var("HOME").unwrap();
    let repository = repository().canonicalize().unwrap();
    for (directory, bytes_max) in [
        ("plugins/counter", 100_000),
        ("tests/support/plugins/faulty", 100_000),
        ("examples/plugins/greeter", 100_000),
        // These plugins have a higher size limit, because they include the code for resharding.
        ("plugins/kv", 175_000),
        ("plugins/lock", 175_000),
        ("plugins/queue", 175_000),
    ] {
        let bytes = plugin(directory).bytes;
        assert!(bytes.len() < bytes_max, "{directory} has {} bytes", bytes.len());
        let text = String::from_utf8_lossy(&bytes);
        for path in [home.as_str(), repository.to_str().unwrap()] {
            assert!(!text.contains(path), "{directory} contains the local path {path}");
        }
    }
}
