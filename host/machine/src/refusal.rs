//! Defines the errors for plugins that are refused at upload.

use quorate_proto::errors::{self, ErrorKind};

/// The reason that a plugin is refused at upload. The message tells its author what is wrong and how to fix
/// it. Text taken from the plugin has its control characters escaped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PluginRefusal {
    /// The plugin exceeds the size limit.
    #[error(
        "the plugin is {bytes} bytes, which exceeds the limit of {bytes_max}: build it optimized for size and \
        without debug information, or raise the limit"
    )]
    TooLarge {
        /// The size of the plugin, in bytes.
        bytes: usize,
        /// The size limit, in bytes.
        bytes_max: usize,
    },
    /// The file is not a WebAssembly binary.
    #[error(
        "expected a WebAssembly component, but found {found}: upload the .wasm file that `quorate plugin build` \
        writes"
    )]
    NotWasm {
        /// A description of the detected file type.
        found: String,
    },
    /// The file is a core module instead of a component.
    #[error(
        "this is a core WebAssembly module, but a plugin must be a component: build it with `quorate plugin \
        build`, or wrap it with `wasm-tools component embed` and `wasm-tools component new`"
    )]
    CoreModule,
    /// The WebAssembly is invalid, or uses a feature that plugins cannot use.
    #[error(
        "the component is not valid at byte {offset}: {reason}. Plugins cannot use threads, relaxed SIMD, \
        garbage collection or asynchronous calls, which could make replicas diverge"
    )]
    Invalid {
        /// The byte offset of the error.
        offset: usize,
        /// The validator's error message.
        reason: String,
    },
    /// The plugin has imports that are not in the contract.
    #[error("the component imports {names}, which quorate:machine@{contract} does not provide: {advice}")]
    ForeignImport {
        /// The first few unsupported imports, quoted and separated by commas.
        names: String,
        /// The contract version that this host implements.
        contract: &'static str,
        /// Advice on how to remove the imports.
        advice: &'static str,
    },
    /// The plugin uses an interface from another version of the contract.
    #[error(
        "the component was built for version {found} of quorate:machine (\"{name}\"), but this host supports \
        {expected}: rebuild it with the WIT files of {expected}"
    )]
    WrongVersion {
        /// The name of the import or export.
        name: String,
        /// The version that the plugin uses.
        found: String,
        /// The version that this host implements.
        expected: &'static str,
    },
    /// A required export is missing.
    #[error(
        "the component does not export \"{name}\": build it for the world store-machine or memory-machine of quorate:machine"
    )]
    MissingExport {
        /// The name of the missing export.
        name: String,
    },
    /// The type of an import or export does not match the contract.
    #[error(
        "\"{name}\" has the type `{found}` instead of `{expected}`: build the component with the unchanged WIT files of quorate:machine"
    )]
    WrongType {
        /// The name of the import or export.
        name: String,
        /// The actual type.
        found: String,
        /// The type that the contract specifies.
        expected: String,
    },
    /// The plugin is neither a store machine nor a memory machine.
    #[error(
        "the component neither imports quorate:machine/store nor exports quorate:machine/snapshot, so it cannot \
        persist its state: build it for the world store-machine or memory-machine; a store machine must use the \
        store"
    )]
    NoKind,
    /// The plugin is both a store machine and a memory machine.
    #[error(
        "the component imports quorate:machine/store and exports quorate:machine/snapshot, but may use only one \
        of them: build it for the world store-machine or memory-machine"
    )]
    TwoKinds,
    /// The plugin is open to end users, but cannot identify them.
    #[error(
        "the component imports quorate:machine/user without quorate:machine/caller, so it cannot identify users"
    )]
    UserWithoutCaller,
    /// The plugin requests the upgrade timer, but cannot receive it.
    #[error(
        "the component requests the upgrade timer with the custom section quorate:upgrade-timer, but {problem}"
    )]
    UnusableUpgradeTimer {
        /// Why the timer cannot fire, such as "is a memory machine".
        problem: &'static str,
    },
    /// The plugin exceeds one of the complexity limits in `PluginLimits`.
    #[error(
        "the component has {found} {resource}, which exceeds the limit of {max}: make it smaller, or raise the \
        limit"
    )]
    TooMany {
        /// The resource that is limited, such as "core modules".
        resource: &'static str,
        /// The count that was found.
        found: u64,
        /// The limit for this resource.
        max: u64,
    },
    /// Compilation or linking failed.
    #[error("failed to compile the component: {reason}")]
    DoesNotCompile {
        /// The compiler's or linker's error message.
        reason: String,
    },
    /// The plugin cannot be instantiated on this engine.
    #[error("the component cannot be instantiated: {reason}")]
    DoesNotStart {
        /// The trap or host fault that prevented instantiation.
        reason: String,
    },
}

impl PluginRefusal {
    /// The corresponding entry in the error table.
    #[must_use]
    pub fn kind(&self) -> &'static ErrorKind {
        match self {
            Self::TooLarge { .. } | Self::TooMany { .. } => errors::PLUGIN_TOO_LARGE,
            Self::NotWasm { .. } | Self::Invalid { .. } => errors::PLUGIN_NOT_WASM,
            Self::CoreModule => errors::PLUGIN_CORE_MODULE,
            Self::ForeignImport { .. } => errors::PLUGIN_FOREIGN_IMPORT,
            Self::WrongVersion { .. } => errors::PLUGIN_WRONG_VERSION,
            Self::MissingExport { .. }
            | Self::WrongType { .. }
            | Self::NoKind
            | Self::TwoKinds
            | Self::UserWithoutCaller
            | Self::UnusableUpgradeTimer { .. } => errors::PLUGIN_WRONG_WORLD,
            Self::DoesNotCompile { .. } | Self::DoesNotStart { .. } => errors::PLUGIN_DOES_NOT_COMPILE,
        }
    }

    /// The suggested fix for the plugin's author.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Invalid { .. } => "rebuild it with `quorate plugin build`, without the unsupported feature",
            Self::UnusableUpgradeTimer { .. } => {
                "remove the section, or build a store machine that exports `timers`"
            }
            Self::UserWithoutCaller => "check the caller of every command and query, or do not import `user`",
            _ => self.kind().remedy,
        }
    }
}
