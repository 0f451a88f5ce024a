//! Defines the progress reports of a build.

use crate::BuiltPlugin;
use std::fmt;

/// A progress report from a running build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress<'a> {
    /// The build is waiting for another process that builds the standard library or a plugin of this workspace.
    Waiting,
    /// The standard library is being built for WebAssembly. The result is cached for each compiler.
    BuildingSysroot,
    /// The named crate of the standard library has been compiled.
    SysrootCrate(&'a str),
    /// The named package is being installed from its registry. The result is cached.
    Installing(&'a str),
    /// The plugin's own code is being compiled.
    Compiling,
    /// The named crate has been compiled.
    Compiled(&'a str),
    /// The module is being converted to a component.
    Componentizing,
    /// The build has finished.
    Built(&'a BuiltPlugin),
}

impl fmt::Display for Progress<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting => formatter.write_str("waiting for another build"),
            Self::BuildingSysroot => {
                formatter.write_str("building Rust's standard library for WebAssembly (once, about a minute)")
            }
            Self::SysrootCrate(name) => write!(formatter, "built standard library crate {name}"),
            Self::Installing(package) => write!(formatter, "installing {package} (once)"),
            Self::Compiling => formatter.write_str("compiling"),
            Self::Compiled(name) => write!(formatter, "compiled {name}"),
            Self::Componentizing => formatter.write_str("converting the module to a component"),
            Self::Built(built) => {
                write!(formatter, "built {} ({} bytes)", built.component.display(), built.component_bytes)
            }
        }
    }
}
