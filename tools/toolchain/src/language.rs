//! Detects a plugin's language and dispatches its build. Also holds the helpers that the languages share.

use crate::cache::Cache;
use crate::error::{BuildError, ComponentError};
use crate::plugin_manifest::{self, Language, PluginManifest};
use crate::programs::run_with_input;
use crate::progress::Progress;
use crate::{c, go, javascript, python, rust, timer_retries, upgrade_timer};
use std::fs;
use std::path::Path;
use std::process::Command;

/// The prefix of the errors that the JavaScript and Python entry modules raise for an invalid plugin.
const SDK_ERROR_PREFIX: &str = "Error: quorate: ";

/// A built component, with its package and compiler.
#[derive(Clone, Debug)]
pub(crate) struct BuildOutput {
    /// The name of the plugin's package.
    pub(crate) package: String,
    pub(crate) component: Vec<u8>,
    /// The compiler's name and version.
    pub(crate) compiler: String,
}

/// Builds the plugin in `directory` with the toolchain of its language.
pub(crate) fn build(
    directory: &Path,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    if !directory.is_dir() {
        return Err(BuildError::NoDirectory { directory: directory.to_path_buf() });
    }
    let mut built = if directory.join(rust::MANIFEST).is_file() {
        rust::build(directory, cache, progress)
    } else {
        build_from_plugin_manifest(directory, cache, progress)
    }?;
    upgrade_timer::exclude_older_hosts(&mut built.component)
        .map_err(|source| BuildError::Component { package: built.package.clone(), source })?;
    Ok(built)
}

fn build_from_plugin_manifest(
    directory: &Path,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    if !directory.join(plugin_manifest::FILE_NAME).is_file() {
        return Err(BuildError::NoManifest { directory: directory.to_path_buf() });
    }
    let plugin = plugin_manifest::read(directory)?;
    let mut built = match plugin.language {
        Language::C => c::build(&plugin, progress),
        Language::Go => go::build(&plugin, cache, progress),
        Language::JavaScript | Language::TypeScript => javascript::build(&plugin, cache, progress),
        Language::Python => python::build(&plugin, cache, progress),
    }?;
    if plugin.retry_timers {
        timer_retries::append_section(&mut built.component);
    }
    if upgrade_timer::is_handled_by_sdk(&plugin) {
        upgrade_timer::append_section(&mut built.component);
    }
    Ok(built)
}

/// Runs a compiler to completion. If it fails, `filter_output` extracts the part of its output that is
/// relevant to the plugin's author.
pub(crate) fn compile(
    command: &mut Command,
    plugin: &PluginManifest,
    compiler: &str,
    filter_output: fn(&str) -> String,
) -> Result<(), BuildError> {
    // A backtrace of the build tool is of no use to the plugin's author.
    run_with_input(command.env("RUST_BACKTRACE", "0"), "")
        .map_err(|output| compile_error(&output, plugin, compiler, filter_output))
}

/// Converts the output of a failed compiler to an error. `filter_output` is as for [`compile`].
pub(crate) fn compile_error(
    output: &str,
    plugin: &PluginManifest,
    compiler: &str,
    filter_output: fn(&str) -> String,
) -> BuildError {
    let package = plugin.name.clone();
    match output.lines().find_map(|line| line.split_once(SDK_ERROR_PREFIX)) {
        Some((_, problem)) => {
            let source = ComponentError::ExportMismatch { problem: problem.to_owned() };
            BuildError::Component { package, source }
        }
        None => BuildError::Compile { package, compiler: compiler.to_owned(), output: filter_output(output) },
    }
}

/// Reads the WebAssembly file that a build tool wrote.
pub(crate) fn read_component(path: &Path) -> Result<Vec<u8>, BuildError> {
    fs::read(path).map_err(|source| BuildError::Io {
        operation: "read the component",
        path: path.to_path_buf(),
        source,
    })
}
