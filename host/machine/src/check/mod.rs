//! Validates a plugin statically, before any of its code is compiled or run.

mod composition;
mod contract;
mod custom_sections;
mod effort;
mod features;
mod limits;
mod structure;
mod type_text;

#[cfg(test)]
mod tests;

pub use composition::newest_execution_version;
pub(crate) use contract::{
    ANSWERS, CALLER, EVENT_KEY, HOST, LIFECYCLE, MACHINE, OUTBOX, RANGE, RESHARDING, SNAPSHOT,
    SNAPSHOT_STREAM, STORE, STORE_TEXT, TIMERS, UPGRADE, USER,
};
pub use custom_sections::requests_timer_retries;
pub(crate) use features::FEATURES;
pub use limits::PluginLimits;

use crate::{CONTRACT_VERSION, PluginRefusal, imports::wasi, text::sanitize};
use contract::{EXPORTS, IMPORTS, Interface, PACKAGE};
use quorate_types::{Declarations, ExecutionVersion, MachineKind, PluginDigest};
use structure::Structure;
use wasmparser::component_types::{ComponentAnyTypeId, ComponentEntityType, ComponentInstanceTypeId};

/// The properties of a plugin that passed validation against the plugin contract (`wit/machine.wit`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedPlugin {
    /// The SHA-256 hash of the plugin's file.
    pub digest: PluginDigest,
    /// The size of the plugin's file, in bytes.
    pub bytes: usize,
    /// Whether the plugin keeps its state in the store or in its own memory.
    pub kind: MachineKind,
    /// The WASI interfaces that the plugin imports.
    pub wasi: Vec<String>,
    /// Whether the plugin exports the `lifecycle` callbacks.
    pub has_lifecycle: bool,
    /// Whether the plugin exports `timers`, which is called when a timer fires.
    pub has_timers: bool,
    /// Whether the plugin exports `answers`, which receives the outcomes of its messages.
    pub has_answers: bool,
    /// Whether the plugin has the custom section `quorate:upgrade-timer`.
    pub requests_upgrade_timer: bool,
    pub declarations: Declarations,
    /// Whether the plugin exports `upgrade`, which migrates state that another version of the plugin wrote.
    pub has_upgrade: bool,
    /// Whether the plugin imports `caller`.
    pub imports_caller: bool,
    /// Whether the plugin imports `user`, which opens it to end users.
    pub imports_user: bool,
    /// Whether the plugin imports `event-key`.
    pub imports_event_key: bool,
    /// Whether the plugin imports `outbox`.
    pub imports_outbox: bool,
    /// Whether the plugin imports `store-text`.
    pub imports_store_text: bool,
    /// Whether the plugin imports `range`.
    pub imports_range: bool,
    /// Whether the plugin exports `resharding`, so that the key ranges of a sharded group that runs it can
    /// split and merge.
    pub has_resharding: bool,
    /// The newest version of the deterministic execution rules, such as fuel costs, under which the plugin
    /// can run.
    pub newest_execution: ExecutionVersion,
}

/// The maximum number of unsupported imports that an error message lists.
const LISTED_IMPORTS_MAX: usize = 5;

/// Validates an uploaded plugin against the contract and `limits`.
pub(crate) fn check(bytes: &[u8], limits: &PluginLimits) -> Result<CheckedPlugin, PluginRefusal> {
    if bytes.len() > limits.bytes_max {
        return Err(PluginRefusal::TooLarge { bytes: bytes.len(), bytes_max: limits.bytes_max });
    }
    check_header(bytes)?;
    let plugin = structure::parse(bytes, limits)?;
    check_versions(&plugin)?;
    check_imports(&plugin)?;
    check_exports(&plugin)?;
    if plugin.imports.contains(&USER.full_name()) && !plugin.imports.contains(&CALLER.full_name()) {
        return Err(PluginRefusal::UserWithoutCaller);
    }
    Ok(CheckedPlugin {
        digest: PluginDigest::of(bytes),
        bytes: bytes.len(),
        kind: kind(&plugin)?,
        wasi: plugin.imports.iter().filter(|name| wasi::is_supported(name)).cloned().collect(),
        has_lifecycle: plugin.exports.contains(&LIFECYCLE.full_name()),
        has_timers: plugin.exports.contains(&TIMERS.full_name()),
        has_answers: plugin.exports.contains(&ANSWERS.full_name()),
        requests_upgrade_timer: custom_sections::requests_upgrade_timer(bytes),
        declarations: custom_sections::declarations(bytes),
        has_upgrade: plugin.exports.contains(&UPGRADE.full_name()),
        imports_caller: plugin.imports.contains(&CALLER.full_name()),
        imports_user: plugin.imports.contains(&USER.full_name()),
        imports_event_key: plugin.imports.contains(&EVENT_KEY.full_name()),
        imports_outbox: plugin.imports.contains(&OUTBOX.full_name()),
        imports_store_text: plugin.imports.contains(&STORE_TEXT.full_name()),
        imports_range: plugin.imports.contains(&RANGE.full_name()),
        has_resharding: plugin.exports.contains(&RESHARDING.full_name()),
        newest_execution: newest_execution_version(bytes),
    })
}

