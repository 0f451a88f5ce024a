//! The plugin languages, and the tools that each requires.

use quorate_toolchain::{ToolchainError, c, go, javascript, python, rust};
use std::path::Path;

/// A language with an SDK.
pub(crate) struct Language {
    /// The language's directory in `examples/plugins`, and the prefix of its built components.
    pub(crate) name: &'static str,
    /// The name to display.
    pub(crate) title: &'static str,
    /// The Debian packages that are needed to build plugins in this language.
    pub(crate) packages: &'static [&'static str],
    check_toolchain: fn() -> Result<(), ToolchainError>,
}

/// All supported plugin languages.
pub(crate) const ALL: [Language; 5] = [
    Language {
        name: "rust",
        title: "Rust",
        packages: &rust::DEBIAN_PACKAGES,
        check_toolchain: || rust::Toolchain::find(Path::new(".")).map(|_| ()),
    },
    Language { name: "c", title: "C", packages: &c::DEBIAN_PACKAGES, check_toolchain: c::check_toolchain },
    Language {
        name: "js",
        title: "JavaScript",
        packages: &javascript::DEBIAN_PACKAGES,
        check_toolchain: javascript::check_toolchain,
    },
    Language {
        name: "python",
        title: "Python",
        packages: &python::DEBIAN_PACKAGES,
        check_toolchain: python::check_toolchain,
    },
    Language {
        name: "go",
        title: "Go",
        // Go is installed only on request, with `setup --go`, because Debian's version is often too old.
        packages: &[],
        check_toolchain: go::check_toolchain,
    },
];

/// Returns the names of all plugin languages.
pub(crate) fn names() -> [&'static str; 5] {
    ALL.map(|language| language.name)
}

impl Language {
    /// Checks that this machine can build plugins in the language. The error is a one-line reason.
    pub(crate) fn check_toolchain(&self) -> Result<(), String> {
        (self.check_toolchain)().map_err(|error| error.to_string().replace('\n', " "))
    }
}
