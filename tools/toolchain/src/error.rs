//! Defines the errors of a plugin build.

use crate::rust::DEBIAN_PACKAGES;
use std::io;
use std::path::PathBuf;

/// An error from building a plugin.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The plugin's directory does not exist.
    #[error("directory {} does not exist; specify the directory that contains the plugin's Cargo.toml or \
         quorate.toml", directory.display())]
    NoDirectory { directory: PathBuf },
    /// The directory contains no plugin manifest.
    #[error(
        "{} contains no Cargo.toml (Rust) or quorate.toml (other languages); specify the plugin's \
         directory, or create a plugin with `quorate plugin new NAME`",
        directory.display()
    )]
    NoManifest { directory: PathBuf },
    /// The plugin's Cargo.toml is invalid.
    #[error("invalid package manifest {}: {problem}", path.display())]
    CargoManifest { path: PathBuf, problem: String },
    /// The plugin's quorate.toml is invalid.
    #[error("invalid plugin manifest {}: {problem}", path.display())]
    PluginManifest { path: PathBuf, problem: String },
    /// The plugin's directory is too large or too deeply nested to contain only sources.
    #[error("at {}, the plugin's directory exceeds {megabytes} MB or is nested too deeply; move files other than \
         sources out of it", path.display())]
    SourceTooLarge {
        /// The path at which the limit was exceeded.
        path: PathBuf,
        /// The size limit.
        megabytes: u64,
    },
    /// A package that the build needs could not be installed.
    #[error("failed to install {package} from {registry}; check that the registry is reachable\n{output}")]
    Install {
        package: &'static str,
        registry: &'static str,
        /// The output of the package manager.
        output: String,
    },
    /// The directory contains no source files.
    #[error("{} contains no source files: expected {expected}", directory.display())]
    NoSources {
        directory: PathBuf,
        /// The kind of file that is missing, such as "a .c file".
        expected: &'static str,
    },
    /// The package's crate type is not `cdylib`, so it builds no WebAssembly module.
    #[error(
        "the package in {} does not build a WebAssembly module: its crate type is {crate_types}; add to the \
         manifest:\n[lib]\ncrate-type = [\"cdylib\"]",
        path.display()
    )]
    NotCdylib {
        /// The path of the package's Cargo.toml.
        path: PathBuf,
        /// The package's actual crate types.
        crate_types: String,
    },
    /// The output directory does not exist.
    #[error("cannot write the component: directory {} does not exist; create it first", directory.display())]
    NoOutputDirectory { directory: PathBuf },
    /// No usable compiler is installed.
    #[error(transparent)]
    Toolchain(#[from] ToolchainError),
    /// Go's standard library lacks the declaration that the build replaces with the host's random numbers.
    #[error(
        "the Go in {} is not supported: its package {package} cannot be connected to the host's random \
         numbers; put Go 1.27 first on the PATH, or use a newer release of quorate",
        root.display()
    )]
    UnsupportedGo { root: PathBuf, package: &'static str },
    /// The standard library could not be built.
    #[error(transparent)]
    Sysroot(#[from] SysrootError),
    /// The plugin does not compile.
    #[error("{package} does not compile for WebAssembly ({compiler}):\n{output}")]
    Compile {
        package: String,
        /// The compiler's name and version.
        compiler: String,
        /// The compiler's output.
        output: String,
    },
    /// Cargo succeeded, but reported no `.wasm` artifact.
    #[error(
        "cargo built {package} but produced no WebAssembly module; check that its [lib] target is \
         enabled\n{output}"
    )]
    NoModule {
        package: String,
        /// Cargo's output.
        output: String,
    },
    /// The compiled module is not a valid plugin.
    #[error("{package} compiles, but is not a valid plugin: {source}")]
    Component { package: String, source: ComponentError },
    /// A file or process operation failed.
    #[error("failed to {operation} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb phrase that completes "failed to".
        operation: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// Neither `XDG_CACHE_HOME` nor `HOME` is set to an absolute path.
    #[error("no cache directory for compiled code; set XDG_CACHE_HOME or HOME")]
    NoCacheDirectory,
}

/// An error from looking for a usable compiler.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ToolchainError {
    /// No installed Rust compiler can build for WebAssembly.
    #[error(
        "no installed Rust compiler can build for WebAssembly.\n{}\nWith rustup, run:  rustup target add \
         {target}\nOn Debian, run:    apt-get install --no-install-recommends {packages}",
        attempts.join("\n"),
        target = crate::TARGET,
        packages = DEBIAN_PACKAGES.join(" ")
    )]
    NotFound {
        /// One line for each compiler that was tried, with the reason that it is unusable.
        attempts: Vec<String>,
    },
    /// The toolchain for a language other than Rust is missing.
    #[error("found no {tool}.\n{}\nOn Debian, run:    {install_command}", attempts.join("\n"))]
    Missing {
        /// A description of the missing tool.
        tool: &'static str,
        /// One line for each program that was tried, with the reason that it is unusable.
        attempts: Vec<String>,
        /// The shell command that installs the tool.
        install_command: String,
    },
}

/// An error from building Rust's standard library for WebAssembly.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SysrootError {
    /// The standard library does not compile.
    #[error(
        "{compiler} failed to build its standard library for {target}; the packages {packages} must have \
         matching versions.\n{output}",
        target = crate::TARGET,
        packages = DEBIAN_PACKAGES.join(", ")
    )]
    Compile {
        /// The compiler's name and version.
        compiler: String,
        /// The compiler's output.
        output: String,
    },
    /// A file or process operation failed.
    #[error("could not build the standard library for WebAssembly: could not {operation} {}: {source}", path.display())]
    Io {
        /// The operation, as a verb phrase that completes "could not".
        operation: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

/// An error from converting a module to a plugin component.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ComponentError {
    /// The module exports no state machine.
    #[error("it exports no state machine; {remedy}")]
    NoMachine {
        /// Advice on how to export a state machine.
        remedy: &'static str,
    },
    /// The module has imports that the host does not provide.
    #[error(
        "it imports {imports}, which the host does not provide; remove the dependency that needs the \
         import"
    )]
    ForeignImport {
        /// The unsupported imports, as a comma-separated list.
        imports: String,
    },
    /// The module imports browser APIs through wasm-bindgen.
    #[error(
        "it imports browser APIs ({imports}) through {package}; disable that crate's browser features, \
         usually with `{package} = {{ version = \"...\", default-features = false }}` plus the features \
         that the plugin uses"
    )]
    BrowserImport {
        /// The browser imports, as a comma-separated list.
        imports: String,
        /// The direct dependency in the plugin's Cargo.toml that pulls in wasm-bindgen.
        package: String,
    },
    /// The plugin defines a function that it does not export, or lists an export that it does not define.
    #[error("{problem}")]
    ExportMismatch {
        /// A description of the mismatch, with a remedy.
        problem: String,
    },
    /// The module cannot be encoded as a component.
    #[error("failed to convert the module to a component: {problem}")]
    Encode { problem: String },
}
