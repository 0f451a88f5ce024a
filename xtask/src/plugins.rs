//! Builds the repository's plugins, as `quorate plugin build` does.

use crate::{cargo::print_progress, languages, parallel::for_each_parallel, paths, stamp};
use anyhow::{Context, Result};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The source directory and the component name of each Rust plugin. The slowest builds come first.
const RUST_PLUGINS: [(&str, &str); 15] = [
    ("plugins/naming", "naming"),
    ("plugins/config", "config"),
    ("plugins/counter", "counter"),
    ("plugins/kv", "kv"),
    ("plugins/lock", "lock"),
    ("plugins/queue", "queue"),
    ("tests/support/plugins/faulty", "faulty"),
    ("tests/support/plugins/ledger-memory", "ledger-memory"),
    ("tests/support/plugins/ledger-store", "ledger-store"),
    ("tests/support/plugins/tally-memory", "tally-memory"),
    ("tests/support/plugins/tally-store", "tally-store"),
    ("tests/support/plugins/second-counter", "second-counter"),
    ("tests/support/plugins/second-kv", "second-kv"),
    ("examples/plugins/bank", "bank"),
    ("examples/plugins/greeter", "greeter"),
];

/// The example plugins that exist for every language, in `examples/plugins/LANGUAGE`.
const EXAMPLE_PLUGINS: [&str; 3] = ["balance", "dictionary", "notes"];

/// Typed plugins: the language that builds each, its directory, and the name of its component.
pub(crate) const TYPED_PLUGINS: [(&str, &str, &str); 4] = [
    ("rust", "tests/typed/rust", "probe-rust"),
    ("js", "tests/typed/typescript", "probe-typescript"),
    ("python", "tests/typed/python", "probe-python"),
    ("go", "tests/typed/go", "probe-go"),
];

/// The sources of the toolchain, which every build depends on.
const TOOLCHAIN_INPUTS: [&str; 8] = [
    "tools/toolchain/src",
    "tools/toolchain/Cargo.toml",
    "guest-sdk/go/toolchain",
    "guest-sdk/js/toolchain",
    "guest-sdk/python/toolchain",
    "wit",
    "Cargo.lock",
    "Cargo.toml",
];
/// The workspaces and SDKs that plugins in Rust share.
const RUST_INPUTS: [&str; 6] = [
    "plugins",
    "tests/support/plugins",
    "examples/plugins/rust",
    "guest-sdk/rust",
    "guest-sdk/rust-typed",
    "guest-sdk/values",
];

/// Builds all plugins, and returns the output directory. It contains `NAME.wasm` for each plugin, and
/// `LANGUAGE-NAME.wasm` for the examples. If this machine cannot build a language, `LANGUAGE.skipped`
/// contains the reason instead.
pub(crate) fn build() -> Result<PathBuf> {
    let directory = paths::plugins()?;
    fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let rust_builds =
        RUST_PLUGINS.map(|(source, name)| (source.to_owned(), directory.join(format!("{name}.wasm"))));
    let mut language_builds = Vec::new();
    // Reverse the order to put Rust last, because its builds would wait for the standard library (see below).
    for language in languages::ALL.into_iter().rev() {
        let skipped = directory.join(format!("{}.skipped", language.name));
        if let Err(reason) = language.check_toolchain() {
            print_progress(&format!("plugins in {} cannot be built: {reason}", language.title));
            fs::write(&skipped, reason).with_context(|| format!("cannot write {}", skipped.display()))?;
            continue;
        }
        // Remove the marker that an earlier run may have left.
        fs::remove_file(&skipped).ok();
        // A Python component is slow to build, so the SDK's own tests run `notes` natively.
        let examples =
            EXAMPLE_PLUGINS.into_iter().filter(|&name| (language.name, name) != ("python", "notes"));
        language_builds.extend(examples.map(|name| {
            let component = directory.join(format!("{}-{name}.wasm", language.name));
            (format!("examples/plugins/{}/{name}", language.name), component)
        }));
        for (_, source, name) in
            TYPED_PLUGINS.into_iter().filter(|(plugin_language, ..)| *plugin_language == language.name)
        {
            language_builds.push((source.to_owned(), directory.join(format!("{name}.wasm"))));
        }
        // The `bank` example covers messages in Rust.
        if language.name != "rust" {
            let component = directory.join(format!("{}-relay.wasm", language.name));
            language_builds.push((format!("tests/conformance/relay/{}", language.name), component));
        }
        // `tests/execution` has committed components for the other languages, but the Python component is too
        // large to commit.
        if language.name == "python" {
            language_builds
                .push(("tests/execution/programs/python".to_owned(), directory.join("python-corpus.wasm")));
        }
    }
    // Start one Rust plugin first and the others last. It may have to build the standard library, which
    // blocks all other Rust builds.
    let (first, others) = rust_builds.split_at(1);
    let builds = [first, &language_builds[..], others].concat();
    for_each_parallel(builds, |(source, component)| build_if_changed(&source, &component))?;
    Ok(directory)
}

/// Returns the directory of prebuilt plugins that `QUORATE_PLUGINS` names. A benchmark needs it if the older
/// server that it compares against cannot load the current plugins.
pub(crate) fn prebuilt() -> Option<PathBuf> {
    let directory = PathBuf::from(env::var_os("QUORATE_PLUGINS")?);
    print_progress(&format!("using the plugins in {}, set by QUORATE_PLUGINS", directory.display()));
    Some(directory)
}

/// Builds only the named plugin, and returns the output directory.
pub(crate) fn build_only(name: &str) -> Result<PathBuf> {
    let directory = paths::plugins()?;
    fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    let found = RUST_PLUGINS.iter().find(|(_, built)| *built == name);
    let (source, _) = found.with_context(|| format!("no plugin is named {name}"))?;
    build_if_changed(source, &directory.join(format!("{name}.wasm")))?;
    Ok(directory)
}

fn build_if_changed(source: &str, component: &Path) -> Result<()> {
    let stamp = component.with_extension("stamp");
    // Force a rebuild if the component is missing or was replaced after the stamp was written.
    let modified = |path: &Path| path.metadata().and_then(|metadata| metadata.modified()).ok();
    if modified(component).is_none_or(|built| Some(built) > modified(&stamp)) {
        fs::remove_file(&stamp).ok();
    }
    // A plugin in another language contains a symlink to its SDK, so only Rust needs extra inputs.
    let is_rust = paths::checkout().join(source).join("Cargo.toml").exists();
    let inputs =
        [source].into_iter().chain(TOOLCHAIN_INPUTS).chain(RUST_INPUTS.into_iter().filter(|_| is_rust));
    stamp::run_if_changed(&stamp, inputs.map(|input| paths::checkout().join(input)), || {
        build_one(source, component)
    })
}

pub(crate) fn build_one(source: &str, component: &Path) -> Result<()> {
    print_progress(&format!("building {source}"));
    quorate_toolchain::build_plugin(&paths::checkout().join(source), component, &mut |progress| {
        print_progress(&format!("{source}: {progress}"));
    })
    .with_context(|| format!("cannot build {source}"))?;
    Ok(())
}
