//! Obtains plugins from the measured binary, as a user would, so that a baseline runs its own SDKs.

use super::{Setup, tools};
use crate::figures::print_progress;
use anyhow::{Context, Result};
use std::{
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    path::{self, Path, PathBuf},
    process::Command,
};

/// A language that has a typed template.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Language {
    TypeScript,
    Go,
    Python,
    Rust,
}

impl Language {
    /// Returns the value for `quorate plugin new --lang`.
    fn flag(self) -> &'static str {
        match self {
            Self::TypeScript => "ts",
            Self::Go => "go",
            Self::Python => "python",
            Self::Rust => "rust",
        }
    }

    /// Returns the plugin's directory in `benchmarks/tpcb`, and the path of its source within a project.
    fn tpcb_source(self) -> (&'static str, &'static str) {
        match self {
            Self::TypeScript => ("typescript", "machine.ts"),
            Self::Go => ("go", "machine.go"),
            Self::Python => ("python", "machine.py"),
            Self::Rust => ("rust", "src/lib.rs"),
        }
    }
}

/// A file that replaces one of the template: its path in the project, and its content.
type Replacement = Option<(&'static str, Vec<u8>)>;

/// Returns the plugin that `setup` selects. The result is cached until the binary or the plugin's source changes.
pub(super) fn component(binary: &Path, Setup { template, is_tpcb, .. }: Setup) -> Result<Vec<u8>> {
    let mut replacement = None;
    if let Some((directory, file)) = template.filter(|_| is_tpcb).map(Language::tpcb_source) {
        let source = tools::source("../tpcb").join(directory).join(file);
        replacement =
            Some((file, fs::read(&source).with_context(|| format!("cannot read {}", source.display()))?));
    }
    let binary = path::absolute(binary)?;
    let metadata = binary.metadata().with_context(|| format!("cannot read {}", binary.display()))?;
    let mut key = DefaultHasher::new();
    (&binary, metadata.len(), metadata.modified()?, &replacement).hash(&mut key);
    let directory = tools::cache()?.join(format!("plugins/{:016x}", key.finish()));
    let component = directory.join(template.map_or("kv", Language::flag)).with_extension("wasm");
    if !component.exists() {
        fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
        build(&binary, template, replacement, &component)?;
    }
    fs::read(&component).with_context(|| format!("cannot read {}", component.display()))
}

/// Builds the plugin in `source`, which is relative to this package, and returns the path of `file` in the cache.
pub(crate) fn build_component(source: &str, file: &str) -> Result<PathBuf> {
    let component = tools::cache()?.join(file);
    let mut build = Command::new(tools::path_from_env("QUORATE_BINARY")?);
    build.args(["plugin", "build"]).arg(tools::source(source)).arg("--out").arg(&component);
    tools::run(&mut build, "check the binary's path")?;
    Ok(component)
}

fn build(
    binary: &Path,
    template: Option<Language>,
    replacement: Replacement,
    component: &Path,
) -> Result<()> {
    let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
    let plugin = |arguments: &[&str]| {
        let mut command = Command::new(binary);
        command.current_dir(&directory).arg("plugin").args(arguments);
        command
    };
    let run = |command: &mut Command| tools::run(command, "check the binary's path").map(drop);
    let Some(language) = template else {
        return run(plugin(&["example", "kv", "--out"]).arg(component));
    };
    print_progress(&format!("building the typed plugin for {} with {}", language.flag(), binary.display()));
    let mut new = plugin(&["new", "counters", "--typed", "--lang", language.flag()]);
    // Release 0.3.0 does not contain the Rust SDK.
    let sdk = binary.ancestors().map(|parent| parent.join("guest-sdk/rust")).find(|sdk| sdk.is_dir());
    if let (Language::Rust, Some(sdk)) = (language, sdk) {
        new.arg("--sdk").arg(sdk);
    }
    run(&mut new)?;
    if let Some((file, content)) = replacement {
        fs::write(directory.path().join("counters").join(file), content)
            .context("cannot replace the template")?;
    }
    run(plugin(&["build", "counters", "--out"]).arg(component))
}
