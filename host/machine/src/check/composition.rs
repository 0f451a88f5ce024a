//! Determines whether the components of a plugin can call each other.

use quorate_types::ExecutionVersion;
use std::collections::BTreeSet;
use wasmparser::{
    CanonicalFunction, ComponentAlias, ComponentExternalKind, ComponentInstance, ComponentOuterAliasKind,
    ComponentTypeRef, Encoding, Parser, Payload, Result, Validator, WasmFeatures,
};

/// The encodings of a function body without locals that is empty, or only `unreachable`.
const TRIVIAL_BODIES: [&[u8]; 2] = [&[0x00, 0x0b], &[0x00, 0x00, 0x0b]];

/// The newest execution version that can run a component. Does not validate function bodies.
///
/// The engine generates adapters for calls between components, and their fuel cost changes with the engine. A plugin
/// that can complete such a call therefore runs on version 1 only. No guest SDK builds one: the JavaScript SDK's
/// toolchain does link in a second component, but that is a stub whose functions trap.
#[must_use]
pub fn newest_execution_version(component: &[u8]) -> ExecutionVersion {
    match may_call_itself(component) {
        Ok(false) => ExecutionVersion::LATEST,
        Ok(true) | Err(_) => ExecutionVersion::V1,
    }
}

/// The properties of one component, excluding its nested components.
#[derive(Default)]
struct Scope {
    has_lifted: bool,
    /// Whether the component has a function that is neither empty nor `unreachable`.
    has_code: bool,
    /// Whether the component has a canonical function that may return even if `has_code` is false. Such a
    /// component is not a stub.
    is_active: bool,
    instantiated: BTreeSet<u32>,
}

/// Returns whether a call between two components of the plugin may complete.
///
/// An adapter connects a lowered function to a lifted one. No call through an adapter can return if, apart
/// from stubs, a single component instance lifts and lowers, and it lowers everything before it lifts
/// anything.
fn may_call_itself(component: &[u8]) -> Result<bool> {
    let mut validator = Validator::new_with_features(WasmFeatures::all());
    let (mut scopes, mut is_in_module, mut active) = (Vec::<Scope>::new(), false, 0);
    for payload in Parser::new(0).parse_all(component) {
        let payload = payload?;
        validator.payload(&payload)?;
        if exposes_module_or_component(&payload)? {
            return Ok(true);
        }
        match (payload, scopes.last_mut()) {
            (Payload::Version { encoding: Encoding::Component, .. }, _) => scopes.push(Scope::default()),
            (Payload::Version { .. }, _) => is_in_module = true,
            (Payload::End(_), _) if is_in_module => is_in_module = false,
            (Payload::End(_), Some(scope)) => {
                active += usize::from(scope.is_active || (scope.has_lifted && scope.has_code));
                scopes.pop();
            }
            (Payload::CodeSectionEntry(body), Some(scope)) => {
                scope.has_code |= !TRIVIAL_BODIES.contains(&body.as_bytes());
            }
            (Payload::ComponentInstanceSection(instances), Some(scope)) => {
                for instance in instances {
                    if let ComponentInstance::Instantiate { component_index, .. } = instance?
                        && !scope.instantiated.insert(component_index)
                    {
                        return Ok(true);
                    }
                }
            }
            (Payload::ComponentCanonicalSection(functions), Some(scope)) => {
                for function in functions {
                    match function? {
                        CanonicalFunction::Lift { core_func_index, .. } => {
                            scope.has_lifted = true;
                            // An empty body cannot produce a result.
                            scope.is_active |= !has_result(&validator, core_func_index);
                        }
                        CanonicalFunction::Lower { .. } if scope.has_lifted => return Ok(true),
                        _ => scope.is_active = true,
                    }
                }
            }
            _ => {}
        }
    }
    Ok(active > 1)
}

fn has_result(validator: &Validator, core_function: u32) -> bool {
    let types = validator.types(0);
    types
        .is_some_and(|types| !types[types.core_function_at(core_function)].unwrap_func().results().is_empty())
}

/// Whether a section makes a module or a component available outside the place that defines it. That would hide which
/// code a component runs, and how often it is instantiated.
fn exposes_module_or_component(payload: &Payload<'_>) -> Result<bool> {
    let is_code = |kind| matches!(kind, ComponentExternalKind::Module | ComponentExternalKind::Component);
    let mut found = false;
    match payload {
        Payload::ComponentImportSection(imports) => {
            for import in imports.clone() {
                found |= matches!(import?.ty, ComponentTypeRef::Module(_) | ComponentTypeRef::Component(_));
            }
        }
        Payload::ComponentExportSection(exports) => {
            for export in exports.clone() {
                found |= is_code(export?.kind);
            }
        }
        Payload::ComponentAliasSection(aliases) => {
            for alias in aliases.clone() {
                found |= match alias? {
                    ComponentAlias::InstanceExport { kind, .. } => is_code(kind),
                    ComponentAlias::Outer { kind, .. } => {
                        matches!(
                            kind,
                            ComponentOuterAliasKind::CoreModule | ComponentOuterAliasKind::Component
                        )
                    }
                    ComponentAlias::CoreInstanceExport { .. } => false,
                };
            }
        }
        _ => {}
    }
    Ok(found)
}
