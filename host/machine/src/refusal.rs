use quorate_proto::errors::{self, ErrorKind};

/// Why a plugin is refused at upload. The message is for its author: it says what is wrong and what to do,
/// and text taken from the plugin has its control characters escaped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PluginRefusal {
    /// More bytes than a plugin may have.
    #[error(
        "the plugin is {bytes} bytes, which exceeds the limit of {bytes_max}: build it optimized for size and \
        without debug information, or raise the limit"
    )]
    TooLarge {
        /// How many it has.
        bytes: usize,
        /// How many it may have.
        bytes_max: usize,
    },
    /// Something else than WebAssembly.
    #[error(
        "expected a WebAssembly component, but found {found}: upload the .wasm file that `quorate plugin build` \
        writes"
    )]
    NotWasm {
        /// What it looks like.
        found: String,
    },
    /// A core module instead of a component.
    #[error(
        "this is a core WebAssembly module, but a plugin must be a component: build it with `quorate plugin \
        build`, or wrap it with `wasm-tools component embed` and `wasm-tools component new`"
    )]
    CoreModule,
    /// WebAssembly that breaks its rules or needs a feature that plugins do not have.
    #[error(
        "the component is not valid at byte {offset}: {reason}. Plugins cannot use threads, relaxed SIMD, \
        garbage collection or asynchronous calls, which could make replicas diverge"
    )]
    Invalid {
        /// Where.
        offset: usize,
        /// What is wrong there.
        reason: String,
    },
    /// Imports from outside the contract.
    #[error("the component imports {names}, which quorate:machine@{contract} does not provide: {advice}")]
    ForeignImport {
        /// The imports, quoted; the first few of them.
        names: String,
        /// The version of the contract of this host.
        contract: &'static str,
        /// How to be rid of it.
        advice: &'static str,
    },
    /// An interface of another version of the contract.
    #[error(
        "the component was built for version {found} of quorate:machine (\"{name}\"), but this host supports \
        {expected}: rebuild it with the WIT files of {expected}"
    )]
    WrongVersion {
        /// The import or export.
        name: String,
        /// Its version.
        found: String,
        /// The version of this host.
        expected: &'static str,
    },
    /// An export every plugin must have is not there.
    #[error(
        "the component does not export \"{name}\": build it for the world store-machine or memory-machine of quorate:machine"
    )]
    MissingExport {
        /// The export.
        name: String,
    },
    /// An import or export of the contract has another type.
    #[error(
        "\"{name}\" has the type `{found}` instead of `{expected}`: build the component with the unchanged WIT files of quorate:machine"
    )]
    WrongType {
        /// The import or export.
        name: String,
        /// Its type.
        found: String,
        /// The type the contract gives it.
        expected: String,
    },
    /// Neither a store machine nor a memory machine.
    #[error(
        "the component neither imports quorate:machine/store nor exports quorate:machine/snapshot, so it cannot \
        persist its state: build it for the world store-machine or memory-machine; a store machine must use the \
        store"
    )]
    NoKind,
    /// Both a store machine and a memory machine.
    #[error(
        "the component imports quorate:machine/store and exports quorate:machine/snapshot, but may use only one \
        of them: build it for the world store-machine or memory-machine"
    )]
    TwoKinds,
    /// More parts than a plugin may have.
    #[error(
        "the component has {found} {what}, which exceeds the limit of {max}: make it smaller, or raise the \
        limit"
    )]
    TooMany {
        /// Of what.
        what: &'static str,
        /// How many it has.
        found: u64,
        /// How many it may have.
        max: u64,
    },
    /// The compiler or the linker would not take it.
    #[error("failed to compile the component: {reason}")]
    DoesNotCompile {
        /// What it said.
        reason: String,
    },
    /// It cannot be instantiated on this engine.
    #[error("the component cannot be instantiated: {reason}")]
    DoesNotStart {
        /// Why.
        reason: String,
    },
}

impl PluginRefusal {
    /// The row of the table of errors.
    #[must_use]
    pub fn kind(&self) -> &'static ErrorKind {
        match self {
            Self::TooLarge { .. } | Self::TooMany { .. } => errors::PLUGIN_TOO_LARGE,
            Self::NotWasm { .. } | Self::Invalid { .. } => errors::PLUGIN_NOT_WASM,
            Self::CoreModule => errors::PLUGIN_CORE_MODULE,
            Self::ForeignImport { .. } => errors::PLUGIN_FOREIGN_IMPORT,
            Self::WrongVersion { .. } => errors::PLUGIN_WRONG_VERSION,
            Self::MissingExport { .. } | Self::WrongType { .. } | Self::NoKind | Self::TwoKinds => {
                errors::PLUGIN_WRONG_WORLD
            }
            Self::DoesNotCompile { .. } | Self::DoesNotStart { .. } => errors::PLUGIN_DOES_NOT_COMPILE,
        }
    }

    /// What its author can do about it.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Invalid { .. } => "rebuild it with `quorate plugin build`, without the unsupported feature",
            _ => self.kind().remedy,
        }
    }
}
