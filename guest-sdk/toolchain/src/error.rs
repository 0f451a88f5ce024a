use crate::rust::DEBIAN_PACKAGES;
use std::io;
use std::path::PathBuf;

/// Why a plugin was not built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// The folder does not exist.
    #[error("directory {} does not exist; specify the directory that contains the plugin's Cargo.toml or \
         quorate.toml", folder.display())]
    NoFolder {
        /// The folder.
        folder: PathBuf,
    },
    /// The folder is no plugin.
    #[error(
        "{} contains no Cargo.toml (Rust) or quorate.toml (other languages); specify the plugin's \
         directory, or create a plugin with `quorate plugin new NAME`",
        folder.display()
    )]
    NoManifest {
        /// The folder.
        folder: PathBuf,
    },
    /// Its Cargo.toml cannot be read as one.
    #[error("invalid package manifest {}: {problem}", path.display())]
    Manifest {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// Its quorate.toml says what no plugin is.
    #[error("invalid plugin manifest {}: {problem}", path.display())]
    Description {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// There is more in the plugin's folder than a source.
    #[error("at {}, the plugin's directory exceeds {megabytes} MB or is nested too deeply; move files other than \
         sources out of it", path.display())]
    TooMuchSource {
        /// Where it was too much.
        path: PathBuf,
        /// How much may be in it.
        megabytes: u64,
    },
    /// A package of the toolchain could not be installed.
    #[error("failed to install {what} from {from}; check that the registry is reachable\n{output}")]
    Install {
        /// What.
        what: &'static str,
        /// Which registry.
        from: &'static str,
        /// All that its client printed.
        output: String,
    },
    /// There is nothing to compile.
    #[error("{} contains no source files: expected {what}", folder.display())]
    NoSources {
        /// The plugin's folder.
        folder: PathBuf,
        /// What it should hold.
        what: &'static str,
    },
    /// The package builds no WebAssembly module.
    #[error(
        "the package in {} does not build a WebAssembly module: its crate type is {found}; add to the \
         manifest:\n[lib]\ncrate-type = [\"cdylib\"]",
        path.display()
    )]
    NotCdylib {
        /// Its Cargo.toml.
        path: PathBuf,
        /// The crate type it has.
        found: String,
    },
    /// The folder to write to does not exist.
    #[error("cannot write the component: directory {} does not exist; create it first", folder.display())]
    NoOutputFolder {
        /// The folder.
        folder: PathBuf,
    },
    /// The machine has nothing to build plugins with.
    #[error(transparent)]
    Toolchain(#[from] ToolchainError),
    /// The standard library could not be built.
    #[error(transparent)]
    Sysroot(#[from] SysrootError),
    /// The compiler refused the plugin.
    #[error("{package} does not compile for WebAssembly ({compiler}):\n{output}")]
    Compile {
        /// The package.
        package: String,
        /// The compiler.
        compiler: String,
        /// All it printed.
        output: String,
    },
    /// Cargo said that it built the package, but named no module.
    #[error(
        "cargo built {package} but produced no WebAssembly module; check that its [lib] target is \
         enabled\n{output}"
    )]
    NoModule {
        /// The package.
        package: String,
        /// All it printed.
        output: String,
    },
    /// The module is no plugin.
    #[error("{package} compiles, but is not a valid plugin: {source}")]
    Component {
        /// The package.
        package: String,
        /// Why.
        source: ComponentError,
    },
    /// The operating system refused something.
    #[error("failed to {what} {}: {source}", path.display())]
    Io {
        /// What was to be done.
        what: &'static str,
        /// To which file or folder.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
    /// The user has no cache folder.
    #[error("no cache directory for compiled code; set XDG_CACHE_HOME or HOME")]
    NoCacheFolder,
}

/// Why no compiler can be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ToolchainError {
    /// Nothing on this machine builds for WebAssembly.
    #[error(
        "no installed Rust compiler can build for WebAssembly.\n{}\nWith rustup, run:  rustup target add \
         {target}\nOn Debian, run:    apt-get install --no-install-recommends {packages}",
        found.join("\n"),
        target = crate::TARGET,
        packages = DEBIAN_PACKAGES.join(" ")
    )]
    NotFound {
        /// What was looked at, and why it does not do; a line each.
        found: Vec<String>,
    },
    /// Nothing on this machine builds plugins in another language.
    #[error("found no {what}.\n{}\nOn Debian, run:    {install}", found.join("\n"))]
    Missing {
        /// What there should be.
        what: &'static str,
        /// What was looked at, and why it does not do; a line each.
        found: Vec<String>,
        /// The line that installs it.
        install: String,
    },
}

/// Why the standard library could not be built for WebAssembly.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SysrootError {
    /// The compiler refused it.
    #[error(
        "{compiler} failed to build its standard library for {target}; the packages {packages} must have \
         matching versions.\n{output}",
        target = crate::TARGET,
        packages = DEBIAN_PACKAGES.join(", ")
    )]
    Compile {
        /// The compiler.
        compiler: String,
        /// All it printed.
        output: String,
    },
    /// The operating system refused something.
    #[error("could not build the standard library for WebAssembly: could not {what} {}: {source}", path.display())]
    Io {
        /// What was to be done.
        what: &'static str,
        /// To which file or folder.
        path: PathBuf,
        /// What the operating system said.
        source: io::Error,
    },
}

/// Why a module is no component.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ComponentError {
    /// The module does not describe itself as a plugin.
    #[error("it exports no state machine; {remedy}")]
    NoMachine {
        /// What to write.
        remedy: &'static str,
    },
    /// The module wants what no host offers.
    #[error(
        "it imports {imports}, which the host does not provide; remove the dependency that needs the \
         import"
    )]
    ForeignImport {
        /// What it imports.
        imports: String,
    },
    /// The module wants what only a browser offers.
    #[error(
        "it imports browser APIs ({imports}) through {package}; disable that crate's browser features, \
         usually with `{package} = {{ version = \"...\", default-features = false }}` plus the features \
         that the plugin uses"
    )]
    WantsBrowser {
        /// What it imports.
        imports: String,
        /// The package in the plugin's Cargo.toml that brings it.
        package: String,
    },
    /// The plugin has functions that nobody would call, or lists what it does not have.
    #[error("{problem}")]
    Unexported {
        /// What it has and lacks, and what to write.
        problem: String,
    },
    /// The module cannot be made a component.
    #[error("failed to convert the module to a component: {problem}")]
    Encode {
        /// What is wrong with it.
        problem: String,
    },
}