/// Checks that the upgrade timer can fire, if the plugin requests it. This is not part of [`check`], because a
/// plugin that release 0.3.0 has published must still load.
pub(crate) fn check_upgrade_timer(plugin: &CheckedPlugin) -> Result<(), PluginRefusal> {
    let problem = match plugin.kind {
        _ if !plugin.requests_upgrade_timer => return Ok(()),
        MachineKind::Store if plugin.has_timers => return Ok(()),
        MachineKind::Store => "does not export `timers`",
        MachineKind::Memory => "is a memory machine",
    };
    Err(PluginRefusal::UnusableUpgradeTimer { problem })
}

fn check_header(bytes: &[u8]) -> Result<(), PluginRefusal> {
    let not_wasm = |found: String| Err(PluginRefusal::NotWasm { found });
    if bytes.is_empty() {
        return not_wasm("an empty file".into());
    }
    let Some(version) = bytes.strip_prefix(b"\0asm") else {
        return not_wasm(match std::str::from_utf8(&bytes[..bytes.len().min(64)]) {
            Ok(text) if text.trim_start().starts_with('(') => "WebAssembly in text format".into(),
            Ok(text) if text.trim_start().starts_with('<') => "an HTML or XML page".into(),
            Ok(text) => {
                format!("text that begins with \"{}\"", sanitize(text.lines().next().unwrap_or_default()))
            }
            Err(_) if bytes.starts_with(b"\x7fELF") => "a Linux executable or library".into(),
            Err(_) if bytes.starts_with(b"\x1f\x8b") => "a gzip file".into(),
            Err(_) => "a file of an unknown type".into(),
        });
    };
    match version {
        [1, 0, 0, 0, ..] => Err(PluginRefusal::CoreModule),
        [_, 0, 1, 0, ..] => Ok(()),
        _ => not_wasm("a WebAssembly file with a binary version other than 1".into()),
    }
}

/// Splits a qualified name into its interface and version. Returns `None` if it is not in the contract's
/// package.
fn split_interface_name(name: &str) -> Option<(&str, &str)> {
    let name = name.strip_prefix(PACKAGE)?;
    Some(name.split_once('@').unwrap_or((name, "none")))
}

