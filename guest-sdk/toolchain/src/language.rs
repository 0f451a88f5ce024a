//! Which language a folder's plugin is in, and what building it in any of them comes to.

use crate::cache::Cache;
use crate::description::{self, Description, Language};
use crate::error::{BuildError, ComponentError};
use crate::programs::said;
use crate::progress::Progress;
use crate::{c, go, javascript, python, rust, timer_retries};
use std::fs;
use std::path::Path;
use std::process::Command;

/// What comes before the reason in an error of the modules that components in JavaScript and Python are made
/// of.
const REFUSED: &str = "Error: quorate: ";

/// A component, and what it was made of.
#[derive(Clone, Debug)]
pub(crate) struct Built {
    /// The name of the package.
    pub(crate) package: String,
    pub(crate) component: Vec<u8>,
    /// What compiled it, and of which version.
    pub(crate) compiler: String,
}

/// Builds the plugin in `folder` with the toolchain of its language.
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

/// Runs what compiles a plugin to its end. `concern` picks from what it says when it fails what the plugin's
/// author can do something about.
pub(crate) fn compile(
    command: &mut Command,
    plugin: &Description,
    compiler: &str,
    concern: fn(&str) -> String,
) -> Result<(), BuildError> {
    // Where a tool of ours was when it gave up helps nobody here.
    said(command.env("RUST_BACKTRACE", "0"), "").map_err(|output| failure(&output, plugin, compiler, concern))
}

/// The error for the output of a compiler that failed. `concern` is as for [`compile`].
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

/// What a tool wrote for us.
pub(crate) fn read_component(path: &Path) -> Result<Vec<u8>, BuildError> {
    fs::read(path).map_err(|source| BuildError::Io {
        what: "read the component",
        path: path.to_path_buf(),
        source,
    })
}
