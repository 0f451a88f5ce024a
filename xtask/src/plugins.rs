//! Builds the repository's plugins, as `quorate plugin build` does.

use crate::{
    cargo::{self, plain_cargo, print_progress},
    languages,
    parallel::for_each_parallel,
    paths, stamp, versions,
};
use anyhow::{Context, Result};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The source directory and the component name of each Rust plugin. Workspaces alternate, because each builds only
/// one plugin at a time.
const RUST_PLUGINS: [(&str, &str); 19] = [
    ("plugins/naming", "naming"),
    ("tests/support/plugins/hoarder", "hoarder"),
    ("examples/plugins/bank", "bank"),
    ("tests/support/plugins/payouts", "payouts"),
    ("plugins/config", "config"),
    ("tests/support/plugins/faulty", "faulty"),
    ("tests/support/plugins/ledger-memory", "ledger-memory"),
    ("tests/support/plugins/careless", "careless"),
    ("plugins/kv", "kv"),
    ("tests/support/plugins/ledger-store", "ledger-store"),
    ("tests/support/plugins/tally-memory", "tally-memory"),
    ("plugins/counter", "counter"),
    ("tests/support/plugins/tally-store", "tally-store"),
    ("tests/support/plugins/careless-memory", "careless-memory"),
    ("plugins/lock", "lock"),
    ("tests/support/plugins/second-counter", "second-counter"),
    ("plugins/queue", "queue"),
    ("tests/support/plugins/second-kv", "second-kv"),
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

/// Further typed plugins, which earlier releases do not have.
const ROW_PLUGINS: [(&str, &str, &str); 5] = [
    ("rust", "benchmarks/tpcb/rust", "tpcb-rust"),
    ("js", "benchmarks/tpcb/typescript", "tpcb-typescript"),
    ("python", "benchmarks/tpcb/python", "tpcb-python"),
    ("go", "benchmarks/tpcb/go", "tpcb-go"),
    ("js", "guest-sdk/js/tests/random-rows", "random-rows"),
];

/// The sources of the toolchain, which every build depends on.
const TOOLCHAIN_INPUTS: [&str; 6] = [
    "tools/toolchain/src",
    "tools/toolchain/Cargo.toml",
    "guest-sdk/go/toolchain",
    "guest-sdk/js/toolchain",
    "guest-sdk/python/toolchain",
    "wit",
];
/// The workspaces and SDKs that plugins in Rust share.
const RUST_INPUTS: [&str; 7] = [
    "Cargo.toml",
    "plugins",
    "tests/support/plugins",
    "examples/plugins/rust",
    "guest-sdk/rust",
    "guest-sdk/rust-typed",
    "guest-sdk/values",
];

/// The reason with which a test skips a language that it has not declared.
pub(crate) const NOT_REQUESTED: &str = "xtask/src/test/suites.rs does not list this language for the test";

/// A plugin of the repository.
struct Plugin {
    language: &'static str,
    source: String,
    /// The component's name, without `.wasm`.
    name: String,
}

/// Returns the plugins in a language.
fn written_in(language: &'static str) -> Vec<Plugin> {
    let mut plugins = Vec::new();
    let mut add = |source: &str, name: &str| {
        plugins.push(Plugin { language, source: source.into(), name: name.into() });
    };
    for (_, source, name) in
        TYPED_PLUGINS.into_iter().chain(ROW_PLUGINS).filter(|(other, ..)| *other == language)
    {
        add(source, name);
    }
    if language == "rust" {
        RUST_PLUGINS.into_iter().for_each(|(source, name)| add(source, name));
    } else {
        // The `bank` example covers messages in Rust.
        add(&format!("tests/conformance/relay/{language}"), &format!("{language}-relay"));
    }
    // A Python component is slow to build, so the SDK's own tests run `notes` natively.
    for name in EXAMPLE_PLUGINS.into_iter().filter(|&name| (language, name) != ("python", "notes")) {
        add(&format!("examples/plugins/{language}/{name}"), &format!("{language}-{name}"));
    }
    // `tests/execution` has committed components for the other languages, but Python's is too large to commit.
    if language == "python" {
        add("tests/execution/programs/python", "python-corpus");
    }
    plugins
}

/// Returns the paths of the components in a language.
pub(crate) fn components(language: &'static str) -> Result<Vec<PathBuf>> {
    written_in(language).iter().map(Plugin::component).collect()
}

/// Like [`build`], for all languages.
pub(crate) fn build_all() -> Result<PathBuf> {
    build(&languages::names())
}

/// Builds the plugins in these languages, and returns the output directory. It contains `NAME.wasm` for each plugin,
/// and `LANGUAGE-NAME.wasm` for the examples. For a language that was not built, `LANGUAGE.skipped` contains the
/// reason, so that no test uses its outdated components.
pub(crate) fn build(names: &[&str]) -> Result<PathBuf> {
    let directory = paths::plugins()?;
    let mut plugins = Vec::new();
    for language in languages::ALL {
        let skipped = directory.join(format!("{}.skipped", language.name));
        if !names.contains(&language.name) {
            stamp::write(&skipped, NOT_REQUESTED)?;
        } else if let Err(reason) = language.check_toolchain() {
            print_progress(&format!("plugins in {} cannot be built: {reason}", language.title));
            stamp::write(&skipped, reason)?;
        } else {
            fs::remove_file(&skipped).ok();
            plugins.extend(written_in(language.name));
        }
    }
    // Start one Rust plugin first and the others last. It may have to build the standard library, which
    // blocks all other Rust builds.
    if let Some((_, others)) = plugins.split_first_mut() {
        others.sort_by_key(|plugin| plugin.language == "rust");
    }
    build_changed(plugins)
}

/// Returns the directory of prebuilt plugins that `QUORATE_PLUGINS` names. A benchmark needs it if the older
/// server that it compares against cannot load the current plugins.
pub(crate) fn prebuilt() -> Option<PathBuf> {
    let directory = PathBuf::from(env::var_os("QUORATE_PLUGINS")?);
    print_progress(&format!("using the plugins in {}, set by QUORATE_PLUGINS", directory.display()));
    Some(directory)
}

/// Builds only the named Rust plugin, and returns the output directory.
pub(crate) fn build_only(name: &str) -> Result<PathBuf> {
    let found = written_in("rust").into_iter().find(|plugin| plugin.name == name);
    build_changed(vec![found.with_context(|| format!("no plugin is named {name}"))?])
}

fn build_changed(plugins: Vec<Plugin>) -> Result<PathBuf> {
    let arguments = ["--locked", "--package=quorate-toolchain", "--edges=no-dev", "--prefix=none"];
    let libraries = cargo::output(&mut plain_cargo("tree", &arguments)?)?;
    for_each_parallel(plugins, |plugin| plugin.build_if_changed(&libraries))?;
    paths::plugins()
}

impl Plugin {
    fn component(&self) -> Result<PathBuf> {
        Ok(paths::plugins()?.join(format!("{}.wasm", self.name)))
    }

    /// `libraries` lists the versions of the toolchain's dependencies.
    fn build_if_changed(&self, libraries: &str) -> Result<()> {
        let component = self.component()?;
        let stamp = component.with_extension("stamp");
        // Force a rebuild if the component is missing or was replaced after the stamp was written.
        let modified = |path: &Path| path.metadata().and_then(|metadata| metadata.modified()).ok();
        if modified(&component).is_none_or(|built| Some(built) > modified(&stamp)) {
            fs::remove_file(&stamp).ok();
        }
        // A plugin in another language contains a symlink to its SDK, so only Rust needs extra inputs.
        let sdk = RUST_INPUTS.into_iter().filter(|_| self.language == "rust");
        let inputs = [&*self.source].into_iter().chain(TOOLCHAIN_INPUTS).chain(sdk);
        let versions = versions::of(self.language) + libraries;
        stamp::run_if_changed(&stamp, &versions, inputs.map(|input| paths::checkout().join(input)), || {
            build_one(&self.source, &component)
        })
    }
}

pub(crate) fn build_one(source: &str, component: &Path) -> Result<()> {
    print_progress(&format!("building {source}"));
    quorate_toolchain::build_plugin(&paths::checkout().join(source), component, &mut |progress| {
        print_progress(&format!("{source}: {progress}"));
    })
    .with_context(|| format!("cannot build {source}"))?;
    Ok(())
}