/// Checks the contract version of every import and export. Runs first, because a version mismatch would
/// explain any other error.
fn check_versions(plugin: &Structure) -> Result<(), PluginRefusal> {
    let known = |interfaces: &[Interface], name: &str| interfaces.iter().any(|known| known.name == name);
    let imports = plugin.imports.iter().map(|name| (name, IMPORTS));
    let exports = plugin.exports.iter().map(|name| (name, EXPORTS));
    for (name, interfaces) in imports.chain(exports) {
        match split_interface_name(name) {
            Some((interface, version)) if version != CONTRACT_VERSION && known(interfaces, interface) => {
                return Err(PluginRefusal::WrongVersion {
                    name: sanitize(name),
                    found: sanitize(version),
                    expected: CONTRACT_VERSION,
                });
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_imports(plugin: &Structure) -> Result<(), PluginRefusal> {
    let types = plugin.types.as_ref();
    let mut foreign = Vec::new();
    for name in &plugin.imports {
        let Some(item) = types.component_item_for_import(name) else { continue };
        let known = IMPORTS.iter().find(|interface| interface.full_name() == *name);
        match (known, item.ty) {
            (Some(interface), ComponentEntityType::Instance(id)) => {
                check_imported_functions(plugin, interface, id, &mut foreign)?;
            }
            (None, ComponentEntityType::Instance(_)) if wasi::is_supported(name) => {}
            // Importing a value type needs nothing from the host.
            (_, ComponentEntityType::Type { created, .. }) if is_value_type(created) => {}
            _ => foreign.push(name.clone()),
        }
    }
    if foreign.is_empty() { Ok(()) } else { Err(foreign_imports_refusal(&foreign)) }
}

fn check_imported_functions(
    plugin: &Structure,
    interface: &Interface,
    id: ComponentInstanceTypeId,
    foreign: &mut Vec<String>,
) -> Result<(), PluginRefusal> {
    let types = plugin.types.as_ref();
    for (name, item) in &types[id].exports {
        let full_name = || format!("{}#{name}", interface.full_name());
        match (item.ty, interface.signature(name)) {
            (ComponentEntityType::Func(_), Some(expected)) => {
                check_type(plugin, item.ty, expected, full_name)?;
            }
            (ComponentEntityType::Type { created, .. }, None) if is_value_type(created) => {}
            _ => foreign.push(full_name()),
        }
    }
    Ok(())
}

fn is_value_type(id: ComponentAnyTypeId) -> bool {
    matches!(id, ComponentAnyTypeId::Defined(_))
}

fn foreign_imports_refusal(foreign: &[String]) -> PluginRefusal {
    let mut names: Vec<String> =
        foreign.iter().take(LISTED_IMPORTS_MAX).map(|name| format!("\"{}\"", sanitize(name))).collect();
    if foreign.len() > LISTED_IMPORTS_MAX {
        names.push(format!("{} more", foreign.len() - LISTED_IMPORTS_MAX));
    }
    let advice = if foreign.iter().any(|name| name.starts_with("wasi:")) {
        "plugins cannot access files, the network or the environment, and only the deterministic subset of WASI \
        0.2 is available. Build for a target without WASI (Rust: wasm32-unknown-unknown), or stub WASI in the \
        toolchain (componentize-py: --stub-wasi; jco: --backend-qjs-stub-wasi)"
    } else {
        "other imports are not allowed, because plugins must be deterministic. Remove the code that needs them"
    };
    PluginRefusal::ForeignImport { names: names.join(", "), contract: CONTRACT_VERSION, advice }
}

fn check_exports(plugin: &Structure) -> Result<(), PluginRefusal> {
    let types = plugin.types.as_ref();
    for interface in EXPORTS {
        let full_name = interface.full_name();
        let Some(item) = types.component_item_for_export(&full_name) else {
            if interface.name == MACHINE.name {
                return Err(PluginRefusal::MissingExport { name: full_name });
            }
            continue;
        };
        let ComponentEntityType::Instance(id) = item.ty else {
            return Err(PluginRefusal::WrongType {
                name: full_name,
                found: type_text::describe(types, item.ty),
                expected: "instance".into(),
            });
        };
        for (name, expected) in interface.functions {
            let full_name = || format!("{full_name}#{name}");
            match types[id].exports.get(*name) {
                Some(item) => check_type(plugin, item.ty, expected, full_name)?,
                None => return Err(PluginRefusal::MissingExport { name: full_name() }),
            }
        }
    }
    Ok(())
}

fn check_type(
    plugin: &Structure,
    item: ComponentEntityType,
    expected: &str,
    full_name: impl FnOnce() -> String,
) -> Result<(), PluginRefusal> {
    let found = type_text::describe(plugin.types.as_ref(), item);
    if found == expected {
        return Ok(());
    }
    Err(PluginRefusal::WrongType {
        name: sanitize(&full_name()),
        found: sanitize(&found),
        expected: expected.into(),
    })
}

fn kind(plugin: &Structure) -> Result<MachineKind, PluginRefusal> {
    let imports_store = plugin.imports.contains(&STORE.full_name());
    let exports_snapshot = plugin.exports.contains(&SNAPSHOT.full_name());
    match (imports_store, exports_snapshot) {
        (true, false) => Ok(MachineKind::Store),
        (false, true) => Ok(MachineKind::Memory),
        (true, true) => Err(PluginRefusal::TwoKinds),
        (false, false) => Err(PluginRefusal::NoKind),
    }
}
