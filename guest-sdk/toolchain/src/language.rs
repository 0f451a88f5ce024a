//! Detects a plugin's language and dispatches its build. Also holds the helpers that the languages share.

use crate::cache::Cache;
use crate::description::{self, Description, Language};
use crate::error::{BuildError, ComponentError};
use crate::programs::said;
use crate::progress::Progress;
use crate::{c, go, javascript, python, rust, timer_retries};
use std::fs;
use std::path::Path;
use std::process::Command;

/// The prefix of the errors that the JavaScript and Python entry modules raise for an invalid plugin.
const REFUSED: &str = "Error: quorate: ";

/// A built component, with its package and compiler.
#[derive(Clone, Debug)]
pub(crate) struct Built {
    /// The name of the plugin's package.
    pub(crate) package: String,
    pub(crate) component: Vec<u8>,
    /// The compiler's name and version.
    pub(crate) compiler: String,
}

/// Builds the plugin in `directory` with the toolchain of its language.
pub(crate) fn build(
    folder: &Path,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Built, BuildError> {
    if !folder.is_dir() {
        return Err(BuildError::NoFolder { folder: folder.to_path_buf() });
    }
    if folder.join(rust::MANIFEST).is_file() {
        return rust::build(folder, cache, progress);
    }
    if !folder.join(description::FILE).is_file() {
        return Err(BuildError::NoManifest { folder: folder.to_path_buf() });
    }
    let plugin = description::read(folder)?;
    let mut built = match plugin.language {
        Language::C => c::build(&plugin, progress),
        Language::Go => go::build(&plugin, cache, progress),
        Language::JavaScript | Language::TypeScript => javascript::build(&plugin, cache, progress),
        Language::Python => python::build(&plugin, cache, progress),
    }?;
    if plugin.retry_timers {
        timer_retries::request(&mut built.component);
    }
    Ok(built)
}

/// Runs a compiler to completion. If it fails, `filter_output` extracts the part of its output that is
/// relevant to the plugin's author.
pub(crate) fn compile(
    command: &mut Command,
    plugin: &Description,
    compiler: &str,
    concern: fn(&str) -> String,
) -> Result<(), BuildError> {
    // A backtrace of the build tool is of no use to the plugin's author.
    said(command.env("RUST_BACKTRACE", "0"), "").map_err(|output| failure(&output, plugin, compiler, concern))
}

/// Converts the output of a failed compiler to an error. `filter_output` is as for [`compile`].
pub(crate) fn failure(
    output: &str,
    plugin: &Description,
    compiler: &str,
    concern: fn(&str) -> String,
) -> BuildError {
    let package = plugin.name.clone();
    match output.lines().find_map(|line| line.split_once(REFUSED)) {
        Some((_, problem)) => {
            let source = ComponentError::Unexported { problem: problem.to_owned() };
            BuildError::Component { package, source }
        }
        None => BuildError::Compile { package, compiler: compiler.to_owned(), output: concern(output) },
    }
}

/// Reads the WebAssembly file that a build tool wrote.
pub(crate) fn read_component(path: &Path) -> Result<Vec<u8>, BuildError> {
    fs::read(path).map_err(|source| BuildError::Io {
        what: "read the component",
        path: path.to_path_buf(),
        source,
    })
}
