//! Builds the repository's plugins, as `quorate plugin build` does.

use crate::{cargo::say, cores::on_all_cores, languages, place, stamp};
use anyhow::{Context, Result};
use std::{
    env, fs,
    path::{Path, PathBuf},
};

/// The source directory and the component name of each Rust plugin. The slowest builds come first.
const FOLDERS: [(&str, &str); 14] = [
    ("plugins/naming", "naming"),
    ("plugins/config", "config"),
    ("plugins/counter", "counter"),
    ("plugins/kv", "kv"),
    ("plugins/lock", "lock"),
    ("plugins/queue", "queue"),
    ("tests/plugins/faulty", "faulty"),
    ("tests/plugins/ledger-memory", "ledger-memory"),
    ("tests/plugins/ledger-store", "ledger-store"),
    ("tests/plugins/tally-memory", "tally-memory"),
    ("tests/plugins/tally-store", "tally-store"),
    ("tests/plugins/second-counter", "second-counter"),
    ("tests/plugins/second-kv", "second-kv"),
    ("examples/plugins/greeter", "greeter"),
];

/// The example plugins that exist for every language, in `examples/plugins/LANGUAGE`.
const IN_EVERY_LANGUAGE: [&str; 3] = ["balance", "dictionary", "notes"];

/// Typed plugins: the language that builds each, its directory, and the name of its component.
pub(crate) const TYPED: [(&str, &str, &str); 4] = [
    ("rust", "tests/typed/rust", "probe-rust"),
    ("js", "tests/typed/typescript", "probe-typescript"),
    ("python", "tests/typed/python", "probe-python"),
    ("go", "tests/typed/go", "probe-go"),
];

/// The sources of the toolchain, which every build depends on.
const TOOLCHAIN_INPUTS: [&str; 8] = [
    "guest-sdk/toolchain/src",
    "guest-sdk/toolchain/Cargo.toml",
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
    "tests/plugins",
    "examples/plugins/rust",
    "guest-sdk/rust",
    "guest-sdk/rust-typed",
    "guest-sdk/values",
];

/// Builds all plugins, and returns the output directory. It contains `NAME.wasm` for each plugin, and
/// `LANGUAGE-NAME.wasm` for the examples. If this machine cannot build a language, `LANGUAGE.skipped`
/// contains the reason instead.
pub(crate) fn build() -> Result<PathBuf> {
    let folder = place::plugins()?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let of_folders = FOLDERS.map(|(source, name)| (source.to_owned(), folder.join(format!("{name}.wasm"))));
    let mut of_languages = Vec::new();
    // Reverse the order to put Rust last, because its builds would wait for the standard library (see below).
    for language in languages::ALL.into_iter().rev() {
        let skipped = folder.join(format!("{}.skipped", language.name));
        if let Err(why) = language.ready() {
            say(&format!("plugins in {} cannot be built: {why}", language.title));
            fs::write(&skipped, why).with_context(|| format!("cannot write {}", skipped.display()))?;
            continue;
        }
        // Remove the marker that an earlier run may have left.
        fs::remove_file(&skipped).ok();
        // A Python component is slow to build, so the SDK's own tests run `notes` natively.
        let examples =
            IN_EVERY_LANGUAGE.into_iter().filter(|&name| (language.name, name) != ("python", "notes"));
        of_languages.extend(examples.map(|name| {
            let component = folder.join(format!("{}-{name}.wasm", language.name));
            (format!("examples/plugins/{}/{name}", language.name), component)
        }));
        for (_, source, name) in TYPED.into_iter().filter(|(needs, ..)| *needs == language.name) {
            of_languages.push((source.to_owned(), folder.join(format!("{name}.wasm"))));
        }
        // The execution corpus commits its components for the other languages, but the Python one is too
        // large.
        if language.name == "python" {
            of_languages
                .push(("tests/execution/programs/python".to_owned(), folder.join("python-corpus.wasm")));
        }
    }
    // Start one Rust plugin first and the others last. It may have to build the standard library, which
    // blocks all other Rust builds.
    let (first, others) = of_folders.split_at(1);
    let waiting = [first, &of_languages[..], others].concat();
    on_all_cores(waiting, |(source, component)| build_if_changed(&source, &component))?;
    Ok(folder)
}

/// Returns the directory that `QUORATE_PLUGINS` names. A benchmark needs it if its baseline cannot load the
/// current plugins.
pub(crate) fn prebuilt() -> Option<PathBuf> {
    let directory = PathBuf::from(env::var_os("QUORATE_PLUGINS")?);
    say(&format!("using the plugins in {}, set by QUORATE_PLUGINS", directory.display()));
    Some(directory)
}

/// Builds only the named plugin, and returns the output directory.
pub(crate) fn build_only(name: &str) -> Result<PathBuf> {
    let folder = place::plugins()?;
    fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let found = FOLDERS.iter().find(|(_, built)| *built == name);
    let (source, _) = found.with_context(|| format!("no plugin is named {name}"))?;
    build_if_changed(source, &folder.join(format!("{name}.wasm")))?;
    Ok(folder)
}

fn build_if_changed(source: &str, component: &Path) -> Result<()> {
    let stamp = component.with_extension("stamp");
    // Force a rebuild if the component is missing or was replaced after the stamp was written.
    let modified = |path: &Path| path.metadata().and_then(|metadata| metadata.modified()).ok();
    if modified(component).is_none_or(|built| Some(built) > modified(&stamp)) {
        fs::remove_file(&stamp).ok();
    }
    // A plugin in another language contains a symlink to its SDK, so only Rust needs extra inputs.
    let is_rust = place::checkout().join(source).join("Cargo.toml").exists();
    let inputs =
        [source].into_iter().chain(TOOLCHAIN_INPUTS).chain(RUST_INPUTS.into_iter().filter(|_| is_rust));
    stamp::if_changed(&stamp, inputs.map(|input| place::checkout().join(input)), || {
        build_one(source, component)
    })
}

pub(crate) fn build_one(source: &str, component: &Path) -> Result<()> {
    say(&format!("building {source}"));
    quorate_toolchain::build_plugin(&place::checkout().join(source), component, &mut |progress| {
        say(&format!("{source}: {progress}"));
    })
    .with_context(|| format!("cannot build {source}"))?;
    Ok(())
}
